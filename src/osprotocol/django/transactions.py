"""Makes the starts of the blocking client follow Django's ``atomic()`` blocks.

A run that is started in a transaction must exist only if that transaction commits. `activate` routes every start
through `_store`, which chooses one of three ways:

- Joined: if the runs are in the same PostgreSQL database, they are written in the transaction itself.
- Deferred: otherwise the caller gets handles at once, and an ``on_commit`` callback stores the runs.
- Immediate: outside a transaction, the runs are stored at once.

The code relies on Django's list `connection.run_on_commit`, whose entries are ``(savepoint ids, callback, robust)``. A
rollback to a savepoint removes the entries whose ids contain that savepoint. An interrupt is an exception that a signal
handler raises, such as `KeyboardInterrupt`.
"""

from __future__ import annotations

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
    return any(
        connection.vendor == "sqlite" and connection.in_atomic_block
        for connection in connections.all(initialized_only=True)
    )


def _store(starts: StartBatch) -> Handles:
    """Store the runs of one call as a joined, deferred or immediate start, and return their handles."""
    # `in_atomic` has the connections whose commit a deferred start must wait for, and `candidates` those on which the
    # runs might be written. A start can join only if there is exactly one candidate.
    requested: Any = starts.options.connection
    if requested is None:
        in_atomic = candidates = [
            connection for connection in connections.all(initialized_only=True) if open_blocks(connection)
        ]
        if not in_atomic and starts.options.idempotency_key is not None and asyncio._get_running_loop() is None:
            # Another thread's open transaction may have stored a run with this key, and this start would then wait for
            # it. Write on this thread's own Django connection, so that the writer which all threads share is not
            # blocked.
            candidates = [
                connection
                for connection in map(connections.__getitem__, _joined_aliases[:1])
                if _is_autocommit(connection)
            ]
    elif isinstance(requested, ConnectionProxy | BaseDatabaseWrapper):
        chosen = connections[requested.alias] if isinstance(requested, ConnectionProxy) else requested
        starts, candidates = starts.with_options(connection=None), [chosen]
        in_atomic = candidates if open_blocks(chosen) else []
    else:
        # The connection is not Django's, but that of psycopg or SQLAlchemy, for example. The engine handles it.
        return starts.store()
    if len(candidates) == 1 and _can_join_transaction(starts, candidates[0]):
        return _store_in_transaction(starts, candidates[0])
    return _store_after_commit(starts, in_atomic) if in_atomic else starts.store()


# -------------------------------------------------------------------------------- in the transaction


def _can_join_transaction(starts: StartBatch, connection: Any) -> bool:
    """Return whether the runs can be written on a Django connection, with the same effect as an ordinary start."""
    limit = starts.options.limit or starts.runs[0].workflow.options.limit
    if (
        connection.vendor != "postgresql"
        or _is_in_test(connection)
        or starts.options.has_functions
        or any(len(run._data) > limits.PAYLOAD_BYTES for run in starts.runs)
        or (starts.is_many and limit is not None and limit.when_full != "wait")
    ):
        return False
    settings_key = tuple(
        str(connection.settings_dict.get(name)) for name in ("HOST", "PORT", "NAME", "USER", "OPTIONS")
    )
    is_manual = _needs_manual_commit(connection)

    async def ask(client: Client) -> bool:
        engine: Any = engine_of(client)
        if engine.name != "embedded":
            return False
        # The runs are in SQLite, so they cannot really join. But a test client, which has `pending_starts`, can follow
        # a transaction for which Django calls no ``on_commit``.
        if engine.store.path is not None:
            return is_manual and engine.store.pending_starts is not None
        from osprotocol._postgres.caller.transaction import can_store_on

        can_join_by_settings = _can_join_by_engine.setdefault(engine, {})
        if settings_key not in can_join_by_settings:
            can_join_by_settings[settings_key] = await can_store_on(
                connection, engine.store.address.schema, engine.readers
            )
        return can_join_by_settings[settings_key]

    return starts.route.call(ask)


def _needs_manual_commit(connection: Any) -> bool:
    """Return whether the application must call ``commit()`` itself, because autocommit is off outside ``atomic()``.

    The end of an ``atomic()`` block then commits nothing, and calls no ``on_commit`` callbacks.
    """
    # Inside a block, autocommit is always off, and `commit_on_exit` says whether it was on before the block.
    return not (connection.commit_on_exit if connection.in_atomic_block else _is_autocommit(connection))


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
    return (
        singles
        if key is None
        else [single.with_options(idempotency_key=f"{key}/{number}") for number, single in enumerate(singles)]
    )


# ---------------------------------------------------------------------------------- after the commit


def _store_after_commit(starts: StartBatch, in_atomic: list[Any]) -> Handles:
    """Return handles at once, and store the runs when all connections in `in_atomic` have committed.

    The handles need their ids before the runs exist. An idempotency key determines the id of its run on every engine
    and server, so a start without a key gets a random key.
    """
    workflow, given_key = starts.runs[0].workflow, starts.options.idempotency_key
    for open_connection in in_atomic:
        if not (
            open_connection.commit_on_exit
            or open_connection.settings_dict["AUTOCOMMIT"]
            or _is_in_test(open_connection)
        ):
            raise transaction.TransactionManagementError(
                f"a run of {workflow.name!r} would never start: it must wait for on_commit, which Django does not call "
                f"for the database {open_connection.alias!r} with AUTOCOMMIT off; start it after transaction.commit()"
            )
    key = given_key or starts.route.call(lambda client: _new_key(engine_of(client)))
    keys = [f"{key}/{number}" for number in range(len(starts.runs))] if starts.is_many else [key]
    ids = [derived_id(workflow.name, run_key) for run_key in keys]
    if starts.route.call(lambda client: _validate_start(client, starts, None if given_key is None else ids)):
        # All runs exist already, so this starts nothing. It raises at once if their input differs.
        return starts.store()
    input_by_id = {run_id: run._data for run_id, run in zip(ids, starts.runs, strict=True)}
    if given_key is not None:
        _check_deferred_keys(in_atomic[0], workflow, keys, input_by_id)
    handles: Handles = [BlockingExecution(starts.route, run_id, workflow) for run_id in ids]
    waiting = _DeferredStarts(
        starts.with_options(idempotency_key=key),
        handles,
        {open_connection.alias for open_connection in in_atomic},
        input_by_id,
    )
    for connection in in_atomic:
        _register_on_commit(connection, AfterCommit(waiting, connection.alias))
    return handles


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
        # Find the first entry that is not the callback of a start.
        index = bisect_left(entries, True, key=lambda entry: not isinstance(entry[1], AfterCommit))
        if index == len(entries) or not isinstance(entries[index][1], _HeldInterrupt):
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
        if isinstance(callback, AfterCommit) and not callback.input_by_id.keys().isdisjoint(input_by_id):
            for (run_id, new_input), key in zip(input_by_id.items(), keys, strict=True):
                earlier_input = callback.input_by_id.get(run_id, new_input)
                if earlier_input != new_input and not workflow.parameters.is_same(
                    earlier_input, digest_of_input(earlier_input), new_input
                ):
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
    try:
        for run_id in ids or ():
            await engine.get(run_id)
    except RunNotFoundError:
        return False
    return ids is not None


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
                handle._id, handle._is_committed = stored_handle.id, True
            self._is_settled = True

    def fail(self, error: Exception) -> None:
        """Log that the runs were not stored, and make their handles raise the error."""
        self._is_settled = True
        name, ids = self._starts.runs[0].workflow.name, ", ".join(handle.id for handle in self._handles[:5])
        _log.error("the transaction is committed, but run %s of workflow %r was not started", ids, name, exc_info=error)
        for handle in self._handles:
            handle._error = error


class AfterCommit:
    """The ``on_commit`` callback of a deferred start, for one database. A second call has no effect.

    It raises nothing, because Django would then skip the later callbacks, including the other starts of the
    transaction.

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
