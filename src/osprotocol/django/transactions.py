"""Starts of the blocking client that honour ``atomic()``: they join the transaction, or wait for its commit."""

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
from osprotocol._blocking.starts import Handles, Starts
from osprotocol._client.engine_access import engine_of
from osprotocol._definition.parameters import digest_of_input
from osprotocol._foundation import limits
from osprotocol._foundation.ids import derived_id, random_uuid
from osprotocol._runtime.django_connections import open_blocks
from osprotocol._tracing.error_log import is_interrupt
from osprotocol.client import Client
from osprotocol.django.isolation import keep_tests_away
from osprotocol.errors import IdempotencyConflictError, RunNotFoundError

_log = logging.getLogger("osprotocol")
_can_join: WeakKeyDictionary[Any, dict[tuple[str, ...], bool]] = WeakKeyDictionary()
"""By engine, and by the settings of a connection."""
_joined_aliases: list[str] = []
"""The databases in whose transactions this process has started runs with keys."""


def activate() -> None:
    """Make the blocking client honour Django's transactions and tests. Call it once ``OSP_URL`` is set."""
    all_starts.store = _store
    routes.is_in_sqlite_transaction = _is_in_sqlite_transaction
    keep_tests_away()


def _is_in_test(connection: Any) -> bool:
    return bool(open_blocks(connection) != connection.atomic_blocks)


def _is_in_sqlite_transaction() -> bool:
    return any(one.vendor == "sqlite" and one.in_atomic_block for one in connections.all(initialized_only=True))


def _store(starts: Starts) -> Handles:
    given: Any = starts.options.connection
    if given is None:
        atomic = candidates = [one for one in connections.all(initialized_only=True) if open_blocks(one)]
        if not atomic and starts.options.idempotency_key is not None and asyncio._get_running_loop() is None:
            # Another thread's transaction may hold this key, and the writer that all share must not wait for it.
            candidates = [one for one in map(connections.__getitem__, _joined_aliases[:1]) if _commits_at_once(one)]
    elif isinstance(given, ConnectionProxy | BaseDatabaseWrapper):
        chosen = connections[given.alias] if isinstance(given, ConnectionProxy) else given
        starts, candidates = starts.with_options(connection=None), [chosen]
        atomic = candidates if open_blocks(chosen) else []
    else:
        return starts.store()
    if len(candidates) == 1 and _joins(starts, candidates[0]):
        return _store_within(starts, candidates[0])
    return _store_after(starts, atomic) if atomic else starts.store()


# -------------------------------------------------------------------------------- in the transaction


def _joins(starts: Starts, connection: Any) -> bool:
    """Return whether the runs can be stored on a connection, with the same effect as elsewhere."""
    limit = starts.options.limit or starts.runs[0].workflow.options.limit
    if (
        connection.vendor != "postgresql"
        or _is_in_test(connection)
        or starts.options.has_functions
        or any(len(run._data) > limits.PAYLOAD_BYTES for run in starts.runs)
        or (starts.is_many and limit is not None and limit.when_full != "wait")
    ):
        return False
    place = tuple(str(connection.settings_dict.get(name)) for name in ("HOST", "PORT", "NAME", "USER", "OPTIONS"))
    is_manual = _is_committed_by_hand(connection)

    async def ask(client: Client) -> bool:
        engine: Any = engine_of(client)
        if engine.name != "embedded":
            return False
        if engine.store.path is not None:  # a test client can follow a transaction that has no ``on_commit``
            return is_manual and engine.store.pending_starts is not None
        from osprotocol._postgres.caller.transaction import can_store_on

        known = _can_join.setdefault(engine, {})
        if place not in known:
            known[place] = await can_store_on(connection, engine.store.address.schema, engine.readers)
        return known[place]

    return starts.route.call(ask)


def _is_committed_by_hand(connection: Any) -> bool:
    """Return whether a connection has autocommit off outside of ``atomic()``, so that Django calls no ``on_commit``."""
    return not (connection.commit_on_exit if connection.in_atomic_block else _commits_at_once(connection))


def _commits_at_once(connection: Any) -> bool:
    return bool(connection.settings_dict["AUTOCOMMIT"] if connection.connection is None else connection.autocommit)


def _store_within(starts: Starts, connection: Any) -> Handles:
    if starts.options.idempotency_key is not None and connection.alias not in _joined_aliases:
        _joined_aliases.append(connection.alias)
    joined = starts.with_options(connection=connection)
    with transaction.atomic(connection.alias) if starts.is_many else nullcontext():  # all of them or none
        return [handle for one in _singly(joined) for handle in one.store()]


def _singly(starts: Starts) -> list[Starts]:
    """Split the starts of `start_many` into single ones, each with its key."""
    if not starts.is_many:
        return [starts]
    key = starts.options.idempotency_key
    singles = [replace(starts, runs=[run], is_many=False) for run in starts.runs]
    return singles if key is None else [one.with_options(idempotency_key=f"{key}/{n}") for n, one in enumerate(singles)]


# ---------------------------------------------------------------------------------- after the commit


def _store_after(starts: Starts, atomic: list[Any]) -> Handles:
    """Return handles now, and store the runs when all these connections have committed.

    A key determines the id of its run on every engine and server, so a start without a key gets a random one.
    """
    workflow, given_key = starts.runs[0].workflow, starts.options.idempotency_key
    for one in atomic:
        if not (one.commit_on_exit or one.settings_dict["AUTOCOMMIT"] or _is_in_test(one)):
            raise transaction.TransactionManagementError(
                f"a run of {workflow.name!r} would never start: it must wait for on_commit, which Django does not call "
                f"for the database {one.alias!r} with AUTOCOMMIT off; start it after transaction.commit()"
            )
    key = given_key or starts.route.call(lambda client: _new_key(engine_of(client)))
    keys = [f"{key}/{number}" for number in range(len(starts.runs))] if starts.is_many else [key]
    ids = [derived_id(workflow.name, one) for one in keys]
    if starts.route.call(lambda client: _check(client, starts, None if given_key is None else ids)):
        return starts.store()  # this starts nothing, and reports another input at once
    input_by_id = {run_id: run._data for run_id, run in zip(ids, starts.runs, strict=True)}
    if given_key is not None:
        _check_waiting(atomic[0], workflow, keys, input_by_id)
    handles: Handles = [BlockingExecution(starts.route, run_id, workflow) for run_id in ids]
    waiting = _Waiting(starts.with_options(idempotency_key=key), handles, {one.alias for one in atomic}, input_by_id)
    for connection in atomic:
        _register(connection, AfterCommit(waiting, connection.alias))
    return handles


def _register(connection: Any, callback: AfterCommit) -> None:
    """Do as ``on_commit``, but share the fate of the rows in two more cases.

    The callback goes ahead of the application's own, since one that raises makes Django skip the later ones. And the
    rollback to a savepoint of ``transaction.savepoint()`` removes it too.
    """
    connection.on_commit(callback)
    hooks = connection.run_on_commit
    _, *hook = hooks.pop()
    place = len(hooks)  # `captureOnCommitCallbacks` needs the earlier ones to keep their places
    if not _is_in_test(connection):
        place = bisect_left(hooks, True, key=lambda one: not isinstance(one[1], AfterCommit))
        if place == len(hooks) or not isinstance(hooks[place][1], _HeldInterrupt):
            hooks.insert(place, (set(), _HeldInterrupt(), False))
        callback.held = hooks[place][1]
    hooks.insert(place, (_EarlierSavepoints(connection), *hook))


class _HeldInterrupt:
    """The callback after the starts of a transaction. It raises what a signal handler has raised during them."""

    error: BaseException | None = None

    def __call__(self) -> None:
        if self.error is not None:
            raise self.error


class _EarlierSavepoints:
    """The ids of all savepoints that a connection has made so far. Django lists only those of ``atomic()``."""

    def __init__(self, connection: Any) -> None:
        self._connection = connection
        self._of_blocks = set(connection.savepoint_ids)
        self._count: int = connection.savepoint_state

    def __contains__(self, savepoint: str) -> bool:
        number = savepoint.rpartition("_x")[2]
        # The count is lower after `clean_savepoints()`, and the numbers then say nothing.
        is_earlier = number.isdigit() and int(number) <= self._count <= self._connection.savepoint_state
        return is_earlier or savepoint in self._of_blocks


def _check_waiting(connection: Any, workflow: Any, keys: list[str], input_by_id: dict[str, bytes]) -> None:
    """Reject a key that an earlier start of this transaction has with another input."""
    for _, callback, _ in connection.run_on_commit:
        if isinstance(callback, AfterCommit) and not callback.input_by_id.keys().isdisjoint(input_by_id):
            for (run_id, data), key in zip(input_by_id.items(), keys, strict=True):
                first = callback.input_by_id.get(run_id, data)
                if first != data and not workflow.parameters.is_same(first, digest_of_input(first), data):
                    raise IdempotencyConflictError(run_id, workflow.name, key, "")


async def _new_key(engine: Any) -> str:
    return f"commit-{engine.ids.secret()[:26] if engine.name == 'embedded' else random_uuid()}"


async def _check(client: Client, starts: Starts, ids: list[str] | None) -> bool:
    """Raise now what the start would raise after the commit. Return whether runs with all these ids exist."""
    engine: Any = engine_of(client)
    inputs = [run._data for run in starts.runs]
    await engine.check_start(starts.runs[0].workflow, inputs, starts.options, is_many=starts.is_many)
    try:
        for run_id in ids or ():
            await engine.get(run_id)
    except RunNotFoundError:
        return False
    return ids is not None


class _Waiting:
    """Starts that wait for the commits of some databases. After a rollback, Django forgets them."""

    def __init__(self, starts: Starts, handles: Handles, aliases: set[str], input_by_id: dict[str, bytes]) -> None:
        self.input_by_id = input_by_id
        self._starts = starts
        self._handles = handles
        self._aliases = aliases
        self._is_settled = False
        self._variables = copy_context()  # they say who starts the runs

    def on_commit(self, alias: str) -> None:
        self._aliases.discard(alias)
        if self._aliases or self._is_settled:
            return
        try:
            stored = self._variables.run(self._starts.store)
        except Exception as error:
            if is_interrupt(error):
                raise
            self.fail(error)
        else:
            for handle, found in zip(self._handles, stored, strict=True):
                handle._id, handle._is_committed = found.id, True  # ``when_full="join"`` may have found another run
            self._is_settled = True

    def fail(self, error: Exception) -> None:
        """Log that the runs are not stored, and let their handles raise the error."""
        self._is_settled = True
        name, ids = self._starts.runs[0].workflow.name, ", ".join(handle.id for handle in self._handles[:5])
        _log.error("the transaction is committed, but run %s of workflow %r was not started", ids, name, exc_info=error)
        for handle in self._handles:
            handle._error = error


class AfterCommit:
    """The callback that Django gets. A second call has no effect.

    It raises nothing, or Django would skip the later callbacks, and with them the other starts of the transaction.

    Attributes:
        held: takes the exception of a signal handler. None in a test's transaction, where that is raised at once.
    """

    def __init__(self, waiting: _Waiting, alias: str) -> None:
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
                self.waiting.on_commit(self._alias)  # the rows are committed, and the keys prevent second runs
            except Exception as error:  # noqa: BLE001 - it is logged, and the handles raise it
                self.waiting.fail(error)
                if type(error) is type(interrupt):
                    return  # the start itself fails that way
            if self.held is None:
                raise
            self.held.error = interrupt
