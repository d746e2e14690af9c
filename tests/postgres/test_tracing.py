"""Traces on PostgreSQL: starts in the caller's transaction."""

# ruff: noqa: F811 - a fixture is imported
from collections import Counter

import psycopg

from osprotocol import connect
from tests.postgres.server import Server
from tests.tracing.flows import child, of_child
from tests.tracing.recording import Recording, span, traces  # noqa: F401


async def test_a_start_in_the_callers_transaction_has_spans_only_if_that_commits(
    server: Server, url: str, traces: Recording
) -> None:
    async with connect(url):
        with psycopg.connect(server.url) as connection:
            for end in (connection.rollback, connection.commit):
                with span(end.__name__):
                    execution = await child.with_options(connection=connection).start()
                    end()
        await execution.result
    assert traces.paths == Counter(["rollback", "commit"]) + of_child("commit")
