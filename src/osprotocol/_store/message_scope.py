"""Decides which stored messages a run can receive, and when a message can be deleted.

A run's *scope* is the set of messages that it can receive: those sent since its work began. For a retry, a fork or a
child, that is when the first run of the chain or the parent began. A fork can also receive the messages that were sent
to its *source* (the run that it was made from) before the fork. The module has three jobs:

- `scope_of` finds a scope, for the delivery in `messages.py`.
- Before it deletes runs, `_engine/runs/retention.py` calls `store_successor_scopes`, and then `erase_messages`.
- `delete_old_messages` deletes those before the *watermark*: the earliest start of a scope among the runs that can
  still execute or be retried.

Terms:

- A *message key* is what a message is addressed to, such as an order number. For a message to one run, it is a run id,
  the run's `key_root_id`. A retry of failed work keeps that of its source, and a fork gets its own. A *run key*,
  `RunState.key`, is unrelated: it is the number of a run's row.
- A *journal id* is the global number of a journal row. A message is stored with the newest one, so that its order does
  not depend on the clock. As an upper bound, `ALL_ROWS` means none.
- A *successor* is a retry or fork. Its `origin` is JSON that names its source. All runs of a chain share a `seed`, the
  id of the first, by which the queries find them.
"""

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
        # The source was deleted and left no scope, so the chain's first run stands in.
        first = transaction.find(run.seed) or run
        return self._of_first(transaction, first, run.parent or first.parent)

    def _of_first(
        self, transaction: Transaction | _ReaderAdapter, first: RunState, parent_key: int | None
    ) -> MessageScope:
        """Return the scope that begins with the first run of a chain, or for a child with its parent's scope."""
        if parent_key is None:
            return MessageScope(_first_journal_id(transaction, first))
        return MessageScope(self.of(transaction, transaction.state(parent_key)).since)


def _origin(transaction: Transaction | _ReaderAdapter, state: RunState) -> dict[str, Any]:
    """Return the decoded origin of a retry or fork.

    It includes a scope that `store_successor_scopes` has added only to the run's row.
    """
    origin: dict[str, Any] = decode(state.origin)
    if _SCOPE_FIELD not in origin:
        # A cached state may lack that addition, so read the row. Without a row, the state's own origin stands.
        origin = decode(scalar(transaction.rows("origin_of_run", state.key), state.origin))
    return origin


def _first_journal_id(transaction: Transaction | _ReaderAdapter, state: RunState) -> int:
    """Return the journal id of a run's first event, or the newest id if the run has not been written yet."""
    journal_id: int = scalar(transaction.rows("first_event", state.key) or transaction.rows("last_event"))
    return journal_id


def store_successor_scopes(transaction: Transaction, deleted: Collection[RunState]) -> None:
    """Store the scope of each retry or fork whose source is about to be deleted, while it can still be derived."""
    deleted_ids = {state.id for state in deleted}
    seeds = [(seed,) for seed in {state.seed for state in deleted if state.successor is not None}]
    transaction.prefetch("runs_from_seed", seeds)
    rows = [row for seed in seeds for row in transaction.rows("runs_from_seed", *seed)]
    remaining = ((run_key, decode(text)) for run_key, run_id, text in rows if run_id not in deleted_ids)
    origin_by_run_key = {
        run_key: origin
        for run_key, origin in remaining
        if origin["runId"] in deleted_ids and _SCOPE_FIELD not in origin
    }
    finder = _ScopeFinder()
    scopes = transaction.for_each(
        lambda item_transaction, run_key: finder.of(item_transaction, item_transaction.state(run_key)),
        list(origin_by_run_key),
    )
    for (run_key, origin), scope in zip(origin_by_run_key.items(), scopes, strict=True):
        transaction.execute("set_origin", run_key, encode({**origin, _SCOPE_FIELD: scope.to_stored()}))
    # The deleted runs may have held the watermark back, so have it computed again.
    transaction.execute("forget_setting", _WATERMARK_SETTING)


def erase_messages(transaction: Transaction, deleted: Collection[RunState]) -> None:
    """Erase the messages to runs that are about to be deleted, except those that a remaining retry or fork can receive.

    A *shared* message (one that was sent to a key, and not to a run) may be meant for other runs even if its key is the
    id of a deleted run. So it is erased only if a deleted run has consumed it.
    """
    message_keys = _message_keys_of(transaction, deleted)
    transaction.prefetch("messages_with_key", ((key,) for key in message_keys))
    rows_by_message_key = {key: rows for key in message_keys if (rows := transaction.rows("messages_with_key", key))}
    if not rows_by_message_key:
        return
    # These are the message keys under which no remaining run receives messages.
    unreachable_keys = rows_by_message_key.keys() - _message_keys_of(
        transaction, _remaining_relatives(transaction, deleted)
    )
    is_shared_by_number = {
        number: is_shared for key in unreachable_keys for number, is_shared in rows_by_message_key[key]
    }
    deleted_run_keys = {state.key for state in deleted}
    consumed = set[int]()
    if any(is_shared_by_number.values()):
        transaction.prefetch("taken_by", ((key,) for key in deleted_run_keys))
        consumed = {number for key in deleted_run_keys for number, _ in transaction.rows("taken_by", key)}
    numbers = sorted(number for number, is_shared in is_shared_by_number.items() if not is_shared or number in consumed)
    if numbers:
        transaction.execute_many("erase_message", [(number,) for number in numbers])
        # The holder of a large value is a run's key or, to set it apart, a message's negated number.
        release_values_of(transaction, [-number for number in numbers])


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
    # A message must also have been old when the watermark was computed.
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
    # The query returns only the top-level runs of those, because a child's scope begins with its parent's.
    return min((scopes.of(runs, runs.state(key)).since for (key,) in reader.rows("retryable_roots")), default=ALL_ROWS)
