"""Decides which stored messages a run can receive, and when a message can be deleted.

A message is sent to a name and a *key*, such as an order number. A message for one particular run has that run's
`RunState.key_root_id` as its key, which is a run id. A retry of failed work keeps the key of its *source* (the run
that it was made from), and a fork gets its own. A message is stored with the id of the newest journal row at that time.
Journal ids are global, and their order survives changes of the clock. A run and all its retries and forks share a
`RunState.seed`, by which the queries find them. (`RunState.key` is unrelated: it is the number of a run's row.)

A run's *scope* is the set of messages that it can receive: those sent since its work began. For a retry, a fork or a
child, that is when the first run of the chain or the parent began. A fork can also receive the messages that were sent
to its source before the fork. The *watermark* is the earliest start of a scope among the runs that can still execute or
be retried, so no run can receive a message from before it.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable
from typing import Any, Literal, NamedTuple

from osprotocol._foundation.clock import US_PER_S
from osprotocol._lifecycle.state import RunState
from osprotocol._store.large_values import delete_unused_values, release_values_of
from osprotocol._store.queries import ALL_ROWS, scalar
from osprotocol._store.reader import Reader
from osprotocol._store.reader_pool import ReaderPool
from osprotocol._store.rows import run_of_row
from osprotocol._store.transaction import Transaction
from osprotocol._store.writer import Writer
from osprotocol._values.json import decode, encode

MIN_RETENTION_US = 7 * 86_400 * US_PER_S
"""A message is kept at least this long."""
_RECHECK_US = 3_600 * US_PER_S
"""Computing the watermark reads every run that can still execute, so it is done at most this often."""
_WATERMARK_SETTING = "message-horizon"
"""The name of the setting that has the watermark and the instant when it was computed. Its stored spelling says
"horizon"."""
_SCOPE_FIELD = "messages"
"""The field in `RunState.origin` that stores the `MessageScope` of a retry or fork.

A retry that keeps its source's key gets the field at its start. Any other run gets it when its source is deleted.
"""


class BoundedKey(NamedTuple):
    """A message key under which a run receives only the messages that were sent before a point in the journal."""

    key: str
    until: int  # the journal id at which a fork switched to its own key; `ALL_ROWS` for no bound


class MessageScope(NamedTuple):
    """The messages that a run can receive.

    Attributes:
        since: the journal id at which the work began that the run continues or is part of.
        inherited: the keys of the runs that it was forked from, oldest first, each with the point of the fork.
    """

    since: int
    inherited: tuple[BoundedKey, ...] = ()

    def keys(self, state: RunState, key: str) -> tuple[BoundedKey, ...]:
        """Return the keys whose messages can answer a run's wait for `key`, each with its upper bound.

        The inherited keys apply only if the run waits for messages to itself.
        """
        inherited = self.inherited if key == state.key_root_id else ()
        return (*inherited, BoundedKey(key, ALL_ROWS))

    def to_stored(self) -> list[object]:
        """Return the scope as nested arrays, for the origin of a run."""
        return [self.since, [list(bounded) for bounded in self.inherited]]


class _ReaderAdapter(NamedTuple):
    """Adapts a reader to the methods of `Transaction` that finding a scope needs."""

    rows: Callable[..., list[tuple[Any, ...]]]
    find: Callable[[str], RunState | None]
    state: Callable[[int], RunState]


def scope_of(transaction: Transaction | _ReaderAdapter, state: RunState) -> MessageScope:
    """Return the scope of a stored run."""
    return _ScopeFinder().of(transaction, state)


def origin_fields(transaction: Transaction, source: RunState) -> dict[str, object]:
    """Return the fields to add to the origin of a retry that keeps the key of its source, and so has the same scope.

    With the scope stored there, nothing has to follow a chain of retries back to its first run.
    """
    return {_SCOPE_FIELD: scope_of(transaction, source).to_stored()}


class _ScopeFinder:
    """Finds and caches scopes, so that a chain of retries and forks is read only once for all its runs."""

    def __init__(self) -> None:
        self._scope_by_key: dict[int, MessageScope] = {}

    def of(self, transaction: Transaction | _ReaderAdapter, state: RunState) -> MessageScope:
        """Return the scope of a stored run."""
        # Walk back through the sources until a scope is known, and collect each (successor, source) on the way.
        successors = list[tuple[RunState, RunState]]()
        run = state
        while isinstance(scope_or_source := self._scope_or_source(transaction, run), RunState):
            successors.append((run, scope_or_source))
            run = scope_or_source
        scope = self._scope_by_key[run.key] = scope_or_source
        # Then walk forward again. Each successor with a key of its own inherits the key of its source.
        for successor, source in reversed(successors):
            if source.key_root_id != successor.key_root_id:
                fork = BoundedKey(source.key_root_id, _first_journal_id(transaction, successor))
                scope = MessageScope(scope.since, (*scope.inherited, fork))
            self._scope_by_key[successor.key] = scope
        return scope

    def _scope_or_source(self, transaction: Transaction | _ReaderAdapter, run: RunState) -> MessageScope | RunState:
        """Return a run's scope, or the run's source if the scope has to be derived from the source's."""
        if run.key in self._scope_by_key:
            return self._scope_by_key[run.key]
        if run.origin is None:
            return self._of_first(transaction, run, run.parent)
        origin = _origin(transaction, run)
        if _SCOPE_FIELD in origin:
            since, inherited = origin[_SCOPE_FIELD]
            return MessageScope(since, tuple(map(BoundedKey._make, inherited)))
        if (source := transaction.find(origin["runId"])) is not None:
            return source
        # An earlier release has deleted the source without storing the scope, so fall back to the chain's first run.
        first = transaction.find(run.seed) or run
        return self._of_first(transaction, first, run.parent or first.parent)

    def _of_first(self, transaction: Transaction | _ReaderAdapter, first: RunState, parent: int | None) -> MessageScope:
        """Return the scope that begins with the first run of a chain, or for a child with its parent's scope."""
        if parent is None:
            return MessageScope(_first_journal_id(transaction, first))
        return MessageScope(self.of(transaction, transaction.state(parent)).since)


def _origin(transaction: Transaction | _ReaderAdapter, state: RunState) -> dict[str, Any]:
    """Return the decoded origin of a retry or fork.

    It includes a scope that `store_successor_scopes` has added only to the run's row.
    """
    origin: dict[str, Any] = decode(state.origin)
    if _SCOPE_FIELD not in origin:
        origin = decode(scalar(transaction.rows("origin_of_run", state.key), state.origin))
    return origin


def _first_journal_id(transaction: Transaction | _ReaderAdapter, state: RunState) -> int:
    """Return the journal id of a run's first event, or the newest id if the run has not been written yet."""
    event: int = scalar(transaction.rows("first_event", state.key) or transaction.rows("last_event"))
    return event


def store_successor_scopes(transaction: Transaction, deleted: Collection[RunState]) -> None:
    """Store the scope of each retry or fork whose source is about to be deleted, while it can still be derived."""
    deleted_ids = {state.id for state in deleted}
    seeds = [(seed,) for seed in {state.seed for state in deleted if state.successor is not None}]
    transaction.prefetch("runs_from_seed", seeds)
    rows = [row for seed in seeds for row in transaction.rows("runs_from_seed", *seed)]
    remaining = ((key, decode(text)) for key, run_id, text in rows if run_id not in deleted_ids)
    origin_by_key = {
        key: origin for key, origin in remaining if origin["runId"] in deleted_ids and _SCOPE_FIELD not in origin
    }
    finder = _ScopeFinder()
    scopes = transaction.for_each(
        lambda item_transaction, key: finder.of(item_transaction, item_transaction.state(key)), list(origin_by_key)
    )
    for (key, origin), scope in zip(origin_by_key.items(), scopes, strict=True):
        transaction.execute("set_origin", key, encode({**origin, _SCOPE_FIELD: scope.to_stored()}))
    # The deleted runs may have held the watermark back, so have it computed again.
    transaction.execute("forget_setting", _WATERMARK_SETTING)


def erase_messages(transaction: Transaction, deleted: Collection[RunState]) -> None:
    """Erase the messages to runs that are about to be deleted, except those that a remaining retry or fork can receive.

    A *shared* message (one that was sent to a key, and not to a run) may be meant for other runs even if its key is the
    id of a deleted run. So it is erased only if a deleted run has consumed it.
    """
    message_keys = _message_keys_of(transaction, deleted)
    transaction.prefetch("messages_with_key", ((key,) for key in message_keys))
    rows_by_key = {key: rows for key in message_keys if (rows := transaction.rows("messages_with_key", key))}
    if not rows_by_key:
        return
    unreachable_keys = rows_by_key.keys() - _message_keys_of(transaction, _remaining_relatives(transaction, deleted))
    is_shared_by_message = {message: is_shared for key in unreachable_keys for message, is_shared in rows_by_key[key]}
    deleted_keys = {state.key for state in deleted}
    consumed = set[int]()
    if any(is_shared_by_message.values()):
        transaction.prefetch("taken_by", ((key,) for key in deleted_keys))
        consumed = {message for key in deleted_keys for message, _ in transaction.rows("taken_by", key)}
    messages = sorted(
        message for message, is_shared in is_shared_by_message.items() if not is_shared or message in consumed
    )
    if messages:
        transaction.execute_many("erase_message", [(message,) for message in messages])
        # A message holds its large values under its negated number.
        release_values_of(transaction, [-message for message in messages])


def _remaining_relatives(transaction: Transaction, deleted: Collection[RunState]) -> list[RunState]:
    """Return the originals, retries and forks of the deleted runs that are not being deleted themselves."""
    seeds = [(seed,) for seed in {state.seed for state in deleted}]
    transaction.prefetch("runs_from_or_of_seed", seeds)
    related = {key for seed in seeds for key in transaction.keys("runs_from_or_of_seed", *seed)}
    remaining = related - {state.key for state in deleted}
    transaction.preload(remaining)
    return list(map(transaction.state, remaining))


def _message_keys_of(transaction: Transaction, states: Iterable[RunState]) -> set[str]:
    """Return the message keys (run ids) under which the given runs receive messages, including inherited ones."""
    runs = list(states)
    scopes = transaction.for_each(_ScopeFinder().of, [run for run in runs if run.origin is not None])
    own_keys = {key for run in runs for key in (run.id, run.key_root_id)}
    return own_keys | {key for scope in scopes for key, _ in scope.inherited}


def delete_old_messages(transaction: Transaction) -> Literal["none", "some", "stale"]:
    """Delete a batch of the messages that are older than `MIN_RETENTION_US` and were sent before the watermark.

    Returns:
        ``some`` if messages were deleted, ``none`` if there were none to delete, or ``stale`` if the watermark is too
        old to use. Only one caller gets ``stale``, and that caller must call `renew_watermark`.
    """
    now = transaction.now
    oldest = transaction.rows("oldest_message")  # when it was sent
    if not oldest or scalar(oldest) >= now - MIN_RETENTION_US:
        return "none"
    stored = transaction.rows("find_setting", _WATERMARK_SETTING)
    watermark, computed_at = decode(scalar(stored)) if stored else (0, 0)
    if abs(now - computed_at) >= _RECHECK_US:  # The clock may also have been set back.
        # A fresh watermark of 0 deletes nothing, and keeps other callers from computing it at the same time.
        transaction.execute("put_setting", _WATERMARK_SETTING, encode([0, now]))
        return "stale"
    if not transaction.try_execute("forget_messages", min(now, computed_at) - MIN_RETENTION_US, watermark):
        return "none"
    delete_unused_values(transaction, {digest for (digest,) in transaction.rows("delete_uses_of_messages")})
    return "some"


async def renew_watermark(readers: ReaderPool, writer: Writer, now: int) -> None:
    """Compute and store the watermark, and then delete a batch of old messages.

    The computation is slow, so it runs in a reader, where it does not hold up commits.
    """
    watermark = await readers.read(_compute_watermark)

    def store(transaction: Transaction) -> None:
        transaction.execute("put_setting", _WATERMARK_SETTING, encode([watermark, now]))
        delete_old_messages(transaction)

    await writer.execute(store, force_sync=True)


def _compute_watermark(reader: Reader) -> int:
    """Return the earliest start of a scope among the runs that are unfinished, failed or cancelled."""
    runs = _ReaderAdapter(reader.query, reader.find, lambda key: run_of_row(reader.query("load_run", key)[0]))
    scopes = _ScopeFinder()
    return min((scopes.of(runs, runs.state(key)).since for (key,) in reader.rows("retryable_roots")), default=ALL_ROWS)
