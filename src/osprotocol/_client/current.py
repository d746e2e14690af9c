"""The registry of connected clients, which decides where a workflow starts if the caller names no client.

`Client` calls `prepare` before it connects, `register` once it is connected, and `unregister` when it closes.
`connected` picks the current client.

The module also has process-wide variables that other layers assign. Most are for a *step process*: a subprocess of a
worker that executes steps with ``process=True`` (`_runtime/processes/child.py`).
"""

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
    """A synchronous callback that is executing on an event loop, and so blocks that loop.

    Attributes:
        option: the name of the option that registered the callback.
        function: the callback.
        run_id: the run that it was called for, if any.
        since_s: when the call began, on the monotonic clock.
    """

    option: str
    function: Callable[..., Any]
    run_id: str | None
    since_s: float


callback_by_thread: dict[int, CallbackCall] = {}
"""The callback that each thread is executing. `_engine/worker/callbacks.py` sets it.

The worker's watchdog reads it to name what blocks the loop, and the blocking client to detect a call from a callback.
"""


class ConnectedClient(NamedTuple):
    """A connected client, and what another thread needs to call it.

    Attributes:
        target: how to connect to the same database or server again, if that is possible.
        loop: the event loop that the client runs on.
        thread: the id of that loop's thread.
        process: the id of the process that connected. After a fork, it is not the current process.
        variables: the context variables at the time of connecting.
    """

    client: object
    engine: Engine
    target: Target | None
    loop: asyncio.AbstractEventLoop
    thread: int
    process: int
    variables: Context


_connected_by_client: dict[object, ConnectedClient] = {}
"""The connected clients of the whole process, the newest last. A client is only a key here."""
_clients_in_context: ContextVar[tuple[object, ...]] = ContextVar("osprotocol_clients", default=())
"""The clients that this task or thread has opened, or inherited from the code that started it. Some may be closed."""
before_connect: Callable[[], None] | None = None
"""Called before a client connects. A step process sets it to reject that while it imports the user's module.

The import must not start the program's runs again.
"""
worker_target: Target | None = None
"""In a step process: the worker's database. It is not put in ``OSP_URL``, where subprocesses would see the password."""
connect: Callable[..., Any] | None = None
"""`osprotocol.connect`, which assigns itself here. A step process is in a lower layer, and may not import it."""
engine_for_start: Callable[[], Awaitable[Engine]] | None = None
"""In a step process and under the test fixture: returns the engine for an async start without a client."""


def default_address() -> str | None:
    """Return the URL for a client that was given none; None for the nearest database file."""
    return address_in_environment() if worker_target is None else worker_target.url


def prepare(client: object) -> None:
    """Make a client that is about to connect the current one, for the calling code and the runs that it executes."""
    if before_connect is not None:
        before_connect()
    # Drop the closed clients, so that the tuple does not grow forever.
    open_clients = [earlier for earlier in _clients_in_context.get() if earlier in _connected_by_client]
    _clients_in_context.set((*open_clients, client))


def register(client: object, engine: Engine, target: Target | None) -> None:
    """Register a client that has connected."""
    _connected_by_client[client] = ConnectedClient(
        client=client,
        engine=engine,
        target=target,
        loop=asyncio.get_running_loop(),
        thread=threading.get_ident(),
        process=os.getpid(),
        variables=copy_context(),
    )


def unregister(client: object) -> None:
    """Unregister a client, if it is registered."""
    _connected_by_client.pop(client, None)


def connected() -> ConnectedClient | None:
    """Return the current client, or None if no client is connected.

    That is the innermost open client whose ``async with`` encloses the calling code, otherwise the newest in the
    process.
    """
    connected_by_client = _connected_by_client.copy()  # another thread may connect or close meanwhile
    clients = [client for client in _clients_in_context.get() if client in connected_by_client]
    if not clients:
        clients = list(connected_by_client)
    return connected_by_client[clients[-1]] if clients else None


def all_connected() -> list[ConnectedClient]:
    """Return the open clients that this process has connected, the newest last."""
    return [entry for entry in _connected_by_client.copy().values() if entry.process == os.getpid()]


def current_engine() -> Engine:
    """Return the engine of the current client, or raise `NoClientError`."""
    entry = connected()
    if entry is None:
        raise NoClientError()
    return entry.engine
