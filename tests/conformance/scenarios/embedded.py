"""The harness of the embedded engine: a temporary database and a clock that is set."""

from typing import Any

from osprotocol._services.services import Services
from osprotocol.client import Client
from osprotocol.testing.client import VirtualClient, connect
from tests.conformance.scenarios.clocked import ClockedHarness
from tests.conformance.scenarios.harness import CALLBACKS, CLOCK, CRASH, RUNNING_STEPS, SEVERAL_CLIENTS


class EmbeddedHarness(ClockedHarness[VirtualClient]):
    """An embedded engine in this process.

    Args:
        always_park: unwind the code at every wait.
    """

    capabilities = frozenset({CRASH, CLOCK, CALLBACKS, RUNNING_STEPS, SEVERAL_CLIENTS})

    def __init__(self, *, always_park: bool = False) -> None:
        super().__init__()
        self._always_park = always_park

    def _client(self, **settings: Any) -> VirtualClient:
        return connect(always_park=self._always_park, **settings)

    async def connect(self, **settings: Any) -> Client:
        """One more client of the same database."""
        return await self._open(beside=self._clients[0], **settings)

    def services(self) -> Services:
        """Those of the database."""
        engine: Any = self.client._engine
        return Services(engine.database)

    async def crash(self, client: Client) -> None:
        """Drop the client without its goodbyes."""
        assert isinstance(client, VirtualClient)
        await client.crash()
