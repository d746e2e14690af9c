"""What the views read for the limits of steps."""

import pytest

from osprotocol import Context, testing, workflow
from osprotocol._client.engine_access import engine_of
from osprotocol._engine.views.steps import StepRecords
from osprotocol._lifecycle.state import Event
from osprotocol._sqlite.reader import SqliteReader
from osprotocol._store.queries import read_queries


@workflow(name="never-limited-child")
async def child(ctx: Context) -> None:
    await ctx.sleep(3_600)


@workflow(name="never-limited")
async def parent(ctx: Context) -> None:
    await ctx.run(child)


@pytest.mark.usefixtures("only_when_told")
async def test_runs_that_never_waited_for_a_limit_cause_no_query_about_one(monkeypatch):
    asked, rows_for_display = set(), SqliteReader.rows_for_display

    def noted(self, query, arguments=()):
        asked.add(query)
        return rows_for_display(self, query, arguments)

    async with testing.connect(autojump=False) as client:
        await parent.start()
        await client.clock.settle()
        monkeypatch.setattr(SqliteReader, "rows_for_display", noted)
        await client.runs()
        await engine_of(client).queues()
    assert "awaited_children" in asked
    assert asked.isdisjoint(read_queries("_store", "step_health.sql"))


def test_a_step_that_is_queued_after_its_recorded_start_is_not_interrupted_by_parking():
    found = StepRecords()
    for number, kind in enumerate(("step.started", "step.queued", "run.parked"), 1):
        found.read(Event(number=number, at=number, type=kind, position="1", name="book"))
    assert found.records == {}
