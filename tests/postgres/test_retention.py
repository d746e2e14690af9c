"""What a deleted run leaves behind in PostgreSQL."""

import psycopg

from tests.engine.runs.erasing import NAME, leave_started_runs, leave_traces, tables_with_the_name
from tests.postgres.harness import connect_shared, new_schema
from tests.services.opening import services_of


def found_in(server, schema):
    with psycopg.connect(server.url) as connection:
        tables = connection.execute("SELECT tablename FROM pg_tables WHERE schemaname = %s", (schema,)).fetchall()
        rows = {name: connection.execute(f"SELECT * FROM {schema}.{name}").fetchall() for (name,) in tables}
    return tables_with_the_name(rows)


async def test_no_table_has_the_data_of_pruned_runs(server):
    schema = new_schema()
    async with connect_shared(f"{server.url}?schema={schema}") as client:
        await leave_traces(client)
        await leave_started_runs(client)
        assert {"audit_texts", "large_values", "messages", "replies"} <= set(found_in(server, schema))
        assert await services_of(client).audit_log.verify() is None
        await client.prune(older_than=0, workflow="erased", label={"customer": NAME})
        await client.prune(older_than=0, label={"customer": NAME}, started=True)
        assert (found_in(server, schema), await services_of(client).audit_log.verify()) == ([], None)
