"""The engine behind a client, for the package's own entry points: the terminal, the server and the test tools."""

from typing import Protocol

lazy from osprotocol.engine import Engine


class _Handle(Protocol):
    @property
    def _engine(self) -> Engine: ...


def engine_of(handle: _Handle) -> Engine:
    """Return the engine of a connected `Client` or of an `Execution`. Call it once, and pass the engine on."""
    return handle._engine
