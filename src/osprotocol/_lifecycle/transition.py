"""`Transition`, the builder of the `Decision` for one command.

`decide` creates a transition, passes it to the command's handler, and then calls `decision` once. The handler only
changes facts, such as an open request, a pause or the owner, and emits events. `decision` derives the status, whether a
worker may claim the run (`ready_at`) and its next timer (`due_at`), so that these cannot contradict the facts.

`state.py` describes each field of a run. The terms that matter here:

- *held*: a pause, or an open request without a position, keeps the run from starting anything (`holds.py`).
- *woken*: `wake` is the number of an event that the code has yet to process, and otherwise 0. `wake_at` is something
  else: the end of a sleep, or of a delayed start.
- *settled*: a requested pause has taken effect, because the run has stopped executing.
- *active clock*: measures a timeout, and can stop (`active_clock.py`). It has counted `active_us`, and runs since
  `active_since`.
- `cancel` is ``asked`` while ``before_cancel`` may still veto the cancel, and ``cancelling`` during the cleanup.
- `attempt` is 0 until the first claim.
"""

from collections.abc import Sequence
from typing import Any

from osprotocol._foundation.clock import US_PER_MS
from osprotocol._lifecycle.active_clock import update_active_clock
from osprotocol._lifecycle.commands import Cancel, ChildChanged
from osprotocol._lifecycle.holds import STORED_HOLDS, hold_reason_of
from osprotocol._lifecycle.policy import Policy, parse_policy
from osprotocol._lifecycle.rules import escalates_at
from osprotocol._lifecycle.state import Decision, Event, Followup, RequestState, RunState, new_named_tuple
from osprotocol._values.json import encode
from osprotocol.errors import FencedError, InvalidTransitionError
from osprotocol.protocol.run import RunStatus

_WAIT_ENDING_EVENTS = ("request.closed", "child.ended", "step.woken")
"""The events that end a wait. A run that they wake is claimed before newer runs."""


def child_category(state: RunState | None) -> str:
    """Return how a child counts for its parent: ``moving``, ``waiting``, ``ended``, or "" before it exists."""
    if state is None:
        return ""
    if state.is_final:
        return "ended"
    return "waiting" if state.status is RunStatus.AWAITING else "moving"


class Transition:
    """Collects the changes that one command makes to one run.

    Attributes:
        state: a copy of the run's state, which handlers change in place. Its `event` lags behind until `decision`.
        now: the time of the command.
        before: the unchanged state; None for a new run.
        events, requests, followups, reply, error: become the fields of the `Decision`.
    """

    __slots__ = ("before", "error", "events", "followups", "now", "reply", "requests", "state")

    def __init__(self, state: RunState, now: int, before: RunState | None) -> None:
        self.state = state
        self.now = now
        self.before = before
        self.events: list[Event] = []
        self.requests: Sequence[RequestState] = ()
        self.followups: Sequence[Followup] = ()
        self.reply: Any = None
        self.error: Exception | None = None

    @property
    def policy(self) -> Policy:
        return parse_policy(self.state.policy)

    @property
    def milestone_at(self) -> int:
        """The instant to record for a claim or for the run's end: `now`, but never before its creation or start.

        On PostgreSQL, a transaction can find a run that is newer than its own `now`. Clocks also differ, and are set
        back. Timers follow the clock, so they count from `now`.
        """
        earliest = self.state.started_at or self.state.created_at
        return self.now if self.now > earliest else earliest

    def set(self, **fields: Any) -> None:
        """Assign fields of the run's state."""
        state = self.state
        for name, value in fields.items():
            setattr(state, name, value)

    def emit(
        self,
        type: str,
        value: Any = None,
        position: str | None = None,
        name: str | None = None,
        *,
        status: RunStatus | None = None,
        text: str | None = None,
        digest: str | None = None,
        at: int | None = None,
    ) -> int:
        """Append an event and return its number.

        Pass the event's data either as `value`, which is encoded, or as `text`, which is JSON already. The other
        arguments are the fields of `Event`; `at` defaults to now.
        """
        number = self.state.event + len(self.events) + 1
        if value is not None:
            text = encode(value)
        at = at or self.now
        self.events.append(new_named_tuple(Event, (number, at, type, status, position, name, digest, None, text, None)))
        return number

    def add_followup(self, target: str, command: Any) -> None:
        """Add a follow-up command for the `target`, which is ``parent`` or ``children``."""
        self.followups = [*self.followups, Followup(target, command)]

    def put_request(self, request: RequestState) -> None:
        """Store a new or changed request.

        A closed request stays in `state.requests`, for the code that waits for it, until another request changes.
        """
        self.requests = [changed for changed in self.requests if changed.key != request.key] + [request]
        others = [loaded for loaded in self.state.requests if loaded.is_open and loaded.key != request.key]
        self.set(requests=(*others, request), open_requests=len(others) + (1 if request.is_open else 0))

    def close_open_requests(self, position: str | None = None, *, keep: Sequence[RequestState] = ()) -> None:
        """Cancel the open requests, or only those at `position`, except for the requests in `keep`."""
        for request in self.state.requests:
            if request.is_open and position in (None, request.position) and request not in keep:
                self.put_request(request._replace(status="cancelled", closed_at=self.now))
                data = {"requestId": request.id, "outcome": "cancelled"}
                self.emit("request.closed", data, request.position, request.kind)

    def wake(self, number: int) -> None:
        """Mark the run as runnable because of the event with this number."""
        self.state.wake = number

    def require_format(self, format: int) -> None:
        """Raise the run's format if it is lower, so that workers that do not know `format` leave the run alone."""
        if format > self.state.format:
            self.set(format=format)
            self.emit("run.format-raised", {"format": format})

    def rejection(self, command: str, advice: str = "") -> InvalidTransitionError:
        """Return the error for a command that the run's status does not allow.

        Args:
            command: what was attempted, as a verb for the message, such as "pause".
            advice: an explanation to add to the message.
        """
        status = "cancelling" if self.state.cancel == "cancelling" else self.state.status.value
        return InvalidTransitionError(self.state.id, command, status, advice)

    def fence(self, epoch: int) -> None:
        """Reject a write from an attempt that no longer owns the run.

        Raises:
            FencedError: the run has another epoch, or no owner (it was released, was taken away or is final).
        """
        if not self.state.is_owned(epoch):
            raise FencedError(self.state.id)

    def clear_pause(self) -> None:
        """End a pause, and extend sleeps and retry delays by the time since the pause settled."""
        state = self.state
        paused_us = max(0, self.now - state.pause_settled_at) if state.pause_settled_at is not None else 0
        self.set(
            pause_at=None,
            pause_settled_at=None,
            pause_by=None,
            pause_reason=None,
            paused_us=state.paused_us + paused_us,
            # A scheduled start is a fixed instant, which a pause does not move.
            wake_at=state.wake_at if state.wake_at is None or not state.attempt else state.wake_at + paused_us,
            retry_at=None if state.retry_at is None else state.retry_at + paused_us,
        )

    def end(
        self, status: RunStatus, type: str, value: Any, *, text: str | None = None, error: str | None = None
    ) -> None:
        """Make the run final: emit its last event, close its open requests and cancel its unfinished children.

        `type`, `value` and `text` describe that event, as for `emit`. `error` is JSON for `RunState.error`.
        """
        state = self.state
        if state.open_requests:
            self.close_open_requests()
        self.emit(type, value, status=status, text=text)
        if state.children_moving or state.children_waiting:
            reason = f"the parent run ended {status.value}"
            # With `following`, a child ignores the command if it does not apply, and does not reject it.
            self.add_followup("children", Cancel(f"run:{state.id}", reason, following=True, has_parent_ended=True))
        # The attempt may still be executing, so its epoch ends with the run.
        if state.executing and status is RunStatus.CANCELLED:
            state.epoch += 1
        state.status = status
        state.ended_at = self.milestone_at
        state.owner = state.retry_at = state.retrying = None
        if state.attempt:  # Before the first attempt, `wake_at` is a delayed start, which a retry keeps.
            state.wake_at = None
        state.executing = False
        state.requests = ()
        state.wake = 0
        state.cancel = "none"
        state.cancel_deadline = state.pause_at = state.pause_settled_at = None
        state.saga = None
        state.error = error

    def decision(self) -> Decision:
        """Compute the derived fields and return the decision."""
        # The row of a final run never changes without an event.
        # So the state from before the command is returned.
        if not self.events and self.before is not None and self.before.is_final:
            return Decision(self.before, [], [], [], self.reply, self.error)
        state = self.state
        if state.ended_at is None:
            self._derive_unfinished()
        else:
            update_active_clock(state, self.before, state.status, self.now)
            state.ready_at = state.due_at = None
        state.event += len(self.events)
        state.updated_at = self.now
        if state.parent is not None:
            self._notify_parent(state)
        return new_named_tuple(Decision, (state, self.events, self.requests, self.followups, self.reply, self.error))

    def _derive_unfinished(self) -> None:
        """Derive the status of a run that has not ended, whether a worker may claim it, and its next timer."""
        state = self.state
        if state.pause_at is not None:
            self._settle_pause()
        is_held = hold_reason_of(state) in STORED_HOLDS
        is_in_memory = state.owner is not None
        if is_in_memory and state.wake and not is_held:
            state.executing = True  # The attempt in memory continues without sending a command.

        status = _status(state, is_held)
        if status is not state.status:
            self._record_status(status)
        update_active_clock(state, self.before, status, self.now)
        state.status = status

        # Workers claim runs in the order of `ready_at`, which `head_start` moves forward. A run that is already ready
        # keeps its value.
        if is_in_memory or not _is_ready(state, is_held):
            state.ready_at = None
        elif not state.ready_at:
            # An answered run is queued by its creation time. One microsecond less puts it before the runs that were
            # created with it, and shows the metrics that this is not when its wait began.
            state.ready_at = (state.created_at - 1 if self._is_woken_by_answer() else self.now) - state.head_start
        state.due_at = _due_at(state, is_held)

    def _settle_pause(self) -> None:
        """Let a requested pause take effect once the run has stopped executing."""
        if self.state.pause_settled_at is not None or self.state.executing:
            return
        self.state.pause_settled_at = self.now
        # If the pause settles in the decision that requested it, `run.paused` records both.
        if not self.events or self.events[-1].type != "run.paused":
            self.emit("run.pause-settled")

    def _is_woken_by_answer(self) -> bool:
        """Return whether an answer, a child's end or a step's turn under a limit is what has made the run ready."""
        state = self.state
        for event in self.events:
            # A run that has not begun has no `wake`: a closed gate makes it ready by itself.
            if event.type in _WAIT_ENDING_EVENTS and (event.number == state.wake or not state.attempt):
                return True
            if event.type == "run.parked" and 0 < state.wake < event.number:  # The answer came while it was parking.
                return True
        return False

    def _record_status(self, status: RunStatus) -> None:
        """Record a status change on the decision's last event, or on an event of its own."""
        if not self.events or self.events[-1].status is not None:
            self.emit("run.status")
        last = self.events[-1]
        # This is a faster `last._replace(status=status)`.
        self.events[-1] = new_named_tuple(Event, (last.number, last.at, last.type, status, *last[4:]))

    def _notify_parent(self, state: RunState) -> None:
        """Add a `ChildChanged` for the parent if the run's `child_category` has changed."""
        before, after = child_category(self.before), child_category(state)
        if before != after:
            command = ChildChanged(state.id, state.position or "", before, after, state.cancel == "cancelling")
            self.add_followup("parent", command)


def _status(state: RunState, is_held: bool) -> RunStatus:
    """Return the status of a run that has not ended.

    It is ``awaiting`` only if nothing of the run can move, and a request, a pause or an awaiting child is the reason. A
    run that merely sleeps is ``in-progress``.
    """
    if state.attempt == 0:
        return RunStatus.PENDING
    is_cleaning_up = state.cancel == "cancelling" and not state.open_requests
    if state.executing or is_cleaning_up or (state.wake and not is_held) or state.children_moving:
        return RunStatus.IN_PROGRESS
    if state.open_requests or state.pause_settled_at is not None or state.children_waiting:
        return RunStatus.AWAITING
    return RunStatus.IN_PROGRESS


def _is_ready(state: RunState, is_held: bool) -> bool:
    """Return whether a worker may claim a run that has not ended and has no owner."""
    # `before_cancel` needs a worker even if the run is held.
    if state.cancel == "asked" and not state.retry_at:
        return True
    if state.attempt == 0:
        # A new run also waits for its delayed start. If it has a limit (`line`), it waits for a slot (`placed_at`).
        return not is_held and state.wake_at is None and (state.line is None or state.placed_at is not None)
    # An answer or a child's end does not shorten the delay before a retry.
    return not is_held and state.retry_at is None and state.wake > 0


def timeout_at(state: RunState) -> int | None:
    """Return when the attempt times out if its state does not change; None if no timeout is counting down."""
    # The default policy has no timeout, and needs no parsing.
    if state.policy == "{}":
        return None
    policy = parse_policy(state.policy)
    if policy.timeout_ms is None or state.timed_out or state.attempt_at is None or state.cancel == "cancelling":
        return None
    if policy.timeout_clock == "wall":
        return state.attempt_at + policy.timeout_ms * US_PER_MS
    if state.active_since is None:
        return None
    return state.active_since + policy.timeout_ms * US_PER_MS - state.active_us


def is_out_of_time(state: RunState, now: int) -> bool:
    """Return whether a timeout that ends the attempt has passed, and is not recorded yet."""
    deadline = timeout_at(state)
    return deadline is not None and deadline <= now and parse_policy(state.policy).on_timeout != "continue"


def timeout_left_us(state: RunState) -> int | None:
    """Return the microseconds left of the attempt's timeout while its active clock is stopped; otherwise None."""
    policy = parse_policy(state.policy)
    if policy.timeout_ms is None or state.timed_out or state.attempt_at is None or state.is_final:
        return None
    if policy.timeout_clock == "wall" or state.active_since is not None or state.cancel == "cancelling":
        return None
    return max(0, policy.timeout_ms * US_PER_MS - state.active_us)


def _due_at(state: RunState, is_held: bool) -> int | None:
    """Return when the next timer of an unfinished run is due; None if it has no timer."""
    times_out_at = None
    # A timeout only wakes a parked run, which is pointless if the run is already woken or is held.
    if state.owner is not None or not (state.wake or is_held):
        times_out_at = timeout_at(state)
    is_unpaused = state.pause_settled_at is None
    retry_at = state.retry_at if is_unpaused else None
    wake_at = state.wake_at if is_unpaused and state.owner is None and not state.wake else None
    # Each claim sets a new deadline for the cleanup, so a run without an owner has none to wait for.
    cleanup_deadline = None if state.owner is None else state.cancel_deadline
    # A shortcut for speed: most runs have no timer. The chain says that all four are None.
    if not state.open_requests and times_out_at is retry_at is wake_at is cleanup_deadline is None:
        return None
    instants = [request.expires_at for request in state.requests if request.is_open]
    instants += [escalates_at(request.rules) for request in state.requests if request.is_open]
    instants += [times_out_at, retry_at, wake_at, cleanup_deadline]
    return min([at for at in instants if at is not None], default=None)
