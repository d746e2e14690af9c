"""Where a blocking call goes: to the connected client, else to the one that the process keeps for ``OSP_URL``."""

from __future__ import annotations

import asyncio
import os
import threading
import weakref
from abc import ABC, abstractmethod
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager, nullcontext
from contextvars import Context
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final, TypeVar

from osprotocol._blocking.background import background, leaving_nothing
from osprotocol._blocking.call import BlockingCall, LoopBlockedError, call_soon, reject_own_loop
from osprotocol._blocking.forks import no_fork
from osprotocol._client.current import Connected, Target, callback_by_thread, connected
from osprotocol._foundation.platform import is_uwsgi_master
from osprotocol.client import Client
from osprotocol.connect import target_of
from osprotocol.errors import BlockingCallError, EngineClosedError, ForkedProcessError
from osprotocol.workflow import OwnCode, running

if TYPE_CHECKING:
    from osprotocol._blocking.direct import Direct

T = TypeVar("T")

PATIENCE_S = 5.0
"""How long a start waits for the loop of the connected client, before it uses a connection of its own."""
_PATIENCE_OF_OTHER_CALLS: Final = 6
"""As a multiple of that: they fail then."""

redirect: Callable[[Target], Target] | None = None
"""Set by the Django app, which keeps tests away from the real database."""
is_in_sqlite_transaction: Callable[[], bool] | None = None
"""Set by the Django app. A greenlet that waits for such a transaction stops all others, so it could never commit."""


class Route(ABC):
    """The way from the caller's thread to a client."""

    def call(self, function: Callable[[Client], Awaitable[T]], *, waits: bool = False) -> T:
        """Await a function of the client on the client's loop. `waits` says that it waits for runs to move."""

        async def with_client() -> T:
            async with self.client() as client:
                return await function(client)

        reject_workflow_code()
        return self._wait_for(with_client, waits)

    @abstractmethod
    def client(self) -> AbstractAsyncContextManager[Client]:
        """On the loop: use the client, which stays connected meanwhile."""

    @abstractmethod
    def _wait_for(self, function: Callable[[], Awaitable[T]], waits: bool) -> T: ...

    def for_start(self) -> Route:
        """Return the route of a start."""
        return self

    def direct(self) -> Direct | None:
        """Return what spares a start or a result the way through the loop, if anything does."""
        return None

    def keep(self, held: list[Any], owner: object) -> None:
        """On the loop: empty a list there once its owner is freed. Its items then unregister, as only the loop may."""
        weakref.finalize(owner, _drop_on_loop, os.getpid(), asyncio.get_running_loop(), held).atexit = False


@dataclass(frozen=True)
class OwnRoute(Route):
    """To the client that the process keeps for a target. After a fork, that is the child's own."""

    target: Target

    def client(self) -> AbstractAsyncContextManager[Client]:
        return background().client(self.target)

    def keep(self, held: list[Any], owner: object) -> None:
        background().keep(held, owner)

    def direct(self) -> Direct | None:
        reject_workflow_code()
        return None if is_uwsgi_master() or is_in_callback() else background().direct(self.target)

    def _wait_for(self, function: Callable[[], Awaitable[T]], waits: bool) -> T:
        if waits and is_in_callback():
            advice = "use an 'async def' callback, or start a task that waits"
            raise BlockingCallError("to wait in a plain callback, which holds the event loop that runs need", advice)
        with leaving_nothing() if is_uwsgi_master() else nullcontext(background()) as own:
            reject_own_loop(own.thread, "the blocking client")
            if own.is_own_thread():
                raise BlockingCallError(
                    "on the thread that commits for the blocking client", "call from another thread"
                )
            return BlockingCall(own.loop, function, Context(), None if waits else is_in_sqlite_transaction).wait()


class ConnectedRoute(Route):
    """To a client that the program has connected on its own loop."""

    def __init__(self, known: Connected) -> None:
        self._known = known

    @asynccontextmanager
    async def client(self) -> AsyncIterator[Client]:
        client: Any = self._known.client
        yield client

    def _wait_for(self, function: Callable[[], Awaitable[T]], waits: bool) -> T:
        patience_s = PATIENCE_S * _PATIENCE_OF_OTHER_CALLS
        try:
            return self._new_call(function).wait(patience_s)
        except LoopBlockedError:
            raise BlockingCallError(
                f"while the event loop of the connected client stands still, as it has for {patience_s:g} s",
                "if that loop waits for this thread, let it use 'await asyncio.to_thread(...)'",
            ) from None

    def _new_call(self, function: Callable[[], Awaitable[T]]) -> BlockingCall[T]:
        known = self._known
        if known.process != os.getpid():
            raise ForkedProcessError()
        if not known.loop.is_running():
            raise EngineClosedError()
        reject_own_loop(known.thread, "the connected client")
        return BlockingCall(known.loop, function, known.variables)

    def for_start(self) -> Route:
        """Return another route to the same runs if the loop stands still: it may be waiting for this thread."""
        if self._known.target is None or is_in_callback():
            return self
        try:
            self._new_call(_nothing).wait(PATIENCE_S)
        except LoopBlockedError:
            return OwnRoute(self._known.target)
        return self


async def _nothing() -> None:
    pass


route_by_client: dict[object, Route] = {}
"""The connected clients that have a route of their own, as that of the pytest fixture."""


def is_in_callback() -> bool:
    """Return whether the caller is a plain callback on an event loop."""
    return threading.get_ident() in callback_by_thread


def has_virtual_time(known: Connected) -> bool:
    """Return whether a client is one for tests, whose clock and ids a second connection would lack."""
    return hasattr(known.client, "clock")


def current_route(*, is_detached: bool = False) -> Route:
    """Return the route for a call that is made here and now."""
    reject_workflow_code()
    known = connected()
    if known is not None and not known.loop.is_closed():
        if known.target is not None and (is_detached or is_in_callback()) and not has_virtual_time(known):
            return OwnRoute(known.target)
        if known.process == os.getpid() and known.loop.is_running():
            return route_by_client.get(known.client) or ConnectedRoute(known)
        if known.target is not None:  # inherited through a fork, or between two `run_until_complete`
            return OwnRoute(known.target)
    with no_fork():
        target = target_of(None, None)
    return OwnRoute(target if redirect is None else redirect(target))


def reject_workflow_code() -> None:
    """Reject a call in a workflow's own code, which every replay would make again."""
    if isinstance(own := running.get(), OwnCode):
        advice = "use 'await ctx.start(...)' or 'await ctx.run(...)', or move the call into a step without 'async'"
        raise own.misused(BlockingCallError("in workflow code, because every replay would repeat the call", advice))


def _drop_on_loop(process: int, loop: asyncio.AbstractEventLoop, held: list[Any]) -> None:
    if process == os.getpid():
        call_soon(loop, held.clear, Context())
