"""However many runs there are, work, lists and the inbox find theirs by an index."""

import psycopg
import pytest

from osprotocol import Context, connect, current_step, step, workflow
from osprotocol._client.engine_access import engine_of
from osprotocol._engine.views.period_medians import answers_since, median_duration
from osprotocol._postgres.migrations import migrate_and_grant
from tests.postgres.harness import new_schema
from tests.postgres.server import Server
from tests.processes.waiting import until

pytestmark = pytest.mark.postgres

_GONE = "SELECT count(*) = 0 FROM pg_stat_activity WHERE application_name = %s"
_SCANS = """
SELECT relname, seq_scan FROM pg_stat_all_tables WHERE schemaname = %(schema)s
UNION ALL SELECT indexrelname, idx_scan FROM pg_stat_all_indexes WHERE schemaname = %(schema)s
"""
_TABLES = ("runs", "journal", "requests")
_INDEXES = (
    *("runs_lane", "runs_unfinished", "runs_workflow", "runs_unsuccessful", "runs_failed", "runs_ended"),
    *("requests_open", "journal_pkey"),
)


async def scans(server: Server, schema: str) -> dict[str, int]:
    """How often each table was read from end to end, and each index was used, by sessions that have ended."""
    with psycopg.connect(server.url, autocommit=True) as owner:
        await until(lambda: owner.execute(_GONE, (schema,)).fetchall() == [(True,)])
        return dict(owner.execute(_SCANS, {"schema": schema}).fetchall())


@step
async def said(word: str) -> str:
    return word


@workflow(name="planned")
async def planned(ctx: Context, word: str) -> str:
    """A question, and a step."""
    await ctx.wait_for_approval("Go on?")
    return await ctx.step(said, word)


async def test_no_table_that_grows_is_read_from_end_to_end(server: Server) -> None:
    """Small tables are, because that is quicker; here the server does it only where there is no index."""
    schema = new_schema()
    url = f"{server.url}?schema={schema}&application_name={schema}&options=-cenable_seqscan%3Doff"
    migrate_and_grant(url, [])  # which reads each table once for each index
    before = await scans(server, schema)
    async with connect(url) as client:
        run = await client.start(planned, "well")
        async for event in run.events():
            if event.type == "run.parked":
                break
        assert len((await client.runs()).items) == 1
        assert len((await client.runs(status="awaiting")).items) == 1
        assert len((await client.runs(workflow="planned")).items) == 1
        assert len((await client.requests()).items) == 1
        assert (await client.runs(status="failed")).items == ()
        assert (await client.failures()).runs == 0
        await run.approve()
        assert await run.result == "well"
        histogram = await client.histogram()
        assert sum(one.completed for one in histogram.columns) == 1
        read = engine_of(client).readers.read
        assert await read(lambda reader: median_duration(reader, histogram, None))
        assert (await read(lambda reader: answers_since(reader, 0))).median(None)
        assert await read(lambda reader: reader.rows("family_summary", (reader.find(run.id).key,)))
    after = await scans(server, schema)
    assert {table for table in _TABLES if after[table] > before[table]} == set()
    assert {index for index in _INDEXES if after[index] == before[index]} == set()


@step
async def halfway() -> str:
    if current_step().checkpoint is None:
        current_step().save_checkpoint("half")
        raise OSError("down")
    return current_step().checkpoint


@workflow(name="planned-import")
async def importing(ctx: Context) -> str:
    return await ctx.step(halfway)


async def test_checkpoints_are_found_by_an_index(server: Server) -> None:
    """A run stores, shows, loads and deletes one, and a prune looks for more."""
    schema = new_schema()
    url = f"{server.url}?schema={schema}&application_name={schema}&options=-cenable_seqscan%3Doff"
    migrate_and_grant(url, [])
    before = await scans(server, schema)
    async with connect(url) as client:
        run = await client.start(importing)
        await until(lambda: run.status.is_final)
        assert [record.checkpoint for record in await run.steps()] == ["half"]
        assert await (await run.retry()).result == "half"
        await client.prune(older_than=0)
    after = await scans(server, schema)
    names = ("checkpoints", "journal", "checkpoints_pkey", "checkpoints_run")
    assert [name for name in names if after[name] > before[name]] == ["checkpoints_pkey", "checkpoints_run"]
