"""The clock of the blocking test client, which can wait until the runs of all the test's engines are at rest.

Runs *rest* when no engine has anything to commit and no step is executing, so that only a timer or a person can move
them. `VirtualClock.settle` does not wait for running steps, but the three waits of `RestingClock` do:

- `settle_earlier_work` comes before a call of the test, and tolerates a slow step that the application began.
- `settle` comes after a call of the test, and fails the test on a timeout.
- `settle_briefly` is for calls of the application, and soon gives up.

A test has the fixture's own engine, and one *guest* engine for each client that the application under test opens on its
own event loop (`_applications.py`). The clock polls each through an `EngineMonitor`. While a guest's loop can run, the
fixture's worker *cedes* that guest's queues, which means that it claims no runs from them. `blocking.py` creates the
clock.
"""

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
from osprotocol.testing.client import _EngineActivity
from osprotocol.testing.clock import _POLL_S, _QUIET_ROUNDS, VirtualClock
from osprotocol.testing.people import People
from osprotocol.testing.turns import Turns
from osprotocol.workflow import find_workflow, known_workflows

_REPLY_S = 0.05
"""How long a poll waits for an engine's loop. A loop that takes longer counts as executing a step."""
_BRIEF_S, _BRIEF_POLLS = 0.25, 10
"""`settle_briefly` waits for running steps for at least this many seconds and polls. Seconds alone would be too few on
a busy machine."""
_BUSY_ENGINE_S = 5.0
"""How long `settle_briefly` waits if the engines keep committing."""
_APPLICATION_STEP_S = 2.0
"""How long a call of the test waits for the steps that the application began before the call."""
application_task: ContextVar[object] = ContextVar("osprotocol_application_task", default=None)
"""The task on the fixture's loop that executes a blocking call of the application. `blocking.py` sets it.

Tasks that it starts inherit the value, so compare the value with the current task.
"""


class ActivitySnapshot(NamedTuple):
    """What one poll found in an engine.

    Attributes:
        is_idle: nothing waits to be committed or read, though steps may be executing.
        is_quiet: the engine is idle, and no step or callback is executing.
        moves: a counter that grows when the engine does something.
    """

    is_idle: bool
    is_quiet: bool
    moves: int


class EngineMonitor:
    """An engine on the test's database, which the clock can poll. Create it on the engine's loop.

    Attributes:
        queues: the queues whose runs this engine executes in place of the fixture's worker.
    """

    def __init__(self, engine: Any, people: People, queues: frozenset[str] = frozenset()) -> None:
        self.engine, self.queues = engine, queues
        self.loop, self.thread = asyncio.get_running_loop(), threading.get_ident()
        self._activity = _EngineActivity(engine, people)
        self._workflow_count = len(known_workflows())
        """How many workflows were defined at the last poll. A change makes the worker publish its workflows again."""
        self._reply: asyncio.Future[ActivitySnapshot] | None = None
        """The reply to the latest poll; None before the first."""

    async def poll(self) -> ActivitySnapshot:
        """Make the engine read the other engines' commits, and return its activity. Call this on the fixture's loop."""
        # If the previous poll is still unanswered, wait for that reply instead of sending another poll.
        if self._reply is None or self._reply.done():
            reply: Future[ActivitySnapshot] = Future()
            self._reply = asyncio.wrap_future(reply)
            post(self.loop, self._catch_up, reply)
        done, _ = await asyncio.wait([self._reply], timeout=_REPLY_S)
        return done.pop().result() if done else ActivitySnapshot(is_idle=True, is_quiet=False, moves=0)

    def _catch_up(self, reply: Future[ActivitySnapshot]) -> None:
        """On the engine's loop, read the other engines' commits and schedule the reply to a poll."""
        # This only schedules the reply, so it follows the `catch_up` below.
        self.loop.call_soon(self._report, reply, _QUIET_ROUNDS)
        previous_count, self._workflow_count = self._workflow_count, len(known_workflows())
        self.engine.catch_up(has_new_workflows=previous_count != self._workflow_count)

    def _report(self, reply: Future[ActivitySnapshot], rounds: int) -> None:
        """Reply to a poll after `rounds` more iterations of the loop, in which the engine can react to the commits."""
        activity = self._activity
        if rounds:
            self.loop.call_soon(self._report, reply, rounds - 1)
        else:  # Only commits count as moves, because an application may read all the time.
            reply.set_result(ActivitySnapshot(activity.is_idle, activity.is_quiet, self.engine.writer.round))


class FixtureEngineMonitor(EngineMonitor):
    """The fixture's own engine, whose worker can leave queues to the guests.

    It wraps the two methods with which the worker claims runs (`_engine/worker/claimer.py`).
    """

    def __init__(self, engine: Any, people: People) -> None:
        super().__init__(engine, people)
        self._ceded: frozenset[str] = frozenset()
        self._is_held = False
        claimer = engine.worker.claimer
        self._claim = claimer.claim
        claim_for_new_run = claimer.claim_for_new_run
        claimer.claim = self._claim_unless_ceded
        # While any queue is ceded, no run is claimed in the commit that starts it, so each passes the check of its
        # queue.
        claimer.claim_for_new_run = lambda *args: None if self._ceded else claim_for_new_run(*args)

    def hold(self) -> None:
        """Execute nothing until `release`, so that a test can first mock the steps of the runs in its database.

        This is unrelated to `VirtualClock.hold`, which keeps the time from jumping.
        """
        self._is_held = True
        self.engine.worker.accepts_runs = False

    def release(self) -> None:
        """End a `hold`, if there is one, and take up the runs, timers and schedules of the database."""
        if self._is_held:
            worker = self.engine.worker
            self._is_held = False
            worker.accepts_runs = True
            # Repeat what a worker does after it has registered, which includes claiming the runs that are ready.
            worker.claimer.on_joined()
            worker.on_joined()

    def cede(self, queues: frozenset[str]) -> None:
        """Leave the runs of exactly these queues to the guests, and claim the runs of all other queues."""
        if queues == self._ceded:
            return
        self._ceded = queues
        worker = self.engine.worker
        # Search the ready runs again, including those that were skipped under the previous set of queues.
        worker.skipped_event_by_run.clear()
        worker.claimer.on_joined()
        if queues:
            # Release the waiting runs, so that a guest can claim them.
            for attempt in list(worker.attempts.values()):
                attempt.eviction.park()

    def _claim_unless_ceded(self, transaction: Any, key: int) -> None:
        """Claim a run, unless its queue is ceded. In that case the worker skips the run until its next event."""
        if self._ceded:
            run = transaction.state(key)
            # A run has its own queue only if its start named one.
            if (run.queue or find_workflow(run.workflow).queue) in self._ceded:
                self.engine.worker.skipped_event_by_run[key] = run.event
                return
        self._claim(transaction, key)


class RestingClock(VirtualClock):
    """A clock whose `settle` also waits for the running steps. Use it on the fixture's loop.

    `_open_test_client` in `blocking.py` sets `turns`, `fixture_engine` and `pending_starts`.

    Args:
        timeout_s: returns how long, in real time, runs may take to come to rest.

    Attributes:
        turns: runs sync steps one at a time, so that they can share Django's connections; None without Django.
        fixture_engine: the fixture's engine.
        guests: the engines of the application.
        pending_starts: the starts of all these engines that wait for the commit of an application's transaction.
        follows_real_time: whether a guest's timer also fires when its duration has passed in real time.
        _has_slow_step: a step has outlasted `settle_earlier_work`, and the runs have not rested since.
        _calling_threads: the threads that are blocked in a call of the fixture.
    """

    turns: Turns | None = None
    fixture_engine: FixtureEngineMonitor
    pending_starts: PendingStarts

    def __init__(self, timeout_s: Callable[[], float]) -> None:
        super().__init__(autojump=True)
        self.guests: list[EngineMonitor] = []
        self.follows_real_time = True
        self._has_slow_step = False
        self._timeout_s = timeout_s
        self._calling_threads: list[int] = []

    @property
    def takes_real_dates(self) -> bool:
        """Whether `frozen_time` converts real dates: only in the application's blocking calls, not in the test's."""
        task = application_task.get()
        return task is not None and task is asyncio.current_task()

    @contextmanager
    def called_from(self, thread: int) -> Iterator[None]:
        """Mark a thread as blocked in a call of the fixture, so that its guests count as unable to execute runs."""
        self._calling_threads.append(thread)
        try:
            yield
        finally:
            self._calling_threads.remove(thread)
            self.share_work()

    def may_start_runs(self, test_thread: int, waited_s: float) -> bool:
        """Return whether starts whose transactions committed `waited_s` seconds ago may be stored, and so begin.

        They may begin during a call of the fixture, or if there is a guest. A guest in the test's thread gets them only
        after a delay, because a call of the fixture usually follows the commit and would block the guest's loop in the
        middle of a step.
        """
        if self._calling_threads:
            return True
        is_late = waited_s > _BRIEF_S
        return any(is_late or guest.thread != test_thread for guest in self.guests.copy())

    def share_work(self) -> list[EngineMonitor]:
        """Cede queues to the guests whose loops are running and not blocked, and return those guests.

        Guests are preferred because steps may need resources that belong to the application's loop.
        """
        running = [guest for guest in self.guests.copy() if guest.loop.is_running()]
        active = [guest for guest in running if guest.thread not in self._calling_threads]
        self.fixture_engine.cede(frozenset(queue for guest in active for queue in guest.queues))
        return active

    async def settle(self) -> None:
        """Wait until the runs rest, and raise `AssertionError` if that takes longer than the timeout."""
        stopwatch, timeout_s = debugger.Stopwatch(), self._timeout_s()
        if not await self._wait_for_rest(lambda _: stopwatch.read() > timeout_s):
            raise AssertionError(
                f"a step is still running after {timeout_s:g} s, and each call of this test client waits for "
                "the running steps; to control a run during a step, use 'async with testing.connect()'"
            )

    async def settle_briefly(self) -> bool:
        """Wait a short time for the runs to rest, and return whether they do.

        The wait is short because an application must be able to show or cancel a slow step.
        """
        stopwatch = debugger.Stopwatch()

        def gives_up(step_only_polls: int) -> bool:
            has_waited_for_steps = step_only_polls > _BRIEF_POLLS
            # Few such polls mean that the engines are still committing, which is worth a longer wait than a slow step.
            return stopwatch.read() > (_BRIEF_S if has_waited_for_steps else _BUSY_ENGINE_S)

        return await self._wait_for_rest(gives_up)

    async def settle_earlier_work(self) -> bool:
        """Wait for the runs to rest before a call of the test, and return whether they do.

        With guests, a running step is no error, because a step that the application began may be waiting for the test.
        After one such timeout, later calls wait only briefly, until the runs have rested again.
        """
        if not self.guests:
            await self.settle()
            return True
        if self._has_slow_step:
            return await self.settle_briefly()
        stopwatch = debugger.Stopwatch()
        is_resting = await self._wait_for_rest(
            lambda step_only_polls: stopwatch.read() > _APPLICATION_STEP_S and step_only_polls > 0
        )
        self._has_slow_step = not is_resting
        return is_resting

    async def _wait_for_rest(self, gives_up: Callable[[int], bool]) -> bool:
        """Poll until the runs rest and return True, or return False once `gives_up` returns True.

        `gives_up` receives the number of polls so far in which running steps were the only activity.
        """
        step_only_polls, previous_activities = 0, None
        with self.hold():
            while True:
                activities = await self._poll()
                are_engines_quiet = all(activity.is_quiet for activity in activities)
                is_quiet = are_engines_quiet and (self.turns is None or self.turns.is_idle)
                # Engines are polled in turn, so only a second round shows that none has woken another.
                if is_quiet and (not self.guests or activities == previous_activities):
                    self._has_slow_step = False
                    return True
                previous_activities = activities
                if not is_quiet:
                    if all(activity.is_idle for activity in activities) and not debugger.is_stopped():
                        step_only_polls += 1
                    await asyncio.sleep(_POLL_S)
                if gives_up(step_only_polls):
                    return False

    async def _poll(self) -> list[ActivitySnapshot]:
        """Let all engines take up the work that is available, and return the activity of each."""
        self.share_work()
        # If the database began with copied runs, the worker is on hold until this first poll.
        self.fixture_engine.release()
        await self.pending_starts.store_committed(self.fixture_engine.engine)
        if self.guests:
            return [await monitor.poll() for monitor in (*self.share_work(), self.fixture_engine)]
        # The only engine is on this loop, so the base class can watch it directly.
        await super().settle()
        return [ActivitySnapshot(self._is_idle, self._is_quiet, self._moves)]

    def fire_timers_until(self, instant: int) -> None:
        """Fire all timers up to `instant`, moving the time to each, without waiting for the work that they cause."""
        while self._has_timer_due_by(instant):
            self._fire_next()

    async def skip(self, is_wanted: Callable[[], bool]) -> None:
        """Jump to the next timer, if the runs rest and `is_wanted()` is still true after waiting for that."""
        is_resting = not self.guests or await self.settle_briefly()
        if is_resting and is_wanted() and self._next_at is not None:
            self._fire_next()

    async def _jump(self) -> None:
        """Make the automatic jump also wait for the guests, which `VirtualClock` does not watch."""
        # A `hold` may begin while `skip` waits for the guests.
        await self.skip(lambda: not self._holds)
