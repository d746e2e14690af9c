"""The tests of declared schedules, on PostgreSQL."""

from unittest import mock

import pytest

from osprotocol.workflow import known_workflows
from tests.engine.worker import test_declared_schedules
from tests.postgres.harness import PostgresHarness

pytestmark = pytest.mark.postgres

globals().update(
    {name: one for name, one in vars(test_declared_schedules).items() if getattr(one, "__name__", "") == "test"}
)


@pytest.fixture
def open_site(server):
    async def open_one(stack):
        harness = await stack.enter_async_context(PostgresHarness(server.url))
        await harness.client.close()
        return await harness.connect(worker=False), harness.url

    with mock.patch.dict(known_workflows(), clear=True):
        yield open_one
