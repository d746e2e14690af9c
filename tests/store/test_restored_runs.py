"""A restored backup holds all that moves by itself, until a person releases it."""

import asyncio
import contextlib
from datetime import timedelta

import pytest

from osprotocol import ApprovalConfig, Context, Limit, testing, workflow
from osprotocol._sqlite.replay_check import check_replays
from osprotocol.testing.clock import START, VirtualClock

effects = []


async def act(what: str) -> None:
    effects.append(what)


@workflow(name="held.payout", limit=Limit(1))
async def payout(ctx: Context, name: str) -> None:
    await ctx.sleep(60)
    await ctx.step(act, name)


@workflow(name="held.order")
async def order(ctx: Context) -> None:
    try:
        await ctx.wait_for_message("packed")
    except asyncio.CancelledError:
        await ctx.step(act, "refund")


@workflow(name="held.basket")
async def basket(ctx: Context) -> None:
    await ctx.run(order)


@workflow(name="held.release")
async def release(ctx: Context) -> None:
    config = ApprovalConfig(timeout_ms=60_000, auto_approve_on_timeout=True)
    approval = await ctx.wait_for_approval("Ship?", config=config)
    await ctx.step(act, "approved" if approval.approved else approval.outcome)


@workflow(name="held.form")
async def form(ctx: Context) -> None:
    await ctx.step(act, await ctx.wait_for_input("Name?", timeout=86_400))


@workflow(name="held.billing")
async def billing(ctx: Context) -> None:
    await ctx.step(act, f"{ctx.scheduled_at:%H}")


@pytest.fixture
def original(tmp_path):
    @contextlib.asynccontextmanager
    async def opened():
        async with testing.connect(path=tmp_path / "runs.db", autojump=False) as client:
            yield client
            await client.clock.settle()
            await client.backup(tmp_path / "copy.db")
        effects.clear()

    return opened


@pytest.fixture
def restored(tmp_path):
    @contextlib.asynccontextmanager
    async def opened():
        later = START + timedelta(minutes=90)
        async with testing.connect(path=tmp_path / "copy.db", autojump=False, clock=VirtualClock(later)) as client:
            await client.clock.advance(600)
            yield client
            await client.clock.advance(600)

    return opened


async def release_all(client):
    for request in (await client.requests(kind="attention")).items:
        await request.respond("retry")


async def test_only_the_released_run_of_a_line_continues(original, restored):
    async with original():
        runs = [await payout.start(name) for name in "abcd"]
    async with restored() as client:
        await (await client.get(runs[0].id)).cancel()
        await (await client.get(runs[2].id)).respond("retry")
    assert effects == ["c"]


async def test_a_delayed_run_keeps_its_start_when_it_is_released(original, restored):
    async with original():
        await payout.with_options(start_at=86_400).start("later")
    async with restored() as client:
        await release_all(client)
        await client.clock.advance(600)
        assert effects == []
        await client.clock.advance(86_400)
    assert effects == ["later"]


async def test_a_cleanup_waits_for_its_release(original, restored):
    async with original() as client:
        run = await order.start()
        await client.clock.settle()
        await client.pause_workflow(order)
        await run.cancel()
    async with restored() as client:
        await client.resume_workflow(order)
        await client.clock.advance(60)
        assert effects == []
        await release_all(client)
    assert effects == ["refund"]


async def test_a_persons_cancel_releases_the_cleanup_of_the_family(original, restored):
    async with original():
        run = await basket.start()
    async with restored() as client:
        await (await client.get(run.id)).cancel()
    assert effects == ["refund"]


async def test_the_cancel_of_a_newer_run_releases_no_cleanup(original, restored):
    only_one = order.with_options(limit=Limit(1, when_full="cancel"))
    async with original():
        run = await only_one.start()
    async with restored() as client:
        await only_one.start()
        await client.clock.advance(60)
        assert (effects, (await client.get(run.id)).cancelling) == ([], True)


async def test_a_message_releases_nothing(original, restored):
    async with original():
        run = await order.start()
    async with restored() as client:
        await (await client.get(run.id)).send("packed")
        await client.clock.settle()
        assert (await client.get(run.id)).status == "awaiting"


async def test_an_approval_by_timeout_needs_a_person_even_after_the_release(original, restored):
    async with original():
        run = await release.start()
    async with restored() as client:
        await release_all(client)
        await client.clock.advance(86_400)
        assert effects == []
        await (await client.get(run.id)).approve()
    assert effects == ["approved"]


async def test_no_timeout_approves_the_retry_of_a_restored_request(original, restored):
    async with original():
        run = await release.start()
    async with restored() as client:
        run = await client.get(run.id)
        await run.cancel(graceful=False)
        await run.retry()
    assert effects == ["expired"]


async def test_an_open_request_warns_and_its_answer_releases_the_run(original, restored):
    async with original():
        run = await form.start()
    async with restored() as client:
        answered = await (await client.get(run.id)).respond("Ada")
    assert "restored backup" in answered.message
    assert effects == ["Ada"]


async def test_the_release_of_a_run_is_no_answer_to_its_input(original, restored):
    async with original():
        run = await form.start()
    async with restored() as client:
        await (await client.get(run.id)).respond("retry")
        assert [one.kind async for one in client.requests()] == ["input"]


async def test_only_a_tick_that_was_due_before_the_restore_is_held(original, restored):
    async with original() as client:
        await client.schedule("billing", "0 * * * *", billing.create_run(), overlap="allow")
    async with restored() as client:
        await client.clock.advance(1_800)
        await release_all(client)
    assert effects == ["02", "01"]


async def test_the_replay_check_covers_held_runs(original, restored, tmp_path, monkeypatch):
    async with original():
        await order.start()
    async with restored():
        pass
    monkeypatch.setattr(order, "function", form.function)
    [result] = [one async for one in check_replays(tmp_path / "copy.db", None)]
    assert result.difference.key == "1"
