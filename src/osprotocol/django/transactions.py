"""Makes the starts of the blocking client follow Django's ``atomic()`` blocks.

A run that is started in a transaction must exist only if that transaction commits. `activate` routes every start
through `_store`, which chooses one of three ways:

- Joined: if the runs are in the same PostgreSQL database, they are written in the transaction itself.
- Deferred: otherwise the caller gets handles at once, and an ``on_commit`` callback stores the runs.
- Immediate: outside a transaction, the runs are stored at once.

`starts` is a `StartBatch` (`_blocking/starts.py`), the runs of one call of `start` or `start_many`. `starts.store()`
stores them now, on `options.connection` if that is set. `starts.route.call(function)` calls an async function with the
client, on the client's event loop, and waits for the result. A run's `_data` is its input as JSON.

The code relies on Django's list `connection.run_on_commit`, whose entries are ``(savepoint ids, callback, robust)``. A
rollback to a savepoint removes the entries whose ids contain that savepoint. An *interrupt* is an exception that a
signal handler raises, such as `KeyboardInterrupt`. An *alias* is the name of a database in Django's settings.
"""

import asyncio
import logging
from bisect import bisect_left
from contextlib import nullcontext
from contextvars import copy_context
from dataclasses import replace
from typing import Any
from weakref import WeakKeyDictionary

from django.db import connections, transaction
from django.db.backends.base.base import BaseDatabaseWrapper
from django.utils.connection import ConnectionProxy

from osprotocol._blocking import routes
from osprotocol._blocking import starts as all_starts
from osprotocol._blocking.handles import BlockingExecution
from osprotocol._blocking.starts import Handles, StartBatch
from osprotocol._client.engine_access import engine_of
from osprotocol._definition.parameters import digest_of_input
from osprotocol._foundation import limits
from osprotocol._foundation.ids import derived_id, random_uuid
from osprotocol._runtime.django_connections import open_blocks
from osprotocol._tracing.error_log import is_from_signal_handler
from osprotocol.client import Client
from osprotocol.django.isolation import keep_tests_away
from osprotocol.errors import IdempotencyConflictError, RunNotFoundError

_log = logging.getLogger("osprotocol")
_can_join_by_engine: WeakKeyDictionary[Any, dict[tuple[str, ...], bool]] = WeakKeyDictionary()
"""Caches whether runs can be stored on a Django connection, by engine and then by the connection's settings."""
_joined_aliases: list[str] = []
"""The aliases of the databases on whose connections this process has stored runs with idempotency keys."""


def activate() -> None:
    """Make the blocking client follow Django's transactions, and isolate tests. Call this after ``OSP_URL`` is set."""
    all_starts.store = _store
    routes.is_in_sqlite_transaction = _is_in_sqlite_transaction
    keep_tests_away()


def _is_in_test(connection: Any) -> bool:
    """Return whether a connection is inside the ``atomic()`` block of a test case, which `open_blocks` leaves out."""
    return bool(open_blocks(connection) != connection.atomic_blocks)


def _is_in_sqlite_transaction() -> bool:
    """Return whether this thread is in ``atomic()`` on SQLite. The hook in `_blocking/routes.py` says why."""
    return any(
        connection.vendor == "sqlite" and connection.in_atomic_block
        for connection in connections.all(initialized_only=True)
    )


def _store(starts: StartBatch) -> Handles:
    """Store the runs of one call as a joined, deferred or immediate start, and return their handles."""
    requested: Any = starts.options.connection
    if requested is None:
        return _store_on_open_connections(starts)
    if isinstance(requested, ConnectionProxy):
        return _store_on(starts.with_options(connection=None), connections[requested.alias])
    if isinstance(requested, BaseDatabaseWrapper):
        return _store_on(starts.with_options(connection=None), requested)
    # The connection is not Django's, but that of psycopg or SQLAlchemy, for example. The engine handles it.
    return starts.store()


def _store_on_open_connections(starts: StartBatch) -> Handles:
    """Store runs for which the caller has named no connection. They follow all open transactions of this thread."""
    in_atomic = [connection for connection in connections.all(initialized_only=True) if open_blocks(connection)]
    if len(in_atomic) > 1:
        # The runs must wait for all of these commits, so they cannot join any single transaction.
        return _store_after_commit(starts, in_atomic)
    if in_atomic:
        return _store_on(starts, in_atomic[0])
    if _may_wait_for_key(starts):
        # Write on this thread's own Django connection, so that the wait does not block the writer which all threads
        # share.
        connection = connections[_joined_aliases[0]]
        if _is_autocommit(connection):
            return _store_on(starts, connection)
    return starts.store()


def _may_wait_for_key(starts: StartBatch) -> bool:
    """Return whether a start may have to wait for another thread's transaction that has stored a run with its key.

    The answer is False on an event loop, where Django's connections cannot be used.
    """
    if starts.options.idempotency_key is None or not _joined_aliases:
        return False
    return asyncio._get_running_loop() is None


def _store_on(starts: StartBatch, connection: Any) -> Handles:
    """Store runs that follow a single Django connection: joined if possible, or else deferred or immediate."""
    if _can_join_transaction(starts, connection):
        return _store_in_transaction(starts, connection)
    if open_blocks(connection):
        return _store_after_commit(starts, [connection])
    return starts.store()


# -------------------------------------------------------------------------------- in the transaction


def _can_join_transaction(starts: StartBatch, connection: Any) -> bool:
    """Return whether the runs can be written on a Django connection, with the same effect as an ordinary start."""
    if connection.vendor != "postgresql" or _is_in_test(connection) or _needs_ordinary_start(starts):
        return False
    settings_key = tuple(
        str(connection.settings_dict.get(name)) for name in ("HOST", "PORT", "NAME", "USER", "OPTIONS")
    )
    is_manual = _needs_manual_commit(connection)

    async def can_join(client: Client) -> bool:
        engine: Any = engine_of(client)
        # The runs are on a remote server.
        if engine.name != "embedded":
            return False
        # The runs are in SQLite, so they cannot really join. But a test client, which has `pending_starts`, can follow
        # a transaction for which Django calls no ``on_commit``.
        if engine.store.path is not None:
            return is_manual and engine.store.pending_starts is not None
        from osprotocol._postgres.caller.transaction import can_store_on

        # `can_store_on` checks that the connection leads to the database of the runs.
        can_join_by_settings = _can_join_by_engine.setdefault(engine, {})
        if settings_key not in can_join_by_settings:
            can_join_by_settings[settings_key] = await can_store_on(
                connection, engine.store.address.schema, engine.readers
            )
        return can_join_by_settings[settings_key]

    return starts.route.call(can_join)


def _needs_ordinary_start(starts: StartBatch) -> bool:
    """Return whether the options or inputs of the runs rule out writing them on the caller's connection."""
    if starts.options.has_functions:
        return True
    if any(len(run._data) > limits.PAYLOAD_BYTES for run in starts.runs):
        return True
    limit = starts.options.limit or starts.runs[0].workflow.options.limit
    # A joined `start_many` is split into single starts, so a full limit could not treat its runs as a whole.
    return starts.is_many and limit is not None and limit.when_full != "wait"


def _needs_manual_commit(connection: Any) -> bool:
    """Return whether the application must call ``commit()`` itself, because autocommit is off outside ``atomic()``.

    The end of an ``atomic()`` block then commits nothing, and calls no ``on_commit`` callbacks.
    """
    if connection.in_atomic_block:
        # Inside a block, autocommit is always off, and `commit_on_exit` says whether it was on before the block.
        return not connection.commit_on_exit
    return not _is_autocommit(connection)


def _is_autocommit(connection: Any) -> bool:
    """Return whether a connection is in autocommit mode. Unlike Django's `get_autocommit`, this does not connect."""
    return bool(connection.settings_dict["AUTOCOMMIT"] if connection.connection is None else connection.autocommit)


def _store_in_transaction(starts: StartBatch, connection: Any) -> Handles:
    """Write the runs on a Django connection, as part of its current transaction."""
    if starts.options.idempotency_key is not None and connection.alias not in _joined_aliases:
        _joined_aliases.append(connection.alias)
    joined = starts.with_options(connection=connection)
    # The runs of `start_many` are written one by one, so a block makes sure that all or none are stored.
    with transaction.atomic(connection.alias) if starts.is_many else nullcontext():
        return [handle for single in _split_starts(joined) for handle in single.store()]


def _split_starts(starts: StartBatch) -> list[StartBatch]:
    """Split the starts of `start_many` into single starts, with the idempotency keys ``KEY/0``, ``KEY/1`` and so on."""
    if not starts.is_many:
        return [starts]
    key = starts.options.idempotency_key
    singles = [replace(starts, runs=[run], is_many=False) for run in starts.runs]
    if key is None:
        return singles
    return [single.with_options(idempotency_key=f"{key}/{number}") for number, single in enumerate(singles)]


# ---------------------------------------------------------------------------------- after the commit


def _store_after_commit(starts: StartBatch, in_atomic: list[Any]) -> Handles:
    """Return handles at once, and store the runs when all connections in `in_atomic` have committed.

    The handles need their ids before the runs exist. An idempotency key determines the id of its run on every engine
    and server, so a start without a key gets a random key.
    """
    workflow = starts.runs[0].workflow
    callers_key = starts.options.idempotency_key
    for open_connection in in_atomic:
        if not _may_call_on_commit(open_connection):
            raise transaction.TransactionManagementError(
                f"a run of {workflow.name!r} would never start: it must wait for on_commit, which Django does not call "
                f"for the database {open_connection.alias!r} with AUTOCOMMIT off; start it after transaction.commit()"
            )
    batch_key = callers_key or starts.route.call(lambda client: _new_key(engine_of(client)))
    idempotency_keys = (
        [f"{batch_key}/{number}" for number in range(len(starts.runs))] if starts.is_many else [batch_key]
    )
    ids = [derived_id(workflow.name, idempotency_key) for idempotency_key in idempotency_keys]
    ids_to_look_up = None if callers_key is None else ids
    all_exist = starts.route.call(lambda client: _validate_start(client, starts, ids_to_look_up))
    if all_exist:
        # The caller's key has already started these runs, so this returns them, or raises if their input differs.
        return starts.store()
    input_by_id = {run_id: run._data for run_id, run in zip(ids, starts.runs, strict=True)}
    if callers_key is not None:
        _check_deferred_keys(in_atomic[0], workflow, idempotency_keys, input_by_id)
    handles: Handles = [BlockingExecution(starts.route, run_id, workflow) for run_id in ids]
    deferred = _DeferredStarts(
        starts.with_options(idempotency_key=batch_key),
        handles,
        {open_connection.alias for open_connection in in_atomic},
        input_by_id,
    )
    for connection in in_atomic:
        _register_on_commit(connection, AfterCommit(deferred, connection.alias))
    return handles


def _may_call_on_commit(connection: Any) -> bool:
    """Return whether Django can be expected to call the ``on_commit`` callbacks of a connection's open blocks."""
    # If autocommit was only turned off for a while, Django calls them when it is turned on again.
    return bool(connection.commit_on_exit or connection.settings_dict["AUTOCOMMIT"] or _is_in_test(connection))


def _register_on_commit(connection: Any, callback: AfterCommit) -> None:
    """Register a callback like ``on_commit``, but so that it runs exactly if the transaction's rows are committed.

    There are two differences. The callback goes ahead of the application's own callbacks, because Django skips the
    remaining callbacks when one raises. And a rollback to a savepoint from ``transaction.savepoint()`` removes it too.

    Outside of tests, the list then has the callbacks of the starts, one `_HeldInterrupt`, and the application's
    callbacks, in this order.
    """
    # Let Django build the entry, and then take it out to insert it elsewhere with other savepoint ids.
    connection.on_commit(callback)
    entries = connection.run_on_commit
    _, *callback_and_robust = entries.pop()
    # In a test, append the entry, because Django's `captureOnCommitCallbacks` needs the earlier entries to keep their
    # indexes.
    index = len(entries)
    if not _is_in_test(connection):
        # Find the first entry that is not the callback of a start. The list is sorted by this key, with False first.
        index = bisect_left(entries, True, key=lambda entry: not isinstance(entry[1], AfterCommit))
        if index == len(entries) or not isinstance(entries[index][1], _HeldInterrupt):
            # The entry has no savepoint ids, so no rollback to a savepoint removes it. It is not robust, so Django lets
            # its interrupt propagate.
            entries.insert(index, (set(), _HeldInterrupt(), False))
        callback.held = entries[index][1]
    entries.insert(index, (_EarlierSavepoints(connection), *callback_and_robust))


class _HeldInterrupt:
    """The ``on_commit`` callback that follows those of the starts, and raises an interrupt that occurred during them.

    Raising the interrupt earlier would make Django skip the remaining starts.
    """

    error: BaseException | None = None

    def __call__(self) -> None:
        if self.error is not None:
            raise self.error


class _EarlierSavepoints:
    """The set of all savepoints that a connection has made before a callback was registered.

    It stands in for the savepoint ids of the callback's entry in `run_on_commit`. Django's own set has only the
    savepoints of ``atomic()`` blocks, and not those of ``transaction.savepoint()``.
    """

    def __init__(self, connection: Any) -> None:
        self._connection = connection
        self._of_blocks = set(connection.savepoint_ids)
        self._count: int = connection.savepoint_state

    def __contains__(self, savepoint: str) -> bool:
        # Django names a savepoint "s<thread>_x<number>", and takes the number from the counter `savepoint_state`.
        number = savepoint.rpartition("_x")[2]
        # `clean_savepoints()` resets the counter. If it is lower than it was, the numbers no longer show the order.
        is_earlier = number.isdigit() and int(number) <= self._count <= self._connection.savepoint_state
        return is_earlier or savepoint in self._of_blocks


def _check_deferred_keys(connection: Any, workflow: Any, keys: list[str], input_by_id: dict[str, bytes]) -> None:
    """Raise `IdempotencyConflictError` if a deferred start of this transaction has the same key but another input."""
    for _, callback, _ in connection.run_on_commit:
        if not isinstance(callback, AfterCommit) or callback.input_by_id.keys().isdisjoint(input_by_id):
            continue
        for (run_id, new_input), key in zip(input_by_id.items(), keys, strict=True):
            earlier_input = callback.input_by_id.get(run_id)
            if earlier_input is None or earlier_input == new_input:
                continue
            # Different bytes can still mean the same arguments.
            if not workflow.parameters.is_same(earlier_input, digest_of_input(earlier_input), new_input):
                # The empty `problem` selects the message "already used with another input".
                raise IdempotencyConflictError(run_id, workflow.name, key, "")


async def _new_key(engine: Any) -> str:
    """Return a random idempotency key for a deferred start, from the engine's source of ids if it is embedded."""
    return f"commit-{engine.ids.secret()[:26] if engine.name == 'embedded' else random_uuid()}"


async def _validate_start(client: Client, starts: StartBatch, ids: list[str] | None) -> bool:
    """Validate a deferred start now, raising what it would otherwise raise only after the commit.

    Returns whether runs with all of `ids` exist already. `ids` is None if the key is random, and the result is then
    False.
    """
    engine: Any = engine_of(client)
    inputs = [run._data for run in starts.runs]
    await engine.check_start(starts.runs[0].workflow, inputs, starts.options, is_many=starts.is_many)
    if ids is None:
        return False
    try:
        for run_id in ids:
            await engine.get(run_id)
    except RunNotFoundError:
        return False
    return True


class _DeferredStarts:
    """The runs of one deferred start, which wait until one or more databases have committed.

    Only the `AfterCommit` callbacks refer to this object, so after a rollback Django drops it with them.

    Args:
        starts: the runs to store, with an idempotency key.
        handles: the handles that the caller already has, which are updated once the runs are stored.
        aliases: the databases that have yet to commit.
        input_by_id: the encoded input of each run, for `_check_deferred_keys`.
    """

    def __init__(self, starts: StartBatch, handles: Handles, aliases: set[str], input_by_id: dict[str, bytes]) -> None:
        self.input_by_id = input_by_id
        self._starts = starts
        self._handles = handles
        self._uncommitted_aliases = aliases
        self._is_settled = False
        # The caller's context variables say who starts the runs, so keep them for the commit.
        self._context = copy_context()

    def on_commit(self, alias: str) -> None:
        """Record the commit of a database, and store the runs if it was the last. Only an interrupt is raised."""
        self._uncommitted_aliases.discard(alias)
        if self._uncommitted_aliases or self._is_settled:
            return
        try:
            stored = self._context.run(self._starts.store)
        except Exception as error:
            if is_from_signal_handler(error):
                raise
            self.fail(error)
        else:
            for handle, stored_handle in zip(self._handles, stored, strict=True):
                # The id can change, because ``when_full="join"`` may have selected an existing run.
                handle._id = stored_handle.id
                handle._is_committed = True
            self._is_settled = True

    def fail(self, error: Exception) -> None:
        """Log that the runs were not stored, and make their handles raise the error."""
        self._is_settled = True
        name = self._starts.runs[0].workflow.name
        ids = ", ".join(handle.id for handle in self._handles[:5])
        _log.error("the transaction is committed, but run %s of workflow %r was not started", ids, name, exc_info=error)
        for handle in self._handles:
            handle._error = error


class AfterCommit:
    """The ``on_commit`` callback of a deferred start, for one database. A second call has no effect.

    It raises nothing, because Django would then skip the later callbacks, including the other starts of the
    transaction. The only exception is an interrupt while `held` is None.

    `AtomicTransaction` in `_test_transactions.py` extends the class, and has only `input_by_id`.

    Attributes:
        waiting: the runs to store.
        input_by_id: the encoded input of each run, by run id.
        held: the later callback that raises an interrupt in place of this one. It is None in a test's transaction,
            where the interrupt is raised at once.
    """

    def __init__(self, waiting: _DeferredStarts, alias: str) -> None:
        self.waiting = waiting
        self.input_by_id = waiting.input_by_id
        self.held: _HeldInterrupt | None = None
        self._alias = alias

    def __call__(self) -> None:
        """Store the runs, unless they wait for another database too."""
        try:
            self.waiting.on_commit(self._alias)
        except BaseException as interrupt:
            try:
                # The application's rows are committed, so try again despite the interrupt. The idempotency keys prevent
                # duplicate runs.
                self.waiting.on_commit(self._alias)
            except Exception as error:  # noqa: BLE001 - it is logged, and the handles raise it
                self.waiting.fail(error)
                if type(error) is type(interrupt):
                    return  # The same error occurred twice, so it came from the start itself and was not an interrupt.
            if self.held is None:
                raise
            self.held.error = interrupt
