"""The stored state of a run and of its requests, and the `Decision` that a command produces.

Each field of `RunState` and `RequestState` is the column of that name in the tables ``runs`` and ``requests``, so
renaming or adding one needs a migration. Instants are microseconds since 1970 UTC, and structured values are JSON text.

A plain *key* is the number of a row. An *idempotency key* is a text that identifies a repeated start or step. A run has
two kinds of queue: that of its concurrency or rate limit (`line`), and that of the workers that may claim it (`queue`).
The *source* of a retry or fork is the run from which it was made.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from operator import itemgetter
from typing import Any, NamedTuple

from osprotocol._lifecycle.formats import FIRST_FORMAT
from osprotocol._values.json import decode
from osprotocol.protocol.run import RunStatus


class Starters(NamedTuple):
    """The people who started, retried or forked a run, the latest first, and its `RunState.has_unnamed_starter`."""

    names: tuple[str, ...] = ()
    is_unnamed: bool = False


class RequestState(NamedTuple):
    """A request: a durable question to people, or a wait for a message.

    Attributes:
        key: the key of its row.
        id: its public id: the run's id, a hyphen, and the number of the event that opened it.
        run: the key of its run.
        kind: ``approval``, ``input``, ``message``, or ``attention`` (the engine needs the decision of an operator).
        position: where the code asked. It is None for a gate (a request that was opened from outside the code), for a
            question about the budget, and for attention that concerns the whole run. Such a request holds the run:
            nothing of the run starts until the request is closed.
        status: ``open``, ``approved``, ``rejected``, ``answered``, ``expired`` or ``cancelled``.
        payload: JSON of what the request is about.
        digest: a digest of what people are shown. With `revision`, it identifies the version that a vote is for.
        revision: starts at 1, and grows when the payload is edited or the request is reopened.
        schema: the JSON Schema of the answer; for an approval, of an edited payload, and None if edits are not allowed.
        approvers: a JSON list of the people and groups who may answer; empty if anyone may.
        required: how many approvals approve the request.
        threshold: how many rejections reject it.
        auto_approve: an approval that expires counts as approved.
        on_reject: ``cancel`` if the rejection of a gate cancels the run.
        responses: a JSON list of the votes or answers so far.
        answer: JSON of the answer. For an approval, it is the edited payload on which people vote instead of `payload`.
        message: notes for the people who answer; see `notices.py`.
        topic: the name and key of the message for which the code waits; None if people are asked.
        channels: a JSON list of the further channels, such as ``mcp``, through which votes are accepted.
        rules: JSON of the exclusions, delegations and escalation; see `rules.py`.
        at_sign: what an approver such as ``@ann`` is: normally a ``group``, or else a ``person`` or ``either``. See
            `_legacy/approvers.py`.
        is_from_interrupt: whether a graph's ``interrupt()`` asks. None counts as False.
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
    def opening_event(self) -> int:
        """The number of the event that opened the request, with which its id ends."""
        return int(self.id.rpartition("-")[2])

    @property
    def is_open(self) -> bool:
        return self.status == "open"

    @property
    def holds_run(self) -> bool:
        """Whether the request keeps everything of its run from starting."""
        return self.position is None and self.status == "open"


@dataclass
class RunState:
    """The state of one run. In a field for an instant, 0 and None both mean that it is not set.

    Treat an instance as immutable once a decision has returned it: the next decision works on a copy. Derived fields
    are computed by `Transition.decision`, and no command needs to set them.

    Attributes:
        key: the key of its row. Users see only `id`.
        status: derived.
        attempt: the number of the current attempt; 0 before the first claim.
        epoch: grows with each claim and each forced end. A write that names an older epoch is rejected.
        owner: the key of the worker that has claimed the run.
        event: the number of its last event.
        executing: its code or one of its steps is executing now.
        wake: the number of an event that gave its code something to do and that no attempt has processed yet; else 0.
        ready_at: its sort key in the workers' queue, as an instant; None if it cannot be claimed. Derived.
        due_at: when its next timer is due. Derived.
        wake_at: when a sleep of the parked code ends; before the first attempt, the time of a delayed start.
        retry_at: when the next attempt begins; before the first attempt, when its rate limit allows the next start.
        active_us, active_since: the attempt's time on the active clock so far, and since when that clock has been
            running. The active clock measures the timeout; see `active_clock.py`.
        attempt_at: when the current attempt began; None between attempts.
        timed_out: the timeout of the current attempt has been recorded.
        pause_at, pause_settled_at: when a pause was requested, and when it took effect because the run stopped
            executing.
        paused_us: the total duration of its finished pauses, by which sleeps are extended.
        cancel: ``none``, ``asked`` (``before_cancel`` may still veto the cancel) or ``cancelling``.
        cancel_deadline: when the cleanup after a cancel is cut off; None without a limit, or while it does not count.
        judged: its workflow or its start has a ``before_cancel`` callback.
        deaths: how many workers in a row have died while they executed it.
        parent, parent_id, position, depth: for a child run, the key and id of its parent, its position in the parent's
            code, and how many ancestors it has.
        children_moving, children_waiting: how many of its unfinished children are not ``awaiting``, and how many are.
        open_requests: how many of its requests are open.
        policy: JSON of its options and of what it has spent; see `policy.py`.
        labels: the text of its `RunLabels`, which include its title.
        origin: for a retry or fork, JSON that names its source; `_engine/runs/retry_fork.py` writes it. Its fields
            ``keys``, ``chapter`` and ``steps`` give `key_root_id`, `chapter_seed` and `step_key_prefix`.
        successor: the id of its latest retry or fork; "" if that run was deleted.
        seed: what its random values derive from: its id, or the seed of the run from which it was made.
        error: JSON of why it failed, or of why its cleanup did not finish.
        started_at: when a worker first claimed it.
        line: the name of the queue of its limit. It begins once it has a slot there, and keeps the slot until it ends.
        placed_at: when it got its slot; once it has begun, when it began. A rate limit counts it from then.
        head_start: it is queued as if it had waited this many microseconds longer.
        chapter: the number of the event with which its current chapter began, and not a count of chapters. Replay reads
            from there on.
        limit_source: `OWN_LIMIT`, or a digest of the code that chose its `line`. It is None without a limit, or if
            that is unknown.
        when_full: what to do if its limit is full, ``cancel`` or ``replace``. It is stored only for a start in the
            application's transaction, because it then applies after the commit.
        trace_context: the parent of its spans, or the cause of a trace that has not begun; see `_tracing.contexts`.
        format: the format that a worker must know to execute it; see `formats.py`. It only grows.
        abandoned_step: the step for whose abandoned thread the run waits, however long that takes.
        queue: the queue of workers that its start chose; None for the queue that the workers' code declares.
        expires_at: it is cancelled unless it has begun before then.
        keep_us: how long after its end workers delete it.
        retrying: its last failed try, until it gets past that failure; see `retries.py`.
        started_in: the id of the run whose code, step or callback started it. Deleting that run changes the column.
        has_declared_timeout: its timeout is from its workflow's decorator.
        has_timed_ancestor: an ancestor has a timeout on the active clock.
        children_paused_at: since when all its moving children have been paused, if a timeout depends on that.
        active_periods: JSON of the periods in `active_us` that may turn out to be downtime; see `active_clock.py`.
        start_functions: JSON of the names of the deciding callbacks that its start passed, such as ``should_retry``.
        saga: ``open`` inside a block of `ctx.saga`, ``undoing`` while a block rolls back. None after the run's end.
        has_own_cleanup_timeout: its program has set a ``graceful_timeout_ms`` of 10,000, which `policy` omits.
        has_unnamed_starter: Python code without ``by`` has started it, or the run from which it has its starters.
        is_cleanup: it is a child run that a cleanup of its parent has started, so only the parent's end cancels it.
        requests: its open requests, and the request that closed last. This is not a column, and must stay the last
            field.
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
    has_unnamed_starter: bool | None = None
    is_cleanup: bool | None = None
    requests: tuple[RequestState, ...] = ()

    def copy(self) -> RunState:
        """Return a shallow copy that the caller may change."""
        duplicate = _new(RunState)
        duplicate.__dict__ = {**self.__dict__}  # Copies all attributes at once, without calling `__init__`.
        return duplicate

    def replace(self, **fields: Any) -> RunState:
        """Return a copy with other values in the given fields."""
        changed = self.copy()
        changed.__dict__.update(fields)
        return changed

    @property
    def is_final(self) -> bool:
        return self.ended_at is not None

    @property
    def is_parked(self) -> bool:
        """Whether the run has begun and waits outside any worker, for something other than its next attempt."""
        has_nothing_to_do = self.attempt > 0 and not self.wake
        return has_nothing_to_do and self.owner is None and self.retry_at is None and self.ended_at is None

    @property
    def is_from_first_release(self) -> bool:
        """Whether the `_legacy` rules for 0.1 apply: it started this run, or the source of this retry or fork."""
        return len(self.input_digest) == _BARE_DIGEST_CHARACTERS

    @property
    def timer_at(self) -> int | None:
        """When the next timer is due, including the run's expiry and its deletion; None if there is no timer.

        The column `due_at` omits those two timers, which have indexes of their own.
        """
        if self.ended_at is not None:
            # The only timer of a final run is its deletion, and without `keep_us` there is none.
            if not self.keep_us:
                return self.keep_us
            kept_until = self.ended_at + self.keep_us
            return kept_until + -kept_until % DELETE_EVERY_US  # rounded up to a multiple of DELETE_EVERY_US
        if self.expires_at is None or self.started_at is not None:
            return self.due_at
        return min(self.expires_at, self.due_at or self.expires_at)

    def is_expired(self, now: int) -> bool:
        """Return whether the run has missed its `expires_at`, and has yet to be cancelled for that."""
        if self.expires_at is None or self.expires_at > now:
            return False
        return self.started_at is None and self.ended_at is None

    def is_owned(self, epoch: int) -> bool:
        """Return whether the attempt that claimed the run with this epoch still owns the run."""
        return epoch == self.epoch and self.owner is not None

    @property
    def is_copied(self) -> bool:
        """Whether the current chapter began in another run, of which this run is a retry or fork."""
        return self.origin is not None and self.chapter <= _COPIED_CHAPTER_EVENT

    @property
    def key_root_id(self) -> str:
        """The id of the run on which the idempotency keys of this run's steps are based, apart from chapters.

        A retry of failed work keeps the keys of its source, so that external services recognize the calls. A run that
        repeats work on purpose, as a fork does, uses its own id.
        """
        return self.id if self.origin is None else str(decode(self.origin).get("keys", self.id))

    @property
    def chapter_seed(self) -> str | None:
        """The seed of the random values in a later chapter, such as ``RUN@57``; None in the first chapter.

        Each chapter uses the same positions again, so it needs a seed of its own. A copied chapter keeps its source's.
        """
        if self.chapter == 1:
            return None
        if self.chapter == _COPIED_CHAPTER_EVENT and self.origin is not None:
            return str(decode(self.origin)["chapter"])
        return f"{self.id}@{self.chapter}"

    @property
    def step_key_prefix(self) -> str:
        """The prefix of the idempotency keys of the run's steps, which have the form ``PREFIX:POSITION``.

        It is `key_root_id` in the first chapter, and `chapter_seed` in a chapter that this run has begun. In a later
        chapter that was copied from the source, it is the prefix in `origin`, or else the run's id.
        """
        if self.chapter == _COPIED_CHAPTER_EVENT and self.origin is not None:
            return str(decode(self.origin).get("steps", self.id))
        return self.chapter_seed or self.key_root_id

    @property
    def chapter_length(self) -> int:
        """The number of events in the current chapter."""
        return self.event - self.chapter + 1


class Event(NamedTuple):
    """One record of a run's journal.

    Attributes:
        number: counts within the run, from 1.
        status: the run's new status, if it changed with this event.
        position: the position of the operation. Replay reads the events that have one.
        name: depends on `type`; for example the name of a step, or the kind of a request.
        digest: the fingerprint of the call, which replay compares.
        started_at: when the work began whose outcome this is.
        value: the event's data, as JSON.
        title: the title of the step. It is shown to people, and never compared.
    """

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
    """A command for the ``parent`` or for all unfinished ``children``, which is decided in the same transaction."""

    target: str
    command: Any


class Decision(NamedTuple):
    """The result of a command, for the store to commit.

    Attributes:
        state: the run's new state.
        events: the events to append to its journal.
        requests: the requests that were opened or changed.
        followups: the commands for its parent and children.
        reply: what the caller gets back, such as the request that a vote was for.
        error: raised to the caller after the changes are committed.
    """

    state: RunState
    events: list[Event]
    requests: Sequence[RequestState] = ()
    followups: Sequence[Followup] = ()
    reply: Any = None
    error: Exception | None = None


RUN_COLUMNS: tuple[str, ...] = tuple(RunState.__annotations__)[:-1]
"""The columns of ``runs``: all fields of `RunState` but the last, `requests`."""
_IMMUTABLE = frozenset(
    ("key", "id", "workflow", "version", "judged", "parent", "parent_id", "position", "depth", "labels")
) | {"idempotency_key", "input_digest", "origin", "seed", "created_at", "head_start", "when_full"}
_IMMUTABLE |= {"queue", "expires_at", "keep_us", "started_in"}
_IMMUTABLE |= {"has_declared_timeout", "has_timed_ancestor", "start_functions", "has_own_cleanup_timeout"}
_IMMUTABLE |= {"has_unnamed_starter", "is_cleanup"}
MUTABLE_COLUMNS = tuple(column for column in RUN_COLUMNS if column not in _IMMUTABLE)
"""The columns that a command may change."""
REQUEST_COLUMNS: tuple[str, ...] = RequestState._fields
START_STEP = "start "
"""The prefix of the step that records a `ctx.start`; the workflow's name follows. No other step's name has a space."""
OWN_LIMIT = "start"
"""The `RunState.limit_source` of a run whose limit was passed with its start."""
DELETE_EVERY_US = 5_000_000
"""Runs with ``keep`` are deleted in batches, at multiples of this. Each stays at least this long, for clients that wait
for it."""
_new = object.__new__
new_named_tuple = tuple.__new__
"""Builds a named tuple from all its fields, three times as fast as calling its class. Used where every command
passes."""
_BARE_DIGEST_CHARACTERS = 64
"""The length of an input digest of release 0.1. Later releases put a prefix before the SHA-256."""
_COPIED_CHAPTER_EVENT = 2
"""The `RunState.chapter` of a retry or fork whose source was past its first chapter.

The start of the source's chapter is copied as the new run's second event.
"""


def column_getter(columns: Sequence[str]) -> Callable[[RunState], tuple[Any, ...]]:
    """Return a function that reads the given columns from a `RunState`, as a tuple."""
    read = itemgetter(*columns)
    return lambda state: read(state.__dict__)


row_of = column_getter(RUN_COLUMNS)
"""Returns the values of a run's row in ``runs``, in the order of `RUN_COLUMNS`."""
