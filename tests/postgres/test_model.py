"""Limits, schedules and messages on PostgreSQL, against the model in tests/model."""

from functools import partial

import pytest

from tests.model.machine import compare
from tests.postgres.harness import PostgresHarness
from tests.postgres.server import Server

pytestmark = pytest.mark.postgres


def test_postgres_does_what_the_model_allows(server: Server) -> None:
    """The same examples each time."""
    compare(partial(PostgresHarness, server.url), examples=7, steps=20)
