"""The tests of deploys, on PostgreSQL."""

import pytest

from tests.postgres.harness import new_schema
from tests.processes import test_deploys
from tests.processes.site import Site

pytestmark = pytest.mark.postgres

globals().update({name: test for name, test in vars(test_deploys).items() if name.startswith("test_")})


@pytest.fixture
def site(server, tmp_path):
    made = Site(tmp_path, f"{server.url}?schema={new_schema()}")
    yield made
    made.close()
