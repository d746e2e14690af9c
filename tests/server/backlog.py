"""The gauges for scaling, as facts that hold on both engines. Each takes a client that executes nothing."""

from datetime import timedelta

import httpx2
from prometheus_client.parser import text_string_to_metric_families

from osprotocol import Context, Limit, workflow
from tests.served import Served

MINUTE = timedelta(minutes=1)


@workflow(name="scaled")
async def scaled(ctx: Context, seconds: int = 0) -> None:
    await ctx.sleep(seconds)


async def gauges(client, name="scaled"):
    """The gauges about the workflow and the schedule of that name."""
    async with Served(client) as served, httpx2.AsyncClient(trust_env=False) as http:
        await served.token_of("prometheus")
        _, secret = await served.services.tokens.add("prometheus", "scrape", ("viewer",), by="tests")
        text = (await http.get(f"{served.url}/metrics", headers={"Authorization": f"Bearer {secret}"})).text
    samples = [one for family in text_string_to_metric_families(text) for one in family.samples]
    return {one.name.removeprefix("osp_"): one.value for one in samples if name in one.labels.values()}


async def ready_runs_are_counted_without_any_worker(client):
    await scaled.start()
    await client.clock.advance(MINUTE)
    await scaled.start()
    assert await gauges(client) == {"runs_ready": 2, "runs_executing": 0, "ready_oldest_seconds": 60, "workers": 0}


async def future_paused_and_limited_runs_are_not_ready(client):
    await scaled.with_options(start_at=timedelta(days=5)).start()
    await (await scaled.start()).pause()
    for _ in range(3):
        await scaled.with_options(limit=Limit(1)).start()
    assert (await gauges(client))["runs_ready"] == 1


async def a_due_timer_is_ready(client):
    await scaled.with_options(start_at=MINUTE).start()
    await client.clock.advance(3 * MINUTE)
    found = await gauges(client)
    assert (found["runs_ready"], found["ready_oldest_seconds"]) == (1, 120)


async def a_due_schedule_is_ready_and_overdue(client):
    await client.schedule("scaled", MINUTE, scaled.create_run())
    assert (await gauges(client))["runs_ready"] == 0
    await client.clock.advance(3 * MINUTE)
    found = await gauges(client)
    assert (found["runs_ready"], found["schedule_overdue_seconds"]) == (1, 120)


FACTS = [
    ready_runs_are_counted_without_any_worker,
    future_paused_and_limited_runs_are_not_ready,
    a_due_timer_is_ready,
    a_due_schedule_is_ready_and_overdue,
]
