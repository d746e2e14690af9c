"""The clients that are connected: where a workflow starts when nobody says where."""

from __future__ import annotations

from collections.abc import Callable
from contextvars import ContextVar
from typing import TYPE_CHECKING

from osprotocol.errors import NoClientError

if TYPE_CHECKING:
    from osprotocol.client import Client

_open: list[Client] = []
"""Those of the whole process, the newest last."""
_opened_here: ContextVar[tuple[Client, ...]] = ContextVar("osprotocol_clients", default=())
"""Those that this task or thread has opened, or the code that began it; some may be closed by now."""
before_connect: Callable[[], None] | None = None
"""Set while a step process imports a module, which must not start the program's runs again."""


def prepare(client: Client) -> None:
    """A client is about to connect: it is the one of the code around it, and of the runs that it executes."""
    if before_connect is not None:
        before_connect()
    _opened_here.set((*(known for known in _opened_here.get() if known in _open), client))


def enter(client: Client) -> None:
    """It is connected."""
    _open.append(client)


def leave(client: Client) -> None:
    """It is no longer, or never was."""
    if client in _open:
        _open.remove(client)


def current_client() -> Client:
    """The open client whose ``async with`` stands around the code; else the one that was connected last.

    Raises:
        NoClientError: there is none.
    """
    here = [client for client in _opened_here.get() if client in _open]
    if not here and not _open:
        raise NoClientError()
    return (here or _open)[-1]
