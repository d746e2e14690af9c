"""The tests of deploys, on PostgreSQL."""

import pytest

from tests.postgres.harness import new_schema
from tests.processes import test_deploys, test_new_waits
from tests.processes.site import Site

pytestmark = pytest.mark.postgres

for module in (test_deploys, test_new_waits):
    globals().update({name: test for name, test in vars(module).items() if name.startswith("test_")})


@pytest.fixture
def site(server, tmp_path):
    made = Site(tmp_path, f"{server.url}?schema={new_schema()}")
    yield made
    made.close()
