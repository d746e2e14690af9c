"""The blocking test client, which is the value of ``testing.blocking()`` and of the pytest fixture ``osp``.

It wraps the async client of `testing.connect`, which runs on an event loop in a background thread. Runs move only
during the client's calls, and each call *settles*: it returns when the runs *rest*, which means that each has ended or
waits for a timer or a person. So a test never races with a step.

`_Fixture` is the entry point, and `_open_test_client` assembles the parts. A *route* (`_blocking/routes.py`) carries a
blocking call to the loop. `_resting.py` waits for the runs, and `_applications.py` redirects the clients that the
application under test opens.

With Django, a `Lender` lends the test's database connections to steps, and `Turns` lets only the thread that has the
*turn* use them. Steps get turns only inside `Turns.opened`. Without Django, `lender` and `turns` are None.
"""

import asyncio
import os
import threading
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, nullcontext
from contextvars import Context
from datetime import datetime, timedelta
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from osprotocol._blocking.background import background, close_clients
from osprotocol._blocking.call import BlockingCall
from osprotocol._blocking.client import BlockingClient
from osprotocol._blocking.routes import ConnectedRoute, Route, route_by_client
from osprotocol._client.current import connected
from osprotocol._client.engine_access import engine_of
from osprotocol._runtime import django_connections
from osprotocol._starters import callback_starters
from osprotocol.client import Client
from osprotocol.connect import _test_hosts
from osprotocol.engine import Engine
from osprotocol.testing._applications import Applications
from osprotocol.testing._resting import FixtureEngineMonitor, RestingClock, application_task
from osprotocol.testing._seeds import insert_seeds
from osprotocol.testing.client import VirtualClient, connect
from osprotocol.testing.clock import VirtualClock
from osprotocol.testing.people import People
from osprotocol.testing.turns import Turns
from osprotocol.workflow import running

if TYPE_CHECKING:
    from osprotocol.django.testing import Lender


PATIENCE_S = 60.0
"""How long, in real time, runs may take to come to rest."""


class _TestRoute(ConnectedRoute):
    """The route of the test's calls: it lets runs move during a call, and waits until they rest.

    Create it on the loop, in the task that opened the client, because it reads that task's current client.
    """

    def __init__(self, client: VirtualClient, clock: RestingClock, lender: Lender | None) -> None:
        connection = connected()
        assert connection is not None
        super().__init__(connection)
        self._client = client
        self._clock = clock
        self._lender = lender
        self._is_behind = False
        """Whether a call could not let the runs move, because Django's connections could not be lent to steps."""

    def for_start(self) -> Route:
        """Return this route, so that a start never falls back to a connection of its own."""
        return self

    def call[T](self, function: Callable[[Client], Awaitable[T]], *, waits: bool = False) -> T:
        """Await `function(client)` on the loop, and return its result. `waits` is for calls that wait for a run."""
        turns, thread = self._clock.turns, threading.get_ident()
        has_turn = turns is not None and turns.thread == thread

        async def without_turn(client: Client) -> T:
            assert turns is not None
            async with turns.yielded():
                return await function(client)

        # The caller is a step or a callback, so waiting for the runs to rest would wait for the caller itself. If it
        # waits for other runs, it must give up its turn, which their steps need.
        if has_turn or running.get() is not None or callback_starters.get():
            return super().call(without_turn if has_turn and waits else function)
        # The usual case: the test calls, and the runs move until they rest.
        if waits or self._lender is None or self._lender.can_lend:
            return super().call(lambda client: self._call_and_settle(partial(function, client), waits, thread))
        # Steps cannot have Django's connections, for example inside `atomic()`. `catch_up` moves the runs afterwards.
        self._is_behind = True
        return super().call(function)

    async def _call_and_settle[T](self, call: Callable[[], Awaitable[T]], waits: bool, thread: int) -> T:
        """Await `call()` while runs may move, and wait for the runs to rest before and after it.

        Args:
            call: the work of the blocking call.
            waits: whether the call waits for a run, in which case the clock may jump.
            thread: the id of the thread that is blocked in the call.
        """
        clock = self._clock
        with nullcontext() if clock.turns is None else clock.turns.opened(), clock.called_from(thread):
            self._is_behind = False
            # People whom the test has added since its last call have yet to see the open requests.
            await self._client.people._show_open(self._client, clock)
            was_resting = await clock.settle_earlier_work()
            # Lift the permanent hold of `_open_test_client`, so that time jumps only while the test waits for a run.
            if waits:
                clock._holds -= 1
            try:
                return await call()
            finally:
                if waits:
                    clock._holds += 1
                task = asyncio.current_task()
                # A cancelled call ends without waiting for the runs.
                if task is not None and not task.cancelling():
                    # A slow step that was already running before this call must not make the call fail.
                    await (clock.settle() if was_resting else clock.settle_briefly())

    def catch_up(self) -> None:
        """Let the runs move with an empty call, if an earlier call could not lend Django's connections."""
        if self._is_behind:
            self.call(lambda _: asyncio.sleep(0))


class _ApplicationRoute(ConnectedRoute):
    """The route of the blocking calls that name no client, such as ``delay()``.

    It forwards to the test's route, but marks each call as the application's. The clock then converts dates that were
    computed from the real time (`RestingClock.takes_real_dates`).
    """

    def __init__(self, route: _TestRoute) -> None:
        super().__init__(route._connected)
        self._route = route

    def for_start(self) -> Route:
        return self

    def call[T](self, function: Callable[[Client], Awaitable[T]], *, waits: bool = False) -> T:
        async def as_application(client: Client) -> T:
            application_task.set(asyncio.current_task())
            return await function(client)

        return self._route.call(as_application, waits=waits)


class BlockingClock:
    """The virtual clock of the fixture ``osp``. It jumps by itself only while the test waits for a run.

    Times that an application computes from ``datetime.now()``, such as ``start_at``, are shifted to this clock if they
    are within a month of the real time. Dates that you pass to ``osp`` itself are never shifted. The clock stands still
    during a step, so a step cannot wait for a run that sleeps.
    """

    def __init__(self, route: Route, clock: VirtualClock) -> None:
        self._route = route
        self._clock = clock

    @property
    def moment(self) -> datetime:
        """The current virtual time, in UTC."""
        return self._clock.moment

    def advance(self, duration: float | timedelta) -> None:
        """Move the time forward by seconds or a timedelta, and wait for everything that becomes due on the way."""
        self._change_time(lambda: self._clock.advance(duration))

    def advance_to(self, moment: datetime) -> None:
        """Move the time forward to a moment. See `advance`."""
        self._change_time(lambda: self._clock.advance_to(moment))

    def set(self, moment: datetime) -> None:
        """Set the clock, forward or back, like a change of the system time."""

        async def change() -> None:
            self._clock.set(moment)

        self._change_time(change)

    def settle(self) -> None:
        """Wait until every run is waiting for a timer or a person."""
        self._call_without_jumps(self._clock.settle)

    def _change_time(self, move: Callable[[], Awaitable[None]]) -> None:
        """Run a function that changes the time, and stop the application's timers from following real time."""
        if isinstance(self._clock, RestingClock):
            self._clock.follows_real_time = False  # The test controls the time from here on.
        self._call_without_jumps(move)

    def _call_without_jumps(self, move: Callable[[], Awaitable[None]]) -> None:
        """Await `move()` on the loop while runs may move, but the clock does not jump by itself."""

        async def call(_: Client) -> None:
            with self._clock.hold():
                await move()

        # `waits` makes the runs move even inside Django's `atomic()`. It also allows jumps, which the hold above
        # prevents.
        self._route.call(call, waits=True)


class BlockingVirtualClient(BlockingClient):
    """The value of ``testing.blocking()`` and of the fixture ``osp``. It has the members of `BlockingClient`.

    Attributes:
        clock: the virtual clock.
        people: the scripted people; add one with ``osp.people.add(Person(...))``.
        path: the temporary database.
    """

    def __init__(self, route: Route, client: VirtualClient) -> None:
        # `BlockingClient` sends its calls through the property `_route`, which returns this.
        self._way = route
        self.clock = BlockingClock(route, client.clock)
        self.people: People = client.people
        self.path: Path = client.path

    @property
    def _route(self) -> Route:
        return self._way


@contextmanager
def blocking() -> Iterator[BlockingVirtualClient]:
    """Connect a blocking test client for a ``with`` block. All blocking calls of the process go to it meanwhile."""
    with _Fixture() as fixture, fixture.in_use() as client:
        yield client


class _Fixture(ExitStack):
    """Opens the blocking test client when the test asks for it, or earlier if the application connects first.

    The pytest plugin (`pytest_osprotocol`) calls `expect_application` before the test's other fixtures, and enters
    `in_use` for the fixture ``osp``. Between the two, `osprotocol/connect.py` calls `takes` for each new client, and
    `join` if that returns True.

    Args:
        seeds: the copied rows of the runs and schedules with which the database begins (`_seeds.py`).
    """

    def __init__(self, seeds: Sequence[Any] = ()) -> None:
        super().__init__()
        self._seeds = seeds
        self._test_thread, self._process = threading.get_ident(), os.getpid()
        self._opened: tuple[BlockingVirtualClient, Applications] | None = None
        """The result of `_open_test_client`, if the application connected before `in_use`; otherwise None."""

    def expect_application(self) -> None:
        """Redirect the clients that other fixtures of the test connect to the default database, until `in_use`."""
        _test_hosts.append(self)
        self.callback(self._stop_expecting)

    def _stop_expecting(self) -> None:
        if self in _test_hosts:
            _test_hosts.remove(self)

    def takes(self, path: Path | None, *, is_default: bool) -> bool:
        """Return whether a new client is to be redirected to the test's database."""
        # Django's connections can only be borrowed in the test's thread, and this may be another. So with Django the
        # client connects normally, and `Applications.hosting` switches it to the test's database later.
        return is_default and os.getpid() == self._process and not django_connections.is_set_up()

    async def join(self, client: Client, settings: dict[str, Any]) -> Engine:
        """Open the test client if necessary, and return an engine on its database for the application's `client`."""
        self._opened = self._opened or self.enter_context(_open_test_client(self._test_thread, self._seeds))
        _, applications = self._opened
        return await applications.join(client, settings)

    @contextmanager
    def in_use(self) -> Iterator[BlockingVirtualClient]:
        """Yield the test client, and make it the default of the process for a ``with`` block.

        The client closes with the block, unless `join` opened it. Then it stays open until this `_Fixture` exits.
        """
        self._stop_expecting()
        with ExitStack() as stack:
            client, applications = self._opened or stack.enter_context(
                _open_test_client(self._test_thread, self._seeds)
            )
            with _default_database_at(client.path), applications.hosting():
                yield client


@contextmanager
def _open_test_client(test_thread: int, seeds: Sequence[Any]) -> Iterator[tuple[BlockingVirtualClient, Applications]]:
    """Open a test client on the background loop, and yield it with the `Applications` that redirects other clients."""
    clock = RestingClock(lambda: PATIENCE_S)
    lender = None
    if django_connections.is_set_up():
        from osprotocol.django.testing import Lender

        lender = Lender()
    client, loop = connect(clock=clock), background().loop
    # This hold is never released. `_TestRoute` lifts it only while the test waits for a run.
    clock._holds += 1

    async def open_client() -> _TestRoute:
        clock.turns = None if lender is None else Turns(lender.lent)
        # The lifespans that run while the client opens may need a thread.
        with nullcontext() if clock.turns is None else clock.turns.opened():
            await client.open()
        clock.fixture_engine = FixtureEngineMonitor(engine_of(client), client.people)
        clock.pending_starts = client._pending_starts
        clock.pending_starts.may_store = partial(clock.may_start_runs, test_thread)
        # The seeds are runs that wider-scoped fixtures have created. They stay still until the first call that settles.
        if seeds:
            clock.fixture_engine.hold()
            await insert_seeds(clock.fixture_engine.engine, list(seeds))
        return _TestRoute(client, clock, lender)

    async def close_client() -> None:
        if clock.turns is None:
            await client.close()
            return
        try:
            clock.turns.cancel()
            with clock.turns.opened():
                # Some steps were still waiting for a thread or using one, so stop them instead of waiting for their
                # end.
                if not clock.turns.is_idle:
                    await client.crash()
                await client.close()
        finally:
            clock.turns.remove()

    with ExitStack() as stack:
        # `BlockingCall` runs an async function on the loop, here without the caller's context variables.
        stack.callback(lambda: BlockingCall(loop, close_client, Context()).wait())
        route = BlockingCall(loop, open_client, Context()).wait()
        route_by_client[client] = _ApplicationRoute(route)
        stack.callback(route_by_client.pop, client)
        applications = Applications(client, clock, test_thread)
        stack.callback(applications.close)
        # Close the connections of blocking calls from this thread, before the client closes. They share the client's
        # loop, which could not wait for them.
        stack.callback(close_clients, client._target)
        if lender is not None:
            # A test's transaction never commits, so the end of the application's `atomic()` block counts as the commit.
            stack.enter_context(lender.committing_blocks(route.catch_up))
        yield BlockingVirtualClient(route, client), applications


@contextmanager
def _default_database_at(path: Path) -> Iterator[None]:
    """Set ``OSP_URL`` for a ``with`` block, so that new clients and other processes use the test's database."""
    previous_url = os.environ.get("OSP_URL")
    os.environ["OSP_URL"] = str(path)
    try:
        yield
    finally:
        os.environ.pop("OSP_URL", None)
        if previous_url is not None:
            os.environ["OSP_URL"] = previous_url
