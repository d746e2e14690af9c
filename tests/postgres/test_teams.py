"""The queries for limited users and for the audit export, on PostgreSQL."""

from typing import Any

import pytest

from osprotocol import Context, connect, workflow
from osprotocol._services.audit_export import read_decisions
from osprotocol._services.services import Services
from osprotocol.engine import Filter, RequestFilter
from osprotocol.errors import ValueNotFoundError
from osprotocol.server.auth.permissions import Principal, Role
from osprotocol.server.auth.scoped_engine import ScopedEngine
from tests.postgres.harness import new_schema
from tests.postgres.server import Server
from tests.processes.waiting import until

pytestmark = pytest.mark.postgres


@workflow(name="teams.ours")
async def ours(ctx: Context) -> None:
    await ctx.wait_for_approval("Pay?", payload=5)
    await ctx.wait_for_approval("Really?")


@workflow(name="teams.theirs")
async def theirs(ctx: Context) -> None:
    await ctx.wait_for_approval("Hire?")


async def test_lists_counts_and_the_export_have_the_workflows_of_a_user(server: Server) -> None:
    async with connect(f"{server.url}?schema={new_schema()}") as client:
        engine: Any = client._engine
        run, kept, deleted = await ours.start(), await theirs.start(), await theirs.start()
        for other in (kept, deleted):
            await other.attend(lambda request: request.approve(by="bo"))
        await client.delete(deleted.id)
        await until(lambda: bool(run.requests))
        await run.approve(by="ann")
        await until(lambda: [one.prompt for one in run.requests] == ["Really?"])
        only = frozenset((ours.name, "teams.none"))
        seen = ScopedEngine(engine, Principal("ann", frozenset(Role), "session", only))
        assert [one.id for one in await seen.list_runs(Filter(), 10, None)] == [run.id]
        assert [one.prompt for one in await seen.requests(RequestFilter(None), 10, None)] == ["Pay?", "Really?"]
        statistics = await seen.statistics()
        assert (sum(statistics.runs.values()), statistics.open_requests, statistics.failed_last_day) == (1, 1, 0)
        assert (await seen.histogram(Filter(), 1)).columns[0].completed == 0
        assert [one.workflows for one in await seen.workers()] == [(ours.name,)]
        with pytest.raises(ValueNotFoundError):
            await anext(seen.read_value(run.id, "0" * 64))
        for by in (None, "ann"):
            assert [one.run_id for one in await Services(engine.database).audit_log.entries(workflows=only, by=by)] == [
                run.id
            ]
        everything = [(one.question, one.votes[0].by) async for one in read_decisions(engine.database, None, None)]
        assert everything == [("Hire?", "bo"), (None, "bo"), ("Pay?", "ann")]
        assert [one.payload_decided async for one in read_decisions(engine.database, None, None, only)] == [5]
