"""`LimitedTries`: how the tries of a step wait for its limit. A replay does not depend on any of it."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Awaitable, Callable
from functools import partial
from typing import TYPE_CHECKING, Any

from osprotocol._lifecycle.policy import Quota
from osprotocol._lifecycle.state import Event
from osprotocol._lifecycle.step_limits import LimitedCall, StepSlot, line_of
from osprotocol._runtime.core.branches import Wait
from osprotocol._runtime.core.outcome_queue import Moment
from osprotocol._runtime.core.pools.slots import Slots
from osprotocol._runtime.hosting.parallel_calls import wake_held_errors
from osprotocol._runtime.operations.steps.call import StepCall
from osprotocol._runtime.operations.steps.limit_keys import key_for
from osprotocol.errors import WorkflowDefinitionError
from osprotocol.protocol.limit import Limit
from osprotocol.protocol.retry import RetryLater

if TYPE_CHECKING:
    from osprotocol._runtime.operations.steps.loaded_process import LoadedProcess

_PLACES_PER_RUN = 32
"""So many steps of a run are in one queue at a time. A large fan-out would otherwise ask for all with each replay."""


class _Queued:
    """The steps of an attempt that wait for limits.

    Attributes:
        places_by_line: who may be in each queue. The other steps wait in memory.
    """

    def __init__(self) -> None:
        self.places_by_line: defaultdict[str, Slots] = defaultdict(partial(Slots, _PLACES_PER_RUN))
        self.wake_by_position: dict[str | None, Callable[[], None]] = {}

    def on_step_woken(self, event: Event) -> None:
        if (wake := self.wake_by_position.get(event.position)) is not None:
            wake()


class LimitedTries:
    """Takes a slot for each try of one call.

    Raises:
        WorkflowDefinitionError: the key function of the limit has failed.
    """

    def __init__(self, call: StepCall, limit: Limit) -> None:
        assert limit.name is not None, "the step's definition has named it"
        line, quota = line_of(limit.name, key_for(call, limit)), Quota(limit.runs, limit.starts, limit.per_ms)
        self._call, self._attempt = call, call.attempt
        self._wanted = LimitedCall(call.position, call.name, limit.name, line, quota)
        self._queued = call.attempt.local(_Queued)
        self._places = self._queued.places_by_line[line]
        self._slot: StepSlot | None = None
        self._process: LoadedProcess | None = None
        self._wait: Wait | None = None
        self._may_be_queued = _was_queued(call)
        self._has_place = self._needs_place = self._must_wait = False
        call.attempt.journal.listen_for_turns(self._queued.on_step_woken)

    # ----------------------------------------------------------- before the try

    async def leaving_unless_it_begins(self, waiting: Awaitable[Exception | None]) -> Exception | None:
        """Await `wait_to_begin`. If the try does not begin, give up what it has. A parked run stays in the queue."""
        begins, position = False, self._call.position
        self._queued.wake_by_position[position] = self._wake
        try:
            denied = await waiting
            begins = denied is None
            return denied
        finally:
            del self._queued.wake_by_position[position]
            self._give_up_place()
            if not begins:
                self._release()
            if self._may_be_queued and not self._attempt.claim.is_over:
                self._attempt.worker.step_limits.leave(self._attempt.write_buffer, position)

    async def take_slot(self) -> bool:
        """Ask the store, and return whether the try may begin now. If not, call `wait_for_turn`."""
        attempt, branch, answer = self._attempt, self._call.branch, Wait()
        self._has_place = self._has_place or self._places.take()
        self._needs_place = not (self._has_place or self._may_be_queued)
        if self._needs_place:
            return False
        if self._wanted.quota.starts is not None and self._call.definition.options.process:
            await self._take_process()
        self._may_be_queued = self._must_wait = True  # first: the turn may come in the same commit as the answer
        self._slot = attempt.worker.step_limits.ask(
            attempt.write_buffer, self._wanted, partial(attempt.scheduler.resolve, answer)
        )
        if not await attempt.scheduler.wait_on(branch, answer, is_busy=True):
            self._slot = None
            return False
        self._may_be_queued = self._must_wait = False
        self._give_up_place()
        return not attempt.barrier.is_blocked(branch)

    async def _take_process(self) -> None:
        from osprotocol._runtime.operations.steps.loaded_process import LoadedProcess  # most workers never need it

        self._process = LoadedProcess(self._call)
        await self._process.take()

    async def wait_for_turn(self, until: int | None) -> None:
        """Wait until it is worth asking again, but no longer than `until`. The run may be parked meanwhile."""
        attempt, branch = self._attempt, self._call.branch
        self._release()  # something else has kept the try from beginning
        if not (self._needs_place or self._must_wait) or branch.is_stopped:
            return
        if branch.group is not None:
            wake_held_errors(attempt)
        with attempt.cancellation.waiting_for_limit(branch), self._call.time_limit_stopped():
            if self._needs_place:
                await self._places.wait(attempt.scheduler, branch, is_busy=False)
                self._has_place, self._needs_place = True, False
            else:
                await self._wait_until_woken(until)
        if attempt.barrier.is_blocked(branch):  # perhaps for good, as in code that a rollback has halted
            self._give_up_place()
            if self._may_be_queued:
                attempt.worker.step_limits.step_aside(attempt.write_buffer, self._call.position)

    async def _wait_until_woken(self, until: int | None) -> None:
        attempt, branch = self._attempt, self._call.branch
        wait = self._wait = Wait()
        if until is not None:
            attempt.outcome_queue.add_timer(until, attempt.claim.state.paused_us, attempt.claim.seen + 1, branch, wait)
        try:
            await attempt.scheduler.outcome(branch, self._call.position, wait)
        finally:
            self._wait, self._must_wait = None, False

    def _wake(self) -> None:
        attempt, wait = self._attempt, self._wait
        self._wait, self._must_wait = None, False
        if wait is not None:
            attempt.outcome_queue.add(
                Moment(attempt.worker.clock.now(), attempt.claim.seen), self._call.branch, wait, None, None
            )

    def _give_up_place(self) -> None:
        if self._has_place and not self._attempt.claim.is_over:
            self._has_place = False
            self._places.release()

    def _release(self, pause_ms: int = 0) -> None:
        if self._process is not None:
            self._process.give_back()
        slot, self._slot = self._slot, None
        if slot is not None:
            self._attempt.worker.step_limits.release(slot, pause_ms)

    # ------------------------------------------------------------ after the try

    def end_try(self, error: BaseException | None, abandoned_thread: asyncio.Future[Any] | None) -> None:
        """Free the slot of a try as soon as its function has ended, and apply a pause that it has asked for."""
        if abandoned_thread is None:
            self._release(pause_ms_of(error) or 0)
            return
        slot, self._slot = self._slot, None
        assert slot is not None
        release = partial(self._attempt.worker.step_limits.release, slot)
        abandoned_thread.add_done_callback(lambda ended: release(0 if ended.cancelled() else _late_pause_ms(ended)))


def _late_pause_ms(thread: asyncio.Future[Any]) -> int:
    return pause_ms_of(thread.exception()) or 0


def pause_ms_of(error: BaseException | None) -> int | None:
    """Return for how long an error asks to pause the limit of its step; None if it does not."""
    return error.after_ms if isinstance(error, RetryLater) and error.pause_limit else None


def pause_without_limit(call: StepCall, request: Exception) -> Exception:
    """Return the error with which a step fails that has asked to pause a limit, and has none."""
    advice = "@task(step_limit=Limit(...))" if call.attempt.claim.workflow._is_task else "@step(limit=Limit(...))"
    problem = f"it raised RetryLater(pause_limit=True), but has no limit to pause; write {advice}"
    error = WorkflowDefinitionError(f"step {call.name!r}", problem)
    error.__cause__ = request
    return error


def _was_queued(call: StepCall) -> bool:
    return call.position in (call.attempt.history.queued_steps or ())


def leave_earlier_queue(call: StepCall, *, has_lost_limit: bool = False) -> None:
    """Take a call out of the queue in which an earlier pass may have left it."""
    attempt = call.attempt
    if _was_queued(call) and not attempt.claim.is_over:
        attempt.worker.step_limits.leave(attempt.write_buffer, call.position, has_lost_limit=has_lost_limit)
