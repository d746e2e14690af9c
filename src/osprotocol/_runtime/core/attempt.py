"""One attempt of a run in this process: its branches, what they wait for, and the order in which outcomes reach them.

The rule that makes replay exact: an outcome is delivered only while all branches are suspended, one outcome at a time,
in the order in which the outcomes entered the journal. Live and replayed outcomes take the same path.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections import deque
from collections.abc import Callable, Coroutine, Iterable, Mapping
from contextvars import Context
from functools import partial
from typing import TYPE_CHECKING, Any, TypeVar

from osprotocol._foundation.clock import loop_s
from osprotocol._foundation.tasks import start_task
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.holds import hold_on, is_overdue
from osprotocol._lifecycle.state import Event, RunState
from osprotocol._lifecycle.transition import timeout_at
from osprotocol._runtime.call_sites import Call, location_of
from osprotocol._runtime.core import stragglers
from osprotocol._runtime.core.accounting import check_suspended, open_records
from osprotocol._runtime.core.agenda import Agenda
from osprotocol._runtime.core.attention import stop_for, stop_for_damage, untried_codes
from osprotocol._runtime.core.awaitables import hosting, not_awaited
from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.core.cleanup import warn_of_timers
from osprotocol._runtime.core.driver import Drive, Wait
from osprotocol._runtime.core.groups import cancel_foreign_await
from osprotocol._runtime.core.map_progress import MapProgress
from osprotocol._runtime.core.mismatch import Difference
from osprotocol._runtime.core.pacing import FEW, SLICE_S, Pacer
from osprotocol._runtime.core.patches import take_own_patch
from osprotocol._runtime.core.write_buffer import WriteBuffer
from osprotocol._runtime.replay import ANSWERS, CANCEL, CLEANUP, TIMER_SHIFTS, Replay
from osprotocol._runtime.signals import BranchStopped, Unwind
from osprotocol._store.transaction import Operation
from osprotocol.errors import CorruptDatabaseError, StoreError, UsageError, WrongTaskError

if TYPE_CHECKING:
    from osprotocol._runtime.core.child_outcomes import ChildOutcomes
    from osprotocol._runtime.core.draws import Draws
    from osprotocol._runtime.core.host import Host, StepRef
    from osprotocol._runtime.core.running_steps import RunningStep
    from osprotocol._store.transaction import Change
    from osprotocol.workflow import StepDefinition, Workflow

T = TypeVar("T")

_NOTHING: frozenset[str] = frozenset()
_SIGNALS = 64
"""How often context operations raise `Unwind` in code that swallows it, before that code is abandoned.

Nested cleanup blocks each receive the signal once without swallowing it, so the limit is generous.
"""


class Attempt:
    """The execution of a claimed run. It lives on the event loop, and writes only through the writer.

    Attributes:
        runnable: branches whose code runs or is about to; outcomes are delivered when it is 0.
        busy: executing steps, and commits that a branch waits for.
        pending_lookups: reads and commits in flight that may produce an outcome; the agenda waits for them.
        settle_timers: pending checks of whether the code in a `ctx.host` is idle.
        spreading_cancels: cancels that have not reached all tasks in a `ctx.host`; nothing starts meanwhile.
        awaited_requests: requests that its branches wait for.
        threads: the calls that execute in threads, if the run may be under a concurrency limit.
        unawaited: operations that the code has called and not awaited yet.
        misuse: the error with which the attempt fails, whatever its code does from now on.
        replaced: positions at which changed code replaced an operation that had started.
        intercept: for `testing.verify`: returns the definition to execute for a step.
        moved: the branches that were suspended since it was last parked, each with its coroutine.
        last: the newest event that it has received.
        has_new_outcome: it has recorded an outcome itself.
        hold: why nothing starts and nothing is delivered. In a paused queue, a run may still end with its steps.
        is_parked: its run is released, and it stays in memory as a suspended warm copy.
        unread: while its worker loads the journal, the events that came after the claim.
    """

    intercept: Callable[[StepDefinition], StepDefinition] | None = None
    last: Event | None = None
    is_parked = is_paused = is_mismatched = has_new_outcome = False
    unread: list[Event] | None = None
    pacer: Pacer | None = None
    draws: Draws | None = None
    child_outcomes: ChildOutcomes | None = None
    _foreign = 0
    _slice_ends_s: float | None = None

    def __init__(self, worker: Host, workflow: Workflow[..., Any], state: RunState, replay: Replay) -> None:
        self.worker = worker
        self.workflow = workflow
        self.key = state.key
        self.id = state.id
        self.epoch = state.epoch
        self.state = state
        self.replay = replay
        self.stall = worker.stall
        self.loop = worker.loop
        self.runnable = 0
        self.busy = 0
        self.settle_timers = 0
        self.spreading_cancels = 0
        self.branches: dict[asyncio.Task[Any], Branch] = {}
        self.moved: dict[Branch, Coroutine[Any, Any, Any]] = {}
        self.waits: dict[str, Wait] = {}
        self.unwinding = False
        self.fenced = False
        self.cancel_delivered = False
        self.judging = False
        self.timing_out = False
        self.stopping = False
        self.hold = hold_on(state)
        self._timer_shifts = state.paused_us, replay.skipped
        self.seen = state.event
        self.executing = True
        self.root: Branch | None = None
        self.awaited_requests = 0
        self.draining: dict[str, stragglers.Draining] = {}
        self.stragglers: dict[stragglers.Straggler, None] = {}
        self.threads: dict[asyncio.Future[Any], StepRef] = {}
        self.answers: dict[str, Callable[[Mapping[int, Change]], None]] = {}
        self.pending_lookups = 0
        self._agenda: Agenda | None = None
        self._map_progress: MapProgress | None = None
        self._deliveries: deque[tuple[Wait, Any]] | None = None
        self._gated_waits: list[Wait] | None = None
        self.out = WriteBuffer(self)
        self._linger: asyncio.TimerHandle | None = None
        self._swallowed = 0
        self.warned_locations = _NOTHING
        self.unawaited: dict[int, Call] = {}
        self.misuse: UsageError | None = None
        self.replaced = _NOTHING

    @property
    def map_progress(self) -> MapProgress:
        """The progress of its maps."""
        if self._map_progress is None:
            self._map_progress = MapProgress(self)
        return self._map_progress

    @property
    def agenda(self) -> Agenda:
        """The outcomes and timers that its code waits for."""
        if self._agenda is None:
            self._agenda = Agenda(self)
        return self._agenda

    # ----------------------------------------------------------------- branches

    def start(self, code: Coroutine[Any, Any, Any]) -> None:
        """Start the workflow's code."""
        if self.replay.recorded:
            self.replay.unclaimed = open_records(self.replay, self.workflow.code)
        self.root = self.spawn(code, "", None, None)

    def spawn(self, coroutine: Coroutine[Any, Any, Any], prefix: str, parent: Branch | None, group: Any) -> Branch:
        """Start a branch whose operations have positions that begin with `prefix`."""
        branch = Branch(prefix, parent, group)
        self.runnable += 1
        task = branch.task = start_task(self._execute(coroutine, branch), self.loop)
        self.branches[task] = branch
        return branch

    async def _execute(self, coroutine: Coroutine[Any, Any, Any], branch: Branch) -> None:
        result, error = None, None
        try:
            result = await Drive(coroutine, self, branch)
        except BaseException as raised:  # noqa: BLE001 - whatever the user's code raises ends its attempt
            error = raised
        finally:
            if coroutine not in self.worker.abandoned:
                coroutine.close()
            self._leave(branch)
        if branch.group is None:
            # Not in a callback of the task: what the code returned shares a commit with its last step.
            self.has_ended(error, result)
            # Without cycles, all that the attempt holds is freed at once, and not by the garbage collector.
            branch.task = self._agenda = self._map_progress = None
        if isinstance(error, Unwind):
            error.__traceback__ = None  # its frames reference the wait that references it
        del error

    def has_ended(self, error: BaseException | None, result: Any) -> None:
        """Notify the worker that the workflow's function returned or raised."""
        if self._agenda is not None:
            self._agenda.close()
        self.worker.attempt_ended(self, error, result)

    def _leave(self, branch: Branch) -> None:
        self.runnable -= 1
        assert branch.task is not None
        self.branches.pop(branch.task, None)
        self.moved.pop(branch, None)
        if self.runnable == 0 and branch.group is None:
            return
        if self.runnable == 0:
            self.loop.call_soon(self.pump)

    def pace(self, actions: Iterable[Callable[[], object]]) -> None:
        """Resume branches in later loop iterations, after those that are already queued."""
        if self.pacer is None:
            self.pacer = Pacer(self, actions)
        else:
            self.pacer.actions.extend(actions)

    def branch_here(self) -> Branch | None:
        """Return the branch of the current task; None in a task that is not this run's, and in threads."""
        try:
            task = asyncio.current_task()
        except RuntimeError:
            return None
        return self.branches.get(task) if task is not None else None

    def enter(self, call: Call) -> Branch:
        """Return the branch that starts a context operation now.

        Raises:
            WrongTaskError: the calling task is not this run's, or executes a step.
            UsageError: its code misused the context before.
        """
        branch = self.branch_here()
        if branch is None:
            hosted = hosting.get()
            if hosted is None or hosted.attempt is not self:
                raise self.misused(WrongTaskError(call[0], location_of(call)))
            branch = hosted.branch_for(call)
        if branch.step is not None:
            raise WrongTaskError(call[0], location_of(call), branch.step[0])
        if self.unwinding:
            self._swallowed += 1
            raise Unwind
        if self.misuse is not None:
            raise type(self.misuse)(*self.misuse.args)
        if branch.cancelled_at:
            take_own_patch(self, branch.cancelled_at, CLEANUP)
        return branch

    @property
    def ignores_unwind(self) -> bool:
        """Whether the code swallows every `Unwind`."""
        return self.unwinding and self._swallowed >= _SIGNALS

    def misused(self, error: UsageError) -> UsageError:
        """Record a misuse of the context, and return it. Nothing new starts, and the attempt fails in any case."""
        if self.misuse is None:
            self.misuse = error
        return error

    def verdict(self, error: BaseException | None) -> BaseException | None:
        """Return the error that ends the attempt. A misuse takes precedence over what the code raised."""
        if error is None and self.misuse is None and self.unawaited:
            self.misuse = not_awaited(self.unawaited.popitem()[1])
        return self.misuse or error

    def on_never_awaited(self, operation: int) -> None:
        """Record a misuse for an operation that was garbage-collected without having started."""
        call = self.unawaited.pop(operation, None)
        branch = self.branch_here()
        if call is not None and not self.unwinding and not (branch and (branch.is_stopped or branch.is_cleaning_up)):
            self.misused(not_awaited(call))

    def is_new(self, branch: Branch | None) -> bool:
        """Return whether a branch's current code runs for the first time, so that its output is no repetition."""
        if not self.replay.is_over or self.replay.was_idle:
            return False
        # A branch whose next operation is recorded has run this code before.
        return branch is None or f"{branch.prefix}{branch.count + 1}" not in self.replay.recorded

    # ------------------------------------------------------------------ waiting

    def on_branch_suspended(self, branch: Branch, code: Coroutine[Any, Any, Any]) -> None:
        """Count a branch as suspended. Called by the driver."""
        self.moved[branch] = code
        self.runnable -= 1
        if self.runnable == 0:
            self.pump()

    def set_awaits_foreign(self, branch: Branch, awaits: bool) -> None:
        """Note that a branch starts or stops a foreign await. Called by the driver."""
        self._foreign += awaits - branch.is_foreign
        branch.is_foreign = awaits
        self.runnable += -1 if awaits else 1
        if awaits and branch.is_stopped and not self.unwinding:
            cancel_foreign_await(self, branch)
        if self.runnable == 0:
            self.loop.call_soon(self.pump)

    def has_outcome(self, position: str) -> bool:
        """Return whether the journal has an outcome for a position, and the replay may still deliver it."""
        recorded = self.replay.recorded.get(position)
        return recorded is not None and recorded.completed is not None and not self.replay.is_over

    def resolve(self, wait: Wait, value: Any = None) -> None:
        """Resume a branch with a value."""
        if not wait.done():
            self.runnable += 1
            wait.set_result(value)

    def throw(self, wait: Wait, error: BaseException) -> None:
        """Resume a branch with an error."""
        if not wait.done():
            self.runnable += 1
            wait.set_exception(error)

    async def pass_boundary(self, branch: Branch, *, durable: bool, waits_if_held: bool = True) -> None:
        """Wait until something new may start: replay is over, and nothing holds the run or may stop the branch.

        With `durable`, also wait until all that the code has seen is committed and the run is still this worker's.
        Records of sibling branches that no code has seen need not be committed.

        Raises:
            Unwind: the run leaves memory. BranchStopped: another branch failed.
        """
        is_confirmed = not durable
        while True:
            if self.unwinding:
                raise Unwind
            if branch.group is not None and branch.is_stopped:
                raise BranchStopped
            if self._is_gated(branch):
                if not waits_if_held:
                    return
                wait = Wait(loop=self.loop)
                if self._gated_waits is None:
                    self._gated_waits = []
                self._gated_waits.append(wait)
                await self.wait_on(branch, wait)
            elif self.stragglers and (straggler := stragglers.predecessor_of(self, branch)):
                await stragglers.wait_for(self, branch, straggler)
            elif durable and self._needs_sync():
                await self._synced(branch)
            elif not is_confirmed and self.worker.is_late:
                self.out.send(c.Activate(self.epoch, self.seen))  # rejected if another worker has taken the run
                is_confirmed = True
            else:
                return

    def may_begin(self, branch: Branch) -> bool:
        """Return whether `pass_boundary` with `durable` would return immediately."""
        must_wait = self._is_gated(branch) or self._needs_sync() or self.worker.is_late or self.stragglers
        return not (must_wait or self.unwinding or (branch.group is not None and branch.is_stopped))

    def is_blocked(self, branch: Branch) -> bool:
        """Return whether the branch may start nothing now, even if everything is committed."""
        return self.unwinding or branch.is_stopped or self._is_gated(branch)

    def _is_gated(self, branch: Branch) -> bool:
        # Each step checks this three times, so the usual case makes no further call.
        return (
            self.hold is not None
            or self.spreading_cancels > 0
            or (self.state.cancel != "none" and self._must_cancel())
            or (branch.group is not None and branch.may_be_stopped)
            or self.replay.cursor < len(self.replay.order)
            or bool(self.replay.unclaimed)
        )

    def _needs_sync(self) -> bool:
        if self._linger is not None or not self.executing:
            self.activate()
        return self.out.durable < self.out.seen

    async def _synced(self, branch: Branch) -> None:
        wait = Wait(loop=self.loop)
        self.out.when_synced(wait)
        await self.wait_on(branch, wait, is_busy=True)

    async def wait_on(self, branch: Branch, wait: Wait, *, is_busy: bool = False) -> Any:
        """Suspend a branch. With `is_busy`, the run is not parked meanwhile."""
        if self.unwinding and not wait.done():
            raise Unwind  # the run was unwound before the branch got here
        branch.wait = wait
        self.busy += is_busy
        try:
            return await wait
        finally:
            branch.wait = None
            self.busy -= is_busy

    async def outcome(self, branch: Branch, position: str, wait: Wait | None = None) -> Any:
        """Wait for the outcome of the operation at a position."""
        wait = wait or Wait(loop=self.loop)
        wait.position = position
        self.waits[position] = wait
        try:
            return await self.wait_on(branch, wait)
        finally:
            self.waits.pop(position, None)
            self.answers.pop(position, None)

    def replayed(self, branch: Branch, position: str) -> bool:
        """Deliver a recorded outcome at once if it is next, no other branch can run, and the time slice allows."""
        replay = self.replay
        if self.runnable != 1 or self._deliveries or replay.is_over or replay.order[replay.cursor] != position:
            return False
        if self.spreading_cancels:
            return False
        if replay.cursor:
            now_s = loop_s(self.loop)
            if self._slice_ends_s is None:
                self._slice_ends_s = now_s + SLICE_S
            elif now_s > self._slice_ends_s:
                self._slice_ends_s = None
                return False
        replay.cursor += 1
        return True

    @property
    def is_held(self) -> bool:
        """Whether it has a `hold`."""
        return self.hold is not None

    def update_hold(self, *, stop: bool = False) -> None:
        """Apply a change of `is_paused`; with `stop`, park the run as soon as its running steps have ended."""
        self.stopping |= stop
        self.hold = hold_on(self.state, is_queue_paused=self.is_paused, is_stopping=self.stopping)

    def begin_step(self, branch: Branch, step: RunningStep) -> None:
        """Count a branch as suspended while it executes a step, so that the other branches can continue."""
        branch.step = step.ref
        self.worker.running.begin(step)
        self.busy += 1
        self.runnable -= 1
        if self.runnable == 0 and (self._deliveries or self._gated_waits or self._agenda is not None):
            self.loop.call_soon(self.pump)

    def end_step(self, branch: Branch, step: RunningStep) -> None:
        """Count a branch as runnable again after its step has ended, whatever the outcome."""
        self.worker.running.end(step)
        branch.step = None
        self.busy -= 1
        self.runnable += 1

    @property
    def _is_alone(self) -> bool:
        """Whether the branch that runs now may see an outcome at once."""
        is_cancelled = self.spreading_cancels or (self.state.cancel != "none" and self._must_cancel())
        is_held = self.hold and (self.hold != "queue" or self._gated_waits)
        return self.runnable == 1 and not (self._deliveries or is_held or is_cancelled)

    async def conclude(self, branch: Branch, entry: c.Entry) -> None:
        """Record the outcome of an operation, and return when it is the next to be delivered."""
        if self._agenda is not None and entry.started_at is not None and (race := branch.race) is not None:
            await self._agenda.await_turn(branch, race, entry)
        number, self.has_new_outcome = self.out.record(entry, is_seen=False), True
        if not self._is_alone:
            wait = Wait(loop=self.loop)
            self.queue(wait, None)
            assert entry.position is not None
            with branch.failing(entry.type == "step.failed"):
                await self.outcome(branch, entry.position, wait)
        self.out.seen = max(self.out.seen, number)

    # ----------------------------------------------------------------- delivery

    def queue(self, wait: Wait, value: Any) -> None:
        """Queue an outcome for delivery. Its record is already in the journal."""
        if self._deliveries is None:
            self._deliveries = deque()
        self._deliveries.append((wait, value))
        wait.is_queued = self.has_new_outcome = True

    def pump(self) -> None:
        """Deliver what is next, if all branches are suspended."""
        if self.runnable or self.unwinding or self.spreading_cancels or self.is_parked:
            return
        if self.replay.cursor < len(self.replay.order) or self.replay.unclaimed:
            self._replay_next()
        elif self.busy and not (self._deliveries or self._gated_waits or self._agenda) and self.state.cancel == "none":
            return  # it only waits for a step or a commit
        elif self.misuse is not None:
            self._on_idle()
        elif self._deliveries and not self.hold:
            wait, value = self._deliveries.popleft()
            if wait.done():
                self.pump()
                return
            self.activate()
            self.resolve(wait, value)
        elif self._gated_waits and not (self.hold or self._must_cancel()):
            waits, self._gated_waits = self._gated_waits, None
            self.replay.new_calls.clear()
            if len(waits) > FEW and self.replay.recorded:
                self.pace(partial(self.resolve, wait) for wait in waits)
                return
            for wait in waits:
                self.resolve(wait)
            self.pump()  # in case no branch was waiting any more
        elif self._agenda is not None and self._agenda.deliver_next():
            self.pump()
        elif self._must_cancel():
            # Only after the outcomes that precede it in the journal: a replay delivers in that order.
            self._deliver_cancel(live=True)
        else:
            self._on_idle()

    def _replay_next(self) -> None:
        replay = self.replay
        position = "" if replay.is_over else replay.order[replay.cursor]
        if position == CANCEL:
            replay.cursor += 1
            self._deliver_cancel(live=False)
        elif position in self.waits:
            replay.cursor += 1
            self.resolve(self.waits[position], replay.recorded[position].completed)
        else:
            check_suspended(self)

    def _must_cancel(self) -> bool:
        return self.state.cancel == "cancelling" and not self.cancel_delivered

    def _deliver_cancel(self, *, live: bool) -> None:
        if live and any(one.hosted.catches_up() for one in self.branches.values() if one.hosted):
            return
        self.cancel_delivered = True
        self.unawaited.clear()  # the cancel may keep the code from ever awaiting them
        if live:
            with contextlib.suppress(Unwind):
                self.out.record(c.Entry(CANCEL))
                self.activate()
        if hosted := next((one.hosted for one in self.branches.values() if one.hosted), None):
            hosted.hold()
        assert self.root is not None
        self.cancel_branch(self.root)

    def cancel_branch(self, branch: Branch) -> None:
        """Raise `asyncio.CancelledError` where a branch waits now."""
        if branch.wait is not None and not branch.wait.done():
            self.throw(branch.wait, asyncio.CancelledError(self.state.cancel_reason or "cancelled"))
        elif (branch.step is not None or branch.is_foreign) and branch.task is not None:
            branch.task.cancel(self.state.cancel_reason or "cancelled")

    # ------------------------------------------------------ parking and unwinding

    def _on_idle(self) -> None:
        """Linger or park: nothing runs or can be delivered, so the run waits for a person, a timer or another run."""
        if self.busy or self._foreign or self._must_cancel() or self.judging or is_overdue(self.state):
            return
        if self.misuse is not None and not self.hold:
            self.worker.fail_attempt(self, self.misuse)
            return
        state = self.state
        due = min((at for at in (self._wake_at, timeout_at(state)) if at is not None), default=None)
        if not self.hold and (self._has_more or (due is not None and due <= self.worker.clock.now())):
            return  # the outcome or the timeout is handled as soon as the loop gets to it
        waits_for_people = (
            self.awaited_requests or state.open_requests or state.pause_at is not None or state.children_waiting
        )
        if self.stopping or self.is_paused:
            self.park_now()
            return
        if (linger_s := self.worker.linger_s) <= 0:
            # Cleanup that sleeps, or whose request is about to be rejected, would be claimed again at once, for ever.
            if state.cancel != "cancelling" or (self._wake_at is None and not self.pending_lookups):
                self.park()
            return
        if self.executing and waits_for_people:
            self.executing = False
            self.out.send(c.Yield(self.epoch, self.seen, self._wake_at, runnable=self._has_more))
        if self._linger is None:
            self._linger = self.loop.call_later(linger_s, self.park, context=Context())  # a copy would keep us alive
            self.worker.on_attempt_idle(self)

    @property
    def _wake_at(self) -> int | None:
        return None if self._agenda is None else self._agenda.wake_at

    @property
    def _has_more(self) -> bool:
        """Whether the code can continue as soon as the run is no longer held."""
        return bool(self._gated_waits or self._deliveries or (self._agenda is not None and self._agenda.has_arrived))

    @property
    def is_idle(self) -> bool:
        """Whether the attempt could be unwound now without losing work."""
        return self.runnable == 0 and self.busy == 0 and not (self._deliveries and not self.hold)

    def _stop_lingering(self) -> None:
        if self._linger is not None:
            self._linger.cancel()
            self._linger = None
            self.worker.on_attempt_active(self)

    def activate(self) -> None:
        """Mark the run as executing again."""
        if self._linger is not None:
            self._stop_lingering()
        if not self.executing:
            self.executing = True
            self.out.send(c.Activate(self.epoch, self.seen))

    def park(self) -> None:
        """Release an idle run, and keep a warm copy if possible. A worker claims it again when there is work."""
        if self._linger is not None:
            self._linger.cancel()
            self._linger = None
        if self.unwinding or self.is_parked or not self.is_idle or not self.replay.is_over:
            return
        warn_of_timers(self)
        is_ending = self.stopping or self.judging or self.timing_out or self.state.cancel != "none"
        if is_ending or self.pending_lookups or self._foreign or not self.worker.keep_warm(self):
            self.park_now()
            return
        self.is_parked = True
        self.moved.clear()
        if self._map_progress is not None:
            self._map_progress.flush()
        if self._agenda is not None:
            self._agenda.close()
        self.out.send(self._release())

    def reclaim(self, state: RunState) -> None:
        """Reuse the warm copy: its run was claimed here again, and no worker has executed it since it was parked."""
        self.is_parked, self.executing = False, True
        self.state = state
        self.epoch = self.out.epoch = state.epoch

    def park_now(self, *, keeps_place: bool = False) -> None:
        """Release the run and unwind its code. If it can continue, it is claimable as soon as nothing holds it."""
        self.leave(self._release()._replace(keeps_place=True) if keeps_place else self._release())

    def _release(self) -> c.Yield:
        is_caught_up = not (self.runnable or self._deliveries) and self.replay.is_over
        more = bool(self.busy or self._foreign or self._has_more or not is_caught_up)
        wake_at = None if more else self._wake_at
        return c.Yield(self.epoch, self.seen, wake_at, True, more, is_caught_up, retrying=self.out.retrying)

    def leave(self, command: c.Command | None, done: Callable[[Operation], None] | None = None) -> None:
        """Unwind the code. If there is a command, send it to release the run."""
        if self.unwinding:
            return
        if self.busy:
            self.worker.processes.kill_steps_of(self)  # first: the command lets another worker repeat them
        self.out.withdraw_starts(self.branches.values())
        if command is not None:
            if self._map_progress is not None:
                self._map_progress.flush()
            self.out.send(command, done)
        self.unwinding = True
        if self._linger is not None:
            self._linger.cancel()
        if self._agenda is not None:
            self._agenda.close()
        if self.pacer is not None:
            self.pacer.close()
        if self.is_parked and len(self.branches) > FEW:  # it has no cleanup, so this is not urgent
            self.pace(partial(self.throw, one.wait, Unwind()) for one in self.branches.values() if one.wait is not None)
            return
        for branch in list(self.branches.values()):
            if branch.wait is not None:
                self.throw(branch.wait, Unwind())
            elif (branch.step is not None or branch.is_foreign) and branch.task is not None:
                branch.task.cancel("the run no longer runs here")

    # ----------------------------------------------------------------- failures

    def codes_elsewhere(self, *, for_input: bool = False) -> set[str]:
        """Return the code versions that other workers have for this run, except those that mismatched."""
        return self.read(untried_codes, self, for_input)

    def stop_for_mismatch(self, difference: Difference) -> None:
        """Stop the attempt because its code and its journal disagree."""
        self.is_mismatched = True
        stop_for(self, difference)

    def on_write_rejected(self, error: BaseException) -> None:
        """Fence the attempt after a rejected write: it has lost its run, or the store has failed."""
        if isinstance(error, StoreError):
            self.worker.release_after_store_error(self)
        self.fence()

    def read(self, query: Callable[..., T], *arguments: Any) -> T:
        """Run one of the rare synchronous reads of the store.

        Raises:
            Unwind: the read failed.
        """
        try:
            return query(*arguments)
        except StoreError as error:
            self.on_read_failed(error)
            raise Unwind from error

    def on_read_failed(self, error: BaseException) -> None:
        """Release the run after a failed read, or stop it for a person if the data is damaged."""
        if isinstance(error, CorruptDatabaseError):
            stop_for_damage(self, error)
        else:
            self.on_write_rejected(error)

    def fence(self) -> None:
        """Unwind the code without further writes, because this worker no longer owns the run."""
        if not self.fenced:
            self.fenced = True
            self.leave(None)

    def judged(self, operation: Operation) -> None:
        """Continue after the verdict of `before_cancel` was committed."""
        self.judging = False
        if operation.error is not None:
            self.on_write_rejected(operation.error)
        elif self.is_mismatched:
            self.worker.release_claim(self.state.but(epoch=self.epoch))
        else:
            self.pump()

    # -------------------------------------------------------------- notification

    def on_change(self, changes: Mapping[int, Change]) -> None:
        """Apply a committed change of this run, made by any process. `changes` may include other runs."""
        state, events = changes[self.key]
        self.state = state
        if self.unwinding:
            return
        if state.epoch != self.epoch or state.is_final or state.owner is None:
            self.fence()
            return
        if self.unread is not None:
            self.unread += events
            return
        self.seen, replay = state.event, self.replay
        if state.executing and not self.executing:
            self.executing = True
            self._stop_lingering()
        self.hold = hold_on(state, is_queue_paused=self.is_paused, is_stopping=self.stopping)
        for event in events:
            self.last, value = event, event.value or ""
            replay.counts[event.type] += 1
            replay.size += len(value)
            if value[:1] == " ":
                replay.note_large(value)
            if event.type in TIMER_SHIFTS:
                replay.note_shift(event)
            elif event.type in ANSWERS and (handler := self.answers.get(replay.note_answer(event) or "")):
                with contextlib.suppress(Unwind):  # the run was stopped meanwhile
                    handler(changes)
        if (state.paused_us, replay.skipped) != self._timer_shifts:
            self._timer_shifts = state.paused_us, replay.skipped
            if self._agenda is not None:
                self._agenda.shift()
        if state.cancel == "asked" and not self.judging:
            self.worker.judge_cancel(self)
        if self.runnable == 0:
            self.pump()
