"""Accepting a run."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from osprotocol._engine.runs import admission as places
from osprotocol._engine.runs import overflow
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.decide import decide
from osprotocol._lifecycle.policy import parse_policy
from osprotocol._lifecycle.state import TITLE, RunState
from osprotocol._store.reader import Rows, read_input
from osprotocol._store.reader_pool import Readers
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode, encode
from osprotocol._values.large import opened
from osprotocol.engine import Acting
from osprotocol.errors import IdempotencyConflictError, InvalidValueError
from osprotocol.protocol.run import RunOptions
from osprotocol.workflow import Workflow

if TYPE_CHECKING:
    from osprotocol._engine.worker.worker import Worker


def labels_of(workflow: Workflow[..., Any], data: bytes, options: RunOptions) -> str:
    """The stored labels of a new run, among them its title."""
    labels = {**workflow.options.labels, **options.labels}
    if workflow._title is not None:
        labels[TITLE] = workflow._title.of(decode(data) if workflow._title.names else {})
    return encode(labels)


def joining(start: c.Start, known: RunState) -> c.AddStarters | None:
    """The command that adds the starters of a start to the run that it got instead; None if it needs none."""
    names = parse_policy(start.policy).starters
    is_needless = known.is_final or set(names) <= set(parse_policy(known.policy).starters)
    return None if is_needless else c.AddStarters(names)


def when_full_of(worker: Worker, start: c.Start, options: RunOptions | None) -> str:
    """What a start does if its limit is reached."""
    limit = worker.limit_of(start.workflow) if options is None or options.limit is None else options.limit
    return "wait" if limit is None else limit.when_full


def accept(
    transaction: Transaction, worker: Worker, start: c.Start, options: RunOptions | None, who: Acting | None
) -> tuple[RunState, bool]:
    """Store a run, which this process takes at once if it can; or give the run that there is instead, and False.

    Args:
        transaction: in which that happens.
        worker: of this process.
        start: the command.
        options: with the starter's functions.
        who: for whom a server acts.
    """
    when_full = "wait" if start.line is None else when_full_of(worker, start, options)
    known = _known_under_key(transaction, start, may_join=when_full == "join")
    if known is not None:
        return known, False
    if start.line is not None:
        instead = overflow.judge_start(transaction, start, when_full)
        if instead is not None:
            if start.idempotency_key is not None:
                keyed = start.workflow, start.idempotency_key
                transaction.change("put_joined_key", *keyed, start.input_digest, instead.key)
            return instead, False
        if overflow.is_due(start, transaction.now):
            start = start._replace(start_at=None)
    begins_at_once = start.line is None and start.start_at is None
    claim = worker.claims.claim_of_new(transaction, start.workflow) if begins_at_once else None
    decision = transaction.apply(None, start if claim is None else start._replace(claim=claim), who=who)
    # Before the commit, which the first callback follows, and only for a run that is really new.
    worker.remember_options(start.id, options)
    if claim is not None:
        transaction.claimed.append((decision.state, decision.events))
    return decision.state, True


def _known_under_key(transaction: Transaction, start: c.Start, *, may_join: bool) -> RunState | None:
    """The run that an earlier start with the same idempotency key made or joined."""
    if start.idempotency_key is None:
        return None
    keyed = start.workflow, start.idempotency_key
    if not may_join or start.line is None:
        return transaction.find_keyed(*keyed)
    places.lock(transaction, start.line)  # first, or another process could join with this key meanwhile
    known = transaction.find_keyed(*keyed)
    joined = [] if known else transaction.keys("find_joined_key", *keyed)  # its run may not be stored yet
    return transaction.state_if_any(joined[0]) if joined else known


def digest_under_key(rows: Rows, start: c.Start, known: RunState) -> str:
    """The digest of the input with which the idempotency key of a start first made or joined a run."""
    if known.idempotency_key == start.idempotency_key:
        return known.input_digest
    joined = rows("find_joined_key", (start.workflow, start.idempotency_key))
    return str(joined[0][1]) if joined else start.input_digest


async def check_same_input(readers: Readers, workflow: Workflow[..., Any], start: c.Start, known: RunState) -> None:
    """Refuse a key that was used with another input, as today's type reads it: a new default makes no other one."""
    digest, problem = known.input_digest, ""
    if known.idempotency_key != start.idempotency_key:
        digest = await readers.look(lambda reading: digest_under_key(reading.rows, start, known))
    if digest == start.input_digest:
        return
    try:
        # Of a start that joined a run with another input, only the digest is stored.
        is_stored, given = digest == known.input_digest, opened(start.input or "")
        first = await readers.ask(lambda reading: read_input(reading.rows, known.key)) if is_stored else None
        data = given if isinstance(given, bytes) else given.encode()
        if first is not None and workflow.parameters.is_same(first, digest, data):
            return
    except InvalidValueError as error:
        problem = "; ".join(f"{path} {message}" for path, message in error.problems[:1])
    raise IdempotencyConflictError(known.id, start.workflow, start.idempotency_key or "", problem)


async def accept_within(worker: Worker, start: c.Start, options: RunOptions) -> tuple[RunState, bool]:
    """Store a run in the transaction of the caller's connection, or return the run that there is instead, and False.

    The line is not locked, since that would stop all workers until the caller commits. The worker that wakes the run
    after the commit puts it in its line, and applies ``cancel`` and ``replace``.
    """
    now, store = worker.clock.now(), worker.store
    if start.line is None or not overflow.is_due(start, now):
        return await store.start_within(options.connection, start)
    when_full = when_full_of(worker, start, options)
    if when_full == "join":
        quota = await worker.readers.look(lambda reading: places.Quotas(reading.rows).of(start))
        found = await store.join_within(options.connection, start, quota)
        if found is not None:
            key, run_id = found
            stored = await worker.readers.look(lambda reading: reading.load(key))
            if stored is None:  # the caller's transaction has started it
                return decide(None, start._replace(key=key, id=run_id), now).state, False
            if not stored.is_final and stored.cancel == "none":  # the caller may see an old snapshot
                return stored, False
    later = when_full if when_full in ("cancel", "replace") else None
    return await store.start_within(options.connection, start._replace(start_at=now, when_full=later))


async def add_starters_within(worker: Worker, start: c.Start, key: int, options: RunOptions) -> None:
    """Add the starters of a start in the caller's transaction to the run that it got instead.

    For a run that others can see, that is committed at once: a lock in the caller's transaction would stop its worker.
    """
    stored = await worker.readers.look(lambda reading: reading.load(key))
    if stored is None:
        await worker.store.add_starters_within(options.connection, key, parse_policy(start.policy).starters)
    elif (command := joining(start, stored)) is not None:
        await worker.writer.execute(lambda transaction: transaction.apply(key, command), human=True)


def accept_many(transaction: Transaction, starts: Sequence[c.Start], who: Acting | None) -> list[str]:
    """Store some of many runs; gives their ids, also of those that were there under their key.

    Raises:
        IdempotencyConflictError: a key was used with another input; nothing of these is stored.
    """
    ids, rows = [], places.rows_in(transaction)
    keyed = ((start.workflow, start.idempotency_key) for start in starts if start.idempotency_key is not None)
    transaction.preload(row[0] for row in transaction.prefetch("load_run_by_key", keyed))
    for start in starts:
        known = None
        if start.idempotency_key is not None:
            known = transaction.find_keyed(start.workflow, start.idempotency_key)
            if known is not None and digest_under_key(rows, start, known) != start.input_digest:
                raise IdempotencyConflictError(known.id, start.workflow, start.idempotency_key, "")
            if known is not None and (command := joining(start, known)) is not None:
                transaction.apply(known.key, command)
        ids.append(transaction.apply(None, start, who=who).state.id if known is None else known.id)
    return ids
