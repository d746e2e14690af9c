"""Builds the history that the console shows for a run from the run's events, without any I/O.

`Timeline` turns each operation and each request to a person into a `Bar`, and records attempts, pauses and statuses as
`Span` objects. `cache.py` and `recent.py` feed it events, and `waterfall.py` lays out the result as a chart.
`time_breakdown` sums up where the run's time went.

In this file, an *attempt* is always one of the whole run, and a *try* is one execution of a step. A *limit* is a
concurrency or rate limit for which a step waits in a queue. The event types are listed in ``protocol/events.py``. An
event's `key` is the position of its operation, and an `EventHead` is an event without its possibly large values.

Each position has at most one *current* bar of an operation, which later events update. The event of a retry lists
positions in two ways:

- ``forgotten``: the operation executes again. Its bar is *superseded*, and the repetition gets a new bar.
- ``offered``: the result may be reused. The bar is *set aside*, and becomes current again if the result is reused.
"""

from collections.abc import Iterable, Mapping
from copy import copy
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import Any, NamedTuple

from osprotocol._foundation import limits
from osprotocol._lifecycle.positions import group_of, groups_around
from osprotocol._lifecycle.saga_records import ROLLED_BACK, STARTED
from osprotocol._lifecycle.step_limits import STEP_QUEUED, STEP_WOKEN
from osprotocol._lifecycle.undos import UndoTracker
from osprotocol._runtime.stored.markers import announces_checkpoints
from osprotocol._text.excerpts import items_in
from osprotocol._text.outlines import STATUS_BY_ACTIVITY, UNFINISHED, Outline
from osprotocol.engine import EventHead
from osprotocol.protocol.events import STEPS_OVER, Event
from osprotocol.protocol.snapshot import ExecutionProgress

_START_EVENTS = frozenset(("step.started", "step.retrying", "sleep.started", "child.started"))
_END_EVENTS = frozenset(("step.completed", "step.failed", "sleep.completed", "child.completed"))
_LIMIT_WAIT_END_EVENTS = frozenset((STEP_WOKEN, STEP_QUEUED, "step.retrying", "step.completed", "step.failed"))
"""The event types that end a step's wait for a concurrency or rate limit."""
_FINAL_STATUSES = frozenset(("completed", "failed", "cancelled"))
_UNFINISHED_STATUSES = ("in-progress", "awaiting", "pending")
_ACTIVITY_BY_OUTCOME = {
    **dict.fromkeys(("completed", "approved", "answered"), "completed"),
    **dict.fromkeys(("failed", "rejected", "expired", "skipped"), "failed"),
}
"""Maps `Bar.outcome` to the `Bar.activity` of an ended bar. Any other outcome counts as cancelled."""
_MAX_CAPTION_CHARACTERS = 60


class FailedTry(NamedTuple):
    """A failed try of a step that is retried: when it failed, and the error's type and message."""

    at: datetime
    error: str


@dataclass(slots=True, eq=False)
class Bar:
    """One operation of the run, or one request to a person.

    Attributes:
        key: the operation's position in the journal, or the request's id.
        kind: ``step``, ``sleep``, ``child``, or the kind of a request: ``approval``, ``input`` or ``attention``.
        name: the operation's name, or the request's prompt.
        position: the position in the journal; None for a request that was added to the run from outside.
        started_at: the start time; for a step that is retried before its outcome is known, that of its first failure.
        attempt: the attempt of the run in which the bar started.
        ended_at: None while the bar is unfinished.
        outcome: ``completed``, ``failed``, ``skipped``, ``cancelled``, or how a request closed. It is ``abandoned`` if
            the work stopped without a result, and "" while the bar is unfinished.
        failures: the failed tries of a step that were followed by a retry.
        limit_waits: the periods in which a step waited for a limit, each with the limit's name and the reason.
        tries: the number of tries so far.
        last_try_at: when the last try started; None until an event reports the operation's end.
        is_superseded: whether a retry of the run executes the operation again, with a new bar.
        is_inherited: whether the bar was copied from the run that this run retries or forks.
        event: the number of the event that holds the result or the request.
        run_id: the id of the child run, or of the run that `ctx.start` started.
        by: the person who closed the request.
        progress: the progress that a running step reports.
        title: the title that a step's function provides, or the title of `run`.
        arguments: the arguments of a failed step.
        item: the text that names the item of a failed step in a fan-out.
        run: the current state of the run `run_id`. Only `Timeline.with_runs` sets it.
        is_undo: whether the bar is a step or request of a saga's rollback, or stands for an undo that was skipped.
        is_rolled_back: whether the bar is in the block of a saga whose undos have all finished.
    """

    key: str
    kind: str
    name: str
    position: str | None
    started_at: datetime
    attempt: int
    ended_at: datetime | None = None
    outcome: str = ""
    failures: list[FailedTry] = field(default_factory=list)
    limit_waits: tuple[Span, ...] = ()
    tries: int = 1
    last_try_at: datetime | None = None
    is_superseded: bool = False
    is_inherited: bool = False
    event: int = 0
    run_id: str | None = None
    by: str | None = None
    progress: ExecutionProgress | None = None
    title: str | None = None
    arguments: dict[str, Any] | None = None
    item: str = ""
    run: Outline | None = None
    is_undo: bool = False
    is_rolled_back: bool = False

    @property
    def is_lasting(self) -> bool:
        """Whether the operation still counts: it is neither superseded, nor an undo, nor rolled back."""
        return not (self.is_superseded or self.is_undo or self.is_rolled_back)

    @property
    def is_request(self) -> bool:
        """Whether the bar is a request to a person."""
        return self.kind in ("approval", "input", "attention")

    @property
    def is_queued(self) -> bool:
        """Whether the step is currently waiting for a limit."""
        return self.ended_at is None and bool(self.limit_waits) and self.limit_waits[-1].ended_at is None

    @property
    def work_started_at(self) -> datetime | None:
        """When the work began, after any wait for a limit; None while the step is still waiting."""
        if not self.limit_waits:
            return self.started_at
        return self.last_try_at or self.limit_waits[-1].ended_at

    @property
    def url_key(self) -> str:
        """The bar's identifier in URLs. A superseded bar adds its attempt, as in ``3@1``, because its key repeats."""
        return f"{self.key}@{self.attempt}" if self.is_superseded else self.key

    @property
    def activity(self) -> str:
        """A word such as ``running`` or ``failed`` for the operation or, if known, for the run that it started."""
        if self.run is not None:
            return self.run.activity
        if self.ended_at is not None:
            return _ACTIVITY_BY_OUTCOME.get(self.outcome, "cancelled")
        if self.kind == "child":
            return UNFINISHED
        if self.is_queued:
            return "queued"
        return "waiting" if self.is_request else "running"

    @property
    def state(self) -> str:
        """The run status that corresponds to `activity`, such as ``in-progress`` for ``running``."""
        return STATUS_BY_ACTIVITY[self.activity]

    @property
    def status_word(self) -> str:
        """The exact outcome of an ended operation, such as ``approved``; otherwise the same as `activity`."""
        return self.outcome if self.outcome and self.run is None else self.activity

    @property
    def caption(self) -> str:
        """Text that distinguishes bars with the same name: the title, the item or the scalar arguments; or ""."""
        if self.title or self.item:
            return self.title or self.item
        values = (self.arguments or {}).values()
        text = ", ".join(
            str(value) for value in values if isinstance(value, str | int | float) and not isinstance(value, bool)
        )
        return text if len(text) <= _MAX_CAPTION_CHARACTERS else f"{text[: _MAX_CAPTION_CHARACTERS - 1]}…"

    def last_failures(self, limit: int, final_error: dict[str, Any] | None) -> list[FailedTry]:
        """Return the last failed tries for display, with repeated error texts shortened.

        An error that equals the final error becomes "failed", and one that equals the previous error "the same".

        Args:
            limit: the maximum number of tries to return.
            final_error: the error with which the step failed, which the page shows separately; None if it has not
                failed.
        """
        final_text = None if final_error is None else _error_text(final_error)
        listed, previous_text = [], None
        for failed in self.failures[-limit:]:
            if failed.error == final_text:
                listed.append(FailedTry(failed.at, "failed"))
            else:
                listed.append(FailedTry(failed.at, "the same" if failed.error == previous_text else failed.error))
            previous_text = failed.error
        return listed


@dataclass(slots=True)
class Span:
    """A time interval: an attempt, a pause, a period in one status, or a step's wait for a limit.

    Attributes:
        name: the attempt's number, who paused the run, the status, or the name of the limit.
        reason: the reason for a pause or a wait, or the error that ended an attempt.
    """

    name: str
    started_at: datetime
    ended_at: datetime | None = None
    reason: str | None = None

    def length(self, now: datetime) -> timedelta:
        """Return the duration, up to `now` if the span has not ended."""
        return max(timedelta(0), (self.ended_at or now) - self.started_at)


class Timeline:
    """The history of a run's current chapter, built incrementally by passing the run's events to `feed` in order.

    Args:
        after: the number of the event before the first one to be fed.

    Attributes:
        event: the number of the last event applied.
        chapter: the number of the run's chapter; None for the first. Earlier chapters are discarded.
        skipped: how many events at the start of a long chapter were not fed. `recent.py` sets it.
        bars: the bars in order of their first event; `rows` sorts them by start time.
        attempts: a span for each attempt of the run, oldest first.
        pauses: a span for each time that the run was paused.
        statuses: a span for each period that the run spent in one status.
        created_at: when the run or its chapter started; None before that event has been fed.
        ended_at: when the run ended; None while it is unfinished.
        latest_at: the time of the last event applied.
        running_steps: the unfinished steps that a ``steps.running`` event has reported as long-running, by key.
        saves_checkpoints: whether an event has announced that a step stores checkpoints.
    """

    def __init__(self, after: int = 0) -> None:
        self.event = after
        self.chapter: str | None = None
        self.skipped = 0
        self.bars: list[Bar] = []
        self.attempts: list[Span] = []
        self.pauses: list[Span] = []
        self.statuses: list[Span] = []
        self.created_at: datetime | None = None
        self.ended_at: datetime | None = None
        self.latest_at: datetime | None = None
        self.running_steps: dict[str, Bar] = {}
        self.saves_checkpoints = False
        self._current_bars: dict[str, Bar] = {}
        """The bars that later events update, by position.

        A request is under `_request_key` of its position, or under its id if it has no position.
        """
        self._reusable_bars: dict[str, Bar] = {}
        """The bars whose results a retry has offered for reuse, by position. See `_restore_reused_bar`."""
        self._bar_by_request_id: dict[str, Bar] = {}
        self._rows: list[Bar] | None = None
        """The cached result of `rows`; None after any change."""
        self._undos = UndoTracker()
        self._bars_by_block: dict[str, list[Bar]] = {}
        """The bars inside each saga block, by the block's position, so that a rollback can mark them."""

    def feed(self, events: Iterable[Event | EventHead]) -> None:
        """Apply events, skipping those that were already applied."""
        for event in events:
            if event.number > self.event:
                self._apply(event)
                self._apply_limit_waits(event)
                self._apply_undos(event)
                self.saves_checkpoints |= announces_checkpoints(event.type, event.name)
                self.event = event.number
                self._rows = None

    def rows(self) -> list[Bar]:
        """Return all bars, sorted by start time."""
        if self._rows is None:
            self._rows = sorted(self.bars, key=lambda bar: bar.started_at)
        return self._rows

    def with_runs(self, outline_by_id: Mapping[str, Outline]) -> Timeline:
        """Return a timeline in which each bar that started a run has that run's current state in `Bar.run`.

        This timeline is not modified, because it is cached and the state of those runs changes between page loads.
        """

        def with_run(bar: Bar) -> Bar:
            run = outline_by_id.get(bar.run_id or "")
            return bar if run is None else replace(bar, run=run, title=run.title or None)

        if not outline_by_id:
            return self
        timeline = copy(self)
        timeline.bars = [with_run(bar) for bar in self.bars]
        timeline._rows = None
        return timeline

    def find(self, url_key: str) -> Bar | None:
        """Return the latest bar with this URL key or key, or else with this position; None if there is none.

        The search by position finds a request, whose key is its id.
        """
        for bar in reversed(self.bars):
            if url_key in (bar.key, bar.url_key):
                return bar
        return next((bar for bar in reversed(self.bars) if bar.position == url_key), None)

    @property
    def attempt(self) -> int:
        """The number of the current attempt; 0 before the first."""
        return int(self.attempts[-1].name) if self.attempts else 0

    @property
    def pause(self) -> Span | None:
        """The current pause, if any."""
        return self.pauses[-1] if self.pauses and self.pauses[-1].ended_at is None else None

    @property
    def may_have_checkpoints(self) -> bool:
        """Whether the chapter's steps store checkpoints, or might do so because some events were skipped."""
        return self.saves_checkpoints or self.skipped > 0

    # ---------------------------------------------------------- applying events

    def _apply(self, event: Event | EventHead) -> None:
        """Update the statuses, attempts, pauses and bars for one event, apart from limit waits and undos."""
        self.latest_at = event.at
        if event.status is not None:
            # The event reports the status that the run has entered.
            self._enter_status(event.status.value, event.at)
        data: dict[str, Any] = event.data if isinstance(event.data, dict) else {}
        # After these events, such as a new claim or the end of the run, no earlier try of a step is still running.
        if event.type in STEPS_OVER:
            self._abandon_running_steps(event.at)
        match event.type:
            case "run.started":
                self.created_at = event.at
            case "run.continued":
                self._begin_chapter(event)
            # A worker may claim the run several times in one attempt, for example after it was parked.
            case "run.claimed" if int(data.get("attempt", 0)) > self.attempt:
                self.attempts.append(Span(str(data["attempt"]), event.at))
            case "run.retrying":
                self._apply_retry(event.at, data)
            # Within an attempt, this event means that the run's next pass treats the journal as a retry would.
            case "run.offered" if self.attempts:
                self._supersede(event.at, data)
            # Before the first attempt, it lists records that were copied from a retried or forked run.
            case "run.offered":
                self._set_aside(data)
            case "run.paused":
                self.pauses.append(Span(str(data.get("by") or ""), event.at, reason=data.get("reason")))
            case "run.resumed" | "run.cancelling" if self.pause is not None:
                self.pause.ended_at = event.at
            case "steps.running":
                self._apply_running_steps(event, data)
            case "request.opened" | "request.reopened" | "request.reused":
                self._apply_request(event, data)
            case "request.closed":
                bar = self._bar_by_request_id.get(str(data.get("requestId")))
                if bar is not None and bar.ended_at is None:
                    bar.ended_at = event.at
                    bar.outcome = str(data.get("outcome") or "closed")
                    bar.by = data.get("by")
            case "request.completed":
                # The code received the answer. A retried or forked run has no other event for the closing.
                bar = self._current_bars.get(_request_key(event.key))
                if bar is not None and bar.ended_at is None:
                    bar.ended_at, bar.outcome = event.at, "answered"
            case event_type if event_type in _START_EVENTS | _END_EVENTS and event.key is not None:
                was_restored = self._restore_reused_bar(event, data)
                if not was_restored:
                    self._apply_operation(event, event.key, data)

    def _apply_limit_waits(self, event: Event | EventHead) -> None:
        """Begin or end a step's wait for its limit. A step that waits has a bar before its first try."""
        position = event.key or ""
        bar = self._current_bars.get(position)
        if bar is not None and bar.limit_waits and event.type in _LIMIT_WAIT_END_EVENTS:
            _end_limit_wait(bar, event.at)
        if event.type == STEP_QUEUED:
            data = event.data if isinstance(event.data, dict) else {}
            bar = bar or self._add_operation_bar(position, "step", event.name or "step", event.at)
            # Reopen the bar, which was marked as abandoned if the step's worker died during a try.
            _reopen(bar)
            bar.last_try_at = None
            bar.limit_waits += (Span(str(data.get("limit", "")), event.at, reason=data.get("reason")),)

    def _apply_undos(self, event: Event | EventHead) -> None:
        """Add a bar for each skipped undo, and mark the bars of a block that has rolled back."""
        position = event.key or ""
        data = event.data if isinstance(event.data, dict) else {}
        # `UndoTracker` follows the rollbacks. It returns the undos that a person has skipped, or that are still owed
        # when the run ends.
        for undo in self._undos.read(event.number, event.type, position, event.name or "", data):
            bar = self._add_operation_bar(undo.position, "step", undo.name, event.at)
            bar.is_undo = True
            bar.ended_at, bar.outcome = event.at, "skipped"
        # A saga's block begins.
        if event.type == STARTED:
            self._bars_by_block[position] = []
        # If a person has skipped an undo, the block's steps do not count as rolled back.
        elif event.type == ROLLED_BACK and not data.get("skipped"):
            # This event is recorded inside the block, and `group_of` returns the block's position.
            for bar in self._bars_by_block.pop(group_of(position), ()):
                bar.is_rolled_back = not bar.is_undo

    def _add_to_saga_blocks(self, bar: Bar, position: str) -> None:
        """Mark a new bar as an undo if a rollback is under way, and add it to each saga block that contains it."""
        bar.is_undo = self._undos.is_undo(position)
        if not self._bars_by_block:
            return
        # These are the positions of all enclosing operations, such as a map or a saga's block.
        for group in groups_around(position):
            if group in self._bars_by_block:
                self._bars_by_block[group].append(bar)

    def _begin_chapter(self, event: Event | EventHead) -> None:
        """Discard the history so far. Only the run's status and its current pause carry over to the new chapter."""
        status = self.statuses[-1].name if self.statuses else "in-progress"
        pause = self.pause
        # Reset every attribute to its initial value.
        self.__dict__.update(vars(Timeline(self.event)))
        self.chapter, self.created_at, self.latest_at = event.name, event.at, event.at
        self._enter_status(status, event.at)
        if pause is not None:
            self.pauses.append(Span(pause.name, event.at, reason=pause.reason))

    def _restore_reused_bar(self, event: Event | EventHead, data: dict[str, Any]) -> bool:
        """Restore a bar that was set aside if the event only reuses its result; return whether it was restored.

        A reused result is an end event with the old bar's name and no ``startedAt``. Whether restored or not, the old
        bar stops being reusable.
        """
        bar = self._reusable_bars.pop(event.key or "", None)
        if bar is None or event.type not in _END_EVENTS or "startedAt" in data or bar.name != event.name:
            return False
        self._current_bars[bar.key] = bar
        return True

    def _enter_status(self, status: str, at: datetime) -> None:
        """Begin the span of a new status. A final status also ends the open attempt, pause and bars."""
        if self.statuses:
            self.statuses[-1].ended_at = at
        self.statuses.append(Span(status, at))
        if status not in _FINAL_STATUSES:
            return
        self.ended_at = self.statuses[-1].ended_at = at
        for span in (*self.attempts[-1:], *self.pauses[-1:]):
            span.ended_at = span.ended_at or at
        for bar in self._current_bars.values():
            if bar.ended_at is None:
                bar.ended_at, bar.outcome = at, "cancelled" if status == "cancelled" else "abandoned"

    def _apply_retry(self, at: datetime, data: dict[str, Any]) -> None:
        """End the attempt that has failed, and supersede the bars that the next attempt executes again."""
        if self.attempts:
            self.attempts[-1].ended_at, self.attempts[-1].reason = at, _error_text(data)
        # Steps that wait for a limit leave their queues at a retry, so their bars are superseded too.
        queued_positions = [position for position, bar in self._current_bars.items() if bar.is_queued]
        self._supersede(at, {**data, "forgotten": [*data.get("forgotten", ()), *queued_positions]})

    def _supersede(self, at: datetime, data: dict[str, Any]) -> None:
        """End the bars of the operations that a retry executes again."""
        self._set_aside(data)
        for position in data.get("forgotten", ()):
            for key in (position, _request_key(position)):
                bar = self._current_bars.pop(key, None)
                if bar is not None:
                    bar.is_superseded = True
                    _abandon(bar, at)

    def _set_aside(self, data: dict[str, Any]) -> None:
        """Move the bars of the positions that an event offers for reuse to `_reusable_bars`."""
        positions = [position for position in data.get("offered", ()) if position in self._current_bars]
        self._reusable_bars |= {position: self._current_bars.pop(position) for position in positions}

    def _add_operation_bar(self, position: str, kind: str, name: str, started_at: datetime) -> Bar:
        """Add the bar of a step, a sleep or a child run, and make it the current bar of its position."""
        bar = self._add_bar(key=position, kind=kind, name=name, position=position, started_at=started_at)
        self._current_bars[position] = bar
        return bar

    def _add_bar(self, *, key: str, kind: str, name: str, position: str | None, started_at: datetime) -> Bar:
        """Append a new bar. The caller stores it in `_current_bars`."""
        # A bar that appears before the first attempt was copied from another run.
        bar = Bar(key, kind, name, position, started_at, self.attempt, is_inherited=not self.attempts)
        self.bars.append(bar)
        self._add_to_saga_blocks(bar, position or "")
        return bar

    def _started_at(self, event: Event | EventHead, data: dict[str, Any]) -> datetime:
        """Return the ``startedAt`` in `data`, or else the event's time, but never a time before `created_at`."""
        # This is a datetime in an `EventHead`, and ISO text in an `Event` or in the entry of a running step.
        reported = data.get("startedAt")
        started_at = datetime.fromisoformat(reported) if isinstance(reported, str) else reported or event.at
        return max(started_at, self.created_at) if self.created_at is not None else started_at

    def _apply_running_steps(self, event: Event | EventHead, data: dict[str, Any]) -> None:
        """Apply a ``steps.running`` event, which lists the long-running steps with their try and progress."""
        for step in data.get("steps", ()):
            position, progress = str(step["key"]), step.get("progress")
            bar = self._current_bars.get(position)
            if bar is None:
                bar = self._add_operation_bar(position, "step", step["name"], self._started_at(event, step))
            # In the data of step events, "attempt" and "attempts" count the step's tries.
            bar.tries = int(step["attempt"])
            _reopen(bar)
            bar.progress = None if progress is None else ExecutionProgress(**progress)
            bar.title = step.get("title")
            self.running_steps[position] = bar
            # A step runs without having been woken if a deploy has removed its limit.
            if bar.is_queued:
                _end_limit_wait(bar, self._started_at(event, step))

    def _abandon_running_steps(self, at: datetime) -> None:
        """Mark the running steps as abandoned: their worker died, or the run ended."""
        for bar in self.running_steps.values():
            _abandon(bar, at)
        self.running_steps.clear()

    def _apply_operation(self, event: Event | EventHead, key: str, data: dict[str, Any]) -> None:
        """Apply the start, retry or end of a step, a sleep or a child run. `key` is its position."""
        # For example, ``step.failed`` has the kind ``step`` and the phase ``failed``.
        kind, _, phase = event.type.partition(".")
        started_at = self._started_at(event, data)
        bar = self._current_bars.get(key) or self._add_operation_bar(key, kind, event.name or kind, started_at)
        self.running_steps.pop(key, None)
        bar.event = event.number
        bar.title = data.get("title")
        # Any event of a child supplies its id, because its start may be among the skipped events.
        if phase == "started" or kind == "child":
            bar.run_id = data.get("runId") or bar.run_id
        if phase in ("retrying", "failed"):
            bar.arguments = data.get("arguments", bar.arguments)
        if phase == "failed":
            # `items_in` returns the texts that name the failed items of a fan-out.
            bar.item = "".join(items_in(data.get("details")))
        if phase == "retrying":
            bar.failures.append(FailedTry(event.at, _error_text(data.get("error") or {})))
            bar.tries += 1
        if event.type in _END_EVENTS:
            bar.ended_at, bar.last_try_at = event.at, started_at
            # ``child.completed`` is also the event of a child that failed or was cancelled, so its status is the
            # outcome.
            bar.outcome = str(data.get("status") or phase) if kind == "child" else phase
        if phase == "failed":
            bar.tries = int(data.get("attempts", bar.tries))

    def _apply_request(self, event: Event | EventHead, data: dict[str, Any]) -> None:
        """Add a bar for a request, or reopen the bar that the request already has."""
        request_id = str(data.get("requestId"))
        existing = self._bar_by_request_id.get(request_id)
        if existing is not None:
            _reopen(existing)  # the answer was rejected
            return
        bar = self._add_bar(
            key=request_id,
            kind=str(data.get("kind") or event.name),
            name=str(data.get("prompt") or event.name or "question"),
            position=event.key,
            started_at=event.at,
        )
        bar.event = event.number
        self._bar_by_request_id[request_id] = bar
        self._current_bars[request_id if event.key is None else _request_key(event.key)] = bar


def _request_key(position: str | None) -> str:
    """Return the key of a request in `Timeline._current_bars`, which differs from that of a step at its position."""
    return f"?{position}"


def _reopen(bar: Bar) -> None:
    bar.ended_at = None
    bar.outcome = ""


def _abandon(bar: Bar, at: datetime) -> None:
    """End a bar without a result, unless it has already ended."""
    bar.ended_at = bar.ended_at or at
    bar.outcome = bar.outcome or "abandoned"


def _end_limit_wait(bar: Bar, at: datetime) -> None:
    wait = bar.limit_waits[-1]
    wait.ended_at = wait.ended_at or at


def _error_text(error: dict[str, Any]) -> str:
    return f"{error.get('type', 'Error')}: {error.get('message', '')}"[: limits.ERROR_CHARACTERS]


@dataclass(frozen=True, slots=True)
class TimeBreakdown:
    """A breakdown of a run's elapsed time.

    Attributes:
        active: time in progress, excluding the delays between attempts.
        waiting: time waiting for a person, excluding pauses.
        paused: time paused.
        queued: time accepted but not yet claimed by a worker.
        between: time between a failed attempt and the next one.
        total: time from the start to the end, or until now.
    """

    active: timedelta
    waiting: timedelta
    paused: timedelta
    queued: timedelta
    between: timedelta
    total: timedelta


def time_breakdown(timeline: Timeline, now: datetime) -> TimeBreakdown:
    """Return the breakdown of the run's elapsed time."""
    zero = timedelta(0)
    time_by_status = dict.fromkeys(_UNFINISHED_STATUSES, zero)
    paused_by_status = dict.fromkeys(_UNFINISHED_STATUSES, zero)
    for span in timeline.statuses:
        if span.name in time_by_status:
            time_by_status[span.name] += span.length(now)
            for pause in timeline.pauses:
                overlap_start = max(span.started_at, pause.started_at)
                overlap_end = min(span.ended_at or now, pause.ended_at or now)
                paused_by_status[span.name] += max(zero, overlap_end - overlap_start)
    until = timeline.ended_at or now
    # Pair the end of each attempt with the start of the next. The last attempt is paired with `until`.
    next_starts = [*(attempt.started_at for attempt in timeline.attempts[1:]), until]
    attempt_ends = [attempt.ended_at for attempt in timeline.attempts]
    # The run stays in progress between a failed attempt and the next, so these delays are subtracted from `active`.
    delays = sum(
        (max(zero, next_start - end) for end, next_start in zip(attempt_ends, next_starts, strict=False) if end), zero
    )
    return TimeBreakdown(
        active=max(zero, time_by_status["in-progress"] - delays),
        waiting=time_by_status["awaiting"] - paused_by_status["awaiting"],
        # A pause while the run is still in progress counts as active time.
        paused=paused_by_status["awaiting"] + paused_by_status["pending"],
        queued=time_by_status["pending"] - paused_by_status["pending"],
        between=delays,
        total=zero if timeline.created_at is None else max(zero, until - timeline.created_at),
    )
