"""Starts runs: builds the command, applies idempotency keys and ``when_full``, and stores the run."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Sequence
from datetime import datetime, timedelta
from typing import Any

from osprotocol._client.calling_run import calling_run_id
from osprotocol._definition.parameters import digest_of_input
from osprotocol._definition.queues import DEFAULT_QUEUE
from osprotocol._engine.runs import admission, creations, overflow
from osprotocol._engine.runs.compat import old_workers, unsorted_sets
from osprotocol._engine.runs.retry_fork import retry_child
from osprotocol._foundation.clock import US_PER_MS, Clock
from osprotocol._foundation.frozen_time import real_instant
from osprotocol._foundation.ids import Ids, derived_id
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle import spending
from osprotocol._lifecycle.active_clock import is_timed
from osprotocol._lifecycle.decide import decide
from osprotocol._lifecycle.formats import STABLE_REPLAY
from osprotocol._lifecycle.labels import NO_LABELS, RunLabels
from osprotocol._lifecycle.policy import parse_policy, policy_text, with_starters
from osprotocol._lifecycle.state import DELETE_EVERY_US, OWN_LIMIT, Event, RunState
from osprotocol._runtime.replay.records import Previous
from osprotocol._store.interface import Store
from osprotocol._store.reader import Rows, input_in, read_input
from osprotocol._store.reader_pool import ReaderPool
from osprotocol._store.rows import RUN_KEY, run_of_row
from osprotocol._store.transaction import Transaction
from osprotocol._store.writer import Writer
from osprotocol._tracing.contexts import given_context, under
from osprotocol._tracing.provider import API, caller_context
from osprotocol._values.json import decode, encode
from osprotocol._values.large import LARGE_BYTES, expanded, placeholder_for
from osprotocol.engine import Acting, inherited_starters
from osprotocol.errors import IdempotencyConflictError, InvalidValueError
from osprotocol.protocol.limit import Limit
from osprotocol.protocol.run import RunOptions, no_options
from osprotocol.workflow import Workflow

_US = timedelta(microseconds=1)


class StartCommands:
    """Builds the commands that start runs."""

    def __init__(self, writer: Writer, clock: Clock, ids: Ids) -> None:
        self._writer = writer
        self._clock = clock
        self._ids = ids

    def build(
        self,
        workflow: Workflow[..., Any],
        data: bytes,
        options: RunOptions | None,
        by: str | None = None,
        caller: str | None = None,
    ) -> c.Start:
        """Return the command that starts a run, with a new id.

        Its starters are `by` and those in the options. A client passes its person as `caller`: then the run also
        inherits the starters of the run that makes the call, and that person counts only if there is no other starter.
        Only such a start joins the trace of the current span, and records the calling run.
        """
        options = options or no_options()
        declared = workflow.options
        is_large = len(data) > LARGE_BYTES
        if is_large:
            self._writer.expect_large()
        started_in = None if caller is None else calling_run_id()
        start = c.Start(
            key=0,
            id=self._ids.run_id(self._clock.now()),
            workflow=workflow.name,
            version=workflow.version,
            input=placeholder_for(data) if is_large else data.decode(),
            input_digest=digest_of_input(data),
            former_input=unsorted_sets.former_input(data),
            policy=_policy_of(options, declared, _starters_of(options, declared, by, caller, started_in)),
            labels=_labels_of(workflow, data, options),
            idempotency_key=options.idempotency_key,
            queue=options.queue,
            start_at=None if options.start_at is None else self._instant(options.start_at),
            head_start=(options.head_start_ms or declared.head_start_ms) * US_PER_MS,
            trace_context=None if caller is None else _under_current_span(),
            started_in=started_in,
            has_declared_timeout=None if declared.timeout is None else options.timeout is None,
            format=old_workers.format_of_start(workflow, data, options),
        )
        if creations.listener is not None and caller is not None:
            creations.report_start(self._writer, start)
        return self._with_rare_options(start, workflow, data, options)

    def _with_rare_options(
        self, start: c.Start, workflow: Workflow[..., Any], data: bytes, options: RunOptions
    ) -> c.Start:
        """Add what most runs lack: functions that decide about the run, limits, an expiry and ``keep``."""
        declared = workflow.options
        if options.retry or options.cancel or declared.cancel:
            start = _with_functions(start, options, declared)
        cancel = options.cancel or declared.cancel
        if cancel is not None and cancel._has_own_ten_seconds:
            start = start._replace(has_own_cleanup_timeout=True)
        if limit := options.limit or declared.limit:
            start = _with_limit(start, workflow, data, limit, is_declared=options.limit is None)
        if expires := options.expires or declared.expires:
            start = start._replace(expires_at=max(1, self._instant(expires)))  # 0 means "not"
        if workflow._keep_ms is not None:
            start = start._replace(keep_us=max(workflow._keep_ms * US_PER_MS, DELETE_EVERY_US))
        return start

    def _instant(self, moment: datetime | timedelta) -> int:
        if isinstance(moment, timedelta):
            return self._clock.now() + moment // _US
        return real_instant(moment, self._clock)


def _starters_of(
    given: RunOptions, declared: RunOptions, by: str | None, caller: str | None, started_in: str | None
) -> tuple[str, ...]:
    """Return the people who start a run, by the rules of `StartCommands.build`."""
    starters: tuple[str, ...] = () if by is None else (by,)
    if given.by is not None or declared.by is not None:
        starters += (*given.starters, *declared.starters)
    if caller is None:
        return starters
    if started_in:
        starters += inherited_starters()
    return starters or (caller,)


def _policy_of(given: RunOptions, declared: RunOptions, starters: tuple[str, ...]) -> str:
    """Return the stored policy of a run. Each option of the start replaces that of the workflow."""
    policy = policy_text(
        given.timeout or declared.timeout,
        given.retry or declared.retry,
        given.cancel or declared.cancel,
        given.limit or declared.limit,
        given.budget or declared.budget,
    )
    return with_starters(policy, starters) if starters else policy


def _labels_of(workflow: Workflow[..., Any], data: bytes, options: RunOptions) -> str:
    """Return the stored labels of a new run, including its title and queue."""
    declared = workflow.options
    queue = None if workflow.queue == DEFAULT_QUEUE else workflow.queue
    if not (options.labels or declared.labels or workflow._title or queue):
        return NO_LABELS
    title = None
    if workflow._title is not None:
        title = workflow._title.of(decode(data) if workflow._title.names else {})
    user = {**declared.labels, **options.labels}
    inherited = (*declared.inherited_labels, *options.inherited_labels)
    return RunLabels.of(user, inherited=inherited, title=title, declared_queue=queue).format()


def _under_current_span() -> str | None:
    """Return the trace context of a run that the caller's span causes; None outside of a span."""
    may_be_traced = API in sys.modules or given_context.get()
    context = caller_context() if may_be_traced else None
    return context and under(context)


def _with_limit(
    start: c.Start, workflow: Workflow[..., Any], data: bytes, limit: Limit, *, is_declared: bool
) -> c.Start:
    """Add the queue in which the run waits for its limit, and where that limit comes from."""
    queue = admission.queue_of(workflow, data, limit)
    if is_declared:
        return start._replace(line=queue, limit_source=admission.source_of(workflow, limit))
    former_queue = unsorted_sets.former_queue(queue, workflow, data, limit)
    return start._replace(line=queue, limit_source=OWN_LIMIT, former_line=former_queue)


def _with_functions(start: c.Start, given: RunOptions, declared: RunOptions) -> c.Start:
    """Add what other processes must know about ``before_cancel`` and ``should_retry``, which cannot be stored."""
    is_judged = any(cancel and cancel.before_cancel for cancel in (given.cancel, declared.cancel))
    return start._replace(judged=is_judged, start_functions=_deciding_functions(given, declared))


def _deciding_functions(given: RunOptions, declared: RunOptions) -> str | None:
    """Return JSON of the names of a start's functions that decide about its run, and that other workers lack."""
    names = []
    for option, name in (("retry", "should_retry"), ("cancel", "before_cancel")):
        function = getattr(getattr(given, option), name, None)
        if function is not None and function != getattr(getattr(declared, option), name, None):
            names.append(name)
    return encode(names) if names else None


def start_child(
    transaction: Transaction, start: c.Start, parent: RunState, position: str, previous: Previous | None
) -> RunState:
    """Start a child of `parent` at a position in its code. The child continues the run `previous`, if given."""
    starters = (*parse_policy(start.policy).starters, *parse_policy(parent.policy).starters)
    start = inheriting(start, parent.labels)._replace(
        key=transaction.next_run_key(),
        parent=parent.key,
        parent_id=parent.id,
        position=position,
        depth=parent.depth + 1,
        has_timed_ancestor=is_timed(parent) or None,
        keep_us=None,  # it is deleted with its parent, whose replay or retry may need it
        policy=with_starters(spending.below(start.policy, parent.policy), starters),
        line=admission.queue_of_child(
            transaction, unsorted_sets.with_queue_in_use(transaction, start).line, parent.key
        ),
    )
    return transaction.apply(None, start).state if previous is None else retry_child(transaction, start, previous)


def inheriting(start: c.Start, stored: str) -> c.Start:
    """Return a start with the labels that another run passes on. Its own values take precedence."""
    passed_on = RunLabels.parse(stored).inherited
    if not passed_on:
        return start
    labels = RunLabels.parse(start.labels).inheriting(passed_on)
    return start._replace(labels=labels.format(), format=max(start.format, STABLE_REPLAY))


def _add_starters_command(start: c.Start, existing: RunState) -> c.AddStarters | None:
    """Return the command that adds a start's starters to the existing run that it joined; None if none is needed."""
    names = parse_policy(start.policy).starters
    is_needless = existing.is_final or set(names) <= set(parse_policy(existing.policy).starters)
    return None if is_needless else c.AddStarters(names)


def _when_full_of(workflow: Workflow[..., Any], options: RunOptions | None) -> str:
    limit = (None if options is None else options.limit) or workflow.options.limit
    return "wait" if limit is None else limit.when_full


def accept(
    transaction: Transaction,
    workflow: Workflow[..., Any],
    start: c.Start,
    options: RunOptions | None,
    who: Acting | None = None,
    *,
    when_full: str | None = None,
    claim_for: Callable[[Transaction, c.Start], c.Claim | None] | None = None,
) -> tuple[RunState, bool]:
    """Store a run, and return it with True. An idempotency key or ``when_full`` may yield an existing run, with False.

    `when_full` overrides that of the limit. With `claim_for`, a worker may claim the run in the same commit.

    Raises:
        IdempotencyConflictError: the key was used with another input.
    """
    if start.idempotency_key is not None:
        start = start._replace(id=derived_id(start.workflow, start.idempotency_key))
    if start.idempotency_key is not None or start.line is not None:  # most starts have neither
        start = unsorted_sets.with_queue_in_use(transaction, start)
        existing = _existing_run(transaction, workflow, start, when_full or _when_full_of(workflow, options))
        if existing is not None:
            command = _add_starters_command(start, existing)
            return existing if command is None else transaction.apply(existing.key, command).state, False
        if start.line is not None and overflow.is_due(start, transaction.now):
            start = start._replace(start_at=None)
    begins_at_once = start.line is None and start.start_at is None
    claim = claim_for(transaction, start) if claim_for is not None and begins_at_once else None
    decision = transaction.apply(None, start if claim is None else start._replace(claim=claim), actor=who)
    if claim is not None:
        transaction.claimed.append((decision.state, decision.events))
    return decision.state, True


def accept_many(
    transaction: Transaction, workflow: Workflow[..., Any], starts: Sequence[c.Start], who: Acting | None
) -> list[str]:
    """Store all runs of a batch or none. Return their ids, including those that already existed under their keys."""
    keyed = ((start.workflow, start.idempotency_key) for start in starts if start.idempotency_key is not None)
    transaction.preload(row[RUN_KEY] for row in transaction.prefetch("load_run_by_key", keyed))
    return [accept(transaction, workflow, start, None, who, when_full="wait")[0].id for start in starts]


def _existing_run(
    transaction: Transaction, workflow: Workflow[..., Any], start: c.Start, when_full: str
) -> RunState | None:
    """Apply a start's idempotency key and ``when_full``. Return the existing run that it joins, if any."""
    existing = _find_by_key(transaction, start, may_join=when_full == "join")
    if existing is not None:
        unstored = (one.events[0] for one in transaction.altered if one.is_new and one.state.key == existing.key)
        _check_same_input(admission.rows_in(transaction), workflow, start, existing, unstored)
        return existing
    joined = overflow.apply_when_full(transaction, start, when_full)
    if joined is not None and start.idempotency_key is not None:
        transaction.execute("put_joined_key", start.workflow, start.idempotency_key, start.input_digest, joined.key)
    return joined


def _find_by_key(transaction: Transaction, start: c.Start, *, may_join: bool) -> RunState | None:
    """Return the run that an earlier start with the same idempotency key created or joined."""
    if start.idempotency_key is None:
        return None
    keyed = start.workflow, start.idempotency_key
    if not may_join or start.line is None:
        return transaction.find_keyed(*keyed)
    admission.lock(transaction, start.line)  # first, or another process could join with this key meanwhile
    existing = transaction.find_keyed(*keyed)
    joined = [] if existing else transaction.keys("find_joined_key", *keyed)  # its run may not be stored yet
    return transaction.state_if_any(joined[0]) if joined else existing


def _check_same_input(
    rows: Rows, workflow: Workflow[..., Any], start: c.Start, existing: RunState, unstored: Iterable[Event] = ()
) -> None:
    """Reject a key that was used with another input. The current type decodes both, so a new default is no conflict.

    `unstored` has the first event of the existing run if that is part of the same commit.
    """
    digest, first = existing.input_digest, None
    if existing.idempotency_key != start.idempotency_key:
        joined = rows("find_joined_key", (start.workflow, start.idempotency_key))
        digest = next((str(digest) for _run, digest in joined), start.input_digest)
    if digest == start.input_digest:
        return
    if unsorted_sets.is_former_digest(start, digest):
        return
    if digest == existing.input_digest:  # of a start that joined a run with another input, only the digest is stored
        first = next((input_in(rows, event) for event in unstored), None) or read_input(rows, existing.key)
    given, problem = expanded(start.input or ""), ""
    try:
        data = given if isinstance(given, bytes) else given.encode()
        for one in filter(None, (data, start.former_input)):
            if first is not None and workflow.parameters.is_same(first, existing.input_digest, one):
                return
    except InvalidValueError as error:
        problem = "; ".join(f"{path} {message}" for path, message in error.problems[:1])
    raise IdempotencyConflictError(existing.id, start.workflow, start.idempotency_key or "", problem)


async def accept_within(
    store: Store,
    readers: ReaderPool,
    writer: Writer,
    workflow: Workflow[..., Any],
    start: c.Start,
    options: RunOptions,
    now: int,
) -> RunState:
    """As `accept`, but in the caller's transaction.

    Starters of an existing run that others can see are committed at once: the caller's lock would block its worker.
    """
    rows = []
    if (key := start.idempotency_key) is not None:
        start = start._replace(id=derived_id(start.workflow, key))
        rows = await readers.read_small(lambda reader: reader.rows("load_run_by_key", (start.workflow, key)))
    if rows:
        state = run_of_row(rows[0])
    else:
        when_full = _when_full_of(workflow, options)
        state, is_new = await _store_within(store, readers, start, options.connection, when_full, now)
        if is_new:
            return state
    # The caller's transaction may write nothing, and then its commit waits for no standby.
    stored = await readers.read_small(lambda reader: reader.durable(reader.load(state.key)))
    if key is not None:
        await readers.read(lambda reader: _check_same_input(reader.rows, workflow, start, state))
    if stored is None:
        await store.add_starters_within(options.connection, state.key, parse_policy(start.policy).starters)
    elif (command := _add_starters_command(start, stored)) is not None:
        await writer.execute(lambda transaction: transaction.apply(state.key, command), force_sync=True)
    return state


async def _store_within(
    store: Store, readers: ReaderPool, start: c.Start, connection: Any, when_full: str, now: int
) -> tuple[RunState, bool]:
    """Store a run in the caller's transaction, and return it with True; or return an existing run with False.

    The queue is not locked, since that would block all workers until the caller commits. The worker that wakes the run
    after the commit queues it, and applies ``cancel`` and ``replace``.
    """
    if start.line is None or not overflow.is_due(start, now):
        return await store.start_within(connection, start)
    if when_full == "join":
        quota = await readers.read_small(lambda reader: admission.Quotas(reader.rows).of(start))
        found = await store.join_within(connection, start, quota)
        if found is not None:
            key, run_id = found
            stored = await readers.read_small(lambda reader: reader.load(key))
            if stored is None:  # the caller's transaction has started it
                return decide(None, start._replace(key=key, id=run_id), now).state, False
            # The caller may see an old snapshot.
            if not stored.is_final and stored.cancel == "none" and not stored.is_expired(now):
                return stored, False
    later = when_full if when_full in ("cancel", "replace") else None
    return await store.start_within(connection, start._replace(start_at=now, when_full=later))
