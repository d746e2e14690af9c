"""Traces on PostgreSQL: what depends on the store, and starts in the caller's transaction."""

# ruff: noqa: F811 - a fixture is imported
from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from typing import Any

import psycopg
import pytest

from osprotocol import connect
from tests.postgres.clock import SharedClock
from tests.postgres.harness import PostgresHarness, empty_databases
from tests.postgres.server import Server
from tests.tracing.recording import Recording, span, traces  # noqa: F401
from tests.tracing.test_runs import (  # noqa: F401
    child,
    of_child,
    test_a_repeated_start_exports_nothing,
    test_a_retry_or_fork_begins_a_trace_with_a_link,
    test_a_run_is_one_trace_across_parks_and_a_week,
    test_a_worker_begins_the_trace_for_a_starter_without_provider,
    test_each_chapter_begins_a_trace_with_a_link,
    test_each_tick_of_a_schedule_begins_a_trace,
)


@pytest.fixture(scope="module")
def databases(server: Server) -> Any:
    return empty_databases(server.url)


@pytest.fixture
def url(databases: Any) -> Iterator[str]:
    with databases() as empty:
        yield empty


@pytest.fixture
def opened(server: Server, url: str) -> Any:
    harness = PostgresHarness(server.url, always_park=True)
    harness.url = url

    def client(autojump: bool = True) -> Any:
        clock = SharedClock()
        clock._autojump = autojump
        return harness._client(clock=clock)

    return client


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
