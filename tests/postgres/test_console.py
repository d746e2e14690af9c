"""A page of the console takes few round trips, however many rows it shows."""

import asyncio

import pytest

from osprotocol import Context, Limit, TerminalError, step, workflow
from osprotocol._postgres.reads.reader import PostgresReader
from osprotocol.server import console
from tests.postgres.harness import connect_shared, new_schema
from tests.processes.waiting import until
from tests.server.security.world import world

pytestmark = pytest.mark.postgres

MOST_TRIPS = 20
ROWS = 14
"""Each page takes 7 trips for its frame, so one more for each row is too many."""
LEFT_OUT = ("/static/", "/sign-in/sso", "/files/", "/settings/slack")
"""Files, and pages that need another service."""
TABS = ("logs", "values", "events", "requests", "audit")


@step
async def check(number: int, fails: bool) -> None:
    if fails:
        raise TerminalError(f"no {'abcdefg'[number % 7] * 3} left")


def define(number):
    @workflow(name=f"console-trips-{number}")
    async def flow(ctx: Context, how: str) -> None:
        ctx.log("begun")
        await ctx.step(check, number, how == "fail")
        if how == "parent":
            await ctx.run(flow, "ask")
        elif how == "ask":
            await ctx.wait_for_approval("Go?", approvers=("everything", f"person{number}"))

    return flow


async def fill(made, number):
    """Add a row to every list. Return a run of each kind."""
    flow, client = define(number), made.client
    await made.add_person(f"person{number}", "approver")
    await made.services.webhooks.set(f"hook{number}", "http://127.0.0.1/", (), private=True, by="admin")
    await client.schedule(f"daily{number}", "@hourly", client.create_run(flow, "end"))
    decided = await client.start(flow, "ask")
    await until(lambda: decided.requests)
    await decided.approve(by="everything")
    limited = flow.with_options(limit=Limit(1))
    runs = [await client.start(flow, how) for how in ("end", "fail", "fail", "parent")]
    return [*runs, await client.start(limited, "ask"), await client.start(limited, "end")]


@pytest.mark.usefixtures("only_when_told")
async def test_every_page_takes_at_most_twenty_trips(server, monkeypatch):
    trips, query = [], PostgresReader._query

    def noted(self, needs):
        as_of, found, (name, _) = self._snapshot_watermark, query(self, needs), needs[0]
        if name != "events_since":  # the test client follows all events
            trips.extend([name] if self._snapshot_watermark == as_of else ["the watermark", name])
        return found

    async with world(given=connect_shared(f"{server.url}?schema={new_schema()}")) as made:
        await made.add_person("everything", "admin", "operator", "approver")
        runs, *_ = await asyncio.gather(*(fill(made, number) for number in range(ROWS)))
        await made.client.clock.advance(3_601)
        await made.client.clock.settle()
        request, browser = await made.question(runs[-2].id), await made.browser("everything")
        [worker] = await made.client.workers()
        paths = {
            route.path.format(
                run_id=run.id,
                request_id=request.id,
                worker_id=worker.id,
                name="daily0" if "schedules" in route.path else "console-trips-0",
            )
            for route in console.routes()
            for run in runs
            if "GET" in route.methods and not any(one in route.path for one in LEFT_OUT)
        }
        paths |= {f"/runs/{run.id}?tab={tab}" for run in runs for tab in TABS}
        paths |= {
            "/inbox?view=done",
            "/settings/reassign?from=everything",
            "/find?q=console",
            "/runs?status=failed",
            "/runs?status=awaiting",
        }
        paths |= {f"/inbox?view=all&at={request.id}"}
        monkeypatch.setattr(PostgresReader, "_query", noted)
        too_many = {}
        for path in sorted(paths):
            trips.clear()
            assert (await browser.get(path)).status_code in (200, 303), path
            if len(trips) > MOST_TRIPS:
                too_many[path] = trips.copy()
        assert not too_many
