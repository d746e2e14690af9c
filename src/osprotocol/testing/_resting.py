"""`RestingClock`: the fixture's clock. It waits for running steps, also in the engines of other event loops."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any, NamedTuple

from osprotocol._foundation import debugger
from osprotocol.testing._engine_calls import post
from osprotocol.testing._pending_starts import PendingStarts
from osprotocol.testing.client import _Activity
from osprotocol.testing.clock import _CALM_ROUNDS, _LOOK_S, VirtualClock
from osprotocol.testing.people import People
from osprotocol.testing.turns import Turns
from osprotocol.workflow import find_workflow, known_workflows

_REPLY_S = 0.05
"""A loop that takes longer to reply counts as executing a step."""
_BRIEF_S, _BRIEF_POLLS = 0.25, 10
"""A brief wait for running steps lasts this long, and for so many polls: on a busy machine, no step is quick."""
_BUSY_ENGINE_S = 5.0
"""It lasts this long if the engines keep committing."""
_APPLICATION_STEP_S = 2.0
application_task: ContextVar[object] = ContextVar("osprotocol_application_task", default=None)
"""The task on the fixture's loop that makes a blocking call of the application. Other tasks may inherit the value."""


class Activity(NamedTuple):
    """What one poll found in an engine. See `Watched`."""

    is_idle: bool
    is_quiet: bool
    moves: int


class Member:
    """An engine on the test's database. Create it on the engine's loop.

    Attributes:
        queues: those that it executes in place of the fixture's worker.
    """

    def __init__(self, engine: Any, people: People, queues: frozenset[str] = frozenset()) -> None:
        self.engine, self.queues = engine, queues
        self.loop, self.thread = asyncio.get_running_loop(), threading.get_ident()
        self._activity = _Activity(engine, people)
        self._workflows = len(known_workflows())
        self._reply: asyncio.Future[Activity] | None = None

    async def poll(self) -> Activity:
        """From the fixture's loop: let the engine see what the others have committed, and return what it does then."""
        if self._reply is None or self._reply.done():
            reply: Future[Activity] = Future()
            self._reply = asyncio.wrap_future(reply)
            post(self.loop, self._catch_up, reply)
        done, _ = await asyncio.wait([self._reply], timeout=_REPLY_S)
        return done.pop().result() if done else Activity(is_idle=True, is_quiet=False, moves=0)

    def _catch_up(self, reply: Future[Activity]) -> None:
        self.loop.call_soon(self._report, reply, _CALM_ROUNDS)
        before, self._workflows = self._workflows, len(known_workflows())
        self.engine.catch_up(has_new_workflows=before != self._workflows)

    def _report(self, reply: Future[Activity], rounds: int) -> None:
        activity = self._activity
        if rounds:
            self.loop.call_soon(self._report, reply, rounds - 1)
        else:  # only commits are moves: an application may read all the time
            reply.set_result(Activity(activity.is_idle, activity.is_quiet, self.engine.writer.round))


class FixtureMember(Member):
    """The fixture's own engine, whose worker can leave queues to the application's."""

    def __init__(self, engine: Any, people: People) -> None:
        super().__init__(engine, people)
        self._ceded: frozenset[str] = frozenset()
        self._is_held = False
        claimer = engine.worker.claimer
        self._claim, claim_for_new_run = claimer.claim, claimer.claim_for_new_run
        claimer.claim = self._claim_unless_ceded
        claimer.claim_for_new_run = lambda *args: None if self._ceded else claim_for_new_run(*args)

    def hold(self) -> None:
        """Execute nothing until `release`, so that a test can mock the steps of the runs that it begins with."""
        self._is_held, self.engine.worker.accepts_runs = True, False

    def release(self) -> None:
        """Take up the runs, timers and schedules of the database, if they are held."""
        if self._is_held:
            worker = self.engine.worker
            self._is_held, worker.accepts_runs = False, True
            worker.claimer.on_joined()
            worker.on_joined()

    def cede(self, queues: frozenset[str]) -> None:
        """Claim the runs of all queues but these."""
        if queues == self._ceded:
            return
        self._ceded = queues
        worker = self.engine.worker
        worker.skipped_event_by_run.clear()
        worker.claimer.on_joined()
        if queues:
            for attempt in list(worker.attempts.values()):
                attempt.eviction.park()

    def _claim_unless_ceded(self, transaction: Any, key: int) -> None:
        if self._ceded:
            run = transaction.state(key)
            if (run.queue or find_workflow(run.workflow).queue) in self._ceded:
                self.engine.worker.skipped_event_by_run[key] = run.event
                return
        self._claim(transaction, key)


class RestingClock(VirtualClock):
    """A clock whose `settle` also waits for the running steps. Use it on the fixture's loop.

    Args:
        timeout_s: returns how long, in real time, runs may take to come to rest.

    Attributes:
        own: the fixture's engine.
        guests: the engines of the application.
        pending_starts: those of all these engines.
        follows_real_time: a guest's timer also ends when its duration has passed in real time.
    """

    turns: Turns | None = None
    own: FixtureMember
    pending_starts: PendingStarts

    def __init__(self, timeout_s: Callable[[], float]) -> None:
        super().__init__(autojump=True)
        self.guests: list[Member] = []
        self.follows_real_time = True
        self._has_slow_step = False
        self._timeout_s = timeout_s
        self._calling_threads: list[int] = []

    @property
    def takes_real_dates(self) -> bool:
        """Whether `frozen_time` shifts real dates: in the application's blocking calls, but not in the test's own."""
        task = application_task.get()
        return task is not None and task is asyncio.current_task()

    @contextmanager
    def called_from(self, thread: int) -> Iterator[None]:
        """Note that a thread waits for the fixture, so that its event loop cannot execute runs."""
        self._calling_threads.append(thread)
        try:
            yield
        finally:
            self._calling_threads.remove(thread)
            self.share_work()

    def may_start_runs(self, test_thread: int, waited_s: float) -> bool:
        """Return whether committed starts may begin: during a call of the test, or for an application's own client.

        An application on the test's loop gets them late. A call of the fixture usually follows the commit, and would
        block that loop in the middle of a step.
        """
        is_late = waited_s > _BRIEF_S
        return bool(self._calling_threads) or any(
            is_late or guest.thread != test_thread for guest in self.guests.copy()
        )

    def share_work(self) -> list[Member]:
        """Leave runs to the guests whose loops turn, and return those. Their steps may need that loop's resources."""
        running = [guest for guest in self.guests.copy() if guest.loop.is_running()]
        active = [guest for guest in running if guest.thread not in self._calling_threads]
        self.own.cede(frozenset(queue for guest in active for queue in guest.queues))
        return active

    async def settle(self) -> None:
        stopwatch, timeout_s = debugger.Stopwatch(), self._timeout_s()
        if not await self._rest(lambda _: stopwatch.read() > timeout_s):
            raise AssertionError(
                f"a step is still running after {timeout_s:g} s, and each call of this test client waits for "
                "the running steps; to control a run during a step, use 'async with testing.connect()'"
            )

    async def settle_briefly(self) -> bool:
        """Return whether runs come to rest soon. An application must be able to show or cancel a slow step."""
        stopwatch = debugger.Stopwatch()
        return await self._rest(lambda polls: stopwatch.read() > (_BRIEF_S if polls > _BRIEF_POLLS else _BUSY_ENGINE_S))

    async def settle_earlier_work(self) -> bool:
        """Before a call of the test: return whether runs rest. What the application began may wait for the test."""
        if not self.guests:
            await self.settle()
            return True
        if self._has_slow_step:
            return await self.settle_briefly()
        stopwatch = debugger.Stopwatch()
        is_resting = await self._rest(lambda polls: stopwatch.read() > _APPLICATION_STEP_S and polls > 0)
        self._has_slow_step = not is_resting
        return is_resting

    async def _rest(self, gives_up: Callable[[int], bool]) -> bool:
        """Wait until nothing moves. `gives_up` gets the number of polls that found only running steps."""
        polls, before = 0, None
        with self.hold():
            while True:
                found = await self._poll()
                is_quiet = all(activity.is_quiet for activity in found) and (self.turns is None or self.turns.is_idle)
                # Engines are polled in turn, so only a second round shows that none has woken another.
                if is_quiet and (not self.guests or found == before):
                    self._has_slow_step = False
                    return True
                before = found
                if not is_quiet:
                    polls += all(activity.is_idle for activity in found) and not debugger.is_stopped()
                    await asyncio.sleep(_LOOK_S)
                if gives_up(polls):
                    return False

    async def _poll(self) -> list[Activity]:
        self.share_work()
        self.own.release()
        await self.pending_starts.store_committed(self.own.engine)
        if self.guests:
            return [await member.poll() for member in (*self.share_work(), self.own)]
        await super().settle()
        return [Activity(self._is_idle, self._is_quiet, self._moves)]

    def reach(self, instant: int) -> None:
        """Move the time forward to an instant, without waiting for what becomes due."""
        while self._due(instant):
            self._fire_next()

    async def skip(self, is_wanted: Callable[[], bool]) -> None:
        """Jump to the next timer, if everything rests and somebody still waits then."""
        is_resting = not self.guests or await self.settle_briefly()
        if is_resting and is_wanted() and self._next_at is not None:
            self._fire_next()

    async def _jump(self) -> None:
        await self.skip(lambda: not self._holds)
