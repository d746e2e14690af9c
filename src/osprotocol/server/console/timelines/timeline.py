"""What happened to a run, read from its events: bars, attempts, pauses and how long it was in which status. Pure."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any, NamedTuple

from osprotocol import _limits
from osprotocol.engine import EventHead
from osprotocol.protocol.events import STEPS_OVER, Event
from osprotocol.protocol.snapshot import ExecutionProgress

_BEGIN = frozenset(("step.started", "step.retrying", "sleep.started", "child.started"))
_END = frozenset(("step.completed", "step.failed", "sleep.completed", "child.completed"))
_FINAL = frozenset(("completed", "failed", "cancelled"))
_UNFINISHED = ("in-progress", "awaiting", "pending")
_STATES = {
    **dict.fromkeys(("completed", "approved", "answered"), "completed"),
    **dict.fromkeys(("failed", "rejected", "expired"), "failed"),
}
_ABOUT_CHARACTERS = 60


class FailedTry(NamedTuple):
    """When a step failed before it was tried again, and the type and text of the error."""

    at: datetime
    error: str


@dataclass(slots=True, eq=False)
class Bar:
    """One operation of the run, or one question to a person.

    Attributes:
        key: its position in the code, for questions the request's id.
        kind: ``step``, ``sleep``, ``child``, ``approval``, ``input`` or ``attention``.
        position: in the code; None for a gate that was put on the run from outside.
        started_at: for a step that failed and is tried again before its outcome is known, its first failure.
        outcome: ``completed``, ``failed``, or how a request closed; "" while it goes on.
        attempt: of the run, in which it began.
        failures: the failed tries of a step that is tried again.
        tries: so far.
        last_try_at: when the newest try began, where that is known.
        is_forgotten: a new attempt of the run does it again.
        is_taken_over: it comes from the run that this one was made from.
        event: number of the event that holds its result, or its question.
        run_id: of the child run.
        by: who closed a request.
        progress: how far a step that executes says it is.
        title: what a step is about, if its function says so.
        arguments: what a step that failed was given.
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
    tries: int = 1
    last_try_at: datetime | None = None
    is_forgotten: bool = False
    is_taken_over: bool = False
    event: int = 0
    run_id: str | None = None
    by: str | None = None
    progress: ExecutionProgress | None = None
    title: str | None = None
    arguments: dict[str, Any] | None = None

    @property
    def is_human(self) -> bool:
        """A person was asked."""
        return self.kind in ("approval", "input", "attention")

    @property
    def address(self) -> str:
        """Names it in addresses: what a later attempt does again has the same key."""
        return f"{self.key}@{self.attempt}" if self.is_forgotten else self.key

    @property
    def state(self) -> str:
        """How it stands, as the status of a run that stands so."""
        if self.ended_at is None:
            return "awaiting" if self.is_human else "in-progress"
        return _STATES.get(self.outcome, "cancelled")

    @property
    def about(self) -> str:
        """What tells it from others of its name: its title, short values that it was given, or its position."""
        if self.title:
            return self.title
        given = (self.arguments or {}).values()
        text = ", ".join(str(one) for one in given if isinstance(one, str | int | float) and not isinstance(one, bool))
        text = text if len(text) <= _ABOUT_CHARACTERS else f"{text[: _ABOUT_CHARACTERS - 1]}…"
        return text or self.position or ""


@dataclass(slots=True)
class Span:
    """A stretch of time: an attempt, a pause, a time in one status.

    Attributes:
        name: number of the attempt, who paused, the status.
        why: reason of a pause, error that ended an attempt.
    """

    name: str
    started_at: datetime
    ended_at: datetime | None = None
    why: str | None = None

    def length(self, now: datetime) -> timedelta:
        """How long it was, or is so far."""
        return max(timedelta(0), (self.ended_at or now) - self.started_at)


class Timeline:
    """Reads a run's events, in order, as they come.

    Args:
        after: number of the event before the first that it will be given.

    Attributes:
        event: number of the last event read.
        chapter: number of the run's chapter, if it is not the first. Nothing is kept of those before it.
        bars: in the order in which they became known; `rows` has them by time.
        executing: steps that have taken a while so far, by their key.
        created_at, ended_at: of the run.
    """

    def __init__(self, after: int = 0) -> None:
        self.event = after
        self.chapter: str | None = None
        self.bars: list[Bar] = []
        self.attempts: list[Span] = []
        self.pauses: list[Span] = []
        self.statuses: list[Span] = []
        self.created_at: datetime | None = None
        self.ended_at: datetime | None = None
        self.latest_at: datetime | None = None
        self.executing: dict[str, Bar] = {}
        self._living: dict[str, Bar] = {}
        self._offered: dict[str, Bar] = {}
        self._asked: dict[str, Bar] = {}
        self._rows: list[Bar] | None = None

    def feed(self, events: Iterable[Event | EventHead]) -> None:
        """Read more events; those that were read before are skipped."""
        for event in events:
            if event.number > self.event:
                self._read(event)
                self.event = event.number
                self._rows = None

    def rows(self) -> list[Bar]:
        """All bars by when they began."""
        if self._rows is None:
            self._rows = sorted(self.bars, key=lambda bar: bar.started_at)
        return self._rows

    def find(self, address: str) -> Bar | None:
        """The bar of that address, or the newest of that key; a request is also found by its position."""
        for bar in reversed(self.bars):
            if address in (bar.key, bar.address):
                return bar
        return next((bar for bar in reversed(self.bars) if bar.position == address), None)

    @property
    def attempt(self) -> int:
        """Number of the current attempt; 0 before the first."""
        return len(self.attempts)

    @property
    def pause(self) -> Span | None:
        """The pause that is on."""
        return self.pauses[-1] if self.pauses and self.pauses[-1].ended_at is None else None

    # ---------------------------------------------------------------- reading

    def _read(self, event: Event | EventHead) -> None:
        self.latest_at = event.at
        if event.status is not None:
            self._enter(event.status.value, event.at)
        data: dict[str, Any] = event.data if isinstance(event.data, dict) else {}
        if event.type in STEPS_OVER:
            self._interrupt(event.at)
        match event.type:
            case "run.started":
                self.created_at = event.at
            case "run.continued":
                self._begin_chapter(event)
            case "run.claimed" if int(data.get("attempt", 0)) > self.attempt:
                self.attempts.append(Span(str(data["attempt"]), event.at))
            case "run.retrying":
                self._try_again(event.at, data)
            case "run.offered":
                self._set_aside(data)
            case "run.paused":
                self.pauses.append(Span(str(data.get("by") or ""), event.at, None, data.get("reason")))
            case "run.resumed" | "run.cancelling" if self.pause is not None:
                self.pause.ended_at = event.at
            case "steps.running":
                self._execute(event, data)
            case "request.opened" | "request.reopened" | "request.reused":
                self._ask(event, data)
            case "request.closed":
                bar = self._asked.get(str(data.get("requestId")))
                if bar is not None and bar.ended_at is None:
                    bar.ended_at, bar.outcome, bar.by = event.at, str(data.get("outcome") or "closed"), data.get("by")
            case "request.completed":
                # The code has the answer. In a run made from another this is all that tells of the closing.
                bar = self._living.get(f"?{event.key}")
                if bar is not None and bar.ended_at is None:
                    bar.ended_at, bar.outcome = event.at, "answered"
            case kind if event.key is not None and kind in _BEGIN | _END and not self._is_given(event, data):
                self._operate(event, event.key, data)

    def _begin_chapter(self, event: Event | EventHead) -> None:
        status, pause = self.statuses[-1].name if self.statuses else "in-progress", self.pause
        self.__dict__.update(vars(Timeline(self.event)))
        self.chapter, self.created_at, self.latest_at = event.name, event.at, event.at
        self._enter(status, event.at)
        if pause is not None:
            self.pauses.append(Span(pause.name, event.at, None, pause.why))

    def _is_given(self, event: Event | EventHead, data: dict[str, Any]) -> bool:
        """Whether the event only tells that the code was given what it did before the run was tried again."""
        bar = self._offered.pop(event.key or "", None)
        if bar is None or event.type not in _END or "startedAt" in data or bar.name != event.name:
            return False
        self._living[bar.key] = bar
        return True

    def _enter(self, status: str, at: datetime) -> None:
        if self.statuses:
            self.statuses[-1].ended_at = at
        self.statuses.append(Span(status, at))
        if status not in _FINAL:
            return
        self.ended_at = self.statuses[-1].ended_at = at
        for span in (*self.attempts[-1:], *self.pauses[-1:]):
            span.ended_at = span.ended_at or at
        for bar in self._living.values():
            if bar.ended_at is None:
                bar.ended_at, bar.outcome = at, "cancelled" if status == "cancelled" else "abandoned"

    def _try_again(self, at: datetime, data: dict[str, Any]) -> None:
        if self.attempts:
            self.attempts[-1].ended_at, self.attempts[-1].why = at, _said(data)
        self._set_aside(data)
        for position in data.get("forgotten", ()):
            for key in (position, f"?{position}"):
                bar = self._living.pop(key, None)
                if bar is not None:
                    bar.is_forgotten = True
                    bar.ended_at, bar.outcome = bar.ended_at or at, bar.outcome or "abandoned"

    def _set_aside(self, data: dict[str, Any]) -> None:
        """What the code did is given to it if it asks for the same again."""
        there = [position for position in data.get("offered", ()) if position in self._living]
        self._offered |= {position: self._living.pop(position) for position in there}

    def _new(self, living: str, key: str, kind: str, name: str, position: str | None, began: datetime) -> Bar:
        bar = Bar(key, kind, name, position, began, self.attempt, is_taken_over=not self.attempts)
        self.bars.append(bar)
        self._living[living] = bar
        return bar

    def _began(self, event: Event | EventHead, data: dict[str, Any]) -> datetime:
        told = data.get("startedAt")
        began = datetime.fromisoformat(told) if isinstance(told, str) else told or event.at
        return max(began, self.created_at) if self.created_at is not None else began

    def _execute(self, event: Event | EventHead, data: dict[str, Any]) -> None:
        for told in data.get("steps", ()):
            key, progress = str(told["key"]), told.get("progress")
            bar = self._living.get(key) or self._new(key, key, "step", told["name"], key, self._began(event, told))
            bar.tries, bar.ended_at, bar.outcome = int(told["attempt"]), None, ""
            bar.progress = None if progress is None else ExecutionProgress(**progress)
            bar.title = told.get("title")
            self.executing[key] = bar

    def _interrupt(self, at: datetime) -> None:
        """What executed does not any more: its worker died, or the run has ended."""
        for bar in self.executing.values():
            bar.ended_at, bar.outcome = bar.ended_at or at, bar.outcome or "abandoned"
        self.executing.clear()

    def _operate(self, event: Event | EventHead, key: str, data: dict[str, Any]) -> None:
        """A step, a sleep or a child run begins, is tried again or ends."""
        kind, _, what = event.type.partition(".")
        began = self._began(event, data)
        bar = self._living.get(key) or self._new(key, key, kind, event.name or kind, key, began)
        self.executing.pop(key, None)
        bar.event = event.number
        bar.title = data.get("title")
        bar.run_id = data.get("runId") if event.type == "child.started" else bar.run_id
        if what in ("retrying", "failed"):
            bar.arguments = data.get("arguments", bar.arguments)
        if what == "retrying":
            bar.failures.append(FailedTry(event.at, _said(data)[: _limits.ERROR_CHARACTERS]))
            bar.tries += 1
        if event.type in _END:
            bar.ended_at, bar.last_try_at = event.at, began
            bar.outcome = str(data.get("status") or what) if kind == "child" else what
            bar.tries = int(data.get("attempts", bar.tries)) if what == "failed" else bar.tries

    def _ask(self, event: Event | EventHead, data: dict[str, Any]) -> None:
        request_id = str(data.get("requestId"))
        known = self._asked.get(request_id)
        if known is not None:
            known.ended_at, known.outcome = None, ""  # the answer was refused: it is open again
            return
        name, kind = str(data.get("prompt") or event.name or "question"), str(data.get("kind") or event.name)
        living = request_id if event.key is None else f"?{event.key}"
        bar = self._asked[request_id] = self._new(living, request_id, kind, name, event.key, event.at)
        bar.event = event.number


def _said(data: dict[str, Any]) -> str:
    error = data.get("error") or {}
    return f"{error.get('type', 'Error')}: {error.get('message', '')}"


@dataclass(frozen=True, slots=True)
class Clocks:
    """Where a run's time went.

    Attributes:
        active: it was in progress; the delays between attempts do not count.
        waiting: a person had to act, pauses not counted.
        paused: somebody held it.
        queued: accepted, no worker had it yet.
        between: it had failed, and the next attempt had yet to begin.
        total: from its start to its end, or until now.
    """

    active: timedelta
    waiting: timedelta
    paused: timedelta
    queued: timedelta
    between: timedelta
    total: timedelta


def clocks(timeline: Timeline, now: datetime) -> Clocks:
    """Where the run's time went."""
    nothing = timedelta(0)
    spent, paused = dict.fromkeys(_UNFINISHED, nothing), dict.fromkeys(_UNFINISHED, nothing)
    for span in timeline.statuses:
        if span.name in spent:
            spent[span.name] += span.length(now)
            for pause in timeline.pauses:
                both = Span(
                    "", max(span.started_at, pause.started_at), min(span.ended_at or now, pause.ended_at or now)
                )
                paused[span.name] += both.length(now)
    until = timeline.ended_at or now
    following = [*(attempt.started_at for attempt in timeline.attempts[1:]), until]
    ended = [attempt.ended_at for attempt in timeline.attempts]
    delays = sum((max(nothing, next - end) for end, next in zip(ended, following, strict=False) if end), nothing)
    return Clocks(
        active=max(nothing, spent["in-progress"] - delays),
        waiting=spent["awaiting"] - paused["awaiting"],
        paused=paused["awaiting"] + paused["pending"],
        queued=spent["pending"] - paused["pending"],
        between=delays,
        total=nothing if timeline.created_at is None else max(nothing, until - timeline.created_at),
    )
