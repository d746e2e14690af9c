"""The client of ``testing.blocking()`` and the pytest fixture ``osp``: the blocking client over `testing.connect`.

Runs move only during its calls, and each call returns when they have come to rest. So a test never races with a step.
"""

from __future__ import annotations

import asyncio
import os
import sys
import threading
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, nullcontext
from contextvars import Context
from datetime import datetime, timedelta
from functools import partial
from pathlib import Path
from types import ModuleType
from typing import TYPE_CHECKING, Any, TypeVar

from osprotocol._blocking.background import background, close_clients
from osprotocol._blocking.call import BlockingCall
from osprotocol._blocking.client import BlockingClient
from osprotocol._blocking.routes import ConnectedRoute, Route, route_by_client
from osprotocol._client.current import connected
from osprotocol._client.engine_access import engine_of
from osprotocol._runtime import django_connections
from osprotocol.client import Client
from osprotocol.connect import _test_hosts
from osprotocol.engine import Engine, callback_starters
from osprotocol.testing._applications import Applications
from osprotocol.testing._resting import FixtureMember, RestingClock, application_task
from osprotocol.testing._seeds import plant
from osprotocol.testing.client import VirtualClient, connect
from osprotocol.testing.clock import VirtualClock
from osprotocol.testing.people import People
from osprotocol.testing.turns import Turns
from osprotocol.workflow import running

if TYPE_CHECKING:
    from osprotocol.django.testing import Lender

T = TypeVar("T")

PATIENCE_S = 60.0
"""How long, in real time, runs may take to come to rest."""


class _TestRoute(ConnectedRoute):
    """Lets runs move during a call, and waits until they rest. Create it on the loop, inside the client's task."""

    def __init__(self, client: VirtualClient, clock: RestingClock, lender: Lender | None) -> None:
        known = connected()
        assert known is not None
        super().__init__(known)
        self._client = client
        self._clock = clock
        self._lender = lender
        self._is_behind = False

    def for_start(self) -> Route:
        return self

    def call(self, function: Callable[[Client], Awaitable[T]], *, waits: bool = False) -> T:
        turns, thread = self._clock.turns, threading.get_ident()
        has_turn = turns is not None and turns.thread == thread

        async def without_turn(client: Client) -> T:
            assert turns is not None
            async with turns.yielded():
                return await function(client)

        if has_turn or running.get() is not None or callback_starters.get():  # a step cannot wait for its own end
            return super().call(without_turn if has_turn and waits else function)
        if waits or self._lender is None or self._lender.can_lend:
            return super().call(lambda client: self._moving(partial(function, client), waits, thread))
        self._is_behind = True
        return super().call(function)

    async def _moving(self, call: Callable[[], Awaitable[T]], waits: bool, thread: int) -> T:
        clock = self._clock
        with nullcontext() if clock.turns is None else clock.turns.opened(), clock.called_from(thread):
            self._is_behind = False
            await self._client.people._show_open(self._client, clock)
            was_resting = await clock.settle_earlier_work()
            clock._holds -= waits  # time jumps only while the test waits for a run
            try:
                return await call()
            finally:
                clock._holds += waits
                task = asyncio.current_task()
                if task is not None and not task.cancelling():
                    await (clock.settle() if was_resting else clock.settle_briefly())

    def catch_up(self) -> None:
        """Let the runs move that had to wait for the test's connections."""
        if self._is_behind:
            self.call(lambda _: asyncio.sleep(0))


class _ApplicationRoute(ConnectedRoute):
    """The test's route for the calls that name no client, such as ``delay()``. They may pass real dates."""

    def __init__(self, route: _TestRoute) -> None:
        super().__init__(route._known)
        self._route = route

    def for_start(self) -> Route:
        return self

    def call(self, function: Callable[[Client], Awaitable[T]], *, waits: bool = False) -> T:
        async def as_application(client: Client) -> T:
            application_task.set(asyncio.current_task())
            return await function(client)

        return self._route.call(as_application, waits=waits)


class BlockingClock:
    """The virtual clock of the fixture ``osp``. It jumps by itself only while the test waits for a run."""

    def __init__(self, route: Route, clock: VirtualClock) -> None:
        self._route = route
        self._clock = clock

    @property
    def moment(self) -> datetime:
        """The current virtual time, in UTC."""
        return self._clock.moment

    def advance(self, duration: float | timedelta) -> None:
        """Move the time forward by seconds or a timedelta, and wait for everything that becomes due on the way."""
        self._moving(lambda: self._clock.advance(duration))

    def advance_to(self, moment: datetime) -> None:
        """Move the time forward to a moment. See `advance`."""
        self._moving(lambda: self._clock.advance_to(moment))

    def set(self, moment: datetime) -> None:
        """Set the clock, forward or back, like a change of the system time."""

        async def change() -> None:
            self._clock.set(moment)

        self._moving(change)

    def settle(self) -> None:
        """Wait until every run is waiting for a timer or a person."""
        self._holding(self._clock.settle)

    def _moving(self, move: Callable[[], Awaitable[None]]) -> None:
        if isinstance(self._clock, RestingClock):
            self._clock.follows_real_time = False  # the test has taken charge of the time
        self._holding(move)

    def _holding(self, move: Callable[[], Awaitable[None]]) -> None:
        async def call(_: Client) -> None:
            with self._clock.hold():
                await move()

        self._route.call(call, waits=True)


class BlockingVirtualClient(BlockingClient):
    """The value of ``testing.blocking()`` and of the fixture ``osp``. It has the members of `BlockingClient`.

    Attributes:
        clock: the virtual clock.
        people: the scripted people; add one with ``osp.people.add(Person(...))``.
        path: the temporary database.
    """

    def __init__(self, route: Route, client: VirtualClient) -> None:
        self._way = route
        self.clock = BlockingClock(route, client.clock)
        self.people: People = client.people
        self.path: Path = client.path

    @property
    def _route(self) -> Route:
        return self._way


@contextmanager
def connect_blocking() -> Iterator[BlockingVirtualClient]:
    """Connect a blocking test client for a ``with`` block. All blocking calls of the process go to it meanwhile."""
    with _Fixture() as fixture, fixture.in_use() as client:
        yield client


class _Fixture(ExitStack):
    """A blocking test client that opens when the test asks for it, or when the application connects before that.

    Args:
        seeds: the copies of the runs and schedules that its database begins with.
    """

    def __init__(self, seeds: Sequence[Any] = ()) -> None:
        super().__init__()
        self._seeds = seeds
        self._test_thread, self._process = threading.get_ident(), os.getpid()
        self._opened: tuple[BlockingVirtualClient, Applications] | None = None

    def expect_application(self) -> None:
        """Take the clients that other fixtures of the test connect to the default database."""
        _test_hosts.append(self)
        self.callback(self._stop_expecting)

    def _stop_expecting(self) -> None:
        if self in _test_hosts:
            _test_hosts.remove(self)

    def takes(self, path: Path | None, *, is_default: bool) -> bool:
        # Django's connections can only be borrowed in the test's thread, so there the client is adopted later.
        return is_default and os.getpid() == self._process and not django_connections.is_set_up()

    async def join(self, client: Client, settings: dict[str, Any]) -> Engine:
        self._opened = self._opened or self.enter_context(_open(self._test_thread, self._seeds))
        return await self._opened[1].join(client, settings)

    @contextmanager
    def in_use(self) -> Iterator[BlockingVirtualClient]:
        """Make the client the default of the process. If an application has opened it, it outlasts that."""
        self._stop_expecting()
        with ExitStack() as stack:
            client, applications = self._opened or stack.enter_context(_open(self._test_thread, self._seeds))
            with _as_default(client.path), applications.hosting():
                yield client


@contextmanager
def _open(test_thread: int, seeds: Sequence[Any]) -> Iterator[tuple[BlockingVirtualClient, Applications]]:
    lender, clock = None, RestingClock(lambda: PATIENCE_S)
    if django_connections.is_set_up():
        from osprotocol.django.testing import Lender

        lender = Lender()
    client, loop = connect(clock=clock), background().loop
    clock._holds += 1

    async def open_client() -> _TestRoute:
        clock.turns = None if lender is None else Turns(lender.lent)
        with nullcontext() if clock.turns is None else clock.turns.opened():  # for lifespans
            await client.open()
        clock.own = FixtureMember(engine_of(client), client.people)
        clock.pending_starts = client._pending_starts
        clock.pending_starts.may_store = partial(clock.may_start_runs, test_thread)
        if seeds:
            clock.own.hold()
            await plant(clock.own.engine, list(seeds))
        return _TestRoute(client, clock, lender)

    async def close_client() -> None:
        if clock.turns is None:
            await client.close()
            return
        try:
            clock.turns.cancel()
            with clock.turns.opened():
                if not clock.turns.is_idle:
                    await client.crash()
                await client.close()
        finally:
            clock.turns.remove()

    with ExitStack() as stack:
        stack.callback(lambda: BlockingCall(loop, close_client, Context()).wait())
        route = BlockingCall(loop, open_client, Context()).wait()
        route_by_client[client] = _ApplicationRoute(route)
        stack.callback(route_by_client.pop, client)
        applications = Applications(client, clock, test_thread)
        stack.callback(applications.close)
        stack.callback(close_clients, client._target)  # the loop that they share with the client cannot wait for them
        if lender is not None:
            stack.enter_context(lender.committing_blocks(route.catch_up))
        yield BlockingVirtualClient(route, client), applications


@contextmanager
def _as_default(path: Path) -> Iterator[None]:
    """Lead other processes, such as those of steps, to the test's database."""
    before, os.environ["OSP_URL"] = os.environ.get("OSP_URL"), str(path)
    try:
        yield
    finally:
        os.environ.pop("OSP_URL", None)
        if before is not None:
            os.environ["OSP_URL"] = before


class _CallableModule(ModuleType):
    """``testing.blocking`` is both a function and the released path of this module."""

    __call__ = __wrapped__ = staticmethod(connect_blocking)


sys.modules[__name__].__class__ = _CallableModule
