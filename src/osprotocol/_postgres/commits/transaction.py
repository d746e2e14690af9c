"""The transaction in which a batch of operations is decided and written to PostgreSQL.

An *operation* is here a unit of work of the writer (`_store/operations.py`). The base class `Transaction` decides
commands and collects their changes in memory, and this subclass does the reads and writes. Most reads take no locks: if
another process changes a run first, the new event numbers conflict, and `store.py` runs the batch again in a new
transaction.

Most of the code saves round trips, in three ways:

1. Writes are deferred until the next read or the commit.
2. After a *wait*, a read that missed the `ReadCache`, the remaining operations get *dry runs* (`dry_run.py`). Those
   execute without the server, only to see what they read, and the reads are then fetched together. Operations of one
   *sequence* depend on each other and keep their order; different sequences may be reordered.
3. A read whose result is almost certain is replaced by an *assumption*, which a *guard* query in the commit statement
   verifies. `rare_keys` assumes that a query finds nothing. `assume_ready` accepts a *prediction*, the guessed state of
   a run that another process has just started (`_postgres/new_runs.py`).

The queries ``hold_run`` and ``hold_runs`` lock rows; a *held* run is here a run whose row is locked.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import Any, NamedTuple

import psycopg

from osprotocol._lifecycle.state import Event, RunState
from osprotocol._postgres.commits.dry_run import DryRun, DryRunOutcome
from osprotocol._postgres.commits.read_cache import LOAD_RUN, ReadCache
from osprotocol._postgres.commits.statement import CommitStatement
from osprotocol._postgres.connections.arrays import bigint_array, text_array
from osprotocol._postgres.connections.connection import Connection
from osprotocol._postgres.connections.pipeline import SqlStatement, StatementResult
from osprotocol._postgres.keys import KeyGenerator
from osprotocol._postgres.new_runs import prediction_guard, read_identity
from osprotocol._postgres.notify_payload import NotifyPayload
from osprotocol._postgres.reads.reader import with_requests
from osprotocol._store.audit import ChainLink
from osprotocol._store.large_values import write_large_values
from osprotocol._store.operations import Operation, run_grouped, run_operation
from osprotocol._store.owned_runs import OwnedRuns
from osprotocol._store.reader import Need
from osprotocol._store.rows import checksum, event_of_row
from osprotocol._store.transaction import SHORT_JOURNAL_EVENTS, Transaction
from osprotocol._values.json import encode
from osprotocol.errors import StoreError

_MAX_DRY_RUNS = 32
"""The most rounds of dry runs in one read-ahead."""
_MAX_PASSES = 16
"""The most passes over the operations of one batch. The last pass postpones nothing."""
_LOCK = "SELECT pg_advisory_xact_lock(hashtext(name)) FROM unnest($1::text[]) AS name"
_LOCK_WITH_SHORT_TIMEOUT = """
SELECT set_config('lock_timeout', '10ms', true), pg_advisory_xact_lock(hashtext(name)),
  set_config('lock_timeout', usual, true)
FROM (SELECT current_setting('lock_timeout') AS usual OFFSET 0) AS setting, unnest($1::text[]) AS name
"""
"""Like `_LOCK`, but fails with a lock timeout after 10 ms. The usual timeout is restored after each lock."""
# The names of two advisory locks with special rules; see `PostgresTransaction.lock`.
_TURN_LOCK, _AUDIT_LOCK = "turn", "audit"
_WORKER_QUERIES = {"describe_worker", "stop_worker", "end_worker", "put_pauses"}
"""The writes after which other workers must read the workers and the pauses again."""
_TOMBSTONE_KEPT_US = 86_400_000_000
"""How long the event that records a deletion of runs stays in the journal: one day."""
_TOMBSTONE_KEY = 0
"""The run key of the events that record a deletion of runs. No real run has this key."""
_CLAIM_QUERIES = ("ready_runs", "ready_children", "ready_in_turn")
"""The queries that search for ready runs and lock their rows."""


class StaleStateError(Exception):
    """Another process changed a run that the transaction was deciding on, so the batch is decided again."""


class WrongAssumptionError(Exception):
    """The assumption of `rare_keys` or `assume_ready` was wrong, so nothing was written and the batch is repeated."""


class _PendingFunction(NamedTuple):
    """A function that has yet to run, and whose reads a dry run may discover.

    Attributes:
        sequence: as `Operation.sequence`. Functions with the same sequence build on each other, and must run in order.
        function: does the work in the transaction that it is given.
    """

    sequence: object
    function: Callable[[Transaction], object]


class TrackedCache:
    """The cached states of the runs that this process owns, with a record of which ones a transaction has used.

    A cached state may be stale, so `PostgresTransaction.check_unchanged` verifies those whose keys are in `used`.
    """

    def __init__(self, states: OwnedRuns) -> None:
        self.states = states
        self.used: set[int] = set()

    def get(self, key: int) -> RunState | None:
        """Return the cached state of a run and record its use; None if the run is not cached."""
        state = self.states.get(key)
        if state is not None:
            self.used.add(key)
        return state


class PostgresTransaction(Transaction):
    """One try at a batch. It decides on states that may be slightly stale, and relies on conflicts to detect that.

    The store calls `run_all`, `check_unchanged` and `write`, and then commits with `last_statement`. It only reads the
    attributes. `Transaction` in `_store/transaction.py` describes the overridden methods that have no docstring here.
    It also owns what the operations have changed (`_dirty_by_key`, `_new_events`, `_requests`, `_logs`, `_replies`,
    `_audit`), and `_loaded_by_key`, the states as they were read from the database.

    Args:
        connection: a write connection.
        schema: the schema of the tables.
        keys: generates the keys of new runs and requests.
        owned: the cached states of the runs that this process owns.
        now: the instant of the commit.
        may_assume: whether assumptions may replace reads. The store forbids that after one was wrong.
        uses_turn_lock: whether to take the turn lock, because of a recent lock timeout; see `lock`.
        had_rare_keys: the attribute of that name from the previous commit.

    Attributes:
        uses_short_lock_timeout: whether the transaction has asked for a lock with the short timeout. The store reads
            this after a lock timeout.
        had_rare_keys: whether `rare_keys` found any keys when this process last ran its query.
        predicted_key: the key of the run that `assume_ready` has accepted; None if there is none.
    """

    uses_short_lock_timeout = False
    predicted_key: int | None = None
    corruption_errors = (UnicodeDecodeError, psycopg.DataError)
    batch_errors = (psycopg.Error, StoreError, StaleStateError)
    data_errors = (psycopg.DataError, psycopg.IntegrityError, psycopg.errors.ProgramLimitExceeded)

    def __init__(
        self,
        connection: Connection,
        schema: str,
        keys: KeyGenerator,
        owned: OwnedRuns,
        now: int,
        *,
        may_assume: bool,
        uses_turn_lock: bool,
        had_rare_keys: bool,
    ) -> None:
        self.tracked_cache = TrackedCache(owned)
        super().__init__(self.tracked_cache, now)
        self.connection = connection
        self._schema = schema
        self._keys = keys
        # The journals that a search for ready runs has already read, by run key.
        self._journals: dict[int, list[Event]] = {}
        # The keys of the ready runs whose rows such a search has locked.
        self._locked_ready_keys: list[int] = []
        self._held_times: list[tuple[Any, ...]] = []  # the rows of ``hold_runs``: ready_at and due_at
        self._may_assume = may_assume
        self._uses_turn_lock = uses_turn_lock
        self.had_rare_keys = had_rare_keys
        # The guard of an assumption: a query's name and arguments. If it finds a row, the commit writes nothing.
        self._guard: tuple[str, ...] | None = None
        # The names of the write queries that were executed.
        self._write_queries: set[str] = set()
        self._has_changed_rows = False  # whether `try_execute_many` has changed a row
        self._locks: set[str] = set()  # the names of the advisory locks that are held
        self._reads = ReadCache(connection)
        # The keys of the runs whose rows the query ``hold_run`` has locked.
        self._held_keys: set[object] = set()
        self._message_keys: list[int] = []  # reserved for new messages, and still unused
        self._operation_count = 1
        self._last_audit: ChainLink | None = None

    def run_all(self, operations: list[Operation]) -> None:
        """Run the operations of a batch. Those with the same `Operation.sequence` keep their order."""
        self._operation_count = len(operations)
        pending, passes = operations, 1
        while pending := self._run_pass(pending, may_postpone=passes < _MAX_PASSES):
            passes += 1
        # Some operations have only returned an item of work, so that one call handles the items of them all.
        run_grouped(self, operations)

    def _run_pass(self, operations: list[Operation], *, may_postpone: bool) -> list[Operation]:
        """Run operations, and read ahead for the remaining ones when an operation has to wait for the server.

        Returns the operations that are postponed to the next pass. For example, A1, A2, B1 and B2 are in the sequences
        A and B, and each second operation reads what the first writes. Those reads cannot be fetched ahead. If the dry
        runs find that, A2 and B2 are postponed, and the next pass can read ahead for them.
        """
        reads = self._reads
        waits = 0
        dependent_functions: set[object] = set()
        postponed_sequences: set[object] = set()
        postponed: list[Operation] = []
        for index, operation in enumerate(operations):
            # An operation without a sequence may depend on any earlier one, so it must not overtake a postponed one.
            if postponed and operation.sequence is None:
                return postponed + operations[index:]
            if dependent_functions and may_postpone:
                must_wait = operation.run in dependent_functions or operation.sequence in postponed_sequences
                if must_wait:
                    postponed_sequences.add(operation.sequence)
                    postponed.append(operation)
                    continue
            misses_before = reads.misses
            run_operation(self, operation)
            reads.expected = []
            if reads.misses == misses_before or operation.sequence is None:
                continue
            waits += 1
            # Reading ahead may not help, so it is done only after the 1st, 2nd, 4th, 8th, ... wait.
            if waits.bit_count() == 1:
                remaining = [
                    _PendingFunction(later.sequence, later.run)
                    for later in operations[index + 1 :]
                    if later.sequence is not None and later.sequence not in postponed_sequences
                ]
                dependent_functions |= self._read_ahead(remaining)
        return postponed

    def for_each[T, R](self, function: Callable[[Transaction, T], R], items: Sequence[T]) -> list[R]:
        """Call `function` for each item. After the 1st, 2nd, 4th, ... wait for the server, read ahead for the rest."""

        def call(item: T, transaction: Transaction) -> R:
            return function(transaction, item)

        results, waits = list[R](), 0
        for done, item in enumerate(items, 1):
            misses_before = self._reads.misses
            results.append(function(self, item))
            if self._reads.misses == misses_before:
                continue
            waits += 1
            if waits.bit_count() == 1:
                # The items are independent, so each is a sequence of its own.
                self._read_ahead(
                    [_PendingFunction(number, partial(call, later)) for number, later in enumerate(items[done:])]
                )
        return results

    def _read_ahead(self, functions: list[_PendingFunction]) -> set[object]:
        """Do dry runs of functions, take the locks and fetch the reads that they ask for, and repeat if that helps.

        A dry run has ``ended``, has stopped at an ``unfetched`` read, or is ``blocked`` by something that only a real
        execution can do. Returns the functions that are blocked behind an earlier function of their sequence.
        """
        needs, dependent = dict[Need, None](), set[object]()
        for _ in range(_MAX_DRY_RUNS):
            # A single function has nothing to share its round trips with.
            if len(functions) < 2:
                break
            # The dry run gets the states of runs from `self.get`, and rows only from the cache.
            dry_run = DryRun(self, self._reads.get, self.now, self._dirty_by_key)
            dry_run.replies_since = self.replies_since
            outcomes_by_sequence = defaultdict[object, set[DryRunOutcome]](set)
            for sequence, function in functions:
                earlier_outcomes = outcomes_by_sequence[sequence]
                # Once a function is blocked, the later ones of its sequence are skipped.
                if "blocked" in earlier_outcomes:
                    continue
                outcome = dry_run.outcome_of(function)
                if outcome == "blocked" and earlier_outcomes:
                    dependent.add(function)
                earlier_outcomes.add(outcome)
            needs |= dict.fromkeys(dry_run.needs)
            self.lock(*sorted(dry_run.locks))
            try:
                self._reads.fetch(needs)
            except UnicodeEncodeError:
                break  # Nothing was sent, and the real execution rejects only the operation with the invalid text.
            # Only the sequences that stopped at a read can get further in the next round.
            functions = [pending for pending in functions if "unfetched" in outcomes_by_sequence[pending.sequence]]
        return dependent

    def get(self, key: int) -> RunState | None:
        """Return the state of a run if it is in memory, or else None. Dry runs use this as their `Cache`."""
        if key in self._dirty_by_key:
            return self._dirty_by_key[key].state
        return self.tracked_cache.states.get(key) or self._loaded_by_key.get(key)

    # ------------------------------------------------------------------ reading

    def iter_rows(self, query: str, *arguments: object) -> Iterator[tuple[Any, ...]]:
        """Iterate over the rows of a named query."""
        return iter(self.rows(query, *arguments))

    def rows(self, query: str, *arguments: object) -> list[tuple[Any, ...]]:
        """Return the rows of a named query. Queries that lock rows begin the transaction, so that their locks last."""
        if query == "hold_runs":
            self.connection.begin()
            times = self.connection.rows(query, arguments)
            self._held_times += times
            return times
        if query == "due_runs":
            self.connection.begin()  # This query locks rows too.
        if query not in _CLAIM_QUERIES:
            return self._reads.rows((query, arguments))
        return self._search_ready_runs(query, arguments)

    def _search_ready_runs(self, query: str, arguments: tuple[object, ...]) -> list[tuple[Any, ...]]:
        """Return the rows of one of the `_CLAIM_QUERIES`.

        The same round trip reads the states and short journals of the runs that the query locks, because the worker is
        about to claim them.
        """
        connection = self.connection
        connection.begin()
        search, runs, events = connection.execute_all(
            connection.statement(query, *arguments),
            connection.statement("locked_states"),
            connection.statement("locked_journals", SHORT_JOURNAL_EVENTS),
        )
        states = with_requests(connection, runs.rows)
        self._loaded_by_key |= states
        # Nothing is written. Loading a run makes earlier cached reads about it stale, as a write does.
        self._reads.record_write(LOAD_RUN, [(key,) for key in states])
        self._locked_ready_keys += states
        self._journals |= {key: [] for key, state in states.items() if state.chapter_length <= SHORT_JOURNAL_EVENTS}
        for run_key, *columns, stored_checksum in events.rows:
            event = event_of_row(columns)
            # An event with a wrong checksum is left out, so that the run is reported as damaged.
            if run_key in self._journals and checksum(run_key, columns) == stored_checksum:
                self._journals[run_key].append(event)
        return search.rows

    def expect_read(self, query: str, *arguments: object) -> None:
        self._reads.expected.append((query, arguments))

    def prefetch(self, query: str, arguments: Iterable[tuple[object, ...]]) -> list[tuple[Any, ...]]:
        missing = [
            (query, query_arguments)
            for query_arguments in dict.fromkeys(arguments)
            if self._reads.get((query, query_arguments)) is None
        ]
        # Fetching a single read ahead would save no round trip.
        if len(missing) < 2:
            return []
        fetched = self._reads.fetch(missing)
        return [row for need in missing for row in fetched[need]]

    def rare_keys(self, query: str, argument: str) -> list[int]:
        """Return the keys that a query finds, or assume without a round trip that it finds none, as is usual.

        The query then becomes the guard of the commit statement. If it does find rows, the batch is decided again.
        `_store/messages.py` uses this to ask which of the runs that end have messages.
        """
        # A wrong assumption is likely after recent keys, and it is costly if the transaction has done other work on the
        # server, such as a search for ready runs.
        may_repeat_search = self.had_rare_keys and self.connection.in_transaction
        if not may_repeat_search and self._assume_no_rows(query, argument):
            return []
        keys = self.keys(query, argument)
        self.had_rare_keys = bool(keys)
        return keys

    def _assume_no_rows(self, query: str, *arguments: str) -> bool:
        """Make a query the guard of the commit, so that nothing is written if it finds rows.

        Returns False if that is not possible. A commit has at most one guard, and the guard covers only
        `last_statement`, so there must be no other writes.
        """
        is_single_statement = not (self._reads.has_writes or self._has_large_values or self._audit)
        if not self._may_assume or not is_single_statement or self._guard is not None:
            return False
        self._guard = query, *arguments
        return True

    def assume_ready(self, predicted: RunState) -> bool:
        """Treat a predicted state as loaded, so that its claim needs no read. Return False if that is not possible."""
        if self._operation_count > 1 or self.connection.in_transaction or self.get(predicted.key) is not None:
            return False  # Other operations must not see the prediction, nor be repeated if it is wrong.
        if not self._assume_no_rows(*prediction_guard(predicted, self.now)):
            return False
        key = self.predicted_key = predicted.key
        self._loaded_by_key[key] = predicted
        # This is a placeholder until `complete_predicted` gets the real event.
        self._journals[key] = [Event(1, self.now, "run.started")]
        return True

    def commit_predicted(self, statement: SqlStatement) -> StatementResult:
        """Commit the claim of the predicted run, and read the rest of that run in the same round trip.

        Returns the result of `statement`, which has no rows if the prediction was wrong.
        """
        result, identity = self.connection.execute_all(
            statement, self.connection.statement("identity_of_run", self.predicted_key)
        )
        if result.rows:
            self.complete_predicted(identity.rows)
        return result

    def complete_predicted(self, rows: list[tuple[Any, ...]]) -> None:
        """Replace the predicted run's placeholders with the row of ``identity_of_run``, once its claim is committed."""
        if not rows:
            raise StaleStateError()  # The run was deleted after the claim.
        # The predicted run is the only changed run. Its "identity" is the columns that could not be predicted.
        [(key, run)] = self._dirty_by_key.items()
        identity, journal = read_identity(key, rows[0])
        run.before = self._loaded_by_key[key] = self._loaded_by_key[key].replace(**identity)
        run.state = run.state.replace(**identity)
        self.claimed = [(run.state, [*journal, *run.events])]

    @property
    def last_ready_run(self) -> RunState | None:
        """The last ready run that a search has found, in its state before the claim; None if none was found."""
        return self._loaded_by_key[self._locked_ready_keys[-1]] if self._locked_ready_keys else None

    def _stored_journal(self, key: int, first: int) -> list[Event]:
        """Return a run's stored events, from the search for ready runs if that has read them already.

        Raises:
            StaleStateError: the journal has events that the transaction's state of the run lacks.
        """
        events = self._journals.get(key)
        if events is None:
            events = super()._stored_journal(key, first)
        dirty_run = self._dirty_by_key.get(key)
        if dirty_run is not None and dirty_run.events:
            last_stored_event = dirty_run.events[0].number - 1
        else:
            last_stored_event = self.state(key).event
        # The journal is newer than the state, so another process has changed the run.
        if events and events[-1].number > last_stored_event:
            raise StaleStateError()
        return events

    # ------------------------------------------------------------------ writing

    def execute_many(self, query: str, rows: Iterable[Sequence[object]]) -> None:
        """Queue a write for each row of arguments. They are sent with the next read or the commit."""
        if batch := list(rows):
            self.connection.defer(*self._write_statements(query, batch))

    def try_execute_many(self, query: str, rows: Sequence[Sequence[object]]) -> list[bool]:
        if not rows:
            return []
        results = self.connection.execute_all(*self._write_statements(query, rows))
        changed = [result.rowcount > 0 for result in results]
        self._has_changed_rows |= any(changed)
        return changed

    def _write_statements(self, query: str, rows: Sequence[Sequence[object]]) -> list[SqlStatement]:
        """Begin the transaction, record a write, and return its statement for each row of arguments."""
        # Before the first large value, switch to a faster compression method if the server has it.
        if query == "add_value" and query not in self._write_queries:
            self.connection.defer(self.connection.statement("prefer_lz4"))
        self._write_queries.add(query)
        self._reads.record_write(query, rows)
        if query == "hold_run":
            self._held_keys.update(key for (key,) in rows)
        self.connection.begin()
        return [self.connection.statement(query, *row) for row in rows]

    def lock(self, *names: str) -> None:
        """Take named advisory locks until the transaction ends, without risking a deadlock.

        A batch takes locks in the order of its operations, so two batches could deadlock, which would stall both
        processes for a second. A transaction that already holds a lock therefore waits only 10 ms for another, and
        otherwise fails and is repeated. For a while after such a failure, the store passes `uses_turn_lock`:
        transactions then take the turn lock first, and may wait without limit, because only one of them holds it at a
        time. Waiting for the lock of the audit log is always safe, because it is taken last.
        """
        new_names = [name for name in names if name not in self._locks]
        if not new_names:
            return
        if self._uses_turn_lock and not self._locks and new_names != [_AUDIT_LOCK]:
            new_names.insert(0, _TURN_LOCK)
        self._locks.update(new_names)
        # What was read before the lock may have been changed by its previous holder. Reserved message keys may be lower
        # than those that the holder has used.
        self._reads.clear()
        self._message_keys = []
        may_wait = self._uses_turn_lock or len(self._locks) == 1 or new_names == [_AUDIT_LOCK]
        self.uses_short_lock_timeout |= not may_wait
        qualified = text_array([f"osprotocol {self._schema} {name}" for name in new_names])
        self.connection.defer(SqlStatement(_LOCK if may_wait else _LOCK_WITH_SHORT_TIMEOUT, (qualified,)))

    @contextmanager
    def savepoint(self) -> Iterator[None]:
        locks = set(self._locks)
        try:
            with self.connection.savepoint():
                yield
        except BaseException:
            self._locks = locks  # The rollback has released the locks that were taken in the block.
            self._reads.clear()
            raise

    def next_run_key(self) -> int:
        """Return the key for a new run, which is higher than those of all runs that the transaction has loaded."""
        return self._keys.next(self.now, max(self._loaded_by_key, default=0))

    def next_request_key(self) -> int:
        return self.next_run_key()

    def next_message_key(self) -> int:
        """Return the key for a new message. One round trip reserves as many keys as the batch has operations."""
        if not self._message_keys:
            self._message_keys = self.keys(
                "next_message_keys", f'"{self._schema}".messages_key_seq', self._operation_count
            )
        return self._message_keys.pop()

    def leave_tombstone(self, removed: int) -> None:
        """Write an event that notifies readers of the journal that `removed` runs were deleted.

        Such events belong to `_TOMBSTONE_KEY`. Their numbers are instants, so that old ones can be deleted by number.
        """
        # Several deletions can share an instant, for example in one batch, but their numbers must differ.
        last_number = dict(self.rows("latest_events", bigint_array([_TOMBSTONE_KEY]))).get(_TOMBSTONE_KEY, 0)
        event = Event(max(self.now, last_number + 1), self.now, "runs.deleted", value=encode({"runs": removed}))
        sequence = f'"{self._schema}".journal_ids'
        # Delete the tombstones with numbers from 0 up to the instant one day ago.
        self.execute("forget_events", _TOMBSTONE_KEY, 0, self.now - _TOMBSTONE_KEPT_US)
        self.execute(
            "leave_tombstone",
            sequence,
            event.number,
            event.at,
            event.type,
            event.value,
            checksum(_TOMBSTONE_KEY, event),
        )

    def check_unchanged(self) -> None:
        """Raise `StaleStateError` if another process has changed a run whose possibly stale state was used.

        A state may be stale if it came from the cache, or was read before its row was locked. A run that gets a new
        event needs no check, because that event conflicts with any event that the state lacked.
        """
        maybe_stale = self.tracked_cache.used | (self._loaded_by_key.keys() & self._held_keys)
        if not maybe_stale:
            return
        written = {key for key, dirty_run in self._dirty_by_key.items() if dirty_run.events}
        event_by_key = {key: state.event for key in maybe_stale - written if (state := self.get(key)) is not None}
        if event_by_key and dict(self.connection.rows("latest_events", ([*event_by_key],))) != event_by_key:
            raise StaleStateError()

    def write(self) -> None:
        """Write the large values and the audit records, which cannot be part of `last_statement`."""
        if self._has_large_values:
            write_large_values(self, self._new_events, self._requests.values())
        if self._audit:
            self.lock(_AUDIT_LOCK)
            self._last_audit = self._write_audit()

    def last_statement(self, *, is_synced: bool) -> SqlStatement | None:
        """Return the statement that writes the runs, events, requests, logs and replies; None if there are none.

        `is_synced` says whether the commit waits until it is on disk.
        """
        if not self.has_rows():
            return None
        statement = CommitStatement(self._dirty_by_key.values())
        statement.add("events", [(run, *event, checksum(run, event)) for run, event in self._new_events])
        if self._requests or self._logs or self._replies:
            statement.add("requests", list(self._requests.values()))
            statement.add("logs", self._logs)
            statement.add("replies", [(key, digest, run, self.now) for key, (digest, run) in self._replies.items()])
        assert self._guard is None or not self._reads.has_writes, "nothing is changed after an assumption"
        return None if statement.is_empty else statement.build(self._schema, self._guard, is_synced=is_synced)

    def loaded_state(self, key: int) -> RunState | None:
        """Return a run's state as the transaction read it from the database; None if it was not read from there."""
        return self._loaded_by_key.get(key)

    @property
    def has_deleted(self) -> bool:
        """Whether the transaction deletes runs."""
        return "leave_tombstone" in self._write_queries

    def notify_payload(self, worker_key: int | None) -> NotifyPayload | None:
        """Return the notification about this commit for other processes; None if there is nothing to announce.

        `worker_key` is that of this process's worker, or None in a client. The notification is urgent unless it only
        reports the progress of runs that stay with that worker and have no open requests.
        """
        write_queries = self._write_queries
        payload = NotifyPayload(
            has_deleted=self.has_deleted, has_worker_changes=not write_queries.isdisjoint(_WORKER_QUERIES)
        )
        changes_more_than_runs = payload.has_deleted or payload.has_worker_changes or "put_schedule" in write_queries
        is_only_progress = worker_key is not None and not changes_more_than_runs
        for dirty_run in self._dirty_by_key.values():
            if dirty_run.events:
                payload.add_changed_run(dirty_run.state, dirty_run.events[0].number)
                if dirty_run.state.owner != worker_key or dirty_run.state.open_requests:
                    is_only_progress = False
        if payload.ready_count:
            # Each worker's fair share is a part of the whole batch, including the runs that this worker took.
            payload.ready_count += len(self.claimed)
        # Another worker that searched while these rows were locked has skipped them, so they are announced again.
        for key in self._locked_ready_keys:
            if key not in self._dirty_by_key:
                payload.add_ready_run(self._loaded_by_key[key])
        # The same goes for the rows that ``hold_runs`` has locked.
        for ready_at, due_at in self._held_times:
            payload.add_locked_run(ready_at, due_at)
        payload.add_timer(self.step_limit_due_at)
        if "put_schedule" in write_queries:
            # A timer that is due at once makes the workers read the schedule's real due time.
            payload.due_at = self.now
        if payload == NotifyPayload():
            return None
        payload.is_urgent = bool(payload.ready_count) or not is_only_progress
        return payload

    def depends_on_reads(self, operations: list[Operation]) -> bool:
        """Return whether the batch has an outcome that depends on reads, although it may write nothing.

        An example is a rejected command. A commit without writes does not wait for the synchronous standby, so the
        store must then confirm separately that the rows which were read are replicated.
        """
        if self.has_rows() or self._has_changed_rows:
            return False
        return bool(self._dirty_by_key) or any(operation.force_sync or operation.error for operation in operations)

    def was_committed(self, connection: Connection) -> bool:
        """Return whether this transaction was committed, although no acknowledgment arrived.

        This looks for its last event, or else its last audit record. A transaction with neither counts as not
        committed.
        """
        if self._new_events:
            run, event = self._new_events[-1]
            return connection.rows("checksum_of_event", (run, event.number)) == [(checksum(run, event),)]
        if self._last_audit is None:
            return False
        last_record = self._last_audit
        return connection.rows("audit_hash", (last_record.number,)) == [(last_record.hash,)]
