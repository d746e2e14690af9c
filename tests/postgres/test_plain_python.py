"""On PostgreSQL, a run has the result and the effects of plain Python, or says why it cannot."""

import pytest

from tests.oracle.programs import FOCUSES
from tests.oracle.search import Oracle, search
from tests.postgres.harness import empty_databases
from tests.postgres.server import Server

pytestmark = pytest.mark.postgres


@pytest.mark.parametrize("focus", FOCUSES)
def test_generated_programs_do_what_plain_python_does(server: Server, focus: str) -> None:
    oracle = Oracle(empty_databases(server.url))
    search(oracle.check_trial, focus, 6, number=1)
    assert oracle.reached["completed"] > oracle.reached["cases"] / 2
