"""What snapshots, queues, metrics and the console say of steps that wait for a limit. They hold on both engines."""

import re
from datetime import timedelta

from prometheus_client.parser import text_string_to_metric_families

from osprotocol import Context, Limit, RetryLater, step, task, workflow
from osprotocol._client.engine_access import engine_of
from osprotocol.protocol.snapshot import RunSnapshot
from tests.server.security.world import World

FACTS = []


def fact(function):
    FACTS.append(function)
    return function


@step(limit=Limit(starts=1, per=3_600, name="carrier", key=lambda tenant: tenant))
async def buy(tenant: str) -> None:
    pass


@step(retry=1, limit=Limit(5, name="mailer"))
async def refused() -> None:
    raise RetryLater(600, pause_limit=True)


@step(retry=1, limit=Limit(starts=1, per=3_600, name="flaky"))
async def fails() -> None:
    raise RetryLater(1)


@task(name="shown-label", step_limit=Limit(starts=1, per=3_600, name="labels"))
async def label(number: int) -> None:
    pass


@workflow(name="shown-buyer")
async def buyer(ctx: Context, tenants: list[str]) -> None:
    await ctx.gather(*(ctx.step(buy, tenant) for tenant in tenants))


@workflow(name="shown-mailer")
async def mailer(ctx: Context) -> None:
    await ctx.step(refused)


@workflow(name="shown-flaky")
async def flaky(ctx: Context) -> None:
    await ctx.step(fails)


@workflow(name="shown-parent")
async def parent(ctx: Context) -> None:
    await ctx.gather(*(ctx.run(label, number) for number in range(3)))


async def start(made: World, definition, *arguments) -> str:
    execution = await made.client.start(definition, *arguments)
    await made.client.clock.settle()
    return execution.id


async def snapshot(made: World, run_id: str) -> RunSnapshot:
    return (await made.client.get(run_id)).snapshot


async def page(made: World, path: str) -> str:
    """Return a page as text, without its tags."""
    answer = await (await made.browser("viewer")).get(path)
    assert answer.status_code == 200, answer.text
    return " ".join(re.sub(r"<[^>]*>", "", answer.text).replace("&#39;", "'").split())


@fact
async def a_run_has_one_wait_for_all_steps_and_keys_of_a_limit(made):
    run = await snapshot(made, await start(made, buyer, ["a", "a", "a", "b", "b"]))
    [wait] = run.waiting_on
    assert (wait.kind, wait.limit, wait.step, wait.reason) == ("place", "carrier", "buy", "rate")
    assert (run.status, run.stuck, wait.run_id, wait.until) == ("in-progress", None, None, None)


@fact
async def a_pause_is_shown_with_its_end(made):
    await start(made, mailer)
    [wait] = (await snapshot(made, await start(made, mailer))).waiting_on
    assert (wait.limit, wait.reason, wait.until) == ("mailer", "pause", made.now + timedelta(seconds=600))


@fact
async def a_run_that_has_ended_waits_for_nothing(made):
    run_id = await start(made, buyer, ["a", "a"])
    await (await made.client.get(run_id)).cancel(graceful=False)
    assert (await snapshot(made, run_id)).waiting_on == ()
    assert not any(lane.limited_steps for lane in await engine_of(made.client).queues())


@fact
async def the_queues_sum_up_the_keys_of_a_limit(made):
    await start(made, buyer, ["a", "a", "a"])
    await start(made, buyer, ["b", "b"])
    await made.client.clock.advance(60)
    [lane] = [lane for lane in await engine_of(made.client).queues() if lane.workflow == "shown-buyer"]
    [waiting] = lane.limited_steps
    assert (waiting.limit, waiting.reason, waiting.steps, waiting.oldest_wait_ms) == ("carrier", "rate", 3, 60_000)
    assert lane.limited == 2


@fact
async def the_metric_has_the_limit_and_the_reason_but_no_key(made):
    await start(made, buyer, ["a", "a", "b", "b"])
    async with made.http("admin") as http:
        families = text_string_to_metric_families((await http.get("/metrics")).text)
    [family] = [family for family in families if family.name == "osp_steps_limited"]
    assert {tuple(sample.labels.values()): sample.value for sample in family.samples} == {
        ("carrier", "concurrency"): 0,
        ("carrier", "rate"): 2,
        ("carrier", "pause"): 0,
    }


@fact
async def the_console_names_the_limit_and_the_reason(made):
    run_id = await start(made, buyer, ["a", "a"])
    shown = await page(made, f"/runs/{run_id}")
    assert "Waiting for limit 'carrier' of step buy (rate used up)" in shown
    assert "waits for limit carrier (rate used up)" in shown
    assert "limit 'carrier' of step buy (rate used up)" in await page(made, "/runs")
    for path in ("/today", "/workflows", "/workflows/shown-buyer"):
        assert "1 step waiting for limit carrier (rate used up)" in await page(made, path)


@fact
async def today_does_not_take_the_wait_for_a_timer(made):
    await start(made, buyer, ["a", "a"])
    shown = await page(made, "/today")
    assert "1 run is waiting behind a limit" in shown
    assert "for a timer" not in shown


@fact
async def the_timeline_keeps_a_wait_that_is_over(made):
    run_id = await start(made, buyer, ["a", "a"])
    await made.client.clock.advance(3_600)
    assert "waited for limit carrier (rate used up)" in await page(made, f"/runs/{run_id}")


@fact
async def a_queued_retry_is_not_overdue(made):
    run_id = await start(made, flaky)
    await made.client.clock.advance(60)
    for path in (f"/runs/{run_id}", "/runs", "/today"):
        shown = await page(made, path)
        assert "next try when its limit allows" in shown
        assert "next try now" not in shown


@fact
async def a_parent_shows_children_that_wait_for_a_step_limit_as_queued(made):
    run_id = await start(made, parent)
    await made.client.clock.advance(60)
    assert "2 queued" in await page(made, f"/runs/{run_id}")


@fact
async def a_person_who_sees_other_workflows_sees_no_limit(made):
    await start(made, buyer, ["a", "a"])
    await made.add_token("scoped", "viewer", "viewer", workflows=["shown-mailer"])
    async with made.http("scoped") as http:
        assert "carrier" not in (await http.get("/api/v1/queues")).text
