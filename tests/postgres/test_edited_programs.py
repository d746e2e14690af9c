"""On PostgreSQL, a deploy or a retry repeats no effect and drops no answer, or the run asks."""

import pytest

from tests.oracle.deploys.search import check
from tests.postgres.harness import empty_databases
from tests.postgres.server import Server

pytestmark = pytest.mark.postgres


@pytest.mark.parametrize("first", [0, 20])
def test_edited_programs_repeat_and_drop_nothing(server: Server, first: int) -> None:
    databases = empty_databases(server.url)
    reached = [check(seed, databases) for seed in range(first, first + 20)]
    assert any(one["completed"] for one in reached)
