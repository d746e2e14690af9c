"""The tests of steps that a deploy interrupts, on PostgreSQL."""

import asyncio

import pytest

from osprotocol._postgres.connections.address import parse_address
from osprotocol._transfer import save
from tests.postgres.clock import SharedClock
from tests.postgres.harness import SharedClient, empty_databases
from tests.runtime.edits.conftest import App, app  # noqa: F401
from tests.runtime.edits.test_interrupted_steps import *  # noqa: F403

pytestmark = pytest.mark.postgres


class SharedApp(App):
    def __init__(self, folder, url):
        super().__init__(folder)
        self.clock, self.url = SharedClock(), url

    def connect(self):
        made = super().connect()
        client = SharedClient(
            clock=made.clock, people=made.people, ids=made.ids, path=self.path, settings=made._settings
        )
        client.url = self.url
        return client

    async def check(self):
        self.path.unlink(missing_ok=True)
        await asyncio.to_thread(save, parse_address(self.url), self.path, self.clock.now())
        return await super().check()


@pytest.fixture(scope="module")
def databases(server):
    return empty_databases(server.url)


@pytest.fixture
def new_app(databases, tmp_path):
    with databases() as url:
        yield SharedApp(tmp_path, url)
