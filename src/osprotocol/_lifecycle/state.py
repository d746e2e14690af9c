"""What is stored about a run and about a request: flat, immutable, one field a column."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from operator import itemgetter
from typing import Any, NamedTuple

from osprotocol._lifecycle.formats import FIRST_FORMAT
from osprotocol._values.json import decode
from osprotocol.protocol.run import RunStatus


class RequestState(NamedTuple):
    """One durable question. Instants are microseconds.

    `position` is where the code asked; None for a gate from outside and for attention that concerns the whole run.
    A request without a position holds the run: nothing of it starts until it is decided. With a `topic` no person is
    asked: the code waits for a message from outside.
    An approval has an `answer` while people vote on something else than its `payload`.

    `at_sign` says what an approver such as ``@ann`` is: a ``group``; a ``person``, in requests of the first release,
    which had no groups; or ``either``, in later requests of its runs, whose code may or may not have been updated.

    `is_from_interrupt` says whether a graph's ``interrupt()`` asks. It is None if a release up to 0.4.0 wrote the row.
    """

    key: int
    id: str
    run: int
    kind: str
    position: str | None
    status: str
    prompt: str
    payload: str | None
    digest: str
    revision: int
    schema: str | None
    approvers: str
    required: int
    threshold: int
    auto_approve: bool
    on_reject: str
    opened_at: int
    expires_at: int | None
    closed_at: int | None
    responses: str
    answer: str | None
    message: str | None
    topic: str | None = None
    channels: str = "[]"
    rules: str = "{}"
    at_sign: str = "group"
    is_from_interrupt: bool | None = False

    @property
    def is_open(self) -> bool:
        return self.status == "open"

    @property
    def holds(self) -> bool:
        return self.position is None and self.status == "open"


@dataclass
class RunState:
    """One run. Instants are microseconds since 1970 UTC, 0 and None both mean "not".

    What a decision gave is never changed: the next one works on a copy.

    Attributes:
        epoch: grows with each claim and each forced end; a write that names an older one is refused.
        owner: key of the worker that holds it.
        event: number of its last event.
        executing: code or a step of it executes now.
        wake: number of the event that gave its code something to do and that no attempt has taken up yet.
        ready_at: its place in the workers' queue, as an instant; None when there is nothing to claim. Derived.
        due_at: when a timer of it is due next. Derived.
        wake_at: when a sleep of the parked code ends; before the first attempt, when the run is to begin.
        retry_at: when the next attempt begins; before the first, when the rate of its line allows the next start.
        active_us, active_since: the attempt's time on the active clock, and since when it runs.
        attempt_at: when the current attempt began; None between attempts.
        paused_us: how long it has been paused in all; what sleeps are prolonged by.
        cancel: ``none``, ``asked`` (its before_cancel is yet to judge) or ``cancelling``.
        judged: its code or its starter has a before_cancel.
        deaths: workers in a row that died while it executed.
        open_requests: how many of its requests are open; those are loaded into `requests`, beside the last that closed.
        successor: id of the run that was made from it last, by retry or fork; "" if that one was deleted.
        labels: the text of its `RunLabels`, which include its title.
        line: what it shares a limit with. It begins when it has a place there, and then keeps it.
        placed_at: when it got its place; once it has begun, when it began. A rate counts it from then.
        head_start: by how much longer it counts as waiting than it has, in microseconds.
        chapter: number of the event with which its chapter began. Replay reads from there on.
        limit_source: `OWN_LIMIT`, or a digest of the code that put it in its line. None without a limit, and in
            runs that a release stored.
        when_full: ``cancel`` or ``replace`` of a start in the caller's transaction, which applies after the commit.
        trace_context: the parent of its spans, or the cause of a trace that has not begun; see `_tracing.contexts`.
        format: what a worker must know to execute it; see `formats`. It only grows.
        abandoned_step: the step whose abandoned thread keeps its slot under a limit.
        queue: the queue that its start chose; None for that of its workflow, which the code of the workers names.
        expires_at: it is cancelled unless it has begun before then.
        keep_us: how long after its end workers delete it.
        retrying: its last failed try, until it gets past that; see `retries`.
        started_in: id of the run whose code, step or callback started it. The deletion of that run changes the column.
        has_declared_timeout: its timeout is from its workflow's decorator. Releases up to 0.4.0 do not record that.
        has_timed_ancestor: a run above it has a timeout on the active clock.
        children_paused_at: since when all its moving children are paused, if a timeout depends on that.
        active_periods: JSON of the periods in `active_us` that may turn out to be downtime; see `active_clock`.
        start_functions: JSON of the names of the deciding functions that its start gave, such as ``should_retry``.
        saga: ``open`` inside a block of `ctx.saga`, ``undoing`` while one rolls back. None after the run's end.
        has_own_cleanup_timeout: its program has set a ``graceful_timeout_ms`` that equals the default. Releases up to
            0.5.0 do not record that.
    """

    key: int = 0
    id: str = ""
    workflow: str = ""
    version: str | None = None
    status: RunStatus = RunStatus.PENDING
    attempt: int = 0
    epoch: int = 0
    owner: int | None = None
    event: int = 0
    executing: bool = False
    wake: int = 0
    ready_at: int | None = None
    due_at: int | None = None
    wake_at: int | None = None
    retry_at: int | None = None
    active_us: int = 0
    active_since: int | None = None
    attempt_at: int | None = None
    timed_out: bool = False
    pause_at: int | None = None
    pause_settled_at: int | None = None
    pause_by: str | None = None
    pause_reason: str | None = None
    paused_us: int = 0
    cancel: str = "none"
    cancel_at: int | None = None
    cancel_deadline: int | None = None
    cancel_by: str | None = None
    cancel_reason: str | None = None
    judged: bool = False
    deaths: int = 0
    parent: int | None = None
    parent_id: str | None = None
    position: str | None = None
    depth: int = 0
    children_moving: int = 0
    children_waiting: int = 0
    open_requests: int = 0
    policy: str = "{}"
    labels: str = "{}"
    idempotency_key: str | None = None
    input_digest: str = ""
    origin: str | None = None
    successor: str | None = None
    seed: str = ""
    progress_current: int = 0
    progress_total: int = 0
    progress_message: str | None = None
    error: str | None = None
    created_at: int = 0
    started_at: int | None = None
    updated_at: int = 0
    ended_at: int | None = None
    line: str | None = None
    placed_at: int | None = None
    head_start: int = 0
    chapter: int = 1
    limit_source: str | None = None
    when_full: str | None = None
    trace_context: str | None = None
    format: int = FIRST_FORMAT
    abandoned_step: str | None = None
    queue: str | None = None
    expires_at: int | None = None
    keep_us: int | None = None
    retrying: str | None = None
    started_in: str | None = None
    has_declared_timeout: bool | None = None
    has_timed_ancestor: bool | None = None
    children_paused_at: int | None = None
    active_periods: str | None = None
    start_functions: str | None = None
    saga: str | None = None
    has_own_cleanup_timeout: bool | None = None
    requests: tuple[RequestState, ...] = ()

    def copy(self) -> RunState:
        """Another one, to be changed."""
        made = _new(RunState)
        made.__dict__ = {**self.__dict__}  # 55 attributes in one go
        return made

    def but(self, **fields: Any) -> RunState:
        """Another one, with other values in some fields."""
        made = self.copy()
        made.__dict__.update(fields)
        return made

    @property
    def is_final(self) -> bool:
        return self.ended_at is not None

    @property
    def is_parked(self) -> bool:
        """Whether its code waits for something, in no worker."""
        return self.attempt > 0 and not self.wake and self.owner is self.retry_at is self.ended_at is None

    @property
    def is_from_first_release(self) -> bool:
        """Whether the first release started this run, or the run that it is a retry or fork of."""
        return len(self.input_digest) == _BARE_DIGEST_CHARACTERS

    @property
    def timer_at(self) -> int | None:
        """As `due_at`, with its expiry and deletion. That column lacks them, because older workers would clear it."""
        if self.ended_at is not None:
            return self.keep_us and -(-(self.ended_at + self.keep_us) // DELETE_EVERY_US) * DELETE_EVERY_US
        if self.expires_at is None or self.started_at is not None:
            return self.due_at
        return min(self.expires_at, self.due_at or self.expires_at)

    def is_expired(self, now: int) -> bool:
        """Whether it is too late for the run to begin, and it has yet to be cancelled."""
        return self.expires_at is not None and self.expires_at <= now and self.started_at is self.ended_at is None

    def is_owned(self, epoch: int) -> bool:
        """Whether the attempt that claimed the run with that epoch still owns it."""
        return epoch == self.epoch and self.owner is not None

    @property
    def is_copied(self) -> bool:
        """Whether its chapter began in another run, of which it is a retry or fork."""
        return self.origin is not None and self.chapter <= _COPIED

    @property
    def root_of_keys(self) -> str:
        """The run after which the idempotency keys of its steps are named.

        A retry does what failed: receivers know it by the key that it had. What repeats, as a fork does, has its own.
        """
        return self.id if self.origin is None else str(decode(self.origin).get("keys", self.id))

    @property
    def root_of_chapter(self) -> str | None:
        """After what random values of a later chapter are named, since its places are those of others; else None."""
        if self.chapter == 1:
            return None
        if self.chapter == _COPIED and self.origin is not None:
            return str(decode(self.origin)["chapter"])
        return f"{self.id}@{self.chapter}"

    @property
    def root_of_steps(self) -> str:
        """The run, or a later chapter of it, after which the idempotency keys of its steps are named."""
        if self.chapter == _COPIED and self.origin is not None:
            return str(decode(self.origin).get("steps", self.id))
        return self.root_of_chapter or self.root_of_keys

    @property
    def length(self) -> int:
        """How many events its chapter has."""
        return self.event - self.chapter + 1


class Event(NamedTuple):
    """One record of the journal, numbered in its run. `title` is that of its step: for people, and never compared."""

    number: int
    at: int
    type: str
    status: RunStatus | None = None
    position: str | None = None
    name: str | None = None
    digest: str | None = None
    started_at: int | None = None
    value: str | None = None
    title: str | None = None


class Followup(NamedTuple):
    """A command for the parent or for every living child, part of the same transaction."""

    target: str
    command: Any


class Decision(NamedTuple):
    """What a command changes. `error` is told to the caller after the changes are committed."""

    state: RunState
    events: list[Event]
    requests: Sequence[RequestState] = ()
    followups: Sequence[Followup] = ()
    reply: Any = None
    error: Exception | None = None


RUN_COLUMNS: tuple[str, ...] = tuple(RunState.__annotations__)[:-1]
_IMMUTABLE = frozenset(
    ("key", "id", "workflow", "version", "judged", "parent", "parent_id", "position", "depth", "labels")
) | {"idempotency_key", "input_digest", "origin", "seed", "created_at", "head_start", "when_full"}
_IMMUTABLE |= {"queue", "expires_at", "keep_us", "started_in"}
_IMMUTABLE |= {"has_declared_timeout", "has_timed_ancestor", "start_functions", "has_own_cleanup_timeout"}
MUTABLE_COLUMNS = tuple(column for column in RUN_COLUMNS if column not in _IMMUTABLE)
"""What a change may leave different."""
REQUEST_COLUMNS: tuple[str, ...] = RequestState._fields
START_STEP = "start "
"""With the name of a workflow, the name of the step that records a `ctx.start`. No other step's name has a space."""
OWN_LIMIT = "start"
"""The source of a limit that was given with the start of a run."""
DELETE_EVERY_US = 5_000_000
"""Runs with ``keep`` are deleted together, at multiples of this. Each stays at least as long, for those who wait."""
_new = object.__new__
made_of = tuple.__new__
"""Makes a named tuple of all its fields, three times as fast as its class does. For what each command makes."""
_BARE_DIGEST_CHARACTERS = 64
"""Later releases put a prefix before the SHA-256 of the input."""
_COPIED = 2
"""A run that is made from another in a later chapter begins in that one: the event after its start says so."""


def reader_of(columns: Sequence[str]) -> Callable[[RunState], tuple[Any, ...]]:
    """A function that gives some columns of a run."""
    read = itemgetter(*columns)
    return lambda state: read(state.__dict__)


row_of = reader_of(RUN_COLUMNS)
"""A run as a row of ``runs``."""
