"""Redirects the clients that an application opens during a test to the database and clock of the fixture ``osp``.

An application under test, such as a FastAPI app behind Starlette's `TestClient`, calls `osprotocol.connect` itself.
Each such client gets a *guest*: an engine on the test's database and clock, but on the application's event loop and
with the application's options, so that steps can use what the application has opened on that loop. A client that was
connected before the test began is *adopted*: it gets a guest until the test ends.

The fixture's own engine has a loop in a background thread. A guest's loop is in the test's thread in an async test, and
in a third thread under `TestClient`. `post` schedules a call on another thread's loop.

To *settle* is to wait until the runs rest, which means that each has ended or waits for a timer or a person.
`blocking.py` creates `Applications`, and `RestingClock` in `_resting.py` does the waiting.
"""

import asyncio
import itertools
import os
import threading
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from contextlib import ExitStack, contextmanager
from contextvars import Context, ContextVar
from functools import partial
from pathlib import Path
from typing import Any

from osprotocol._client import current
from osprotocol._client.engine_access import engine_of
from osprotocol._client.start_labels import callback_labels
from osprotocol._foundation.ids import Ids
from osprotocol._foundation.tasks import cancel_all, start_task
from osprotocol.client import Client
from osprotocol.connect import _test_hosts, connect_hooked
from osprotocol.engine import Engine, Listener
from osprotocol.protocol.run import RunOptions
from osprotocol.testing._engine_calls import READ_METHODS, WRITE_METHODS, post
from osprotocol.testing._existing_clients import call_on_loop, can_adopt
from osprotocol.testing._guest_time import GuestClock, GuestWaits
from osprotocol.testing._resting import EngineMonitor, RestingClock
from osprotocol.testing.client import FOR_GOOD_MS, VirtualClient
from osprotocol.workflow import running

_settled_task: ContextVar[object] = ContextVar("osprotocol_settled_for", default=None)
"""The asyncio task that has already settled. `TestClient` handles each request in a new task."""


def _is_in_run() -> bool:
    """Return whether the caller is workflow code, a step, or a callback of a run."""
    return running.get() is not None or callback_labels.get() is not None


class Applications:
    """Connects the application's clients to one fixture.

    While `hosting` is active, `osprotocol/connect.py` calls `takes` for each new client and, if that returns True,
    `join` to open the client's engine.

    Args:
        client: the fixture's own client.
        clock: the fixture's clock.
        test_thread: the id of the thread that runs the test.
    """

    def __init__(self, client: VirtualClient, clock: RestingClock, test_thread: int) -> None:
        self._client, self._clock, self._test_thread = client, clock, test_thread
        self._process = os.getpid()
        self._id_seeds = itertools.count(1)
        self._is_adopting = False
        """Whether `_adopted` is opening a client again, which `takes` must then accept."""
        self._is_closed = False
        self._opening_by_loop: dict[asyncio.AbstractEventLoop, asyncio.Task[Engine]] = {}
        """The task of `_open_for_loop` for each loop, so that concurrent starts on a loop share one client."""
        self._keepalive_tasks: list[asyncio.Task[None]] = []
        """The tasks that keep the clients of `_open_for_loop` open. Cancelling a task closes its client."""
        clock.fixture_engine.engine.callbacks.find_options = self._find_options

    @contextmanager
    def hosting(self) -> Iterator[None]:
        """Redirect new clients and adopt the connected ones for a ``with`` block. Call this in the test's thread."""
        with ExitStack() as stack:
            # `connect.py` offers each new client to the last entry of this list.
            _test_hosts.append(self)
            stack.callback(_test_hosts.remove, self)
            # Replace this function of the module `current`, and put the original back at the end.
            stack.callback(setattr, current, "engine_for_start", current.engine_for_start)
            current.engine_for_start = self._engine_for_start
            for connection in current.all_connected():
                # That is a client on the default database and in real time, whose loop can be reached.
                if can_adopt(connection):
                    stack.enter_context(self._adopted(connection))
            yield

    def close(self) -> None:
        """Close the clients of `_open_for_loop`, and detach the guests that outlast the fixture from its loop."""
        self._is_closed = True
        for keeper in self._keepalive_tasks:
            post(keeper.get_loop(), keeper.cancel)

    def takes(self, path: Path | None, *, is_default: bool) -> bool:
        """Return whether a new client belongs to this test. A client in a forked process never does.

        Args:
            path: the file that the client's address names; None if it names no file. During the test, ``OSP_URL`` is
                the path of the test's database.
            is_default: whether the client connects to the default database.
        """
        if os.getpid() != self._process:
            return False
        return path == self._client.path or (is_default and self._is_adopting)

    async def join(self, client: Client, settings: dict[str, Any]) -> Engine:
        """Open a guest for a client on the calling loop, and return the guest's engine.

        `settings` holds the arguments of `connect_hooked` that the client would have used.
        """
        clock = self._clock
        # "service" is the purpose of a client from `osprotocol.connect`. One that a step opens is not the
        # application's.
        is_application = settings["purpose"] == "service" and not _is_in_run()
        # In an async test, this loop is in the test's thread, so each blocking call of the fixture stops the loop. The
        # guest must park its waiting runs at once, so that the fixture's worker can continue them.
        may_be_blocked = is_application and threading.get_ident() == self._test_thread
        guest_client = connect_hooked(
            self._client.path,
            clock=GuestClock(clock),
            # Each guest has its own seed, so that ids are repeatable but differ between engines.
            ids=Ids(next(self._id_seeds)),
            linger_ms=0 if may_be_blocked else FOR_GOOD_MS,
            durability="off",
            **settings,
        )
        engine: Any = await guest_client._open_engine()
        # `guest_client` only serves to open the engine. The target identifies the database of a client.
        client._target = guest_client._target
        # This must precede `_settle_calls`, whose wrappers go around the ones that are added here.
        clock.pending_starts.attach_engine(engine)
        # The guest takes over its queues from the fixture's worker, unless it executes only selected workflows or the
        # test uses Django (`clock.turns` is set). Only the fixture's worker can lend Django's connections to steps.
        takes_over = is_application and settings["worker"] and not settings["selected"] and clock.turns is None
        guest = EngineMonitor(engine, self._client.people, engine.worker.queues if takes_over else frozenset())
        # This skips virtual time while the application awaits a run (`_guest_time.py`).
        waits = GuestWaits(engine, clock, self._test_thread)
        engine.callbacks.find_options = self._find_options
        engine.close = partial(self._close_guest, guest, waits, engine.close)
        if is_application:
            self._settle_calls(engine, may_block=may_be_blocked)
        clock.guests.append(guest)
        # Make the fixture's worker leave the new guest's queues to it.
        post(clock.fixture_engine.loop, clock.share_work)
        return engine  # type: ignore[no-any-return]

    async def _close_guest(self, guest: EngineMonitor, waits: GuestWaits, close: Callable[[], Awaitable[None]]) -> None:
        """Replace a guest's `close`: settle, call the original `close`, and return its queues to the fixture."""

        async def hand_back() -> None:
            self._clock.fixture_engine.engine.catch_up()
            self._clock.share_work()

        try:
            await cancel_all(waits.task)
            await self._settle()
        finally:
            await close()
            if guest in self._clock.guests:
                self._clock.guests.remove(guest)
                await self._call_on_fixture_loop(hand_back)

    def _find_options(self, run_id: str) -> RunOptions | None:
        """Return the options with which any engine of the test started a run; None if no engine has them.

        Options can hold callbacks, which exist only in memory, and a run may execute in another engine than the one
        that started it.
        """
        for monitor in self._monitors():
            options: RunOptions | None = monitor.engine.callbacks.options_by_run.get(run_id)
            if options:
                return options
        return None

    def _monitors(self) -> tuple[EngineMonitor, ...]:
        """Return the monitors (`_resting.py`) of all engines of the test: the fixture's, and then the guests."""
        return self._clock.fixture_engine, *self._clock.guests

    # ------------------------------------------------- a request finds the runs at rest

    def _settle_calls(self, engine: Any, *, may_block: bool) -> None:
        """Wrap an engine's methods so that they settle before they act, and with `may_block` also after a write.

        `may_block` says that the engine's loop is in the test's thread. It must then finish its steps before the test's
        next call of the fixture stops it.

        Each wrapper calls the method that the engine had before, so the last one added runs first. A start passes
        through `_call`, then `_start_and_settle`, then the wrappers that `PendingStarts.attach_engine` has added.
        """
        if may_block:
            # This comes first, so that it gets a `get` which does not settle again.
            engine.start = partial(self._start_and_settle, engine.start, engine.get)
        for name in ("start", *WRITE_METHODS, *READ_METHODS):
            settles_after = may_block and name in WRITE_METHODS
            setattr(engine, name, partial(self._call, getattr(engine, name), settles_after))

    async def _call[T](
        self, method: Callable[..., Awaitable[T]], settles_after: bool, /, *args: Any, **kwargs: Any
    ) -> T:
        """Call an engine's method. Settle before the call if needed, and after it if `settles_after` is True."""
        # A request settles only before its first call. Otherwise a run could end between a route's start of the run and
        # the route's next action on it. Calls in the test's own thread always settle.
        task = asyncio.current_task()
        if _settled_task.get() is not task or threading.get_ident() == self._test_thread:
            _settled_task.set(task)
            await self._settle()
        result = await method(*args, **kwargs)
        if settles_after:
            await self._settle()
        return result

    async def _start_and_settle(
        self, start: Any, get: Any, workflow: Any, data: bytes, options: Any, listener: Listener | None = None
    ) -> Any:
        """Replace `Engine.start`: start a run and settle. `start` and `get` are the methods without settling.

        The `listener` updates the run's handle. As outside a test, it is called only after the start has returned.
        """
        # A start with `connection=` has no run to read until its commit, so `_pending_starts.py` gets the listener.
        may_be_uncommitted = options is not None and options.connection is not None
        started = await start(workflow, data, options, listener if may_be_uncommitted else None)
        await self._settle()
        if listener is not None and not may_be_uncommitted:
            asyncio.get_running_loop().call_soon(listener, await get(started.run_id, listener))
        return started

    async def _settle(self) -> None:
        """Show the open requests to newly added people, and wait briefly for the runs to rest."""

        async def settle() -> None:
            await self._client.people._show_open(self._client, self._clock)
            await self._clock.settle_briefly()

        if not _is_in_run():  # a step cannot wait for its own end
            await self._call_on_fixture_loop(settle)

    async def _call_on_fixture_loop(self, function: Callable[[], Coroutine[Any, Any, None]]) -> None:
        """Await `function()` on the fixture's loop, without the caller's context variables. Do nothing once closed."""
        if not self._is_closed:
            await asyncio.wrap_future(
                Context().run(asyncio.run_coroutine_threadsafe, function(), self._clock.fixture_engine.loop)
            )

    # ------------------------------------------------- an application without a lifespan

    async def _engine_for_start(self) -> Engine:
        """Return the engine for an async start that names no client, such as `Workflow.start`.

        An application that never connects would find the fixture's engine, which is on another loop and cannot be
        awaited. Such a caller gets a client that is connected on its own loop, or else a new one.
        """
        engine, loop = current.current_engine(), asyncio.get_running_loop()
        monitor_of_engine = next((monitor for monitor in self._monitors() if monitor.engine is engine), None)
        # The engine is not one of this test's, or the caller can await it.
        if monitor_of_engine is None or monitor_of_engine.loop is loop:
            return engine
        if on_this_loop := [connection for connection in current.all_connected() if connection.loop is loop]:
            return on_this_loop[-1].engine
        is_other_application = (
            monitor_of_engine is not self._clock.fixture_engine and monitor_of_engine.loop.is_running()
        )
        if is_other_application or _is_in_run():
            return engine  # the start fails, as it would outside a test
        if loop not in self._opening_by_loop:
            self._opening_by_loop[loop] = start_task(self._open_for_loop())
        return await asyncio.shield(self._opening_by_loop[loop])

    async def _open_for_loop(self) -> Engine:
        """Open a client without a worker, which stays open until this loop or the fixture ends. Return its engine."""

        async def keep() -> None:
            try:
                await asyncio.Event().wait()  # until the loop ends, which cancels its tasks
            finally:
                await client.close()

        client = connect_hooked(self._client.path, worker=False)
        # "Unlisted" means that the client does not become the default for calls that name no client.
        await client._open_unlisted()
        self._keepalive_tasks.append(start_task(keep()))
        return engine_of(client)

    # ------------------------------------------------- an application that outlasts the test

    @contextmanager
    def _adopted(self, original: current.ConnectedClient) -> Iterator[None]:
        """Replace the engine of an already connected client with a guest, for the duration of a ``with`` block."""
        client: Any = original.client

        async def adopt() -> None:
            # Opening the client again reaches `takes`, which accepts it because `_is_adopting` is set.
            await client._open_unlisted()
            current.register(client, engine_of(client), client._target)

        async def restore() -> None:
            guest_engine = engine_of(client)
            client._opened = original.engine
            client._target = original.target
            del client.close  # This removes the override `close_both`.
            current.register(client, original.engine, original.target)
            await guest_engine.close()

        # This replaces `Client.close`, in case the application closes its client during the test.
        async def close_both() -> None:
            await restore()
            await client.close()

        self._is_adopting = True
        try:
            call_on_loop(original, adopt)
        finally:
            self._is_adopting = False
        client.close = close_both
        try:
            yield
        finally:
            if engine_of(client) is not original.engine:
                call_on_loop(original, restore)
