"""Under `testing.connect`, a wait for a run that needs attention fails with the reason, unless somebody answers."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import Any

import pytest

from osprotocol import Context, Execution, step, testing, workflow

_passes: list[None] = []


@step
async def echo(value: int) -> int:
    return value


@workflow(name="awaited.varying")
async def varying(ctx: Context) -> int:
    _passes.append(None)
    number = await ctx.step(echo, len(_passes))
    await ctx.sleep(1)
    return number


@workflow(name="awaited.parent")
async def parent(ctx: Context) -> int:
    return await ctx.run(varying)


@pytest.fixture(autouse=True)
def _no_patience(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("osprotocol.testing.stuck._POLL_S", 0.001)
    monkeypatch.setattr("osprotocol.testing.stuck._TIMEOUT_S", 0)


@asynccontextmanager
async def _stopped(**settings: Any) -> AsyncIterator[tuple[testing.VirtualClient, Execution[int]]]:
    async with testing.connect(always_park=True, autojump=False, **settings) as client:
        execution = await varying.start()
        await client.clock.advance(1)
        yield client, execution


async def _ignore(_: object) -> None:
    pass


@pytest.mark.parametrize("flow", [varying, parent], ids=["itself", "a child"])
@pytest.mark.parametrize(
    "wait",
    [
        lambda run: run.result,
        lambda run: run.wait(),
        lambda run: asyncio.wait_for(run.result(), 100),
        lambda run: run.attend(_ignore),
    ],
    ids=["result", "wait", "wait_for", "attend"],
)
async def test_the_wait_fails_with_the_reason(flow: Any, wait: Callable[[Any], Awaitable[Any]]) -> None:
    async with testing.connect(always_park=True):
        with pytest.raises(
            AssertionError, match=r"needs attention, and nobody answers: .* step echo with other arguments"
        ):
            await wait(await flow.start())


async def test_a_wait_with_a_timeout_gives_the_status() -> None:
    async with _stopped() as (_, execution):
        assert await execution.wait(0.05) == "awaiting"


async def test_a_scripted_person_may_take_their_time() -> None:
    ann = testing.Person("ann").respond("accept", after=60)
    async with _stopped(people=testing.People(ann)) as (client, execution):
        result = asyncio.create_task(execution.result())
        assert await asyncio.wait([result], timeout=0.05) == (set(), {result})
        _passes.pop()
        await client.clock.advance(60)
        assert await result


async def test_another_task_may_answer() -> None:
    async with _stopped() as (_, execution):

        async def answer() -> None:
            await execution.wait(0.05)
            _passes.pop()
            await execution.respond("accept")

        await asyncio.gather(execution.result(), answer())
