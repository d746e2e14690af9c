"""The engines of the connected clients: where a workflow starts if the caller names no client."""

from __future__ import annotations

from collections.abc import Callable
from contextvars import ContextVar
from typing import TYPE_CHECKING

from osprotocol.errors import NoClientError

if TYPE_CHECKING:
    from osprotocol.engine import Engine

_engine_by_client: dict[object, Engine] = {}
"""The connected clients of the whole process, the newest last. A client is only a key here."""
_opened_here: ContextVar[tuple[object, ...]] = ContextVar("osprotocol_clients", default=())
"""The clients that this task or thread has opened, or inherited from the code that started it. Some may be closed."""
before_connect: Callable[[], None] | None = None
"""Set while a step process imports a module, which must not start the program's runs again."""


def prepare(client: object) -> None:
    """Make a client that is about to connect the current one, for the calling code and the runs that it executes."""
    if before_connect is not None:
        before_connect()
    _opened_here.set((*(known for known in _opened_here.get() if known in _engine_by_client), client))


def enter(client: object, engine: Engine) -> None:
    """Register a client that has connected."""
    _engine_by_client[client] = engine


def leave(client: object) -> None:
    """Unregister a client, if it is registered."""
    _engine_by_client.pop(client, None)


def current_client() -> object:
    """Return the open client whose ``async with`` encloses the calling code, else the one that connected last.

    Raises:
        NoClientError: no client is connected.
    """
    clients = [client for client in _opened_here.get() if client in _engine_by_client] or list(_engine_by_client)
    if not clients:
        raise NoClientError()
    return clients[-1]


def current_engine() -> Engine:
    """Return the engine of `current_client`."""
    return _engine_by_client[current_client()]
