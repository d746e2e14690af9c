"""What a run's page reads of its history."""

from dataclasses import asdict
from typing import Any

import pytest

from osprotocol import Context, Retry, TerminalError, step, testing, workflow
from osprotocol._engine.views import events
from osprotocol.server.console.timelines.timeline import Timeline
from tests.server.console.visits import opened
from tests.server.security.world import world

STEPS = 400


@step(name="histories.count")
async def count(number: int) -> dict[str, int]:
    return {"number": number}


@step(name="histories.refuse")
async def refuse() -> None:
    raise TerminalError("no")


@workflow(name="histories.many")
async def many(ctx: Context) -> int:
    await ctx.map(count, range(STEPS))
    return STEPS


@workflow(name="histories.child")
async def child(ctx: Context) -> str:
    return await ctx.wait_for_input("Who?")


@workflow(name="histories.everything")
async def everything(ctx: Context) -> None:
    await ctx.step(count, 1)
    await ctx.sleep(1)
    await ctx.run(child)
    await ctx.wait_for_approval("Go?")
    await ctx.step(refuse)


@pytest.mark.slow
async def test_the_page_of_a_long_run_reads_no_results(monkeypatch: pytest.MonkeyPatch) -> None:
    """It would have to load and clean all that the steps returned, to show when they ended."""
    read, made = list[str](), events.wire_event

    def noting(*arguments: Any) -> Any:
        read.append("event")
        return made(*arguments)

    async with world() as it:
        execution = await it.client.create_run(many).start()
        await execution.wait()
        monkeypatch.setattr(events, "wire_event", noting)
        _, page = await opened(it, "viewer", f"/runs/{execution.id}")
        assert "histories.count" in page
        assert len(read) < STEPS / 10


async def test_a_history_without_values_tells_the_same() -> None:
    """Every bar, attempt, pause and status is as it is with them."""
    people = testing.People(testing.Person("ann").respond("Bo").approve(reason="fine"))
    async with testing.connect(people=people) as client:
        execution = await client.create_run(everything.with_options(retry=Retry(attempts=1))).start()
        await execution.pause("lunch")
        await execution.resume()
        await execution.wait()
        whole, heads = Timeline(), Timeline()
        whole.feed(await client._engine.read_events(execution.id, 0, 1_000))
        heads.feed(await client._engine.read_heads(execution.id, 0, 1_000))
    assert len(whole.bars) >= 5
    assert [asdict(bar) for bar in heads.bars] == [asdict(bar) for bar in whole.bars]
    for part in ("attempts", "pauses", "statuses"):
        assert getattr(whole, part) == getattr(heads, part)
