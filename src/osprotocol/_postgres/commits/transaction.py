"""`PostgresTransaction`: reads on demand, and writes everything in one statement."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import Any, NamedTuple, TypeVar

import psycopg

from osprotocol._lifecycle.state import Event, RunState
from osprotocol._postgres.commits.dry_run import DryRun, Outcome
from osprotocol._postgres.commits.read_cache import LOAD, ReadCache
from osprotocol._postgres.commits.statement import CommitStatement
from osprotocol._postgres.connections.arrays import numbers, texts
from osprotocol._postgres.connections.connection import Connection
from osprotocol._postgres.connections.pipeline import Result, SqlStatement
from osprotocol._postgres.keys import Keys
from osprotocol._postgres.new_runs import check_of, read_identity
from osprotocol._postgres.notify_payload import NotifyPayload
from osprotocol._postgres.reads.reader import with_requests
from osprotocol._store.audit import ChainLink
from osprotocol._store.owned_runs import OwnedRuns
from osprotocol._store.reader import Need
from osprotocol._store.rows import checksum, event_of_row
from osprotocol._store.transaction import SHORT_JOURNAL_EVENTS, Operation, Transaction
from osprotocol._values.json import encode
from osprotocol.errors import StoreError

T = TypeVar("T")
R = TypeVar("R")
"""The `sequence` of an operation, and its function."""
_MOST_DRY_RUNS, _MOST_PASSES = 32, 16
_LOCK = "SELECT pg_advisory_xact_lock(hashtext(name)) FROM unnest($1::text[]) AS name"
_LOCK_OR_GIVE_WAY = """
SELECT set_config('lock_timeout', '10ms', true), pg_advisory_xact_lock(hashtext(name)),
  set_config('lock_timeout', usual, true)
FROM (SELECT current_setting('lock_timeout') AS usual OFFSET 0) AS setting, unnest($1::text[]) AS name
"""
_TURN, _AUDIT = "turn", "audit"
_WORKER_QUERIES = {"describe_worker", "stop_worker", "end_worker", "put_pauses"}
_TOMBSTONE_KEPT_US = 86_400_000_000
_CLAIM_QUERIES = ("ready_runs", "ready_children", "ready_in_turn")


class OutdatedError(Exception):
    """Another process changed a run that the transaction was deciding on, so the batch is decided again."""


class WrongAssumptionError(Exception):
    """`rare_keys` or `assume_ready` was wrong, so nothing was written, and the batch is decided again."""


class _Work(NamedTuple):
    """A function that has yet to run, and whose reads a dry run may find."""

    sequence: object  # as `Operation.sequence`
    function: Callable[[Transaction], object]


class TrackedCache:
    """The cached states of the runs that this process owns. Tracks which of them were read."""

    def __init__(self, states: OwnedRuns) -> None:
        self.states = states
        self.used: set[int] = set()

    def get(self, key: int) -> RunState | None:
        """Return the run with that key, if this process owns it."""
        state = self.states.get(key)
        if state is not None:
            self.used.add(key)
        return state


class PostgresTransaction(Transaction):
    """Decides on states that may be slightly stale. A faster writer takes the next event numbers, which conflicts.

    Args:
        connection: of the writer.
        schema: where the tables are.
        keys: for new rows.
        owned: the runs that this process owns.
        now: the instant of the commit.

    Attributes:
        takes_turn: see `lock`.
        may_give_way: it has asked for a lock with a short timeout.
        had_rare_keys: `rare_keys` found some when this process last read them.
        predicted: the key of the run of `assume_ready`.
    """

    takes_turn = may_give_way = had_rare_keys = False
    predicted: int | None = None
    damages = (UnicodeDecodeError, psycopg.DataError)
    failures = (psycopg.Error, StoreError, OutdatedError)
    rejections = (psycopg.DataError, psycopg.IntegrityError, psycopg.errors.ProgramLimitExceeded)

    def __init__(self, connection: Connection, schema: str, keys: Keys, owned: OwnedRuns, now: int) -> None:
        self.known = TrackedCache(owned)
        super().__init__(self.known, now)
        self.connection = connection
        self._schema = schema
        self._keys = keys
        self._journals: dict[int, list[Event]] = {}
        self._locked: list[int] = []
        self._held_times: list[tuple[Any, ...]] = []  # the rows of ``hold_runs``: ready_at and due_at
        self.may_assume = False
        self._unless: tuple[str, ...] | None = None
        self._changes: set[str] = set()
        self._has_changed_rows = False
        self._locks: set[str] = set()
        self._reads = ReadCache(connection)
        self._held: set[object] = set()
        self._message_keys: list[int] = []
        self._operations = 1
        self._last_audit: ChainLink | None = None

    def run_all(self, operations: list[Operation]) -> None:
        """Run the operations of a batch, each sequence in its order."""
        self._operations, pending, passes = len(operations), operations, 1
        while pending := self._run_pass(pending, may_postpone=passes < _MOST_PASSES):
            passes += 1
        self.run_grouped(operations)

    def _run_pass(self, operations: list[Operation], *, may_postpone: bool) -> list[Operation]:
        """Run operations. If one has to wait for the server, read ahead for those that follow.

        Returns those for the next pass: they read what their sequence writes in this one, so that cannot be read ahead.
        """
        reads, waits = self._reads, 0
        dependent, held, postponed = set[object](), set[object](), list[Operation]()
        for number, operation in enumerate(operations):
            if postponed and operation.sequence is None:  # it may rely on all that was queued before it
                return postponed + operations[number:]
            if dependent and may_postpone and (operation.run in dependent or operation.sequence in held):
                held.add(operation.sequence)
                postponed.append(operation)
                continue
            misses = reads.misses
            self.run(operation)
            reads.expected = []
            if reads.misses > misses and operation.sequence is not None and (waits := waits + 1).bit_count() == 1:
                rest = (
                    one for one in operations[number + 1 :] if one.sequence is not None and one.sequence not in held
                )
                dependent |= self._read_ahead([_Work(later.sequence, later.run) for later in rest])
        return postponed

    def for_each(self, function: Callable[[Transaction, T], R], items: Sequence[T]) -> list[R]:
        def call(item: T, transaction: Transaction) -> R:
            return function(transaction, item)

        results, waits = list[R](), 0
        for done, item in enumerate(items, 1):
            misses = self._reads.misses
            results.append(function(self, item))
            if self._reads.misses > misses and (waits := waits + 1).bit_count() == 1:
                self._read_ahead([_Work(number, partial(call, later)) for number, later in enumerate(items[done:])])
        return results

    def _read_ahead(self, works: list[_Work]) -> set[object]:
        """Lock and fetch what dry runs ask for. It may not help, so callers do it after 1, 2, 4, … waits.

        Returns the functions that cannot continue before the earlier ones of their sequence have written.
        """
        needs, dependent = dict[Need, None](), set[object]()
        for _ in range(_MOST_DRY_RUNS):
            if len(works) < 2:
                break
            dry = DryRun(self, self._reads.get, self.now)
            dry.replies_since = self.replies_since
            outcomes = defaultdict[object, set[Outcome]](set)
            for sequence, function in works:
                if "blocked" not in (earlier := outcomes[sequence]):
                    if (outcome := dry.outcome_of(function)) == "blocked" and earlier:
                        dependent.add(function)
                    earlier.add(outcome)
            needs |= dict.fromkeys(dry.needs)
            self.lock(*sorted(dry.locks))
            try:
                self._reads.fetch(needs)
            except UnicodeEncodeError:
                break  # nothing was sent, and the real run rejects only the operation with that text
            works = [work for work in works if "unfetched" in outcomes[work.sequence]]
        return dependent

    def get(self, key: int) -> RunState | None:
        """Return the state of a run if it is in memory."""
        return self._runs[key].state if key in self._runs else self.known.states.get(key) or self._loaded.get(key)

    # ------------------------------------------------------------------ reading

    def iter_rows(self, query: str, *arguments: object) -> Iterator[tuple[Any, ...]]:
        """Iterate over the rows of a named query."""
        return iter(self.rows(query, *arguments))

    def rows(self, query: str, *arguments: object) -> list[tuple[Any, ...]]:
        """Return the rows of a named query. Ready runs stay locked until the transaction ends."""
        if query == "hold_runs":
            self.connection.begin()
            times = self.connection.rows(query, arguments)
            self._held_times += times
            return times
        if query == "due_runs":
            self.connection.begin()  # it locks them too
        if query not in _CLAIM_QUERIES:
            return self._reads.rows((query, arguments))
        connection = self.connection
        connection.begin()
        found, runs, events = connection.execute_all(
            connection.call(query, *arguments),
            connection.call("locked_states"),
            connection.call("locked_journals", SHORT_JOURNAL_EVENTS),
        )
        states = with_requests(connection, runs.rows)
        self._loaded |= states
        self._reads.note_write(LOAD, [*zip(states)])
        self._locked += states
        self._journals |= {key: [] for key, state in states.items() if state.length <= SHORT_JOURNAL_EVENTS}
        for run, *columns, stored in events.rows:
            event = event_of_row(columns)
            # An event with a wrong checksum is left out, so that the run is reported as damaged.
            if run in self._journals and checksum(run, columns) == stored:
                self._journals[run].append(event)
        return found.rows

    def expect(self, query: str, *arguments: object) -> None:
        self._reads.expected.append((query, arguments))

    def prefetch(self, query: str, arguments: Iterable[tuple[object, ...]]) -> list[tuple[Any, ...]]:
        missing = [(query, one) for one in dict.fromkeys(arguments) if self._reads.get((query, one)) is None]
        if len(missing) < 2:
            return []
        found = self._reads.fetch(missing)
        return [row for need in missing for row in found[need]]

    def rare_keys(self, query: str, argument: str) -> list[int]:
        """Assume no keys if all writes are one statement, which runs the query and writes nothing if it has rows."""
        may_repeat_search = self.had_rare_keys and self.connection.in_transaction
        if not may_repeat_search and self._assume_no_rows(query, argument):
            return []
        keys = self.keys(query, argument)
        self.had_rare_keys = bool(keys)
        return keys

    def _assume_no_rows(self, query: str, *arguments: str) -> bool:
        """Let the commit write nothing if a query has rows. Return False if it cannot be made conditional."""
        is_single = not (self._reads.has_writes or self._has_large or self._audit)
        if not self.may_assume or not is_single or self._unless is not None:
            return False
        self._unless = query, *arguments
        return True

    def assume_ready(self, predicted: RunState) -> bool:
        if self._operations > 1 or self.connection.in_transaction or self.get(predicted.key) is not None:
            return False  # other operations must not see the prediction, nor be repeated for it
        if not self._assume_no_rows(*check_of(predicted, self.now)):
            return False
        key = self.predicted = predicted.key
        self._loaded[key] = predicted
        self._journals[key] = [Event(1, self.now, "run.started")]  # until `identify_predicted` has the real one
        return True

    def commit_predicted(self, last: SqlStatement) -> Result:
        """Commit the claim of the predicted run, and read the rest of that run in the same round trip."""
        written, identity = self.connection.execute_all(last, self.connection.call("identity_of_run", self.predicted))
        if written.rows:
            self.identify_predicted(identity.rows)
        return written

    def identify_predicted(self, rows: list[tuple[Any, ...]]) -> None:
        """Complete the predicted run, once its claim is committed, from the rows of ``identity_of_run``."""
        if not rows:
            raise OutdatedError()  # it was deleted since
        [(key, run)] = self._runs.items()
        identity, journal = read_identity(key, rows[0])
        run.before = self._loaded[key] = self._loaded[key].but(**identity)
        run.state = run.state.but(**identity)
        self.claimed = [(run.state, [*journal, *run.events])]

    @property
    def last_found(self) -> RunState | None:
        """The last of the ready runs that a search has found, as it was then."""
        return self._loaded[self._locked[-1]] if self._locked else None

    def _stored_journal(self, key: int, first: int) -> list[Event]:
        events = self._journals.get(key)
        if events is None:
            events = super()._stored_journal(key, first)
        altered = self._runs.get(key)
        last = altered.events[0].number - 1 if altered is not None and altered.events else self.state(key).event
        if events and events[-1].number > last:
            raise OutdatedError()
        return events

    # ------------------------------------------------------------------ writing

    def change_many(self, query: str, rows: Iterable[Sequence[object]]) -> None:
        if batch := list(rows):
            self.connection.defer(*self._calls(query, batch))

    def try_each(self, query: str, rows: Sequence[Sequence[object]]) -> list[bool]:
        changed = [one.changed > 0 for one in self.connection.execute_all(*self._calls(query, rows))] if rows else []
        self._has_changed_rows |= any(changed)
        return changed

    def _calls(self, query: str, rows: Sequence[Sequence[object]]) -> list[SqlStatement]:
        if query == "add_value" and query not in self._changes:
            self.connection.defer(self.connection.call("prefer_lz4"))
        self._changes.add(query)
        self._reads.note_write(query, rows)
        if query == "hold_run":
            self._held.update(key for (key,) in rows)
        self.connection.begin()
        return [self.connection.call(query, *row) for row in rows]

    def lock(self, *names: str) -> None:
        """Take named locks without a deadlock, which would stop both processes for a second.

        A batch locks in the order of its operations. So only one transaction at a time, which `takes_turn`, may wait
        for a lock while it holds another. Any other gives way, and is repeated. The audit log is always locked last.
        """
        new = [name for name in names if name not in self._locks]
        if not new:
            return
        if self.takes_turn and not self._locks and new != [_AUDIT]:
            new.insert(0, _TURN)
        self._locks.update(new)
        self._reads.clear()
        self._message_keys = []
        may_wait = self.takes_turn or len(self._locks) == 1 or new == [_AUDIT]
        self.may_give_way |= not may_wait
        qualified = texts([f"osprotocol {self._schema} {name}" for name in new])
        self.connection.defer(SqlStatement(_LOCK if may_wait else _LOCK_OR_GIVE_WAY, (qualified,)))

    @contextmanager
    def savepoint(self) -> Iterator[None]:
        locks = set(self._locks)
        try:
            with self.connection.savepoint():
                yield
        except BaseException:
            self._locks = locks  # the rollback has released the others
            self._reads.clear()
            raise

    def next_run_key(self) -> int:
        """Return the key for a new run."""
        return self._keys.next(self.now, max(self._loaded, default=0))

    def next_request_key(self) -> int:
        return self.next_run_key()

    def next_message_key(self) -> int:
        if not self._message_keys:
            self._message_keys = self.keys("next_message_keys", f'"{self._schema}".messages_key_seq', self._operations)
        return self._message_keys.pop()

    def leave_tombstone(self, removed: int) -> None:
        """Write an event that notifies journal consumers that runs were deleted."""
        last = dict(self.rows("latest_events", numbers([0]))).get(0, 0)  # several can share an instant, as in one batch
        event = Event(max(self.now, last + 1), self.now, "runs.deleted", value=encode({"runs": removed}))
        sequence = f'"{self._schema}".journal_ids'
        self.execute("forget_events", 0, 0, self.now - _TOMBSTONE_KEPT_US)
        self.execute("leave_tombstone", sequence, event.number, event.at, event.type, event.value, checksum(0, event))

    def check_unchanged(self) -> None:
        """Raise `OutdatedError` if a run has changed whose state was cached, or was read before its row was locked.

        A run that gets a new event needs no check: that conflicts with any event that the state lacked.
        """
        used = self.known.used | (self._loaded.keys() & self._held)
        if not used:
            return
        written = {key for key, altered in self._runs.items() if altered.events}
        event_by_key = {key: state.event for key in used - written if (state := self.get(key)) is not None}
        if event_by_key and dict(self.connection.rows("latest_events", ([*event_by_key],))) != event_by_key:
            raise OutdatedError()

    def write(self) -> None:
        """Send what cannot be part of the `last_statement`."""
        if self._has_large:
            self._write_large()
        if self._audit:
            self.lock(_AUDIT)
            self._last_audit = self._write_audit()

    def last_statement(self, *, is_synced: bool) -> SqlStatement | None:
        """Return the statement that writes all other rows; None if there are none."""
        if not self.has_rows():
            return None
        statement = CommitStatement(self._runs.values())
        statement.add("events", [(run, *event, checksum(run, event)) for run, event in self._rows])
        if self._requests or self._logs or self._replies:
            statement.add("requests", list(self._requests.values()))
            statement.add("logs", self._logs)
            statement.add("replies", [(key, digest, run, self.now) for key, (digest, run) in self._replies.items()])
        assert self._unless is None or not self._reads.has_writes, "nothing is changed after an assumption"
        return None if statement.is_empty else statement.finished(self._schema, self._unless, is_synced=is_synced)

    def before(self, key: int) -> RunState | None:
        """Return a run's state as the transaction read it from the store."""
        return self._loaded.get(key)

    @property
    def has_deleted(self) -> bool:
        """Whether it deletes runs."""
        return "leave_tombstone" in self._changes

    def notify_payload(self, me: int | None) -> NotifyPayload | None:
        """Return the notification for other processes, if one is needed. `me` is the worker of this process."""
        changes = self._changes
        payload = NotifyPayload(has_deleted=self.has_deleted, has_workers=not changes.isdisjoint(_WORKER_QUERIES))
        is_only_progress = me is not None and not (
            payload.has_deleted or payload.has_workers or "put_schedule" in changes
        )
        for altered in self._runs.values():
            if altered.events:
                payload.note(altered.state, altered.events[0].number)
                is_only_progress = is_only_progress and altered.state.owner == me and not altered.state.open_requests
        if payload.ready:
            payload.ready += len(self.claimed)  # each worker's fair share is a part of the whole batch
        # A worker that searched while these were locked has missed them.
        for key in self._locked:
            if key not in self._runs:
                payload.note_ready(self._loaded[key])
        for ready_at, due_at in self._held_times:
            payload.note_held(ready_at, due_at)
        payload.note_due(self.step_limit_due_at)
        if "put_schedule" in changes:
            payload.due_at = self.now  # so that the workers read its due time
        if payload == NotifyPayload():
            return None
        payload.is_urgent = bool(payload.ready) or not is_only_progress
        return payload

    def rests_on_reads(self, operations: list[Operation]) -> bool:
        """Return whether it has an outcome although it may write nothing, so that its commit waits for no standby."""
        if self.has_rows() or self._has_changed_rows:
            return False
        return bool(self._runs) or any(one.force_sync or one.error for one in operations)

    def is_in(self, connection: Connection) -> bool:
        """Return whether the transaction was committed, although no acknowledgement arrived."""
        if self._rows:
            run, event = self._rows[-1]
            return connection.rows("checksum_of_event", (run, event.number)) == [(checksum(run, event),)]
        if self._last_audit is None:
            return False
        last = self._last_audit
        return connection.rows("audit_hash", (last.number,)) == [(last.hash,)]
