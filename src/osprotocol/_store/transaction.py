"""`Transaction`: decides commands for any number of runs, and writes all their changes in one commit.

The `Writer` collects *operations* (units of work, such as a start, a vote or a step's record; see `operations.py`) into
a *batch*, and the store runs the whole batch in one transaction (group commit). A rejected operation must not affect
the others, so its changes pass through three stages:

1. *Staged*: `apply` has decided a command, and later reads of states see the result. `drop_staged` can still discard
   it.
2. *Kept*: the operation has succeeded, and `keep_staged` has made its changes part of the transaction.
3. *Written*: the store's subclass has sent the kept changes to the database.

`run_operation` in `operations.py` calls `keep_staged` or `drop_staged` after each operation. The store then calls
`write`, commits, and calls `committed` and `claimed_runs`.

SQL that is run with `execute` bypasses these stages, and only a `savepoint` undoes it. Queries are passed by the names
that they have in the ``sql`` folders, and they do not see staged or kept changes. A run that the transaction has
changed is *dirty* (`dirty_run.py`). A bare `key` is a run's key.

A run under a limit waits in a *queue*, which its field `line` names, until it is *admitted* to a slot (`placed_at`).
This class only notes the changed queues; `_engine/runs/overflow.py` admits the runs before the commit.

On PostgreSQL each read is a round trip, so an operation may first get *dry runs*: calls on a throwaway transaction that
only discover its reads, which are then fetched together. After a conflict, the whole batch also runs again.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from operator import attrgetter
from typing import Any, NamedTuple, Protocol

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
    RejectAnswer,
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
    new_named_tuple,
)
from osprotocol._store.audit import LOCAL, AuditRecord, ChainLink, append_to_chain, audit_record_of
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
from osprotocol._tracing.error_log import is_rejection
from osprotocol._values.attachments import PayloadWithFiles
from osprotocol._values.json import encode
from osprotocol._values.large import has_large_value
from osprotocol.engine import Acting
from osprotocol.errors import CorruptDatabaseError, DuplicateRequestError, RunNotFoundError, StoreError

REPLY_RETENTION_US = 24 * 3_600_000_000
"""How long the ``Idempotency-Key`` of an HTTP request is remembered. In this module it is called a *reply key*."""
SHORT_JOURNAL_EVENTS = 100
"""A chapter up to this length is read in the transaction that claims its run, and replays quickly."""
_FIRST_COLUMN = 0
_EMPTY_CHAIN = (0, "")
"""The fields of the `ChainLink` that the first audit record follows."""


class Change(NamedTuple):
    """What a commit did to one run: the run's new state, and the events that were appended to its journal."""

    state: RunState
    events: list[Event]


_ANSWER_COMMANDS = (Vote, Respond, Delegate, Reassign)
"""The commands that answer a request, or change who may answer it."""
_ELIGIBILITY_COMMANDS = (*_ANSWER_COMMANDS, AddStarters)
"""The commands that need facts about users and groups, which `with_eligibility` adds because `decide` cannot read."""
_REQUEST_COMMANDS = (*_ANSWER_COMMANDS, Deliver, RejectAnswer, CarryOver, ReuseRequest)
"""The commands that have a `request_id`. That request is loaded with the run even if it is closed."""


class RunStateCache(Protocol):
    """The states of the runs that a transaction need not load, normally those that this process owns."""

    @property
    def get(self) -> Callable[[int], RunState | None]:
        """A function that returns the state of the run with a key; None if the run is not cached."""


class _Reply(NamedTuple):
    """What is stored under a reply key, to answer a repeated HTTP request."""

    digest: str  # of the HTTP request, to distinguish a repetition from another request with the same key
    run: str | None  # the id of the run to answer with


class Transaction(ABC):
    """The view of the database that the operations of one batch share. It must not be used after the commit.

    This class tracks the changes in memory. Each store has a subclass that executes the queries and writes the rows.

    Attributes:
        now: the instant of the commit. A bulk action advances it between its runs.
        replies_since: reply keys that were stored before this instant have expired.
        claimed: the runs that the worker has claimed in this transaction, each with the events that the claim read.
        changed_queues: the queues of limits from which a run may have to be admitted before the commit. The value is
            False if only new runs have joined the queue.
        paused_runs: the engine's cache of the paused queues and workflows; None until it is first needed.
        rate_limited_claims: the keys of the rate-limited runs that the worker has chosen. They are claimed last, when
            all the commit's queues can be locked in order.
        stored_starts: the engine's cache of the start times that count toward rate limits, by query and arguments.
        item_errors: a description and the error of each item that failed in `isolated` or `try_apply`. The engine logs
            them.
    """

    corruption_errors: tuple[type[Exception], ...] = (UnicodeDecodeError,)
    """The exception types that reading a damaged row raises."""
    batch_errors: tuple[type[Exception], ...] = (StoreError,)
    """The exception types that fail the whole batch, and not only the operation that raised them."""
    data_errors: tuple[type[Exception], ...] = ()
    """The `batch_errors` that are caused by the written data, and not by the state of the database."""
    is_dry_run = False
    """Whether this is a dry run or a preview. Nothing is stored, so an operation must have no outside effects."""
    step_queues: object = None
    """The engine's working copy of the queues of limited steps, which it stores before the commit; None if unused."""
    step_limit_due_at: int | None = None
    """The earliest timer that this transaction has set for a queue of limited steps."""
    may_affect_step_waits = False
    """Whether this transaction has changed the row of a run whose steps may be waiting for a limit."""
    _staged_logs: tuple[LogRow, ...] = ()

    def __init__(self, cache: RunStateCache, now: int) -> None:
        self.now = now
        self.replies_since = now - REPLY_RETENTION_US
        # `claimed`, `_new_events` and `_undo_log` hold plain tuples, because every claim or step adds one.
        self.claimed: list[tuple[RunState, list[Event]]] = []
        self._cache = cache
        self._dirty_by_key: dict[int, DirtyRun] = {}
        # The states as they were read from the database, before any change.
        self._loaded_by_key: dict[int, RunState] = {}
        self._new_events: list[tuple[int, Event]] = []  # the new events in order, as (run key, event)
        # The kept changes, by request key. These, logs, audit records and replies each have a staged counterpart.
        self._requests: dict[int, RequestState] = {}
        self._logs: list[LogRow] = []
        # The undo log of the staged changes. Each entry has the dirty run, and what to restore in it: its state (None
        # if the run was not dirty yet), its number of events, and `has_changed_row`.
        self._undo_log: list[tuple[DirtyRun, RunState | None, int, bool]] = []
        self._staged_requests: list[RequestState] = []
        self._audit: list[AuditRecord] = []
        self._staged_audit: list[AuditRecord] = []
        self._replies: dict[str, _Reply] = {}
        self._staged_replies: dict[str, _Reply] = {}
        self.changed_queues: dict[str, bool] = {}
        self.paused_runs: object = None
        self.rate_limited_claims: list[int] = []
        self.stored_starts: dict[tuple[object, ...], list[int]] = {}
        # The dirty runs that are or were in each limit's queue. The inner dictionaries are ordered sets of run keys.
        self._keys_by_queue: dict[str, dict[int, None]] = {}
        self._has_large_values = False
        self.item_errors: list[tuple[str, Exception]] = []

    # ------------------------------------------------------------- reading runs

    def state(self, key: int, request_id: str | None = None) -> RunState:
        """Return a run's state with its open requests, including the changes of this transaction.

        If `request_id` is given, the state also includes that request even if it is closed.

        Raises:
            RunNotFoundError: no run has that key.
        """
        dirty = self._dirty_by_key.get(key)
        state = self._cache.get(key) if dirty is None else dirty.state
        if state is None:
            state = self._loaded_by_key.get(key) or self._load(key)
            if state is None:
                raise RunNotFoundError(str(key))
            self._loaded_by_key[key] = state
        # `open_requests` is only a count. This state has such requests, but they are not loaded.
        elif state.open_requests and not state.requests:
            state = self._with_requests(state, None)
        if request_id is not None and all(request.id != request_id for request in state.requests):
            # A request that this transaction has already changed needs no query.
            changed_requests = [request for request in self._requests.values() if request.id == request_id]
            if changed_requests:
                state = state.replace(requests=(*state.requests, changed_requests[0]))
            else:
                state = self._with_requests(state, request_id)
        return state

    def find_by_idempotency_key(self, workflow: str, idempotency_key: str) -> RunState | None:
        """Return the newest run of a workflow with an idempotency key, even one just started; None if there is none."""
        new_states = (dirty.state for dirty in reversed(self._dirty_by_key.values()) if dirty.is_new)
        match = next(
            (run for run in new_states if (run.workflow, run.idempotency_key) == (workflow, idempotency_key)), None
        )
        return match or self._find("load_run_by_key", workflow, idempotency_key)

    def state_if_any(self, key: int) -> RunState | None:
        """Return a run's state as `state` does, or None if no run has that key."""
        try:
            return self.state(key)
        except RunNotFoundError:
            return None

    def find(self, run_id: str) -> RunState | None:
        """Return the current state of the run with an id; None if the run did not exist before this transaction."""
        return self._find("load_run_by_id", run_id)

    def _find(self, query: str, *arguments: str) -> RunState | None:
        """Return the current state of the first run that a query finds; None if it finds none."""
        rows = self.rows(query, *arguments)
        return self.state(rows[0][RUN_KEY]) if rows else None

    def _load(self, key: int) -> RunState | None:
        rows = self.rows("load_run", key)
        if not rows:
            return None
        state = run_of_row(rows[0])
        return self._with_requests(state, None) if state.open_requests else state

    def _with_requests(self, state: RunState, request_id: str | None) -> RunState:
        """Return a copy of a state with its open requests, and with the request `request_id` even if that is closed."""
        rows = self.rows("open_requests", state.key, request_id)
        # The query sees only stored rows, so kept and then staged changes replace them.
        request_by_key = {request.key: request for request in map(RequestState._make, rows)}
        for request in (*self._requests.values(), *self._staged_requests):
            if request.run == state.key:
                request_by_key[request.key] = request
        requests = [
            request_by_key[key]
            for key in sorted(request_by_key)
            if request_by_key[key].is_open or request_by_key[key].id == request_id
        ]
        return state.replace(requests=tuple(requests))

    def requests(self, key: int) -> list[RequestState]:
        """Return every request of a run, including those of this transaction, oldest first."""
        request_by_key = {
            request.key: request for request in map(RequestState._make, self.rows("requests_of_run", key))
        }
        for request in (*self._requests.values(), *self._staged_requests):
            if request.run == key:
                request_by_key[request.key] = request
        return [request_by_key[request_key] for request_key in sorted(request_by_key)]

    def waits_for(self, topic: str) -> list[RequestState]:
        """Return the open requests that wait for a message on a topic, including new ones, oldest first."""
        request_by_key = {request.key: request for request in map(RequestState._make, self.rows("waits_for", topic))}
        for request in (*self._requests.values(), *self._staged_requests):
            if request.topic == topic:
                request_by_key[request.key] = request
        return [request_by_key[key] for key in sorted(request_by_key) if request_by_key[key].is_open]

    def journal(self, key: int) -> list[Event]:
        """Return every event of a run's current chapter, including those of this transaction.

        Raises:
            CorruptDatabaseError: a row cannot be read or does not match its checksum, or a number is missing.
        """
        dirty, state = self._dirty_by_key.get(key), self.state(key)
        # `chapter` is the number of the chapter's first event, and `state.event` that of the run's last.
        first_number = state.chapter
        events = [] if dirty is None else [event for event in dirty.events if event.number >= first_number]
        # A chapter that began in this transaction has no stored events to read.
        if not events or events[0].number != first_number:
            events = self._stored_journal(key, first_number) + events
        last_number = first_number + len(events) - 1
        if last_number != state.event:
            raise CorruptDatabaseError(f"journal of run {key}", f"records after number {last_number} are missing")
        return events

    def _stored_journal(self, key: int, first: int) -> list[Event]:
        """Read a run's stored events from the number `first` on, and verify their checksums and numbers."""
        events: list[Event] = []
        try:
            for _, run, *columns, stored_checksum in self.iter_rows("events_of_run", key, first - 1, ALL_ROWS):
                event = event_of_row(columns)
                if checksum(run, columns) != stored_checksum or event.number != first + len(events):
                    raise CorruptDatabaseError(f"journal of run {key}", f"record {event.number} is damaged")
                events.append(event)
        except self.corruption_errors as error:
            # Treat it as damage to this run alone, so that the other runs of the batch continue.
            problem = f"records after number {first + len(events) - 1} cannot be read: {error}"
            raise CorruptDatabaseError(f"journal of run {key}", problem) from error
        return events

    def preload(self, keys: Iterable[int]) -> None:
        """Prefetch the states of the runs with the given keys, unless they are in memory."""
        missing = (
            (key,)
            for key in keys
            if key not in self._dirty_by_key and key not in self._loaded_by_key and not self._cache.get(key)
        )
        self.prefetch("load_run", missing)

    def preload_journals(self, states: Iterable[RunState]) -> None:
        """Prefetch the stored events of the runs in `states` whose journals are short. The runs must be dirty."""
        short_runs = (
            run
            for run in states
            if run.chapter_length <= SHORT_JOURNAL_EVENTS and not self._dirty_by_key[run.key].is_new
        )
        self.prefetch("events_of_run", ((state.key, state.chapter - 1, ALL_ROWS) for state in short_runs))

    def assume_ready(self, predicted: RunState) -> bool:
        """Return whether the predicted state of a new run (`ReadyRuns.predicted`) may be claimed without a read.

        Only PostgreSQL says yes. Its commit then checks the prediction, and the batch runs again if it was wrong.
        """
        return False

    @property
    def dirty_runs(self) -> Iterable[DirtyRun]:
        """The runs that the transaction has changed so far."""
        return self._dirty_by_key.values()

    def dirty_runs_in_queues(self, *queues: str) -> list[DirtyRun]:
        """Return the runs with changed rows that are or were in any of the given queues of limits."""
        keys = {key: None for queue in queues for key in self._keys_by_queue.get(queue, ())}
        return [self._dirty_by_key[key] for key in keys if key in self._dirty_by_key]

    def dirty_states(self) -> Iterator[RunState]:
        """Iterate over the current states of the runs that this transaction has changed."""
        return map(attrgetter("state"), self._dirty_by_key.values())

    # -------------------------------------------------------- queries and locks

    @abstractmethod
    def iter_rows(self, query: str, *arguments: object) -> Iterator[tuple[Any, ...]]:
        """Iterate over the rows of a named query."""

    def rows(self, query: str, *arguments: object) -> list[tuple[Any, ...]]:
        """Return the rows of a named query."""
        return list(self.iter_rows(query, *arguments))

    def keys(self, query: str, *arguments: object) -> list[int]:
        """Return the first column of a named query's rows."""
        return [row[_FIRST_COLUMN] for row in self.rows(query, *arguments)]

    def rare_keys(self, query: str, argument: str) -> list[int]:
        """Return the first column of a query that seldom has rows.

        To save a round trip, a store may return an empty list unread, check that in the commit, and run the batch again
        if the assumption was wrong.
        """
        return self.keys(query, argument)

    def execute(self, query: str, *arguments: object) -> None:
        """Execute a named query that writes. A store may send it with its next read, or with the commit."""
        self.execute_many(query, (arguments,))

    @abstractmethod
    def execute_many(self, query: str, rows: Iterable[Sequence[object]]) -> None:
        """Execute a named query that writes, once for each row of arguments. It may be deferred as in `execute`."""

    def try_execute(self, query: str, *arguments: object) -> bool:
        """Execute a named query that writes, at once, and return whether it changed a row.

        This takes a round trip that no other operation shares, so prefer `execute`.
        """
        return self.try_execute_many(query, [arguments])[0]

    @abstractmethod
    def try_execute_many(self, query: str, rows: Sequence[Sequence[object]]) -> list[bool]:
        """Execute a query for each row of arguments in one round trip, and return whether each changed a row."""

    @abstractmethod
    def expect_read(self, query: str, *arguments: object) -> None:
        """Announce a read that the operation will probably make, so that it can join the next round trip."""

    def for_each[T, R](self, function: Callable[[Transaction, T], R], items: Sequence[T]) -> list[R]:
        """Call a function for each item, and return the results. A store may add dry runs to share round trips."""
        return [function(self, item) for item in items]

    @abstractmethod
    def lock(self, *names: str) -> None:
        """Take named locks, in the given order, and hold them until this transaction ends."""

    @abstractmethod
    def prefetch(self, query: str, arguments: Iterable[tuple[object, ...]]) -> list[tuple[Any, ...]]:
        """Run a query for many sets of arguments in one round trip, and cache the rows for later reads.

        The rows stay cached until a write affects them or a new `lock` is taken.

        Returns:
            The rows that this call has read. They are only a hint for further prefetching: cached rows are left out,
            and a store without round trips reads nothing.
        """

    @abstractmethod
    def savepoint(self) -> AbstractContextManager[object]:
        """Return a context manager that rolls back the SQL writes of its block if the block raises."""

    # ---------------------------------------------------------- staging changes

    @abstractmethod
    def next_run_key(self) -> int:
        """Return the key for a new run. Keys are never reused, so a late operation cannot find another run."""

    @abstractmethod
    def next_request_key(self) -> int:
        """Return the key for a new request."""

    @abstractmethod
    def next_message_key(self) -> int:
        """Return the key for a new message. It is higher than the keys of all messages on the locked topics."""

    def apply(
        self,
        key: int | None,
        command: Command,
        request_id: str | None = None,
        actor: Acting | None = None,
        entries: Sequence[Entry] = (),
    ) -> Decision:
        """Decide a command, stage its changes and its audit record, and return the decision.

        The follow-up commands for the run's parent and children are decided and staged too.

        Args:
            key: the run's key; None for a command that creates a run.
            command: what to do.
            request_id: a request to load even if it is closed. The default is the request that the command names.
            actor: the person for whom a server acts; None for a caller that has opened the database directly.
            entries: journal records to append before the command's own events.

        Raises:
            DuplicateRequestError: an earlier change has used the reply key of `actor`.
            RunError, UsageError: the command is rejected.
        """
        if request_id is None and isinstance(command, _REQUEST_COMMANDS):
            request_id = command.request_id
        if key is not None:
            state = self.state(key, request_id)
            if isinstance(command, _ELIGIBILITY_COMMANDS):
                command = with_eligibility(self.rows, command, state, actor, self.now)
            elif state.parent is not None and isinstance(command, Pause | Resume) and not command.following:
                # `decide` sees only one run, so it must be told of a gate (a pause) that holds an ancestor. A
                # `following` command was passed down from the parent, and needs no such lookup.
                command = command._replace(gate_above=gate_above(state, self.state_if_any))
            decision = decide(state, command, self.now, entries)
        else:
            state, decision = None, decide(None, command, self.now)
            if not decision.state.key:
                decision.state.key = self.next_run_key()
        # A `Record` normally only appends events. After a crash it also resets `deaths`, which is in the run's row.
        self._stage(decision, state, may_skip_row=type(command) is Record and state is not None and not state.deaths)
        if decision.followups:
            self._apply_followups(decision)
        if decision.events and decision.error is None:
            record = audit_record_of(self.now, command, decision.state.id, decision.reply, actor, state)
            if record is not None:
                self._stage_audit(record, actor)
        return decision

    def _apply_followups(self, decision: Decision) -> None:
        """Decide and stage the follow-up commands for a run's parent and children, and theirs in turn."""
        pending = [(decision.state, followup) for followup in decision.followups]
        while pending:
            source, followup = pending.pop(0)
            for target_key in self._followup_targets(source, followup.target):
                state = self.state(target_key)
                target_decision = decide(state, followup.command, self.now)
                self._stage(target_decision, state)
                pending.extend((target_decision.state, further) for further in target_decision.followups)

    def _followup_targets(self, source: RunState, target: str) -> list[int]:
        """Return the keys of the runs that a follow-up is for: the ``parent``, or all unfinished ``children``."""
        if target == "parent":
            return [] if source.parent is None else [source.parent]
        stored_keys = self.keys("children", source.key)
        self.preload(stored_keys)
        # The children may pass the command on to their own children.
        self.prefetch("children", ((key,) for key in stored_keys))
        dirty_keys = [dirty.state.key for dirty in self._dirty_by_key.values() if dirty.state.parent == source.key]
        return [key for key in dict.fromkeys((*stored_keys, *dirty_keys)) if not self.state(key).is_final]

    def audit(
        self,
        action: str,
        actor: Acting | None,
        run: str | None = None,
        detail: object = None,
        *,
        by: str = "",
        created_run: str | None = None,
    ) -> None:
        """Stage an audit record for a change that is not a command.

        Args:
            action: the name of the change, such as ``run.retry``.
            actor: the person for whom a server acts; None for a caller that has opened the database directly.
            run: the id of the run that the change concerns, if any.
            detail: further facts, which are stored as JSON.
            by: the name to record if `actor` is None.
            created_run: the id of the run to answer a repeated HTTP request with, if that is not `run`.
        """
        by, via = (by, LOCAL) if actor is None else (actor.person, actor.via)
        self._stage_audit(AuditRecord(self.now, by, via, action, run, detail=encode(detail or {})), actor, created_run)

    def _stage_audit(self, record: AuditRecord, actor: Acting | None, created_run: str | None = None) -> None:
        """Stage an audit record, and with it the actor's reply key, so that both are in the commit of the change."""
        self._staged_audit.append(record)
        # One operation may stage several records. Only the first checks and stores the key.
        if actor is not None and actor.reply_key is not None and actor.reply_key not in self._staged_replies:
            self.check_reply_key(actor)
            self._staged_replies[actor.reply_key] = _Reply(actor.reply_digest, created_run or record.run)

    def check_reply_key(self, actor: Acting | None) -> None:
        """Check that no earlier change has used the actor's reply key, if the actor has one.

        Raises:
            DuplicateRequestError: an earlier change has used the key.
        """
        key = None if actor is None else actor.reply_key
        if key is None:
            return
        self.expect_read("find_reply", key, self.replies_since)
        if key in self._replies or self.rows("find_reply", key, self.replies_since):
            raise DuplicateRequestError(key)

    def _stage(self, decision: Decision, before: RunState | None, may_skip_row: bool = False) -> None:
        """Stage a decision, and note in the undo log how to discard it.

        Args:
            decision: the result of a command.
            before: the state on which the command was decided; None for a new run.
            may_skip_row: the decision is not expected to change the run's row, which then need not be written.
        """
        state, events = decision.state, decision.events
        key = state.key
        dirty = self._dirty_by_key.get(key)
        if dirty is None:
            # The last argument is `is_new`: this decision has all of the run's events. None in the undo log means "not
            # dirty before".
            dirty = self._dirty_by_key[key] = DirtyRun(state, before, state.event == len(events))
            self._undo_log.append((dirty, None, 0, False))
        else:
            self._undo_log.append((dirty, dirty.state, len(dirty.events), dirty.has_changed_row))
            dirty.state = state
        # Even a step's record changes the row if it adds spending (which is stored in `policy`) or changes `retrying`.
        skips_row = may_skip_row and before and state.policy is before.policy and state.retrying == before.retrying
        if not skips_row:
            dirty.has_changed_row = True
            # A run of an earlier format has no steps that wait for a limit.
            if state.format >= STEP_LIMITS:
                self.may_affect_step_waits = True
            former_queue = None if before is None else before.line
            if state.line is not None or former_queue is not None:
                self._stage_queues(state, former_queue, is_new=before is None)
        for event in events:
            dirty.events.append(event)
            self._new_events.append((key, event))
            if has_large_value(event.value):
                self._has_large_values = True
        if decision.requests:
            self._stage_requests(decision.requests)
        if not skips_row and state.ended_at is not None:
            self._stage_skipped_undos(state, before)

    def _stage_skipped_undos(self, ended: RunState, before: RunState | None) -> None:
        """Stage a warning in the log of a run that has ended without running all the undos of its sagas."""
        was_in_saga = before is not None and before.saga is not None
        for text in describe_skipped_undos(ended, was_in_saga, self.journal):
            self._staged_logs += (LogRow(ended.key, self.now, "warning", text, ended.attempt),)

    def _stage_queues(self, state: RunState, former_queue: str | None, *, is_new: bool) -> None:
        """Note the limit's queue that a run is in and the one that it has left, so that waiting runs get admitted."""
        if state.line is not None:
            self._keys_by_queue.setdefault(state.line, {})[state.key] = None
            # Either the run waits for a slot, or it has ended and freed its slot.
            holds_no_slot = state.placed_at is None or state.ended_at is not None
            if holds_no_slot:
                # The entry stays False as long as only new runs have joined the queue.
                self.changed_queues[state.line] = not is_new or self.changed_queues.get(state.line, False)
        if former_queue is not None and former_queue != state.line:
            self._keys_by_queue.setdefault(former_queue, {})[state.key] = None
            self.changed_queues[former_queue] = True

    def _stage_requests(self, requests: Sequence[RequestState]) -> None:
        self._staged_requests.extend(requests)
        for request in requests:
            if has_large_value(request.answer) or type(request.payload) is PayloadWithFiles:
                self._has_large_values = True

    def log(self, row: LogRow) -> None:
        """Add a line to a run's log. The line is not staged, so `drop_staged` does not discard it."""
        self._logs.append(row)

    def set_request_message(self, request: RequestState, message: str | None) -> None:
        """Stage a new `message` for a closed request.

        The caller must also add an event or a log line, because a changed request alone does not count for `has_rows`.
        """
        self._staged_requests.append(request := request._replace(message=message))
        if (dirty := self._dirty_by_key.get(request.run)) is not None:
            # The run's state may hold its own copy of the request.
            requests = tuple(request if other.key == request.key else other for other in dirty.state.requests)
            self._stage(Decision(dirty.state.replace(requests=requests), []), dirty.state, may_skip_row=True)

    # --------------------------------------------------- keeping and discarding

    def keep_staged(self) -> None:
        """Make the staged changes part of the transaction, so that `drop_staged` no longer discards them."""
        self._undo_log.clear()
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

    def drop_staged(self) -> None:
        """Discard the changes that were staged since the last `keep_staged`. This does not undo SQL from `execute`."""
        while self._undo_log:
            dirty, state, event_count, has_changed_row = self._undo_log.pop()
            # Changes are undone newest first, so this change's events are the last ones in the list.
            added_count = len(dirty.events) - event_count
            del self._new_events[len(self._new_events) - added_count :]
            del dirty.events[event_count:]
            if state is None:
                del self._dirty_by_key[dirty.state.key]
            else:
                dirty.state, dirty.has_changed_row = state, has_changed_row
        self._staged_requests, self._staged_audit, self._staged_replies = [], [], {}
        self._staged_logs = ()

    def try_apply(self, key: int, command: Command) -> bool:
        """Apply a command to one run of many, and return whether that succeeded.

        A success keeps everything that is staged, and a failure discards it. Only an error that `fails_whole_batch` is
        raised.
        """
        try:
            self.apply(key, command)
        except Exception as error:  # noqa: BLE001 - one run must not keep the others waiting
            self._drop_item(f"cannot apply {type(command).__name__} to the run in row {key}", error)
            return False
        self.keep_staged()
        return True

    @contextmanager
    def isolated(self, problem: str) -> Iterator[None]:
        """Run the block for one item of many, so that an error in it does not affect the other items.

        Earlier staged changes are kept first. If the block raises, its staged changes are discarded, and an unexpected
        error is logged with `problem` as the message. Only an error that `fails_whole_batch` is raised.
        """
        self.keep_staged()
        try:
            yield
        except Exception as error:  # noqa: BLE001 - one item must not keep the others waiting
            self._drop_item(problem, error)
        else:
            self.keep_staged()

    def fails_whole_batch(self, error: Exception) -> bool:
        """Return whether an error must fail the batch. Damaged data fails only the item that reads it."""
        return isinstance(error, self.batch_errors) and not isinstance(error, CorruptDatabaseError)

    def _drop_item(self, problem: str, error: Exception) -> None:
        """Discard the staged changes of a failed item, and note its error unless that is an ordinary rejection."""
        if self.fails_whole_batch(error):
            raise error
        self.drop_staged()
        if not is_rejection(error):
            self.item_errors.append((problem, error))

    # --------------------------------------------------------------- committing

    def has_rows(self) -> bool:
        """Return whether there are events, log lines or audit records to write. No other change is written alone."""
        return bool(self._new_events or self._logs or self._audit)

    @abstractmethod
    def leave_tombstone(self, removed: int) -> None:
        """Write an event that says that `removed` runs were deleted, so that other processes notice the deletion.

        The transaction must change nothing else.
        """

    @abstractmethod
    def write(self) -> None:
        """Send the kept changes to the database, without committing."""

    def _write_audit(self) -> ChainLink:
        """Append the audit records to the hash chain of the audit log, and return the chain's new end."""
        # The 1 limits the query to the newest record.
        newest = next(iter(self.rows("newest_audit", 1)), _EMPTY_CHAIN)
        return append_to_chain(self.execute_many, self._audit, ChainLink._make(newest))

    def committed(self) -> dict[int, Change]:
        """Return the change of each run, by key. Called once, after the commit has succeeded."""
        return {key: new_named_tuple(Change, (dirty.state, dirty.events)) for key, dirty in self._dirty_by_key.items()}

    def claimed_runs(self) -> list[tuple[RunState, list[Event]]]:
        """Return the claimed runs with their final states and events. A later operation may have changed them."""
        runs = []
        for claimed, events in self.claimed:
            dirty = self._dirty_by_key[claimed.key]
            if dirty.state is not claimed:
                events = [*events, *(event for event in dirty.events if event.number > claimed.event)]
            runs.append((dirty.state, events))
        return runs
