"""On PostgreSQL, `osp check` predicts what an everyday edit does, and its advice continues every run in one deploy."""

from pathlib import Path

import pytest

from tests.deploys.edits import Edit
from tests.deploys.rollout import CASES, roll_out
from tests.oracle.search import Databases
from tests.postgres.harness import empty_databases
from tests.postgres.server import Server

pytestmark = pytest.mark.postgres


@pytest.fixture(scope="module")
def databases(server: Server) -> Databases:
    return empty_databases(server.url)


@pytest.mark.parametrize(("edit", "is_live_first"), CASES)
def test_one_deploy_continues_every_order(
    databases: Databases, edit: Edit, is_live_first: bool, tmp_path: Path
) -> None:
    with databases() as database:
        roll_out(edit, is_live_first, database, tmp_path)
