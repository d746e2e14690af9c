"""The engines do what the model allows. The short run on PostgreSQL is in tests/postgres/test_model.py."""

from functools import partial

import pytest

from tests.conformance.scenarios.embedded import EmbeddedHarness
from tests.model.machine import compare
from tests.postgres.conftest import server  # noqa: F401 - a fixture
from tests.postgres.harness import PostgresHarness
from tests.postgres.server import Server


@pytest.mark.slow
def test_a_file_does_what_the_model_allows() -> None:
    """The same examples each time."""
    compare(EmbeddedHarness, examples=18, steps=20)


@pytest.mark.long
def test_a_file_does_so_for_long(budget_s: float) -> None:
    """An example takes about a second."""
    compare(EmbeddedHarness, examples=int(budget_s), steps=40)


@pytest.mark.long
def test_postgres_does_so_for_long(server: Server, budget_s: float) -> None:  # noqa: F811 - the fixture
    """An example takes about two seconds."""
    compare(partial(PostgresHarness, server.url), examples=int(budget_s / 2), steps=40)
