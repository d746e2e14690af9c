"""Retry and fork: creates a new run from the journal of another."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from osprotocol._engine.runs import admission, chapters, reapproval
from osprotocol._foundation.clock import to_iso
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.calls import ANSWERED
from osprotocol._lifecycle.completion import cleanup_problem
from osprotocol._lifecycle.formats import SAFE_RECOVERY
from osprotocol._lifecycle.policy import with_starters, with_timeout_of
from osprotocol._lifecycle.spending import continued
from osprotocol._lifecycle.state import Event, RunState
from osprotocol._runtime.compat.old_journals import counts_draws, without_cancelled_children
from osprotocol._runtime.interruptions import entries_for
from osprotocol._runtime.records import Previous, Recorded
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.reader import read_journal
from osprotocol._runtime.replay.retry_plan import plan_retry
from osprotocol._runtime.stored.events import ACCEPTED, CANCEL, KEY, LATE, PATCH, POSTPONED, RUN, STOPPED_TURN
from osprotocol._store import decisions, messages
from osprotocol._store.reader import last_successor
from osprotocol._store.transaction import LogRow, Transaction
from osprotocol._tracing.contexts import after
from osprotocol._values.json import decode, encode
from osprotocol.engine import Acting
from osprotocol.errors import AlreadyRetriedError, InvalidOptionError, InvalidTransitionError, _prices
from osprotocol.protocol.events import STEPS_RUNNING
from osprotocol.protocol.run import RunStatus

_UNSUCCESSFUL = (RunStatus.FAILED, RunStatus.CANCELLED)
_USE_FORK = f"use fork(after_step=...) with an earlier step, but check first: {_prices.FORK}"
_EXECUTED = ("step.started", "step.retrying", "step.completed", "step.failed", "child.started")


class NewRun(NamedTuple):
    """The parameters of a retry or fork.

    Attributes:
        id: of the new run.
        kind: ``retry`` or ``fork``.
        after_step: a fork copies the journal up to this step.
        again: retry even if the run was retried before.
        by: who creates it.
        who: for whom a server acts.
    """

    id: str
    kind: str
    after_step: str | None
    again: bool
    by: str
    who: Acting | None


def retry_or_fork(transaction: Transaction, key: int, new: NewRun) -> RunState:
    """Start a new run with part of another's journal.

    Raises:
        InvalidTransitionError: the state of the source run does not allow it.
        AlreadyRetriedError: it has a successor, and `again` is not set.
        InvalidOptionError: `after_step` is not one of its completed steps.
    """
    transaction.check_reply(new.who)  # first, so that a repeated request gets its stored reply and no error
    # A second retry repeats what the first may have done, so approvals treat it as a fork.
    repeats = new.kind == "fork" or transaction.state(key).successor is not None
    origin = {"kind": new.kind, "runId": transaction.state(key).id, "afterStep": new.after_step, "repeats": repeats}
    origin |= chapters.origin_fields(transaction.state(key), repeats=repeats)
    state = _set_successor(transaction, key, new)
    family = transaction.rows("family", key) if new.kind == "retry" else []
    unfinished = [run_id for member, run_id, ended_at in family if ended_at is None and member != key]
    if unfinished:
        advice = f"its child run {unfinished[0]} has not ended; try again when it has"
        raise InvalidTransitionError(state.id, "retry", state.status.value, advice)
    events = transaction.journal(key)
    last = state.event if new.kind == "retry" else _last_kept(events, new.after_step)
    copied = [event for event in events if event.number <= last]
    kept = _kept_for_retry(state, events) if new.kind == "retry" else _kept_for_fork(copied)
    if new.kind == "retry":
        _check_children(transaction, state, kept)
    origin["countsDraws"] = counts_draws(kept if new.kind == "retry" else read_journal(events), state)
    judge = reapproval.judge_for(transaction, new.by, new.who) if repeats else None
    review = reapproval.Review(transaction, judge or reapproval.deny_all)
    if repeats:
        review.drop_decisions(state, kept)
    is_early = new.kind == "retry" and state.wake_at is not None and state.wake_at > transaction.now
    start = c.Start(
        key=transaction.next_run_key(),
        id=new.id,
        workflow=state.workflow,
        version=state.version,
        input=chapters.first_input(transaction, key, events),
        input_digest=state.input_digest,
        policy=with_starters(continued(state.policy, state.policy if new.kind == "retry" else "{}"), (new.by,)),
        labels=state.labels,
        idempotency_key=state.idempotency_key if state.status in _UNSUCCESSFUL else None,
        judged=bool(state.judged),
        origin=encode(origin if repeats else {**origin, "keys": state.root_of_keys}),
        seed=state.seed,
        start_at=state.wake_at if is_early else None,
        line=state.line and admission.main_queue(state.line),
        limit_source=state.limit_source,
        head_start=state.head_start,
        trace_context=after(state.trace_context),
        format=_format_after(transaction, state, review),
        queue=state.queue,
        keep_us=state.keep_us,
        started_in=state.started_in or state.parent_id,
        has_declared_timeout=state.has_declared_timeout,
        start_functions=state.start_functions,
    )
    transaction.apply(None, start)
    detail = {"as": new.id, "afterStep": new.after_step}
    transaction.audit(f"run.{new.kind}", new.who, state.id, detail, by=new.by, made=new.id)
    _inherit(transaction, start.key, state, events, kept)
    reapproval.copy_gates(transaction, state, start.key, last, judge)
    review.warn(start.key)
    return transaction.state(start.key)


def _format_after(transaction: Transaction, source: RunState, review: reapproval.Review) -> int:
    """Return the format of a successor. Workers of 0.3.0 would reuse a child's approval, or override a rejection."""
    is_new = review.repeats_children or decisions.has_veto(transaction, source.key)
    return max(source.format, SAFE_RECOVERY) if is_new else source.format


def _set_successor(transaction: Transaction, key: int, new: NewRun) -> RunState:
    """Record the new run as the source's successor, and return the source's state.

    Raises:
        AlreadyRetriedError: it already has a successor; the error names the newest one.
    """
    try:
        return transaction.apply(key, c.Continue(new.kind, new.id, new.again)).state
    except AlreadyRetriedError as error:
        newest = last_successor(transaction.find, error.successor)
        if newest is None:
            raise
        raise AlreadyRetriedError(error.run_id, newest.id) from None


def _check_children(transaction: Transaction, state: RunState, kept: History) -> None:
    """Reject the retry of a run whose child runs cannot be continued: each would end the new run at once.

    Raises:
        InvalidTransitionError: one of them has run its cleanup, or has a retry that has not ended.
    """
    for one in kept.reusable:
        begun = one.begun if one.kind == "child" and one.completed is None else None
        child = None if begun is None else last_successor(transaction.find, decode(begun.value)["runId"])
        if child is not None and not child.is_final:
            advice = f"its child run {child.id} is {child.status.value}; try again when it has ended"
            raise InvalidTransitionError(state.id, "retry", state.status.value, advice)
        if child is not None and child.status is RunStatus.CANCELLED:
            try:
                _kept_for_retry(child, transaction.journal(child.key))
            except InvalidTransitionError:
                advice = f"cleanup steps of its child run {child.id} have run; {_USE_FORK}"
                raise InvalidTransitionError(state.id, "retry", state.status.value, advice) from None


def retry_child(transaction: Transaction, start: c.Start, previous: Previous) -> RunState:
    """Start a child run that continues the one of the same call, which was unsuccessful or has to ask again.

    Raises:
        InvalidTransitionError: that run cannot be continued: it has not ended, was deleted, its cleanup has run, or it
            has completed without a decision.
    """
    earlier = transaction.find(previous.run_id)
    if earlier is None:
        raise InvalidTransitionError(previous.run_id, "retry", "deleted")
    events, review = transaction.journal(earlier.key), reapproval.Review(transaction, reapproval.deny_all)
    is_fork = previous.how == "fork" or (earlier.status is RunStatus.COMPLETED and review.has_decisions(earlier))
    kept = _kept_for_fork(events) if is_fork else _kept_for_retry(earlier, events)
    # The parent's origin does not matter if this same parent started the earlier child.
    parent = None if start.parent in (None, earlier.parent) else transaction.state(start.parent).origin
    # A decision made for the original does not count for a copy, as in `retry_or_fork`.
    repeats = previous.how != "retry" or earlier.successor is not None or bool((decode(parent) or {}).get("repeats"))
    judge = reapproval.deny_all if repeats else None
    if not is_fork:  # as a successor, a fork would stand in for the earlier run in the retries of that run's parent
        transaction.apply(earlier.key, c.Continue("retry", start.id, again=True))
    if repeats:
        review.drop_decisions(earlier, kept)
    origin = {
        "kind": "fork" if is_fork else "retry",
        "runId": earlier.id,
        "repeats": repeats,
        "countsDraws": counts_draws(kept, earlier),
        **chapters.origin_fields(earlier, repeats=repeats),
    }
    if judge is None:
        origin["keys"] = earlier.root_of_keys
    policy = continued(start.policy, "{}" if is_fork else earlier.policy)
    if start.has_declared_timeout and earlier.has_declared_timeout:
        policy = with_timeout_of(policy, earlier.policy)  # as in any retry, its worker may only lengthen it
    start = start._replace(
        origin=encode(origin),
        seed=earlier.seed,
        policy=policy,
        format=max(start.format, _format_after(transaction, earlier, review)),
        expires_at=start.expires_at if earlier.started_at is None else None,
    )
    transaction.apply(None, start)
    _inherit(transaction, start.key, earlier, events, kept)
    reapproval.copy_gates(transaction, earlier, start.key, earlier.event, judge)
    review.warn(start.key)
    return transaction.state(start.key)


def _kept_for_retry(state: RunState, events: list[Event]) -> History:
    """Return the records that the retry of a failed or cancelled run keeps.

    Raises:
        InvalidTransitionError: it has not ended, or its cleanup steps have run.
    """
    if not state.is_final:
        raise InvalidTransitionError(state.id, "retry", state.status.value)
    delivered = next((number for number, event in enumerate(events) if event.type == CANCEL), len(events))
    if any(not name.startswith(STOPPED_TURN) for name in _begun_in_cleanup(events[delivered:])):
        advice = f"its cleanup steps have run; {_USE_FORK}"
        raise InvalidTransitionError(state.id, "retry", state.status.value, advice)
    # What ended after the cancel had started before it: a run with cleanup steps was rejected above.
    before = without_cancelled_children(events[:delivered])
    history = read_journal([*before, *(event for event in events[delivered:] if event.type in (LATE, POSTPONED))])
    causes = _causes_of_end(state, history)
    if causes is not None:
        plan = plan_retry(history, causes)
        history.set_aside(plan.forgotten, plan.offered)
        history.put_in_doubt(plan.cut_off)
    history.set_aside_unfinished()
    return history


def _begun_in_cleanup(since_cancel: list[Event]) -> Iterator[str]:
    """Yield the names of a cleanup's steps and child runs. One that was cut off may have had its effect too."""
    for event in since_cancel:
        if event.type in _EXECUTED:
            yield event.name or ""
        elif event.type == STEPS_RUNNING:
            cancelled_at = to_iso(since_cancel[0].at)
            yield from (step["name"] for step in decode(event.value)["steps"] if step["startedAt"] >= cancelled_at)


def _causes_of_end(state: RunState, history: History) -> tuple[str, ...] | None:
    """Return the positions of the outcomes that ended a run; None if its timeout or a cancel did."""
    details = (decode(state.error) or {}).get("details") or {}
    if "position" in details:
        return details["position"], *details.get("others", ())
    if state.status is RunStatus.FAILED and "timeoutMs" not in details:
        return ()
    if state.cancel_by is None and (rejected := _rejected(history)):
        return (rejected,)  # so that the retry asks again
    return None


def _rejected(history: History) -> str | None:
    """Return the position of the last approval that was delivered as not approved."""
    for position in reversed(history.order):
        one = history.recorded[position]
        if one.name == "approval" and one.completed is not None and not decode(one.completed.value)["approved"]:
            return position
    return None


def _last_kept(events: list[Event], after_step: str | None) -> int:
    """Return the number of the last event that a fork copies: the one that completed the named step."""
    if after_step is None:
        return 0
    named = [one for position, one in read_journal(events).recorded.items() if after_step in (position, one.name)]
    ended = [one for one in named if one.completed is not None]
    cancelled = next((event.number for event in events if event.type == CANCEL), events[-1].number)
    if ended and all(one.last.number > cancelled for one in ended):
        raise InvalidOptionError("after_step", f"{after_step!r} ran as cleanup after a cancel; name an earlier step")
    if len(ended) != 1:
        problem = "is not a completed step of the run" if not ended else "matches several steps; use the step's key"
        raise InvalidOptionError("after_step", f"{after_step!r} {problem}; 'osp show' lists the steps")
    if ended[0].failure is not None:
        advice = f"name an earlier step, or retry the run ({_prices.FORK}; {_prices.RETRY})"
        raise InvalidOptionError("after_step", f"{after_step!r} failed; {advice}")
    return ended[0].last.number


def _kept_for_fork(events: list[Event]) -> History:
    """Return the records that a fork keeps: the operations that are complete in these events."""
    history = read_journal(events)
    history.drop_unfinished()
    return history


def _inherit(transaction: Transaction, key: int, source: RunState, events: list[Event], kept: History) -> None:
    """Give a new run the chapter of `source`, its kept and reusable records, and the messages that these consumed."""
    chapters.continue_in_chapter(transaction, key, source.key, events)
    _warn_of_doubts(transaction, key, source, kept)
    for one in (*kept.recorded.values(), *kept.reusable):
        if one.completed is not None and one.kind != "child" and (failure := one.failure) is not None:
            one.completed = one.completed._replace(value=encode({RUN: source.id, **failure}))
    if answers := tuple(c.Entry(ANSWERED, None, one.name, value=one.value) for one in kept.call_answers.values()):
        transaction.apply(key, c.TakeOver(answers))
    reusable = {id(one) for one in kept.reusable}
    # Unfinished steps first: they let the new run recognize the same call, and keep its idempotency key.
    undone = {id(one): one for one in (*kept.displaced.values(), *kept.undone) if id(one) not in reusable}
    for code, layer in _layers(undone.values()):
        transaction.apply(key, c.TakeOver(_entries(layer.values()), forgotten=tuple(layer), code=code))
    for code, layer in _layers(kept.reusable):
        transaction.apply(key, c.TakeOver(_entries(layer.values()), offered=tuple(layer), code=code))
    values = {**kept.patches, **kept.markers.stored}
    patches = tuple(c.Entry(PATCH, *patch, value=values[patch]) for patch in sorted(values, key=str))
    if kept.recorded or patches:
        transaction.apply(key, c.TakeOver((*_entries(kept.recorded.values()), *patches)))
    running = (one for at, one in kept.interrupted.items() if at not in kept.late)
    if unknown := tuple(entries_for(running, kept.crashes)):
        transaction.apply(key, c.TakeOver(unknown))
    messages.inherit_consumed(transaction, source.key, key, set(kept.recorded), {one.position for one in kept.reusable})


def _warn_of_doubts(transaction: Transaction, key: int, source: RunState, kept: History) -> None:
    """Log to a new run which of the work that it keeps may be incomplete."""
    warnings = [late.reuse_warning for late in kept.reusable if late.is_unverified]
    if cleanup_problem(source) is not None:
        warnings.append(f"the unfinished cleanup of run {source.id} may have undone steps that this run keeps")
    for text in dict.fromkeys(warnings):
        transaction.log(LogRow(key, transaction.now, "warning", text, 1))


def _layers(records: Iterable[Recorded]) -> list[tuple[str | None, dict[str, Recorded]]]:
    """Group records into layers, each with one code version and at most one record per position."""
    layers: list[tuple[str | None, dict[str, Recorded]]] = []
    for one in records:
        layer = next((layer for code, layer in layers if code == one.code and one.position not in layer), None)
        if layer is None:
            layers.append((one.code, layer := {}))
        layer[one.position] = one
    return layers


def _entries(records: Iterable[Recorded]) -> tuple[c.Entry, ...]:
    """Return the journal entries of operations, in their original order."""
    found = [numbered for one in records for numbered in _entries_of(one)]
    return tuple(entry for _, entry in sorted(found, key=lambda numbered: numbered[0]))


def _entries_of(one: Recorded) -> Iterator[tuple[int, c.Entry]]:
    if (begun := one.begun) is not None:
        started = c.Entry("step.started", one.position, one.name, one.stored_digest, value=begun.value)
        if one.kind != "step":
            yield begun.number, started._replace(type=begun.type, name=begun.name, started_at=begun.started_at)
        elif one.run_id is not None:
            yield begun.number, started
        elif one.completed is None:
            yield begun.number, started._replace(value=None if one.key is None else encode({KEY: one.key}))
    if one.completed is not None:
        last = one.completed
        # With a start time: a record without one means that an outcome was reused.
        started_at = last.started_at or last.at
        outcome = c.Entry(
            last.type, last.position, last.name, one.stored_digest, started_at, last.value, last.at, last.title
        )
        yield last.number, outcome
        for name, digest in one.accepted:
            yield last.number, c.Entry(ACCEPTED, last.position, name, digest)
