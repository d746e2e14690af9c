"""The engines of the connected clients: where a workflow starts if the caller names no client."""

from __future__ import annotations

import asyncio
import os
import threading
from collections.abc import Awaitable, Callable
from contextvars import Context, ContextVar, copy_context
from typing import TYPE_CHECKING, Any, NamedTuple

from osprotocol._foundation.urls import address_in_environment
from osprotocol.errors import NoClientError

if TYPE_CHECKING:
    from osprotocol.engine import Engine


class Target(NamedTuple):
    """A database or server, as the arguments of `connect` that lead to it from any working directory."""

    url: str
    token: str | None = None

    def __repr__(self) -> str:
        return "<target>"  # both may be secrets


class CallbackCall(NamedTuple):
    """A call of a plain callback on an event loop, which stands still meanwhile."""

    option: str
    function: Callable[..., Any]
    run_id: str | None
    since_s: float


callback_by_thread: dict[int, CallbackCall] = {}


class Connected(NamedTuple):
    """A connected client, and what another thread needs to call it."""

    client: object
    engine: Engine
    target: Target | None
    loop: asyncio.AbstractEventLoop
    thread: int
    process: int
    variables: Context


_connected_by_client: dict[object, Connected] = {}
"""The connected clients of the whole process, the newest last. A client is only a key here."""
_opened_here: ContextVar[tuple[object, ...]] = ContextVar("osprotocol_clients", default=())
"""The clients that this task or thread has opened, or inherited from the code that started it. Some may be closed."""
before_connect: Callable[[], None] | None = None
"""Set while a step process imports a module, which must not start the program's runs again."""
worker_target: Target | None = None
"""In a step process: its worker's database. Not in ``OSP_URL``, where subprocesses would get its password."""
connect: Callable[..., Any] | None = None
"""`osprotocol.connect`, for a step process, which is in a layer below it."""
engine_for_start: Callable[[], Awaitable[Engine]] | None = None
"""In a step process, and under the fixture: returns the engine for an async start without a client."""


def default_address() -> str | None:
    """Return where a client without a URL connects; None for the nearest database file."""
    return address_in_environment() if worker_target is None else worker_target.url


def prepare(client: object) -> None:
    """Make a client that is about to connect the current one, for the calling code and the runs that it executes."""
    if before_connect is not None:
        before_connect()
    _opened_here.set((*(known for known in _opened_here.get() if known in _connected_by_client), client))


def enter(client: object, engine: Engine, target: Target | None) -> None:
    """Register a client that has connected."""
    place = asyncio.get_running_loop(), threading.get_ident(), os.getpid()
    _connected_by_client[client] = Connected(client, engine, target, *place, copy_context())


def leave(client: object) -> None:
    """Unregister a client, if it is registered."""
    _connected_by_client.pop(client, None)


def connected() -> Connected | None:
    """Return the open client whose ``async with`` encloses the calling code, else the one that connected last."""
    known = _connected_by_client.copy()  # another thread may connect or close meanwhile
    clients = [client for client in _opened_here.get() if client in known] or list(known)
    return known[clients[-1]] if clients else None


def all_connected() -> list[Connected]:
    """Return the open clients that this process has connected, the newest last."""
    return [known for known in _connected_by_client.copy().values() if known.process == os.getpid()]


def current_client() -> object:
    """Return the client of `connected`.

    Raises:
        NoClientError: no client is connected.
    """
    known = connected()
    if known is None:
        raise NoClientError()
    return known.client


def current_engine() -> Engine:
    """Return the engine of `current_client`."""
    known = connected()
    if known is None:
        raise NoClientError()
    return known.engine
