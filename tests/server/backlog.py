"""The gauges for scaling, as facts that hold on both engines. Each takes a client that executes nothing."""

import asyncio
from datetime import timedelta

import httpx2
from prometheus_client.parser import text_string_to_metric_families

from osprotocol import Context, Limit, step, workflow
from tests.served import Served

MINUTE = timedelta(minutes=1)
ZEROS = dict.fromkeys(
    (
        *("runs_ready", "runs_executing", "ready_oldest_seconds", "workers", "runs_retrying", "runs_stopped"),
        *("retrying_oldest_seconds", *(f"run_duration_seconds_{one}" for one in ("bucket", "count", "sum"))),
        *(f"queue_{one}" for one in ("ready", "executing", "oldest_seconds", "workers", "limited", "paused")),
    ),
    0,
)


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
    expected = {"runs_ready": 2, "ready_oldest_seconds": 60, "queue_ready": 2, "queue_oldest_seconds": 60}
    assert await gauges(client) == ZEROS | expected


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


async def the_last_worker_dies(client, worker):
    """No other worker is left to release its run. `worker` is a client on the same database."""
    began = asyncio.Event()

    @step
    async def hold() -> None:
        began.set()
        await asyncio.Event().wait()

    @workflow(name="orphaned")
    async def orphaned(ctx: Context) -> None:
        await ctx.step(hold)

    async def statuses():
        return [one.status for one in await client.workers()]

    async with worker:
        await worker.start(orphaned)
        await began.wait()
        await worker.crash()
    while await statuses() == ["alive"]:  # noqa: ASYNC110 - PostgreSQL shows it with the next heartbeat
        await asyncio.sleep(0.01)
    found = await gauges(client, "orphaned")
    assert (found["runs_ready"], found["runs_executing"], found["workers"], await statuses()) == (1, 0, 0, ["dead"])


FACTS = [
    ready_runs_are_counted_without_any_worker,
    future_paused_and_limited_runs_are_not_ready,
    a_due_timer_is_ready,
    a_due_schedule_is_ready_and_overdue,
]
