"""`osp reach --problems`, on a clock that the test moves."""

from contextlib import asynccontextmanager
from datetime import timedelta

import pytest

from osprotocol import Context, workflow
from osprotocol.protocol.reach import Address
from osprotocol.server.channels.messages import compose_message
from tests.notifying import asking, office
from tests.services.opening import signed_in, tampering

pytestmark = pytest.mark.slow

MINUTE = timedelta(minutes=1)
ADDRESS = Address(channel="mail", to="ops@example.org", problems=True)


@workflow(name="troubled")
async def troubled(ctx: Context, depth: int = 0) -> None:
    if depth:
        await ctx.run(troubled, depth - 1)
    raise ConnectionError("cannot reach https://app:hunter2secret@bank.example.org")


@asynccontextmanager
async def watched(**settings):
    async with office(**settings) as it:
        await it.add("ops", mail=False, roles=("operator",))
        await it.reach("ops", ADDRESS)
        yield it


async def fail(it, depth=0):
    run = await troubled.start(depth)
    await it.client.clock.settle()
    return run


def last_message(it):
    return compose_message(it.sent[-1], "https://runs.example.org", [])


async def dead_schedule(it):
    """Its workflow was renamed, so no worker has it."""
    await it.client.schedule("nightly", 10 * MINUTE, troubled.create_run())
    with tampering(it.services.database.path) as connection:
        connection.execute("UPDATE schedules SET workflow = 'renamed'")


async def test_a_failed_run_is_sent_once_with_its_error_and_without_secrets():
    async with watched() as it:
        run = await fail(it)
        assert (await it.look(), await it.wait(5 * MINUTE)) == (["ops mail"], [])
        message = last_message(it)
        assert (message.subject, message.link) == (
            f"Run {run.id} of troubled failed",
            f"https://runs.example.org/runs/{run.id}",
        )
        assert ("ConnectionError: cannot reach" in message.text, "hunter2" in message.text) == (True, False)


async def test_a_failed_child_is_part_of_its_parent():
    async with watched() as it:
        await fail(it, depth=2)
        await it.look()
        assert [one.size for one in it.sent] == [1]


async def test_an_outage_is_one_digest():
    async with watched() as it:
        for _ in range(25):
            await fail(it)
        assert await it.look() == ["ops mail"]
        assert (last_message(it).subject[:11], "and 15 more" in last_message(it).text) == ("25 problems", True)


async def test_runs_that_complete_are_cancelled_or_ask_others_are_no_problem():
    async with watched() as it:
        await (await it.ask("ann")).approve(by="ann")
        await (await it.ask("ann")).cancel()
        await it.ask("bo")
        assert await it.look() == ["bo mail"]


async def test_a_starter_who_also_gets_results_is_sent_one_item():
    async with watched() as it:
        await it.reach("ops", ADDRESS.model_copy(update={"outcomes": True}))
        with signed_in("ops"):
            await fail(it)
        await it.look()
        assert [one.size for one in it.sent] == [1]


async def test_a_user_gets_no_problems_of_workflows_that_they_may_not_see():
    async with watched() as it:
        await it.services.users.change("ops", workflows=["notified"], by="setup")
        await fail(it)
        await dead_schedule(it)
        assert await it.wait(15 * MINUTE) == []


async def test_a_run_that_needs_attention_is_sent_once_and_so_is_the_end_of_that():
    calls = iter(("first", "changed"))

    @workflow(name="changing")
    async def changing(ctx: Context) -> None:
        await ctx.wait_for_message(next(calls))

    async with watched(always_park=True) as it:
        run = await changing.start()
        await it.client.clock.settle()
        await run.send("first")
        assert await it.wait(5 * MINUTE) == ["ops mail"]
        assert last_message(it).subject == f"Run {run.id} of changing needs attention"
        assert await it.wait(5 * MINUTE) == []
        await run.cancel(graceful=False)
        assert (await it.wait(8 * MINUTE), last_message(it).subject[:18]) == (["ops mail"], "Resolved: changing")


async def test_an_overdue_schedule_is_sent_once_also_across_a_restart():
    async with watched() as it:
        await dead_schedule(it)
        assert (await it.wait(15 * MINUTE), await it.wait(MINUTE)) == ([], ["ops mail"])
        assert last_message(it).subject == "Schedule nightly is overdue"
        it.notifier = it.new_notifier()
        assert await it.wait(30 * MINUTE) == []


async def test_a_schedule_that_keeps_skipping_is_sent_once():
    async with watched() as it:
        await it.client.schedule("nightly", 2 * MINUTE, asking.create_run({"approvers": ["nobody"]}))
        assert await it.wait(20 * MINUTE) == ["ops mail"]
        assert last_message(it).subject == "Schedule nightly keeps skipping its runs"


async def test_a_problem_of_a_schedule_is_sent_again_until_it_arrives():
    async with watched() as it:
        await dead_schedule(it)
        it.broken.add("mail")
        await it.wait(16 * MINUTE)
        it.broken.clear()
        assert await it.wait(10 * MINUTE) == ["ops mail"]
