"""However many steps wait for a limit on PostgreSQL, or have left since a vacuum, picking the next reads few pages."""

import psycopg
import pytest

from osprotocol._client.engine_access import engine_of
from tests.engine.runs.step_backlog import MOST_PAGES, Backlog, stands_for_all, statements
from tests.postgres.harness import connect_shared, new_schema

pytestmark = pytest.mark.postgres

_FETCHED = """
SELECT sum(pg_stat_get_xact_blocks_fetched(oid))::bigint FROM pg_class WHERE relnamespace = to_regnamespace($1)
"""


@pytest.mark.parametrize("how", ["executed", "cancelled"])
@pytest.mark.parametrize("waiting", [50_000, pytest.param(1_000_000, marks=pytest.mark.long)])
async def test_picking_the_next_step_reads_few_pages(server, waiting, how, record_property):
    """Also after a tenth of the steps have left, without a vacuum and without statistics."""
    schema, leaving = new_schema(), waiting // 10
    cancelled = leaving if how == "cancelled" else 0

    def pages(transaction):
        transaction.connection.begin()  # the counters are those of one transaction
        return transaction.connection.execute(_FETCHED, (schema,)).rows[0][0]

    async with connect_shared(f"{server.url}?schema={schema}", worker=False) as client:
        run = await engine_of(client).find((await client.start(stands_for_all)).id)
        with psycopg.connect(server.url, autocommit=True) as owner:
            for table in ("step_waits", "step_slots", "step_limits"):
                owner.execute(f"ALTER TABLE {schema}.{table} SET (autovacuum_enabled = false)")
            for statement in statements(f"{schema}.", run.key, waiting, cancelled=cancelled):
                owner.execute(statement)
        backlog = Backlog(client, pages)
        await backlog.serve(1_000 if cancelled else leaving)  # the cancelled ones are dropped on the way
        found = await backlog.pages_to_pick()
    record_property("pages", found)
    assert found <= MOST_PAGES
