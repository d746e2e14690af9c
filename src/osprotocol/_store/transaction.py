"""`Transaction`: decides the commands of any number of runs against exact state, and writes them together.

An operation's changes are staged first, so a rejected operation leaves nothing behind while the others of its group
commit succeed.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from operator import attrgetter
from typing import Any, NamedTuple, Protocol, TypeVar

from osprotocol._lifecycle.commands import (
    AddStarters,
    CarryOver,
    Command,
    Delegate,
    Deliver,
    Entry,
    Pause,
    Reassign,
    Record,
    RefuseAnswer,
    Respond,
    Resume,
    ReuseRequest,
    Vote,
)
from osprotocol._lifecycle.decide import decide
from osprotocol._lifecycle.formats import STEP_LIMITS
from osprotocol._lifecycle.pauses import gate_above
from osprotocol._lifecycle.state import (
    Decision,
    Event,
    RequestState,
    RunState,
    made_of,
)
from osprotocol._store.audit import LOCAL, AuditRecord, ChainLink, append_to_chain, record_of
from osprotocol._store.dirty_run import DirtyRun
from osprotocol._store.queries import ALL_ROWS
from osprotocol._store.quorum import with_eligibility
from osprotocol._store.rows import (
    RUN_KEY,
    LogRow,
    checksum,
    event_of_row,
    run_of_row,
)
from osprotocol._store.skipped_undos import describe_skipped_undos
from osprotocol._tracing.error_log import is_refusal
from osprotocol._values.attachments import WithFiles
from osprotocol._values.json import encode
from osprotocol._values.large import Large, has_large_value, large_value_in
from osprotocol.engine import Acting
from osprotocol.errors import CorruptDatabaseError, DuplicateRequestError, RunNotFoundError, StoreError

T = TypeVar("T")
R = TypeVar("R")
REPLY_KEPT_US = 24 * 3_600_000_000
"""How long an Idempotency-Key is remembered."""
_PART_BYTES = 262_144
"""The size of one row of a large value. Code that streams the value holds one part at a time."""
SHORT_JOURNAL_EVENTS = 100
"""A chapter up to this length is read in the transaction that claims its run, and replays quickly."""
_FIRST_COLUMN = 0


class Operation:
    """Work to do in a transaction, and a callback for its outcome.

    Attributes:
        force_sync: a person's decision or a start: synced to the disk even at durability ``normal``.
    """

    __slots__ = ("error", "result")
    error: BaseException | None
    result: Any
    force_sync = False

    @property
    def sequence(self) -> object:
        """What it has in common with the operations that it builds on; None if it must not get a dry run."""
        return None

    def run(self, transaction: Transaction) -> Any:
        """Do the work. Raising rejects the operation."""

    def finished(self) -> None:
        """Handle the outcome, on the event loop, after the operation was committed or rejected."""


class FunctionOperation(Operation):
    """An operation made of a function and an optional callback for its outcome.

    Args:
        is_pure: the function changes nothing outside of the transaction, so it may get dry runs.
    """

    __slots__ = ("_done", "_function", "_is_pure")

    def __init__(
        self,
        function: Callable[[Transaction], Any],
        done: Callable[[Operation], None] | None = None,
        *,
        is_pure: bool = False,
    ) -> None:
        self._function, self._done, self._is_pure = function, done, is_pure

    @property
    def sequence(self) -> object:
        return self if self._is_pure else None

    def run(self, transaction: Transaction) -> Any:
        return self._function(transaction)

    def finished(self) -> None:
        if self._done is not None:
            self._done(self)


class Grouped(NamedTuple):
    """Returned by an operation that leaves its work to one call for all of its kind, after the other operations.

    Attributes:
        function: takes the transaction and all items, and returns a result or an exception for each.
    """

    function: Callable[[Transaction, list[Any]], Sequence[Any]]
    item: Any


class Change(NamedTuple):
    """What a commit did to one run."""

    state: RunState
    events: list[Event]


_ANSWERING = (Vote, Respond, Delegate, Reassign)
_ABOUT_PEOPLE = (*_ANSWERING, AddStarters)
_NAMING = (*_ANSWERING, Deliver, RefuseAnswer, CarryOver, ReuseRequest)
"""The commands that name a request, which is then loaded even if it is closed."""


class Cache(Protocol):
    """The runs that this process owns, by key."""

    @property
    def get(self) -> Callable[[int], RunState | None]:
        """Returns the run's state; None if this process does not own it."""


class _Reply(NamedTuple):
    """What is remembered under an Idempotency-Key, to answer a repeated request."""

    digest: str  # of the request, to tell a repetition from another request with the same key
    run: str | None  # the id of the run to answer with


def _data_of(text: str) -> bytes | None:
    return text.data if isinstance(text, Large) else None


class Transaction(ABC):
    """The view of the store while a batch of operations commits. It must not be used afterwards.

    Each store has its own subclass, which knows the named queries.
    """

    damages: tuple[type[Exception], ...] = (UnicodeDecodeError,)
    """The errors that reading a damaged row raises."""
    failures: tuple[type[Exception], ...] = (StoreError,)
    """The errors that fail the whole batch, and not only the operation that raised them."""
    rejections: tuple[type[Exception], ...] = ()
    """The `failures` that are caused by the written data, and not by the state of the database."""
    is_dry = False
    """It only looks for the reads of an operation, which must then change nothing outside of it."""
    step_queues: object = None
    """The queues of steps that it has opened, which the engine stores as its last step."""
    step_limit_due_at: int | None = None
    """The earliest timer that it has set for one of them."""
    may_affect_step_waits = False
    """It has changed the row of a run whose steps may wait for a limit."""
    _staged_logs: tuple[LogRow, ...] = ()

    def __init__(self, cache: Cache, now: int) -> None:
        self.now = now  # a bulk action advances it between its runs
        self.replies_since = now - REPLY_KEPT_US
        # `claimed`, `_rows` and `_undo` hold plain tuples, because every claim or step adds one.
        self.claimed: list[tuple[RunState, list[Event]]] = []  # each run, with the events that its claim has read
        self._cache = cache
        self._runs: dict[int, DirtyRun] = {}
        self._loaded: dict[int, RunState] = {}
        self._rows: list[tuple[int, Event]] = []  # the new events in order, each after its run's key
        self._requests: dict[int, RequestState] = {}
        self._logs: list[LogRow] = []
        # The changes of the current operation, to undo them if it is rejected. Each has the run, and then the run's
        # earlier state (None if it had no change yet), number of events and `is_rewritten`.
        self._undo: list[tuple[DirtyRun, RunState | None, int, bool]] = []
        self._staged_requests: list[RequestState] = []
        self._audit: list[AuditRecord] = []
        self._staged_audit: list[AuditRecord] = []
        self._replies: dict[str, _Reply] = {}
        self._staged_replies: dict[str, _Reply] = {}
        self.changed_queues: dict[str, bool] = {}  # False if runs have only joined it
        self.paused_runs: object = None  # read once for all queues
        self.rated_claims: list[int] = []  # claimed last, when all the commit's queues can be locked in order
        self.stored_starts: dict[tuple[object, ...], list[int]] = {}  # read once for all runs in a queue
        self._keys_by_queue: dict[str, dict[int, None]] = {}
        self._has_large = False
        self.item_errors: list[tuple[str, Exception]] = []

    # ------------------------------------------------------------------ reading

    def state(self, key: int, request_id: str | None = None) -> RunState:
        """Return the run's exact state, with its open requests and the named one.

        Raises:
            RunNotFoundError: there is no such row.
        """
        altered = self._runs.get(key)
        state = self._cache.get(key) if altered is None else altered.state
        if state is None:
            state = self._loaded.get(key) or self._load(key)
            if state is None:
                raise RunNotFoundError(str(key))
            self._loaded[key] = state
        elif state.open_requests and not state.requests:
            state = self._with_requests(state, None)
        if request_id is not None and all(request.id != request_id for request in state.requests):
            named = [request for request in self._requests.values() if request.id == request_id]
            if named:
                state = state.but(requests=(*state.requests, named[0]))
            else:
                state = self._with_requests(state, request_id)
        return state

    def find_keyed(self, workflow: str, idempotency_key: str) -> RunState | None:
        """Return the newest run of a workflow with that idempotency key; None if there is none."""
        new = (altered.state for altered in reversed(self._runs.values()) if altered.is_new)
        found = next((one for one in new if (one.workflow, one.idempotency_key) == (workflow, idempotency_key)), None)
        return found or self._find("load_run_by_key", workflow, idempotency_key)

    def state_if_any(self, key: int) -> RunState | None:
        """As `state`, but return None if there is no such row."""
        try:
            return self.state(key)
        except RunNotFoundError:
            return None

    def find(self, run_id: str) -> RunState | None:
        """Return the run with that id, as this transaction leaves it; None if there was none before it."""
        return self._find("load_run_by_id", run_id)

    def _find(self, query: str, *arguments: str) -> RunState | None:
        rows = self.rows(query, *arguments)
        return self.state(rows[0][RUN_KEY]) if rows else None

    def _load(self, key: int) -> RunState | None:
        rows = self.rows("load_run", key)
        if not rows:
            return None
        state = run_of_row(rows[0])
        return self._with_requests(state, None) if state.open_requests else state

    def _with_requests(self, state: RunState, named: str | None) -> RunState:
        rows = self.rows("open_requests", state.key, named)
        known = {request.key: request for request in map(RequestState._make, rows)}
        for request in (*self._requests.values(), *self._staged_requests):
            if request.run == state.key:
                known[request.key] = request
        kept = [known[key] for key in sorted(known) if known[key].is_open or known[key].id == named]
        return state.but(requests=tuple(kept))

    def requests(self, key: int) -> list[RequestState]:
        """Return every request of a run, including those of this transaction, oldest first."""
        known = {request.key: request for request in map(RequestState._make, self.rows("requests_of_run", key))}
        for request in (*self._requests.values(), *self._staged_requests):
            if request.run == key:
                known[request.key] = request
        return [known[number] for number in sorted(known)]

    def waits_for(self, topic: str) -> list[RequestState]:
        """Return the open requests that wait for a topic, including those of this transaction, oldest first."""
        known = {request.key: request for request in map(RequestState._make, self.rows("waits_for", topic))}
        for request in (*self._requests.values(), *self._staged_requests):
            if request.topic == topic:
                known[request.key] = request
        return [known[key] for key in sorted(known) if known[key].is_open]

    def journal(self, key: int) -> list[Event]:
        """Return every event of a run's current chapter, including those of this transaction.

        Raises:
            CorruptDatabaseError: a row cannot be read or does not match its checksum, or a number is missing.
        """
        altered, state = self._runs.get(key), self.state(key)
        first = state.chapter
        events = [] if altered is None else [event for event in altered.events if event.number >= first]
        if not events or events[0].number != first:
            events = self._stored_journal(key, first) + events
        last = first + len(events) - 1
        if last != state.event:
            raise CorruptDatabaseError(f"journal of run {key}", f"records after number {last} are missing")
        return events

    def _stored_journal(self, key: int, first: int) -> list[Event]:
        events: list[Event] = []
        try:
            for _, run, *columns, stored in self.iter_rows("events_of_run", key, first - 1, ALL_ROWS):
                event = event_of_row(columns)
                if checksum(run, columns) != stored or event.number != first + len(events):
                    raise CorruptDatabaseError(f"journal of run {key}", f"record {event.number} is damaged")
                events.append(event)
        except self.damages as error:
            # Treat it as damage to this run alone, so that the other runs of the batch continue.
            problem = f"records after number {first + len(events) - 1} cannot be read: {error}"
            raise CorruptDatabaseError(f"journal of run {key}", problem) from error
        return events

    @abstractmethod
    def iter_rows(self, query: str, *arguments: object) -> Iterator[tuple[Any, ...]]:
        """Iterate over the rows of a named query."""

    def execute(self, query: str, *arguments: object) -> None:
        """Execute a named query that writes. A store may send it with its next read, or with the commit."""
        self.change_many(query, (arguments,))

    @abstractmethod
    def change_many(self, query: str, rows: Iterable[Sequence[object]]) -> None:
        """As `execute`, once for each row of arguments."""

    def try_execute(self, query: str, *arguments: object) -> bool:
        """Write now, and return whether a row has changed. This takes a round trip that no other operation shares."""
        return self.try_each(query, [arguments])[0]

    @abstractmethod
    def try_each(self, query: str, rows: Sequence[Sequence[object]]) -> list[bool]:
        """As `try_execute`, for each row of arguments, in one round trip."""

    @abstractmethod
    def expect(self, query: str, *arguments: object) -> None:
        """Name a read that the operation will probably make, so that it joins the next round trip."""

    def for_each(self, function: Callable[[Transaction, T], R], items: Sequence[T]) -> list[R]:
        """Call a function for each item. A store may add dry runs, so that the calls share their round trips."""
        return [function(self, item) for item in items]

    @abstractmethod
    def lock(self, *names: str) -> None:
        """Take named locks, in the given order, and hold them until this transaction ends."""

    @abstractmethod
    def prefetch(self, query: str, arguments: Iterable[tuple[object, ...]]) -> list[tuple[Any, ...]]:
        """Run a query for many arguments at once, on a store where each would be a round trip.

        Returns the rows that this read. They are cached until a write affects them, or a new `lock` is taken.
        """

    def preload(self, keys: Iterable[int]) -> None:
        """Prefetch the states of some runs."""
        missing = (
            (key,) for key in keys if key not in self._runs and key not in self._loaded and not self._cache.get(key)
        )
        self.prefetch("load_run", missing)

    def preload_journals(self, states: Iterable[RunState]) -> None:
        """Prefetch the stored part of the short journals of some runs that this transaction has changed."""
        stored = (one for one in states if one.length <= SHORT_JOURNAL_EVENTS and not self._runs[one.key].is_new)
        self.prefetch("events_of_run", ((state.key, state.chapter - 1, ALL_ROWS) for state in stored))

    @abstractmethod
    def savepoint(self) -> AbstractContextManager[object]:
        """Roll back the block's writes if it raises."""

    def rows(self, query: str, *arguments: object) -> list[tuple[Any, ...]]:
        """Return the rows of a named query."""
        return list(self.iter_rows(query, *arguments))

    def keys(self, query: str, *arguments: object) -> list[int]:
        """Return the first column of a named query's rows."""
        return [row[_FIRST_COLUMN] for row in self.rows(query, *arguments)]

    def rare_keys(self, query: str, argument: str) -> list[int]:
        """As `keys`, for a query that seldom finds any. A store may assume none, and retry the batch if wrong."""
        return self.keys(query, argument)

    def assume_ready(self, predicted: RunState) -> bool:
        """Return whether a `ReadyRuns.predicted` run can be claimed unread. A wrong prediction retries the batch."""
        return False

    # ------------------------------------------------------------------ writing

    @abstractmethod
    def next_run_key(self) -> int:
        """Return the key for a new run. Keys are never reused, so a late operation cannot find another run."""

    @abstractmethod
    def next_request_key(self) -> int:
        """Return the key for a new request."""

    @abstractmethod
    def next_message_key(self) -> int:
        """Return the key for a message that is stored next. It is above all others of the topics that are locked."""

    @abstractmethod
    def leave_tombstone(self, removed: int) -> None:
        """Record that this transaction, which changes nothing else, deleted runs, so that other processes notice."""

    @abstractmethod
    def write(self) -> None:
        """Send all kept changes to the store, inside the open transaction."""

    def apply(
        self,
        key: int | None,
        command: Command,
        request_id: str | None = None,
        who: Acting | None = None,
        entries: Sequence[Entry] = (),
    ) -> Decision:
        """Decide a command, and stage its changes and its follow-ups for parent and children.

        Raises:
            DuplicateRequestError: `who` has a reply key that an earlier change has used.
            RunError, UsageError: the command is rejected; nothing of this operation is kept.
        """
        if request_id is None and isinstance(command, _NAMING):
            request_id = command.request_id
        if key is not None:
            state = self.state(key, request_id)
            if isinstance(command, _ABOUT_PEOPLE):
                command = with_eligibility(self.rows, command, state, who, self.now)
            elif state.parent is not None and isinstance(command, Pause | Resume) and not command.following:
                command = command._replace(gate_above=gate_above(state, self.state_if_any))
            decision = decide(state, command, self.now, entries)
        else:
            state, decision = None, decide(None, command, self.now)
            if not decision.state.key:
                decision.state.key = self.next_run_key()
        self._stage(decision, state, light=type(command) is Record and state is not None and not state.deaths)
        if decision.followups:
            self._follow(decision)
        if decision.events and decision.error is None:
            record = record_of(self.now, command, decision.state.id, decision.reply, who, state)
            if record is not None:
                self._stage_audit(record, who)
        return decision

    def _follow(self, decision: Decision) -> None:
        """Decide the follow-ups for parent and children, and theirs in turn."""
        pending = [(decision.state, followup) for followup in decision.followups]
        while pending:
            source, followup = pending.pop(0)
            for target in self._targets(source, followup.target):
                state = self.state(target)
                followed = decide(state, followup.command, self.now)
                self._stage(followed, state)
                pending.extend((followed.state, further) for further in followed.followups)

    def audit(
        self,
        action: str,
        who: Acting | None,
        run: str | None = None,
        detail: object = None,
        *,
        by: str = "",
        made: str | None = None,
    ) -> None:
        """Stage an audit record for a change that is not a command. `by` is the actor if `who` is None.

        `made` is the run that a repeated reply key is answered with, if that is not `run`.
        """
        by, via = (by, LOCAL) if who is None else (who.person, who.via)
        self._stage_audit(AuditRecord(self.now, by, via, action, run, detail=encode(detail or {})), who, made)

    def _stage_audit(self, record: AuditRecord, who: Acting | None, made: str | None = None) -> None:
        self._staged_audit.append(record)
        if who is not None and who.reply_key is not None and who.reply_key not in self._staged_replies:
            self.check_reply(who)
            self._staged_replies[who.reply_key] = _Reply(who.reply_digest, made or record.run)

    def check_reply(self, who: Acting | None) -> None:
        """Reject a second change under the same reply key.

        Raises:
            DuplicateRequestError: an earlier change has used the key.
        """
        key = None if who is None else who.reply_key
        if key is None:
            return
        self.expect("find_reply", key, self.replies_since)
        if key in self._replies or self.rows("find_reply", key, self.replies_since):
            raise DuplicateRequestError(key)

    def _targets(self, source: RunState, target: str) -> list[int]:
        if target == "parent":
            return [] if source.parent is None else [source.parent]
        stored = self.keys("children", source.key)
        self.preload(stored)
        self.prefetch("children", ((key,) for key in stored))
        fresh = [altered.state.key for altered in self._runs.values() if altered.state.parent == source.key]
        return [key for key in dict.fromkeys((*stored, *fresh)) if not self.state(key).is_final]

    def _stage(self, decision: Decision, before: RunState | None, light: bool = False) -> None:
        state, events = decision.state, decision.events
        key = state.key
        altered = self._runs.get(key)
        if altered is None:
            altered = self._runs[key] = DirtyRun(state, before, state.event == len(events))
            self._undo.append((altered, None, 0, False))
        else:
            self._undo.append((altered, altered.state, len(altered.events), altered.is_rewritten))
            altered.state = state
        # A light change only appends to the journal, unless it has spending (in the policy) or a step's retry.
        keeps_row = light and before and state.policy is before.policy and state.retrying == before.retrying
        if not keeps_row:
            altered.is_rewritten = True
            if state.format >= STEP_LIMITS:
                self.may_affect_step_waits = True
            former_queue = None if before is None else before.line
            if state.line is not None or former_queue is not None:
                self._stage_queues(state, former_queue, is_new=before is None)
        for event in events:
            altered.events.append(event)
            self._rows.append((key, event))
            if has_large_value(event.value):
                self._has_large = True
        if decision.requests:
            self._stage_requests(decision.requests)
        if not keeps_row and state.ended_at is not None:
            self._stage_skipped_undos(state, before)

    def _stage_skipped_undos(self, ended: RunState, before: RunState | None) -> None:
        was_in_saga = before is not None and before.saga is not None
        for text in describe_skipped_undos(ended, was_in_saga, self.journal):
            self._staged_logs += (LogRow(ended.key, self.now, "warning", text, ended.attempt),)

    def _stage_queues(self, state: RunState, former_queue: str | None, *, is_new: bool) -> None:
        """Note the queue that a run is in and one that it has left, and whether they may have a run to admit."""
        if state.line is not None:
            self._keys_by_queue.setdefault(state.line, {})[state.key] = None
            holds_no_slot = state.placed_at is None or state.ended_at is not None
            if holds_no_slot:
                self.changed_queues[state.line] = not is_new or self.changed_queues.get(state.line, False)
        if former_queue is not None and former_queue != state.line:
            self._keys_by_queue.setdefault(former_queue, {})[state.key] = None
            self.changed_queues[former_queue] = True

    def _stage_requests(self, requests: Sequence[RequestState]) -> None:
        self._staged_requests.extend(requests)
        for request in requests:
            if has_large_value(request.answer) or type(request.payload) is WithFiles:
                self._has_large = True

    def try_apply(self, key: int, command: Command) -> bool:
        """As `apply`, for one run of many. Returns False if it fails for this run, which does not affect the others."""
        try:
            self.apply(key, command)
        except Exception as error:  # noqa: BLE001 - one run must not keep the others waiting
            self._drop_item(f"cannot apply {type(command).__name__} to the run in row {key}", error)
            return False
        self.keep()
        return True

    @contextmanager
    def isolated(self, problem: str) -> Iterator[None]:
        """Isolate one item of many: if the block raises, drop what it staged, and only log the error."""
        self.keep()
        try:
            yield
        except Exception as error:  # noqa: BLE001 - one item must not keep the others waiting
            self._drop_item(problem, error)
        else:
            self.keep()

    def fails_whole_batch(self, error: Exception) -> bool:
        """Return whether an error is one of the `failures`, other than damage to the current item."""
        return isinstance(error, self.failures) and not isinstance(error, CorruptDatabaseError)

    def _drop_item(self, problem: str, error: Exception) -> None:
        if self.fails_whole_batch(error):
            raise error
        self.drop()
        if not is_refusal(error):
            self.item_errors.append((problem, error))

    def log(self, row: LogRow) -> None:
        """Add a line to a run's log."""
        self._logs.append(row)

    def annotate(self, request: RequestState, message: str | None) -> None:
        """Set the message of a closed request. It is written with an event or a line of the log."""
        self._staged_requests.append(request := request._replace(message=message))
        if (altered := self._runs.get(request.run)) is not None:
            loaded = tuple(request if one.key == request.key else one for one in altered.state.requests)
            self._stage(Decision(altered.state.but(requests=loaded), []), altered.state, light=True)

    def run(self, operation: Operation) -> None:
        """Run an operation. A rejected one gets its `error`, and leaves nothing behind."""
        operation.error = operation.result = None  # it may have been tried before
        try:
            operation.result = operation.run(self)
            self.keep()
        except self.failures:
            raise
        except Exception as error:  # noqa: BLE001 - one operation's error must not fail its whole batch
            self.drop()
            operation.error = error

    def run_grouped(self, operations: Iterable[Operation]) -> None:
        """Finish those of some operations that have returned `Grouped`."""
        groups: dict[Callable[..., Any], list[Operation]] = {}
        for operation in operations:
            if type(operation.result) is Grouped:
                groups.setdefault(operation.result.function, []).append(operation)
        for function, group in groups.items() if groups else ():
            whole = FunctionOperation(lambda one: function(one, [it.result.item for it in group]))  # noqa: B023 - called now
            self.run(whole)
            for one, outcome in zip(group, whole.result or [whole.error] * len(group), strict=True):
                one.result, one.error = (None, outcome) if isinstance(outcome, Exception) else (outcome, None)

    def keep(self) -> None:
        """Make the staged changes part of the transaction."""
        self._undo.clear()
        if self._staged_logs:
            self._logs += self._staged_logs
            self._staged_logs = ()
        if self._staged_requests:
            for request in self._staged_requests:
                self._requests[request.key] = request
            self._staged_requests = []
        if self._staged_audit:
            self._audit.extend(self._staged_audit)
            self._replies.update(self._staged_replies)
            self._staged_audit, self._staged_replies = [], {}

    def drop(self) -> None:
        """Discard the staged changes."""
        while self._undo:
            altered, state, events, is_rewritten = self._undo.pop()
            del self._rows[len(self._rows) - len(altered.events) + events :]
            del altered.events[events:]
            if state is None:
                del self._runs[altered.state.key]
            else:
                altered.state, altered.is_rewritten = state, is_rewritten
        self._staged_requests, self._staged_audit, self._staged_replies = [], [], {}
        self._staged_logs = ()

    @property
    def altered(self) -> Iterable[DirtyRun]:
        """The runs that the transaction has changed so far."""
        return self._runs.values()

    def dirty_runs_in_queues(self, *lines: str) -> list[DirtyRun]:
        """Return the runs with changed rows that are or were in one of some queues."""
        keys = {key: None for line in lines for key in self._keys_by_queue.get(line, ())}
        return [self._runs[key] for key in keys if key in self._runs]

    def has_rows(self) -> bool:
        """Return whether there is anything to write."""
        return bool(self._rows or self._logs or self._audit)

    # ------------------------------------------------------------- large values

    def _write_large(self) -> None:
        """Store the large values in the pending rows, and record which runs use them."""
        texts = [(run, event.value) for run, event in self._rows]
        texts += [(request.run, request.answer) for request in self._requests.values()]
        used = {(found.digest, run): _data_of(text) for run, text in texts if text and (found := large_value_in(text))}
        for request in self._requests.values():
            if isinstance(request.payload, WithFiles):
                used |= {(digest, request.run): data for digest, data in request.payload.contents.items()}
        self.lock(*sorted({f"value {digest}" for digest, _ in used}))
        self.prefetch("find_value", ((digest,) for (digest, _), data in used.items() if data is not None))
        for digest, run in sorted(used):
            self._use(run, digest, used[digest, run])

    def use_value(self, holder: int, text: str) -> None:
        """Keep the large value of a record for as long as the run or message that holds it exists.

        Other transactions that add or remove a use of the same value wait until this one ends.
        """
        if (found := large_value_in(text)) is not None:
            self._use(holder, found.digest, _data_of(text))

    def _use(self, holder: int, digest: str, data: bytes | None) -> None:
        self.lock(f"value {digest}")
        self.expect("find_value", digest)
        if data is not None and not self.rows("find_value", digest):
            for number, start in enumerate(range(0, len(data) or 1, _PART_BYTES)):
                self.execute("add_value", digest, number, data[start : start + _PART_BYTES])
        self.execute("use_value", holder, digest)

    def release_holders(self, holders: Sequence[int]) -> None:
        """Delete the large values that only some runs or messages have used."""
        self.prefetch("uses_of", ((holder,) for holder in holders))
        uses = [(holder, digest) for holder in holders for (digest,) in self.rows("uses_of", holder)]
        self.change_many("delete_use", uses)
        self.release_values({digest for _, digest in uses})

    def release_values(self, digests: Iterable[str]) -> None:
        """Delete those of some large values that are no longer used."""
        for digest in sorted(digests):
            self.lock(f"value {digest}")
            self.execute("delete_unused_value", digest)

    def _write_audit(self) -> ChainLink:
        """Append the audit records to the chain, and return its new end."""
        newest = next(iter(self.rows("newest_audit", 1)), (0, ""))
        return append_to_chain(self.change_many, self._audit, ChainLink._make(newest))

    def committed(self) -> dict[int, Change]:
        """Return the change of each run, for listeners."""
        return {key: made_of(Change, (altered.state, altered.events)) for key, altered in self._runs.items()}

    def claimed_runs(self) -> list[tuple[RunState, list[Event]]]:
        """Return the claimed runs with their events as of the end of the transaction: events may follow a claim."""
        found = []
        for claimed, events in self.claimed:
            altered = self._runs[claimed.key]
            if altered.state is not claimed:
                events = [*events, *(event for event in altered.events if event.number > claimed.event)]
            found.append((altered.state, events))
        return found

    def states(self) -> Iterator[RunState]:
        """Iterate over the states that this transaction changed."""
        return map(attrgetter("state"), self._runs.values())
