"""`ctx.patched`: new code for runs that come to it, old code for those that were past it, wherever it stands."""

from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import pytest

from osprotocol import Context, Execution, Workflow, connect, step, workflow

pytestmark = pytest.mark.slow

_done: list[str] = []


@step(name="do")
async def do(what: str) -> str:
    _done.append(what)
    return what


Body = Callable[[Context], Awaitable[Any]]


def _define(body: Body) -> Workflow[[], None]:
    @workflow(name="engine.patched")
    async def patched(ctx: Context) -> None:
        await body(ctx)

    return patched


async def _new(ctx: Context) -> None:
    if ctx.patched("check"):
        await ctx.step(do, "new")


async def _wait(ctx: Context) -> None:
    await ctx.wait_for_approval("Go on?")


async def _two(ctx: Context, first: Body | None, what: str = "b") -> None:
    async def branch() -> None:
        if first is not None:
            await first(ctx)
        await ctx.step(do, what)

    await ctx.gather(ctx.step(do, "a"), branch())


def _in_front_of_a_step(new: Body | None) -> Body:
    async def body(ctx: Context) -> None:
        if new is not None:
            await new(ctx)
        await ctx.step(do, "a")
        await _wait(ctx)

    return body


def _in_front_of_a_gather(new: Body | None) -> Body:
    async def body(ctx: Context) -> None:
        if new is not None:
            await new(ctx)
        await _two(ctx, None)
        await _wait(ctx)

    return body


def _in_a_branch(new: Body | None) -> Body:
    async def body(ctx: Context) -> None:
        await _two(ctx, new)
        await _wait(ctx)

    return body


def _at_the_end_of_a_branch(new: Body | None) -> Body:
    async def branch(ctx: Context) -> None:
        await ctx.step(do, "b")
        if new is not None:
            await new(ctx)

    async def body(ctx: Context) -> None:
        await ctx.gather(ctx.step(do, "a"), branch(ctx))
        await _wait(ctx)

    return body


def _behind_a_gather(new: Body | None) -> Body:
    async def body(ctx: Context) -> None:
        await _two(ctx, None)
        if new is not None:
            await new(ctx)
        await _wait(ctx)

    return body


def _between_a_uuid_and_the_wait(new: Body | None) -> Body:
    async def body(ctx: Context) -> None:
        await ctx.step(do, "a")
        if new is not None:
            await new(ctx)
        ctx.uuid()
        await _wait(ctx)

    return body


def _behind_a_uuid(new: Body | None) -> Body:
    async def body(ctx: Context) -> None:
        await ctx.step(do, "a")
        ctx.uuid()
        if new is not None:
            await new(ctx)
        await _wait(ctx)

    return body


_PLACES = (
    _in_front_of_a_step,
    _in_front_of_a_gather,
    _in_a_branch,
    _at_the_end_of_a_branch,
    _behind_a_gather,
    _between_a_uuid_and_the_wait,
    _behind_a_uuid,
)


async def _until_asked(execution: Execution[Any]) -> None:
    async for event in execution.events():
        if event.type == "request.opened":
            return


async def _start(path: Path, body: Body) -> str:
    """A run that waits, with nobody at work."""
    _done.clear()
    async with connect(path, durability="off") as client:
        execution = await client.create_run(_define(body)).start()
        await _until_asked(execution)
    return execution.id


async def _finish(path: Path, run_id: str, body: Body) -> None:
    _define(body)
    async with connect(path, durability="off") as client:
        execution = await client.get(run_id)
        await execution.approve(by="ann")
        await execution.result


@pytest.mark.parametrize("place", _PLACES, ids=lambda place: place.__name__[1:])
async def test_a_run_that_was_past_it_goes_on_with_the_old_code(
    place: Callable[[Body | None], Body], tmp_path: Path
) -> None:
    """What is new in front of the wait is not done by a run that waits there already."""
    run_id = await _start(tmp_path / "runs.db", place(None))
    await _finish(tmp_path / "runs.db", run_id, place(_new))
    assert "new" not in _done


@pytest.mark.parametrize("place", _PLACES, ids=lambda place: place.__name__[1:])
async def test_a_new_run_keeps_its_new_code(place: Callable[[Body | None], Body], tmp_path: Path) -> None:
    """A run that took the patch takes it on each replay, and does the new step once."""
    run_id = await _start(tmp_path / "runs.db", place(_new))
    await _finish(tmp_path / "runs.db", run_id, place(_new))
    assert _done.count("new") == 1


@pytest.mark.parametrize("place", _PLACES, ids=lambda place: place.__name__[1:])
async def test_the_if_can_be_deleted(place: Callable[[Body | None], Body], tmp_path: Path) -> None:
    """A run that took the patch goes on with code that has the new step without a question."""

    async def always(ctx: Context) -> None:
        await ctx.step(do, "new")

    run_id = await _start(tmp_path / "runs.db", place(_new))
    await _finish(tmp_path / "runs.db", run_id, place(always))
    assert _done.count("new") == 1


def _loop(new: Body | None) -> Body:
    async def body(ctx: Context) -> None:
        for number in range(4):
            if new is not None:
                await new(ctx)
            await ctx.step(do, str(number))
            if number == 1:
                await _wait(ctx)

    return body


async def test_in_a_loop_each_pass_has_its_own_answer(tmp_path: Path) -> None:
    """A run that waits in its second pass does the new step from the third on."""
    run_id = await _start(tmp_path / "runs.db", _loop(None))
    await _finish(tmp_path / "runs.db", run_id, _loop(_new))
    assert _done == ["0", "1", "new", "2", "new", "3"]


@pytest.mark.parametrize("kind", ["retry", "fork"])
async def test_a_run_made_from_another_takes_its_patches_along(kind: str, tmp_path: Path) -> None:
    """A retried or forked run goes the way that the first one went."""
    is_broken = [True]

    async def body(ctx: Context) -> None:
        await _new(ctx)
        await ctx.step(do, "a")
        await ctx.step(_fails, is_broken)

    async with connect(tmp_path / "runs.db", durability="off") as client:
        _done.clear()
        execution = await client.create_run(_define(body)).start()
        with pytest.raises(Exception, match="broken"):
            await execution.result
        is_broken[0] = False
        again = await (execution.retry() if kind == "retry" else execution.fork(after_step="2"))
        await again.result
    assert _done == ["new", "a"]


@step(name="fails")
async def _fails(is_broken: list[bool]) -> None:
    if is_broken[0]:
        raise ValueError("broken")
