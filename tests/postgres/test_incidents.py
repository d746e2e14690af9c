"""The read model on PostgreSQL."""

import json

import psycopg
import pytest

from osprotocol._postgres.queries import QUERIES
from osprotocol._postgres.reads.reader import PostgresReader
from tests.postgres.harness import connect_shared, new_schema
from tests.server.incidents import FACTS, check_pages_do_not_read_history
from tests.server.security.world import world
from tests.services.incidents import facts, slow_cleanups


@pytest.mark.parametrize("fact", FACTS)
async def test_on_postgres(server, fact):
    async with world(given=connect_shared(f"{server.url}?schema={new_schema()}")) as made:
        await fact(made)


@pytest.mark.parametrize("fact", [*facts.FACTS, *slow_cleanups.FACTS])
async def test_the_list_of_incidents(server, fact):
    async with facts.on_call(connect_shared(f"{server.url}?schema={new_schema()}", queues="default")) as it:
        await fact(it)


def rows_read(plan):
    own = (plan["Actual Rows"] + plan.get("Rows Removed by Filter", 0)) * plan["Actual Loops"]
    return own * ("Relation Name" in plan or "Index Name" in plan) + sum(map(rows_read, plan.get("Plans", ())))


@pytest.mark.parametrize("runs", [1_000, pytest.param(100_000, marks=pytest.mark.long)])
@pytest.mark.usefixtures("only_when_told")
async def test_pages_do_not_read_history(server, monkeypatch, runs):
    """Counted in rows of tables and indexes."""
    reads, schema, query = [], new_schema(), PostgresReader._query

    def explained(self, needs):
        for name, arguments in needs:
            if "FROM runs" in (sql := QUERIES.get(name, name)) or "step.completed" in sql:
                [[(plans,)]] = query(self, [(f"EXPLAIN (ANALYZE, TIMING OFF, FORMAT JSON) {sql}", arguments)])
                reads.append(rows_read((plans if isinstance(plans, list) else json.loads(plans))[0]["Plan"]))
        return query(self, needs)

    def execute(sql):
        with psycopg.connect(server.url) as owner:
            for table in ("runs", "journal"):  # or the plans would depend on when it comes
                owner.execute(f"ALTER TABLE {schema}.{table} SET (autovacuum_enabled = off)")
            owner.execute(f"SET search_path = {schema}; {sql} ANALYZE runs, journal")

    monkeypatch.setattr(PostgresReader, "_query", explained)
    async with world(given=connect_shared(f"{server.url}?schema={schema}")) as made:
        await check_pages_do_not_read_history(made, execute, reads, runs)
