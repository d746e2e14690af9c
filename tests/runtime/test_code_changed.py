"""Code that was changed under a waiting run: a mismatch is named, nothing happens, and mended code goes on."""

from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import pytest

from osprotocol import Context, Execution, RunStatus, Workflow, connect, step, workflow
from osprotocol.connect import connect_hooked
from osprotocol.errors import RunFailedError

_happened: list[str] = []


@step
async def charge(amount: int) -> int:
    _happened.append(f"charge {amount}")
    return amount


@step
async def refund(amount: int) -> int:
    _happened.append(f"refund {amount}")
    return -amount


Body = Callable[[Context], Awaitable[Any]]


def _define(body: Body) -> Workflow[[], int]:
    """The same workflow of the same module with other code, as after an edit and a restart."""

    @workflow(name="engine.changing")
    async def changing(ctx: Context) -> int:
        return int(await body(ctx))

    return changing


async def _as_written(ctx: Context) -> Any:
    paid = await ctx.step(charge, 5)
    approval = await ctx.wait_for_approval("Ship?")
    return paid + await ctx.step(charge, 1 if approval.approved else 2)


async def _other_step(ctx: Context) -> Any:
    paid = await ctx.step(refund, 5)
    await ctx.wait_for_approval("Ship?")
    return paid + await ctx.step(charge, 1)


async def _other_argument(ctx: Context) -> Any:
    paid = await ctx.step(charge, 6)
    await ctx.wait_for_approval("Ship?")
    return paid + await ctx.step(charge, 1)


async def _other_kind(ctx: Context) -> Any:
    await ctx.sleep(0.001)
    await ctx.wait_for_approval("Ship?")
    return await ctx.step(charge, 1)


async def _step_removed(ctx: Context) -> Any:
    await ctx.wait_for_approval("Ship?")
    return await ctx.step(charge, 1)


async def _step_added_in_front(ctx: Context) -> Any:
    first = await ctx.step(refund, 1)
    paid = await ctx.step(charge, 5)
    await ctx.wait_for_approval("Ship?")
    return first + paid


async def _returns_at_once(ctx: Context) -> Any:
    return 0


_CHANGES = {
    "another step": (_other_step, "step charge", "step refund"),
    "another argument": (_other_argument, "step charge", "step charge"),
    "another kind": (_other_kind, "step charge", "a sleep"),
    "a step less": (_step_removed, "step charge", "the approval 'Ship?'"),
    "a step more": (_step_added_in_front, "step charge", "step refund"),
    "no steps": (_returns_at_once, "step charge", "nothing"),
}


async def _waiting_run(path: Path) -> str:
    """A run that has paid and waits for its approval, with nobody at work."""
    _happened.clear()
    async with connect(path, durability="off") as client:
        execution = await client.create_run(_define(_as_written)).start()
        async for event in execution.events():
            if event.type == "request.opened":
                break
    assert _happened == ["charge 5"]
    return execution.id


async def _until_attention(execution: Execution[Any]) -> None:
    async for _ in execution.events():
        if any(request.kind == "attention" for request in (await execution.refresh()).requests):
            return


@pytest.mark.parametrize("change", _CHANGES)
async def test_a_mismatch_is_named_and_nothing_happens(change: str, tmp_path: Path) -> None:
    """A run whose code no longer fits its journal awaits attention, names both sides, and has no further effect."""
    run_id = await _waiting_run(tmp_path / "runs.db")
    body, recorded, asked = _CHANGES[change]
    _define(body)
    async with connect(tmp_path / "runs.db", durability="off") as client:
        execution = await client.get(run_id)
        await execution.approve(by="ann")
        await _until_attention(execution)
        (request,) = execution.requests
        assert request.payload["recorded"].startswith(recorded)
        assert request.payload["asked"].startswith(asked)
        assert execution.status is RunStatus.AWAITING
        assert _happened == ["charge 5"]


async def test_mended_code_goes_on_after_retry(tmp_path: Path) -> None:
    """With the code as it was, `retry` as the answer brings the run to its end, and nothing was done twice."""
    run_id = await _waiting_run(tmp_path / "runs.db")
    _define(_other_step)
    async with connect(tmp_path / "runs.db", durability="off") as client:
        execution = await client.get(run_id)
        await execution.approve(by="ann")
        await _until_attention(execution)
    _define(_as_written)
    async with connect(tmp_path / "runs.db", durability="off") as client:
        execution = await client.get(run_id)
        await execution.respond("retry", by="ann")
        assert await execution.result == 6
    assert _happened == ["charge 5", "charge 1"]


async def test_code_that_is_still_wrong_asks_again(tmp_path: Path) -> None:
    """`retry` without mending the code leads to the same question, and to no effect."""
    run_id = await _waiting_run(tmp_path / "runs.db")
    _define(_other_step)
    async with connect(tmp_path / "runs.db", durability="off") as client:
        execution = await client.get(run_id)
        await execution.approve(by="ann")
        await _until_attention(execution)
        (first,) = execution.requests
        await execution.respond("retry", by="ann")
        async for event in execution.events():
            if event.type == "request.opened" and event.number > int(first.id.rpartition("-")[2]):
                break
        (second,) = (await execution.refresh()).requests
        assert second.payload == first.payload
        assert _happened == ["charge 5"]


async def test_a_mismatched_run_can_be_cancelled(tmp_path: Path) -> None:
    """A run that awaits attention for a mismatch can be cancelled without executing its code."""
    run_id = await _waiting_run(tmp_path / "runs.db")
    _define(_other_step)
    async with connect(tmp_path / "runs.db", durability="off") as client:
        execution = await client.get(run_id)
        await execution.approve(by="ann")
        await _until_attention(execution)
        assert await execution.cancel("give up", graceful=False) == "cancelled"
        assert _happened == ["charge 5"]


async def _renamed_step(ctx: Context) -> Any:
    paid = await ctx.step(refund, 5)
    await ctx.wait_for_approval("Ship?")
    return paid + await ctx.step(_fails_once)


@step
async def _fails_once() -> int:
    _happened.append("try")
    if _happened.count("try") == 1:
        raise ValueError("broken")
    return 1


async def test_a_retried_run_takes_along_what_was_accepted(tmp_path: Path) -> None:
    """The new run asks nobody again about what a person let stand in the first."""
    run_id = await _waiting_run(tmp_path / "runs.db")
    _define(_renamed_step)
    async with connect(tmp_path / "runs.db", durability="off") as client:
        execution = await client.get(run_id)
        await execution.approve(by="ann")
        await _until_attention(execution)
        await execution.respond("accept", by="dev")
        with pytest.raises(RunFailedError, match="broken"):
            await execution.result
        assert await (await execution.retry()).result == 6
    assert _happened == ["charge 5", "try", "try"]


@step
async def send(api_key: str, order: int) -> int:
    return order


async def test_no_secret_argument_is_written_into_a_question(tmp_path: Path) -> None:
    """The journal has only digests of arguments; what is shown of a call lacks values with telling names."""

    async def with_key(ctx: Context, key: str) -> int:
        sent = await ctx.step(send, key, 3)
        await ctx.wait_for_approval("Ship?")
        return sent

    changing = _define(lambda ctx: with_key(ctx, "first-key"))
    async with connect(tmp_path / "runs.db", durability="off") as client:
        execution = await client.create_run(changing).start()
        async for event in execution.events():
            if event.type == "request.opened":
                break
    _define(lambda ctx: with_key(ctx, "second-key"))
    async with connect(tmp_path / "runs.db", durability="off") as client:
        execution = await client.get(execution.id)
        await execution.approve(by="ann")
        await _until_attention(execution)
        assert execution.requests[0].payload["arguments"] == {"api_key": "[redacted]"}
    assert b"second-key" not in (tmp_path / "runs.db").read_bytes()


async def test_a_question_that_changes_by_itself_is_a_mismatch(tmp_path: Path) -> None:
    """The same code asks something else in each pass: nobody is asked again and again, but told what is wrong."""
    passes: list[int] = []

    async def counting(ctx: Context) -> int:
        passes.append(1)
        await ctx.wait_for_approval(f"Ship, asked {len(passes)} times?")
        return 0

    changing = _define(counting)
    async with connect_hooked(tmp_path / "runs.db", durability="off", linger_ms=0) as client:
        execution = await client.create_run(changing).start()
        async for event in execution.events():
            if event.type == "run.parked":
                break
        await execution.approve(by="ann")
        await _until_attention(execution)
        assert "so it is not deterministic" in execution.requests[0].prompt


async def _anyone(ctx: Context) -> Any:
    return (await ctx.wait_for_approval("Pay?")).approved


async def _another_person(ctx: Context) -> Any:
    return (await ctx.wait_for_approval("Pay?", four_eyes=True)).approved


@pytest.mark.parametrize("by", ["the starter", "bo"])
async def test_a_vote_that_new_rules_do_not_allow_is_none(by: str, tmp_path: Path) -> None:
    """The code had not seen it."""
    is_asked_again, first = by == "the starter", 0
    async with connect(tmp_path / "runs.db") as client:
        execution = await client.create_run(_define(_anyone).with_options(by=client.person)).start()
        async for event in execution.events():
            if event.type == "request.opened":
                first = event.number
                break
    async with connect(tmp_path / "runs.db", worker=False) as client:
        await (await client.get(execution.id)).approve(by=client.person if is_asked_again else by)
    vars(_define(_another_person))["code"] = "changed"
    async with connect(tmp_path / "runs.db") as client:
        execution = await client.get(execution.id)
        if is_asked_again:
            async for event in execution.events():
                if event.type == "request.opened" and event.number > first:
                    break
            await execution.approve(by="bo")
        assert await execution.result == 1
        kinds = [event.type async for event in execution.events()]
        assert kinds.count("request.opened") == 1 + is_asked_again
