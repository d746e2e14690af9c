"""Chooses the async client that executes a blocking call, and carries the call to that client's event loop.

A route is that choice, and `current_route` makes it. `ConnectedRoute` leads to the client that the program has
connected on its own loop. `BackgroundRoute` leads to a client that this package keeps on a background loop (see
`background.py`) for a target, which is a database or server.

Much of the module prevents deadlocks, in which a thread waits for a loop that is waiting for that thread. One such case
is a plain callback: a sync callback such as ``on_failed`` that runs on an event loop and blocks it meanwhile.
"""

import asyncio
import os
import threading
import weakref
from abc import ABC, abstractmethod
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager, nullcontext
from contextvars import Context
from dataclasses import dataclass
from typing import Any, Final

from osprotocol._blocking.background import background, temporary_background
from osprotocol._blocking.call import BlockingCall, LoopBlockedError, call_soon, reject_own_loop
from osprotocol._blocking.forks import no_fork
from osprotocol._client.current import ConnectedClient, Target, callback_by_thread, connected
from osprotocol._foundation.platform import is_uwsgi_master
from osprotocol.client import Client
from osprotocol.connect import target_of
from osprotocol.errors import BlockingCallError, EngineClosedError, ForkedProcessError
from osprotocol.workflow import OwnCode, running
lazy from osprotocol._blocking.direct import DirectStarter

START_TIMEOUT_S = 5.0
"""How long a start waits for the connected client's loop to respond, before it uses the background client instead."""
_OTHER_CALLS_TIMEOUT_FACTOR: Final = 6
"""Calls other than starts wait this many times `START_TIMEOUT_S` for the loop to respond, and then fail."""

redirect: Callable[[Target], Target] | None = None
"""A hook that replaces the default target. The Django app sets it to keep tests away from the real database."""
is_in_sqlite_transaction: Callable[[], bool] | None = None
"""A hook that returns whether the caller is in a Django transaction on SQLite. The Django app sets it.

If so, a calling greenlet does not let others run while it waits. Another greenlet could wait for the transaction's
lock, which blocks the whole thread, so the transaction could never commit.
"""


class Route(ABC):
    """A way to execute calls from the caller's thread on an async client."""

    def call[T](self, function: Callable[[Client], Awaitable[T]], *, waits: bool = False) -> T:
        """Await ``function(client)`` on the client's loop, and return its result in the calling thread.

        `waits` says that the function returns only after a run has made progress, as when it waits for a result.
        `BackgroundRoute` rejects such a call in a plain callback; `ConnectedRoute` ignores the flag.
        """

        async def with_client() -> T:
            async with self.client() as client:
                return await function(client)

        reject_workflow_code()
        return self._wait_for(with_client, waits)

    @abstractmethod
    def client(self) -> AbstractAsyncContextManager[Client]:
        """Return a context manager that yields the client and keeps it connected. Use it on the client's loop."""

    @abstractmethod
    def _wait_for[T](self, function: Callable[[], Awaitable[T]], waits: bool) -> T:
        """Run an async function on the client's loop, and block until it returns."""

    def for_start(self) -> Route:
        """Return the route that a start should take, which may differ from this route."""
        return self

    def direct(self) -> DirectStarter | None:
        """Return the fast path that bypasses the loop (see `direct.py`), or None if it is not available."""
        return None

    def clear_when_freed(self, held: list[Any], owner: object) -> None:
        """Empty the list `held` on the loop after `owner` has been freed. Call this on the loop.

        The list holds async handles, which unregister from their engine when they are freed. Only the loop may do that,
        but the owner can be freed in any thread.
        """
        # Setting `atexit` to False keeps the finalizer from running when the interpreter exits.
        weakref.finalize(owner, _drop_on_loop, os.getpid(), asyncio.get_running_loop(), held).atexit = False


@dataclass(frozen=True)
class BackgroundRoute(Route):
    """The route to the background client for a target. After a fork, it leads to the child's own client."""

    target: Target

    def client(self) -> AbstractAsyncContextManager[Client]:
        return background().client(self.target)

    def clear_when_freed(self, held: list[Any], owner: object) -> None:
        background().clear_when_freed(held, owner)

    def direct(self) -> DirectStarter | None:
        reject_workflow_code()
        if is_uwsgi_master() or is_in_callback():
            return None  # These cases need the precautions of `_wait_for`.
        return background().direct(self.target)

    def _wait_for[T](self, function: Callable[[], Awaitable[T]], waits: bool) -> T:
        if waits and is_in_callback():
            advice = "use an 'async def' callback, or start a task that waits"
            raise BlockingCallError("to wait in a plain callback, which holds the event loop that runs need", advice)
        # uWSGI's master process forks without Python's hooks, so no thread may be left running there after the call.
        with temporary_background() if is_uwsgi_master() else nullcontext(background()) as background_loop:
            reject_own_loop(background_loop.thread_id, "the blocking client")
            if background_loop.is_own_thread():
                raise BlockingCallError(
                    "on the thread that commits for the blocking client", "call from another thread"
                )
            # A greenlet that waits for a run must let the others run, even inside a transaction.
            keeps_thread = None if waits else is_in_sqlite_transaction
            # The call begins with empty context variables, apart from `PROPAGATED_VARIABLES` in `call.py`.
            return BlockingCall(background_loop.loop, function, Context(), keeps_thread).wait()


class ConnectedRoute(Route):
    """The route to a client that the program has connected on its own loop."""

    def __init__(self, connected_client: ConnectedClient) -> None:
        self._connected = connected_client

    @asynccontextmanager
    async def client(self) -> AsyncIterator[Client]:
        client: Any = self._connected.client
        yield client

    def _wait_for[T](self, function: Callable[[], Awaitable[T]], waits: bool) -> T:
        begin_timeout_s = START_TIMEOUT_S * _OTHER_CALLS_TIMEOUT_FACTOR
        try:
            return self._new_call(function).wait(begin_timeout_s)
        except LoopBlockedError:
            raise BlockingCallError(
                f"while the event loop of the connected client stands still, as it has for {begin_timeout_s:g} s",
                "if that loop waits for this thread, let it use 'await asyncio.to_thread(...)'",
            ) from None

    def _new_call[T](self, function: Callable[[], Awaitable[T]]) -> BlockingCall[T]:
        """Return a call for the client's loop, or raise if that loop cannot serve the calling process or thread."""
        connected_client = self._connected
        if connected_client.process != os.getpid():
            raise ForkedProcessError()
        if not connected_client.loop.is_running():
            raise EngineClosedError()
        reject_own_loop(connected_client.thread, "the connected client")
        return BlockingCall(connected_client.loop, function, connected_client.variables)

    def for_start(self) -> Route:
        """Return this route if its loop responds, and otherwise the background route to the same target.

        The loop may be blocked because it is waiting for the calling thread. An empty call tests that.
        """
        # Without a target there is no address for a second connection. In a plain callback, `current_route` has already
        # chosen the background route if that is possible.
        if self._connected.target is None or is_in_callback():
            return self
        try:
            self._new_call(_nothing).wait(START_TIMEOUT_S)
        except LoopBlockedError:
            return BackgroundRoute(self._connected.target)
        return self


async def _nothing() -> None:
    pass


route_by_client: dict[object, Route] = {}
"""Special routes that replace `ConnectedRoute` for certain clients, such as the client of the pytest fixture."""


def is_in_callback() -> bool:
    """Return whether the caller is inside a plain callback, which blocks the event loop of its thread."""
    return threading.get_ident() in callback_by_thread


def has_virtual_time(connected_client: ConnectedClient) -> bool:
    """Return whether a connected client is a test client. A second connection would lack its virtual clock and ids."""
    return hasattr(connected_client.client, "clock")


def current_route(*, is_detached: bool = False) -> Route:
    """Return the route for a call that the calling code makes now.

    The first case that applies decides:

    1. The call is detached (from ``blocking(detached=True)``, which has its own connection) or comes from a plain
       callback: the background client for the connected client's target, unless the connected client is a test client.
    2. The connected client's loop is running in this process: that client.
    3. The connected client's loop is not running here: the background client for its target.
    4. Otherwise: the background client for the default target, such as ``OSP_URL``.
    """
    reject_workflow_code()
    connected_client = connected()
    if connected_client is not None and not connected_client.loop.is_closed():
        if (
            connected_client.target is not None
            and (is_detached or is_in_callback())
            and not has_virtual_time(connected_client)
        ):
            return BackgroundRoute(connected_client.target)
        if connected_client.process == os.getpid() and connected_client.loop.is_running():
            return route_by_client.get(connected_client.client) or ConnectedRoute(connected_client)
        # The client was inherited through a fork, or its loop is between two calls of `run_until_complete`.
        if connected_client.target is not None:
            return BackgroundRoute(connected_client.target)
    # Without a URL and a token, `target_of` returns the default target. `no_fork` makes other threads' forks wait, so
    # that no child inherits an import lock.
    with no_fork():
        target = target_of(None, None)
    return BackgroundRoute(target if redirect is None else redirect(target))


def reject_workflow_code() -> None:
    """Raise `BlockingCallError` in workflow code outside a step, since every replay would repeat the call."""
    # `running` holds an `OwnCode` while a workflow's own function executes, as opposed to a step or other code.
    if isinstance(running_code := running.get(), OwnCode):
        advice = "use 'await ctx.start(...)' or 'await ctx.run(...)', or move the call into a step without 'async'"
        # `misused` reports the error to the run, so that it counts even if the code catches it, and returns the error.
        raise running_code.misused(
            BlockingCallError("in workflow code, because every replay would repeat the call", advice)
        )


def _drop_on_loop(pid: int, loop: asyncio.AbstractEventLoop, held: list[Any]) -> None:
    """Empty `held` on its loop, unless this is a forked child, in which that loop does not run."""
    if pid == os.getpid():
        call_soon(loop, held.clear, Context())
