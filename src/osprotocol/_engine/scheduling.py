"""`ScheduleActions`: commits what people do to schedules, such as creating, pausing or triggering one.

The rules are in `runs/schedules.py`, as functions of a transaction. This module adds what happens around that
transaction: it determines who acts, and afterward sets the timer for the next *tick*, an instant at which the schedule
starts a run.
"""

from collections.abc import Callable
from datetime import datetime
from functools import partial

from osprotocol._engine.runs import creations, schedules
from osprotocol._engine.views.schedules import schedule_info
from osprotocol._engine.worker.timers import DueTimers
from osprotocol._engine.worker.worker import Worker
from osprotocol._lifecycle.schedules import Schedule
from osprotocol._lifecycle.votes import check_person
from osprotocol.engine import NewSchedule, ScheduleAction, acting
from osprotocol.protocol.schedule import ScheduleInfo


class ScheduleActions:
    """The engine's actions on schedules.

    In each method, `by` is the name that the caller gives for the person. A server also sets the context variable
    `acting` to the signed-in user, which is passed on as `actor` and takes precedence.

    Args:
        worker: the engine's worker, which provides the writer, the readers and the clock even if it executes no runs.
        timers: the timer loop, which fires the ticks.
        check_open: raises an error if the engine cannot be used.
        is_worker: returns whether this process executes runs, and so fires ticks.
    """

    def __init__(
        self, worker: Worker, timers: DueTimers, check_open: Callable[[], None], *, is_worker: Callable[[], bool]
    ) -> None:
        self._worker = worker
        self._timers = timers
        self._check_open = check_open
        self._is_worker = is_worker

    async def put(self, schedule: NewSchedule, by: str) -> ScheduleInfo:
        """Create or replace a schedule, and return its description."""
        # Only the pytest plugin listens to this.
        creations.report(self._worker.writer, "schedule", schedule.name)
        new = schedules.new_schedule(schedule, self._worker.clock.now())
        return await self._update_schedule(partial(schedules.put, new=new), by)

    async def change(self, name: str, action: ScheduleAction, by: str) -> ScheduleInfo:
        """Pause, resume or delete a schedule, and return its description."""
        return await self._update_schedule(partial(schedules.change, name=name, action=action), by)

    async def backfill(self, name: str, start: datetime, end: datetime, by: str) -> list[str]:
        """Start the runs for a schedule's ticks between two times, and return their ids."""
        return await self._write_schedule(
            partial(schedules.backfill, starts=self._worker.starts, name=name, start=start, end=end), by
        )

    async def trigger(self, name: str, by: str) -> str:
        """Start a run of a schedule at once, and return the run's id."""
        return await self._write_schedule(partial(schedules.trigger, starts=self._worker.starts, name=name), by)

    async def _update_schedule(self, act: Callable[..., Schedule], by: str) -> ScheduleInfo:
        """Commit a change of a schedule, set the timer for its next tick, and return the schedule's description."""
        saved = await self._write_schedule(act, by)
        if self._is_worker():
            # The timer fires no later than the next tick. None, for a schedule without one, is ignored.
            self._timers.wake_by(saved.next_at)
        describe = partial(schedule_info, schedule=saved, now=self._worker.clock.now())
        # ``()`` declares no queries in advance, but lets the read share its round trips with other reads.
        return await self._worker.readers.read_small(describe, ())

    async def _write_schedule[T](self, act: Callable[..., T], by: str) -> T:
        """Commit a person's action on a schedule, and return the result of ``act(transaction, by=..., actor=...)``."""
        self._check_open()
        check_person(by)
        # `is_pure` lets the store call `act` in additional dry runs, so `act` must change nothing outside the
        # transaction.
        return await self._worker.writer.execute(partial(act, by=by, actor=acting.get()), force_sync=True, is_pure=True)
