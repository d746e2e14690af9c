"""Which messages a run can receive, and how long they are kept for it."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable
from typing import Any, Literal, NamedTuple

from osprotocol._foundation.clock import US_PER_S
from osprotocol._lifecycle.state import RunState
from osprotocol._store.queries import ALL_ROWS, scalar
from osprotocol._store.reader import Reader
from osprotocol._store.reader_pool import ReaderPool
from osprotocol._store.rows import run_of_row
from osprotocol._store.transaction import Transaction
from osprotocol._store.writer import Writer
from osprotocol._values.json import decode, encode

KEPT_US = 7 * 86_400 * US_PER_S
"""A message is kept at least this long."""
_RECHECK_US = 3_600 * US_PER_S
"""Computing the watermark reads every run that can still execute, so it is done at most this often."""
_WATERMARK = "message-horizon"
"""The setting with the watermark, and when it was computed."""
_SCOPE = "messages"
"""The field in the origin of a retry or fork that stores its `Scope`.

A retry that has the keys of its source gets it at its start, and any other run once its source is deleted."""


class BoundedKey(NamedTuple):
    """A key under which a run receives messages, up to a point in the journal."""

    key: str
    until: int  # the journal id of the fork that has left this key; `ALL_ROWS` for no bound


class Scope(NamedTuple):
    """The messages that a run can receive. Bounds are journal ids, whose order survives changes of the clock.

    Attributes:
        since: the start of the work that the run continues or is part of.
        inherited: the keys of the runs that it was forked from, oldest first, each with the point of the fork.
    """

    since: int
    inherited: tuple[BoundedKey, ...] = ()

    def keys(self, state: RunState, key: str) -> tuple[BoundedKey, ...]:
        """Return the keys whose messages answer the run's wait for a key, each with its upper bound."""
        return (*(self.inherited if key == state.root_of_keys else ()), BoundedKey(key, ALL_ROWS))

    def to_stored(self) -> list[object]:
        """Return the scope as nested arrays, for the origin of a run."""
        return [self.since, [list(bounded) for bounded in self.inherited]]


class _Snapshot(NamedTuple):
    """A reader, with the methods of a transaction that `scope_of` needs."""

    rows: Callable[..., list[tuple[Any, ...]]]
    find: Callable[[str], RunState | None]
    state: Callable[[int], RunState]


def scope_of(transaction: Transaction | _Snapshot, state: RunState) -> Scope:
    """Return the scope of a stored run."""
    return _Scopes().of(transaction, state)


def origin_fields(transaction: Transaction, source: RunState) -> dict[str, object]:
    """Return the fields for the origin of a retry that has the keys of its source, and so the same scope.

    With them, nothing has to follow a chain of retries back to its first run.
    """
    return {_SCOPE: scope_of(transaction, source).to_stored()}


class _Scopes:
    """Finds scopes. It remembers them, so the runs of a chain read each predecessor once between them."""

    def __init__(self) -> None:
        self._scope_by_key: dict[int, Scope] = {}

    def of(self, transaction: Transaction | _Snapshot, state: RunState) -> Scope:
        """Return the scope of a stored run."""
        successors = list[tuple[RunState, RunState]]()
        run = state
        while isinstance(found := self._scope_or_source(transaction, run), RunState):
            successors.append((run, found))
            run = found
        scope = self._scope_by_key[run.key] = found
        for successor, source in reversed(successors):
            if source.root_of_keys != successor.root_of_keys:
                fork = BoundedKey(source.root_of_keys, _accepted(transaction, successor))
                scope = Scope(scope.since, (*scope.inherited, fork))
            self._scope_by_key[successor.key] = scope
        return scope

    def _scope_or_source(self, transaction: Transaction | _Snapshot, run: RunState) -> Scope | RunState:
        """Return the scope of a run, or the run that it continues if the scope follows from that one's."""
        if run.key in self._scope_by_key:
            return self._scope_by_key[run.key]
        if run.origin is None:
            return self._of_first(transaction, run, run.parent)
        origin = _origin(transaction, run)
        if _SCOPE in origin:
            since, inherited = origin[_SCOPE]
            return Scope(since, tuple(map(BoundedKey._make, inherited)))
        if (source := transaction.find(origin["runId"])) is not None:
            return source
        first = transaction.find(run.seed) or run  # an earlier release has deleted the source
        return self._of_first(transaction, first, run.parent or first.parent)

    def _of_first(self, transaction: Transaction | _Snapshot, first: RunState, parent: int | None) -> Scope:
        """Return the scope that begins with the first run of a chain, or with the work of its parent."""
        if parent is None:
            return Scope(_accepted(transaction, first))
        return Scope(self.of(transaction, transaction.state(parent)).since)


def _origin(transaction: Transaction | _Snapshot, state: RunState) -> dict[str, Any]:
    """Return the stored origin of a run. A state in memory lacks what `detach` has added."""
    origin: dict[str, Any] = decode(state.origin)
    if _SCOPE not in origin:
        origin = decode(scalar(transaction.rows("origin_of_run", state.key), state.origin))
    return origin


def _accepted(transaction: Transaction | _Snapshot, state: RunState) -> int:
    event: int = scalar(transaction.rows("first_event", state.key) or transaction.rows("last_event"))
    return event


def detach(transaction: Transaction, deleted: Collection[RunState]) -> None:
    """Store the scope of each retry or fork of runs that are about to be deleted, because it depends on them."""
    ids = {state.id for state in deleted}
    seeds = [(seed,) for seed in {state.seed for state in deleted if state.successor is not None}]
    transaction.prefetch("runs_from_seed", seeds)
    rows = [row for seed in seeds for row in transaction.rows("runs_from_seed", *seed)]
    remaining = ((key, decode(text)) for key, run_id, text in rows if run_id not in ids)
    origins = {key: origin for key, origin in remaining if origin["runId"] in ids and _SCOPE not in origin}
    finder = _Scopes()
    scopes = transaction.for_each(lambda one, key: finder.of(one, one.state(key)), list(origins))
    for (key, origin), scope in zip(origins.items(), scopes, strict=True):
        transaction.execute("set_origin", key, encode({**origin, _SCOPE: scope.to_stored()}))
    transaction.execute("forget_setting", _WATERMARK)


def erase(transaction: Transaction, deleted: Collection[RunState]) -> None:
    """Erase the messages to runs that are about to be deleted, except those that a remaining retry or fork can read.

    A message with the id of such a run as its key may be meant for another run, so it stays unless that run had it.
    """
    addressed = _keys_of(transaction, deleted)
    transaction.prefetch("messages_with_key", ((key,) for key in addressed))
    rows_by_key = {key: rows for key in addressed if (rows := transaction.rows("messages_with_key", key))}
    if not rows_by_key:
        return
    unreachable = rows_by_key.keys() - _keys_of(transaction, _remaining_relatives(transaction, deleted))
    is_shared = dict(row for key in unreachable for row in rows_by_key[key])
    gone = {state.key for state in deleted}
    taken = set[int]()
    if any(is_shared.values()):
        transaction.prefetch("taken_by", ((key,) for key in gone))
        taken = {message for key in gone for message, _ in transaction.rows("taken_by", key)}
    messages = sorted(message for message in is_shared if not is_shared[message] or message in taken)
    if messages:
        transaction.change_many("erase_message", [(message,) for message in messages])
        transaction.release_holders([-message for message in messages])


def _remaining_relatives(transaction: Transaction, deleted: Collection[RunState]) -> list[RunState]:
    """Return the originals, retries and forks of some runs, without these."""
    seeds = [(seed,) for seed in {state.seed for state in deleted}]
    transaction.prefetch("runs_from_or_of_seed", seeds)
    related = {key for seed in seeds for key in transaction.keys("runs_from_or_of_seed", *seed)}
    remaining = related - {state.key for state in deleted}
    transaction.preload(remaining)
    return list(map(transaction.state, remaining))


def _keys_of(transaction: Transaction, states: Iterable[RunState]) -> set[str]:
    """Return the run ids that some runs receive messages under: their own, and those that they inherited."""
    runs = list(states)
    scopes = transaction.for_each(_Scopes().of, [run for run in runs if run.origin is not None])
    own = {key for run in runs for key in (run.id, run.root_of_keys)}
    return own | {key for scope in scopes for key, _ in scope.inherited}


def forget_old(transaction: Transaction) -> Literal["none", "some", "stale"]:
    """Delete a batch of the messages that are over a week old and in the scope of no run that can still execute.

    Return whether there were any, or that the watermark is stale. Only one caller learns that, and must `renew` it.
    """
    now, oldest = transaction.now, transaction.rows("oldest_message")
    if not oldest or scalar(oldest) >= now - KEPT_US:
        return "none"
    stored = transaction.rows("find_setting", _WATERMARK)
    watermark, found_at = decode(scalar(stored)) if stored else (0, 0)
    if abs(now - found_at) >= _RECHECK_US:
        transaction.execute("put_setting", _WATERMARK, encode([0, now]))
        return "stale"
    if not transaction.try_execute("forget_messages", min(now, found_at) - KEPT_US, watermark):
        return "none"
    transaction.release_values({digest for (digest,) in transaction.rows("delete_uses_of_messages")})
    return "some"


async def renew(readers: ReaderPool, writer: Writer, now: int) -> None:
    """Compute the watermark in a reader, so that commits continue. Then store it, and delete a batch of messages."""
    watermark = await readers.read(_watermark)

    def store(transaction: Transaction) -> None:
        transaction.execute("put_setting", _WATERMARK, encode([watermark, now]))
        forget_old(transaction)

    await writer.execute(store, force_sync=True)


def _watermark(reader: Reader) -> int:
    """Return the earliest start of a scope among the runs that are unfinished, failed or cancelled."""
    runs = _Snapshot(reader.query, reader.find, lambda key: run_of_row(reader.query("load_run", key)[0]))
    scopes = _Scopes()
    return min((scopes.of(runs, runs.state(key)).since for (key,) in reader.rows("retryable_roots")), default=ALL_ROWS)
