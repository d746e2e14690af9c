"""`Applications`: the clients that an application opens under the fixture get its database, clock and people.

Each keeps an engine on its own event loop, with its own options, so steps can use what the application opened there.
"""

from __future__ import annotations

import asyncio
import itertools
import os
import threading
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from contextlib import ExitStack, contextmanager
from contextvars import Context, ContextVar
from functools import partial
from pathlib import Path
from typing import Any, TypeVar

from osprotocol._client import current
from osprotocol._client.engine_access import engine_of
from osprotocol._client.start_labels import callback_labels
from osprotocol._foundation.ids import Ids
from osprotocol._foundation.tasks import cancel_all, start_task
from osprotocol.client import Client
from osprotocol.connect import _test_hosts, connect_hooked
from osprotocol.engine import Engine, Listener
from osprotocol.protocol.run import RunOptions
from osprotocol.testing._connected import call_on_loop, can_adopt
from osprotocol.testing._engine_calls import READS, WRITES, post
from osprotocol.testing._guest_time import GuestClock, GuestWaits
from osprotocol.testing._resting import Member, RestingClock
from osprotocol.testing.client import FOR_GOOD_MS, VirtualClient
from osprotocol.workflow import running

T = TypeVar("T")

_settled_for: ContextVar[object] = ContextVar("osprotocol_settled_for", default=None)
"""The task that has waited for the runs to rest. `TestClient` has a new one for each request."""


def _is_in_run() -> bool:
    return running.get() is not None or callback_labels.get() is not None


class Applications:
    """Connects the application's clients to one fixture.

    Args:
        client: the fixture's own client.
        clock: its clock.
        test_thread: the thread of the test.
    """

    def __init__(self, client: VirtualClient, clock: RestingClock, test_thread: int) -> None:
        self._client, self._clock, self._test_thread = client, clock, test_thread
        self._process = os.getpid()
        self._seeds = itertools.count(1)
        self._is_adopting = self._is_closed = False
        self._opening_by_loop: dict[asyncio.AbstractEventLoop, asyncio.Task[Engine]] = {}
        self._keepers: list[asyncio.Task[None]] = []
        clock.own.engine.callbacks.find_options = self._find_options

    @contextmanager
    def hosting(self) -> Iterator[None]:
        """In the test's thread: take the clients that connect from now on, and those that already serve requests."""
        with ExitStack() as stack:
            _test_hosts.append(self)
            stack.callback(_test_hosts.remove, self)
            stack.callback(setattr, current, "engine_for_start", current.engine_for_start)
            current.engine_for_start = self._engine_for_start
            for known in current.all_connected():
                if can_adopt(known):
                    stack.enter_context(self._adopted(known))
            yield

    def close(self) -> None:
        """Let go of the clients that outlast the fixture."""
        self._is_closed = True
        for keeper in self._keepers:
            post(keeper.get_loop(), keeper.cancel)

    def takes(self, path: Path | None, *, is_default: bool) -> bool:
        return os.getpid() == self._process and (path == self._client.path or (is_default and self._is_adopting))

    async def join(self, client: Client, settings: dict[str, Any]) -> Engine:
        clock = self._clock
        is_application = settings["purpose"] == "service" and not _is_in_run()
        # A call of the fixture blocks the loop of an async test. Its runs must be parked by then, to move elsewhere.
        may_block = is_application and threading.get_ident() == self._test_thread
        inner = connect_hooked(
            self._client.path,
            clock=GuestClock(clock),
            ids=Ids(next(self._seeds)),
            linger_ms=0 if may_block else FOR_GOOD_MS,
            durability="off",
            **settings,
        )
        engine: Any = await inner._open_engine()
        client._target = inner._target
        clock.pending_starts.serve(engine)
        # Only the fixture's worker can lend Django's connections to steps.
        takes_over = is_application and settings["worker"] and not settings["selected"] and clock.turns is None
        guest = Member(engine, self._client.people, engine.worker.queues if takes_over else frozenset())
        waits = GuestWaits(engine, clock, self._test_thread)
        engine.callbacks.find_options = self._find_options
        engine.close = partial(self._leave, guest, waits, engine.close)
        if is_application:
            self._settle_calls(engine, may_block=may_block)
        clock.guests.append(guest)
        post(clock.own.loop, clock.share_work)
        return engine  # type: ignore[no-any-return]

    async def _leave(self, guest: Member, waits: GuestWaits, close: Callable[[], Awaitable[None]]) -> None:
        async def hand_back() -> None:
            self._clock.own.engine.catch_up()
            self._clock.share_work()

        try:
            await cancel_all(waits.task)
            await self._settle()
        finally:
            await close()
            if guest in self._clock.guests:
                self._clock.guests.remove(guest)
                await self._on_fixture(hand_back)

    def _find_options(self, run_id: str) -> RunOptions | None:
        members = (self._clock.own, *self._clock.guests)
        return next(filter(None, (member.engine.callbacks.options_by_run.get(run_id) for member in members)), None)

    # ------------------------------------------------- a request finds the runs at rest

    def _settle_calls(self, engine: Any, *, may_block: bool) -> None:
        if may_block:
            engine.start = partial(self._start_and_settle, engine.start, engine.get)
        for name in ("start", *WRITES, *READS):
            setattr(engine, name, partial(self._call, getattr(engine, name), may_block and name in WRITES))

    async def _call(self, method: Callable[..., Awaitable[T]], settles_after: bool, /, *args: Any, **kwargs: Any) -> T:
        # Only once in a request: no run may overtake a route that starts it and then acts on it.
        task = asyncio.current_task()
        if _settled_for.get() is not task or threading.get_ident() == self._test_thread:
            _settled_for.set(task)
            await self._settle()
        result = await method(*args, **kwargs)
        if settles_after:
            await self._settle()
        return result

    async def _start_and_settle(
        self, start: Any, get: Any, workflow: Any, data: bytes, options: Any, listener: Listener | None = None
    ) -> Any:
        """Start a run and wait until it rests. As ever, its handle learns of that only after the start has returned."""
        may_be_uncommitted = options is not None and options.connection is not None
        started = await start(workflow, data, options, listener if may_be_uncommitted else None)
        await self._settle()
        if listener is not None and not may_be_uncommitted:
            asyncio.get_running_loop().call_soon(listener, await get(started.run_id, listener))
        return started

    async def _settle(self) -> None:
        async def settle() -> None:
            await self._client.people._show_open(self._client, self._clock)
            await self._clock.settle_briefly()

        if not _is_in_run():  # a step cannot wait for its own end
            await self._on_fixture(settle)

    async def _on_fixture(self, function: Callable[[], Coroutine[Any, Any, None]]) -> None:
        if not self._is_closed:
            await asyncio.wrap_future(Context().run(asyncio.run_coroutine_threadsafe, function(), self._clock.own.loop))

    # ------------------------------------------------- an application without a lifespan

    async def _engine_for_start(self) -> Engine:
        """Return an engine for the caller's loop, where `Workflow.start` would find the fixture's on another."""
        engine, loop = current.current_engine(), asyncio.get_running_loop()
        member = next((member for member in (self._clock.own, *self._clock.guests) if member.engine is engine), None)
        if member is None or member.loop is loop:
            return engine
        if here := [known for known in current.all_connected() if known.loop is loop]:
            return here[-1].engine
        is_other_application = member is not self._clock.own and member.loop.is_running()
        if is_other_application or _is_in_run():
            return engine  # the start fails, as it would outside a test
        if loop not in self._opening_by_loop:
            self._opening_by_loop[loop] = start_task(self._open_for_loop())
        return await asyncio.shield(self._opening_by_loop[loop])

    async def _open_for_loop(self) -> Engine:
        async def keep() -> None:
            try:
                await asyncio.Event().wait()  # until the loop ends, which cancels its tasks
            finally:
                await client.close()

        client = connect_hooked(self._client.path, worker=False)
        await client._open_unlisted()
        self._keepers.append(start_task(keep()))
        return engine_of(client)

    # ------------------------------------------------- an application that outlasts the test

    @contextmanager
    def _adopted(self, known: current.Connected) -> Iterator[None]:
        """Give a connected client another engine for the time of the test."""
        client: Any = known.client

        async def adopt() -> None:
            await client._open_unlisted()
            current.enter(client, engine_of(client), client._target)

        async def restore() -> None:
            engine, client._opened, client._target = engine_of(client), known.engine, known.target
            del client.close
            current.enter(client, known.engine, known.target)
            await engine.close()

        async def close_both() -> None:
            await restore()
            await client.close()

        self._is_adopting = True
        try:
            call_on_loop(known, adopt)
        finally:
            self._is_adopting = False
        client.close = close_both
        try:
            yield
        finally:
            if engine_of(client) is not known.engine:
                call_on_loop(known, restore)
