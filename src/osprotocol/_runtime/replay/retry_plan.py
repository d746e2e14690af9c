"""Decides what a retry executes again and what it may reuse. `History.set_aside` applies the plan.

A retry repeats the operations that failed. Whatever the code did after it saw a failure may turn out differently, so
the records of these *dependents* lose their positions too. Their effects have happened, though, so most of them are
*offered*: a call that repeats one gets its outcome, at any position. The others are *forgotten*, and executed again.
For example, if step 2 of three fails and the code still runs step 3, then 1 is replayed, 2 is forgotten and 3 is
offered.

`plan_retry` chooses the failures to repeat. `_plan` adds their dependents, and divides these into offered and
forgotten. Nothing here changes the history. Both work on a `SagaOutline` (`saga_outline.py`), whose `history` has one
operation for each saga (or *block*) that has rolled back.

- The *causes* are the failures that led to the error which ended the attempt.
- A *terminal* failure must not be retried automatically.
- *Hosted* code runs in a `ctx.host`, where positions say nothing about order, so times and event numbers are compared.
- An operation is *withdrawn* if hosted code stopped waiting for it.
- A branch is *stopped* when its group ends it, as after another branch's failure. What it calls then is its *cleanup*.
- A position is *pinned* if it must stay for a saga's sake, although it may be a dependent.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence, Set
from itertools import dropwhile
from typing import Any, NamedTuple

from osprotocol._lifecycle.positions import (
    downstream_of,
    failures_to_retry,
    host_of,
    is_past,
    last_operation_by_branch,
    next_position,
)
from osprotocol._lifecycle.state import Event
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.replay.saga_outline import SagaOutline
from osprotocol._runtime.stored.events import CANCEL
from osprotocol._runtime.stored.markers import UnreadAnswer


class RetryPlan(NamedTuple):
    """The operations that lose their positions in a retry. All others are replayed.

    Attributes:
        forgotten: the positions of the operations that are executed again. For a saga, this includes all positions
            inside it.
        offered: the positions of the operations whose outcomes are reused if the code makes the same call.
        cut_off: the forgotten at-most-once steps that were stopped midway and may have had their effect. A person is
            asked about them.
    """

    forgotten: tuple[str, ...] = ()
    offered: tuple[str, ...] = ()
    cut_off: tuple[Recorded, ...] = ()


def plan_retry(history: History, causes: Sequence[str], *, is_automatic: bool = False) -> RetryPlan:
    """Return the plan for retrying an attempt that has failed.

    Args:
        history: the history of the failed attempt.
        causes: the positions of the failures that ended the attempt; empty if the code raised an error of its own.
        is_automatic: whether the workflow's retry policy starts the retry, and not a person. An automatic retry repeats
            no terminal failure, so its plan is empty if all causes are terminal.
    """
    sagas = SagaOutline(history)
    failures = _unhandled_failures(sagas.history, causes) | sagas.failures(causes)
    # `collapse_causes` replaces a cause inside a rolled-back saga with that saga. None means that all causes are
    # terminal.
    failures_to_repeat = _failures_to_repeat(
        sagas.history, failures, sagas.collapse_causes(causes), is_automatic=is_automatic
    )
    if failures_to_repeat is None:
        return RetryPlan()
    # Sagas also begin again if they are a cause and were stopped, or if they were interrupted from outside the code.
    stopped_sagas = filter(sagas.was_stopped, causes)
    to_repeat = _without(
        [*failures_to_repeat, *stopped_sagas, *sagas.interrupted_blocks()], sagas.unrepeatable_failures(failures)
    )
    return _plan(sagas, to_repeat, failures, is_automatic=is_automatic)


def plan_after_interruption(history: History, *, is_automatic: bool = False) -> RetryPlan:
    """Return the plan for retrying an attempt that a cancel or the run's timeout has ended.

    Nothing has failed, so only the sagas that the interruption has rolled back or overtaken are repeated.
    """
    sagas = SagaOutline(history)
    interrupted = [*sagas.interrupted_blocks(), *sagas.blocks_ended_after_interruption()]
    if not interrupted:
        return RetryPlan()
    return _plan(sagas, interrupted, (), is_automatic=is_automatic)


def _plan(
    sagas: SagaOutline, to_repeat: Collection[str], failures: Collection[str], *, is_automatic: bool
) -> RetryPlan:
    """Return the plan that repeats some operations, and sets aside everything that depends on them.

    Args:
        sagas: the outline of the attempt's history.
        to_repeat: the positions of the failures and rolled-back sagas that are executed again.
        failures: the positions of all unhandled failures, whether or not they are repeated.
        is_automatic: whether the retry policy starts the retry, and not a person.
    """
    history = sagas.history
    # An ordered set. It also has the sagas that one of these failures may have stopped in a parallel branch.
    repeats = dict.fromkeys((*to_repeat, *sagas.stopped_by(to_repeat)))
    cleanup = _cleanup_after(history, repeats)
    pinned = sagas.pinned_positions(repeats, cleanup)
    seen_outcomes = _outcomes_since(history, repeats)
    dependents = _dependents(history, repeats, seen_outcomes, cleanup, pinned)
    seen_failures = [position for position in seen_outcomes if position in failures]
    withdrawn = _withdrawn_in_hosts(history, _without(seen_failures, pinned))
    reusable = [*_reusable_dependents(sagas, dependents, repeats, is_automatic=is_automatic), *withdrawn.steps_in_doubt]
    # These records no longer say what is true, so they are forgotten even if they could be offered.
    outdated = [
        *withdrawn.children,
        *_unread_messages(history, {*repeats, *dependents}),
        *_finished_late(history, reusable),
    ]

    offered = _without(reusable, outdated)
    forgotten = _without([*repeats, *dependents, *outdated], offered)
    # `expanded` adds the positions inside the rolled-back sagas, which the outline has left out.
    return RetryPlan(sagas.expanded(forgotten), offered, _cut_off_steps(history, forgotten))


def _without(positions: Iterable[str], others: Iterable[str]) -> tuple[str, ...]:
    """Return the `positions` that are not among the `others`, in order and without duplicates."""
    excluded = set(others)
    return tuple(position for position in dict.fromkeys(positions) if position not in excluded)


# ---------------------------------------------------------------- what failed


def _unhandled_failures(history: History, causes: Collection[str]) -> dict[str, dict[str, Any]]:
    """Return the details of each failure by position, except for the failures that hosted code has handled."""
    failures = {position: failure for position, record in history.recorded.items() if (failure := record.failure)}
    # Work that was withdrawn because of a cause never counts as handled. Once the cause is gone, the code may not
    # withdraw that work again, and would wait for it forever.
    never_handled = {*causes, *_withdrawn_after(history, failures, causes)}
    for position in _handled_in_hosts(history, failures):
        if position not in never_handled:
            del failures[position]
    return failures


def _withdrawn_after(history: History, failures: Iterable[str], causes: Iterable[str]) -> list[str]:
    """Return the `failures` that are operations which hosted code withdrew after a cause in the same `ctx.host`."""
    first_by_host = _first_outcome_by_host(history, causes)
    withdrawn = []
    for position in failures:
        record, cause = history.recorded[position], first_by_host.get(host_of(position))
        if cause is not None and record.last.number > cause.number and record.was_withdrawn:
            withdrawn.append(position)
    return withdrawn


def _handled_in_hosts(history: History, failures: Iterable[str]) -> list[str]:
    """Return the hosted failures that count as handled, because another operation began in that `ctx.host` later.

    This is a guess, since the journal does not say which task caught an error. For example, an agent that calls its
    model again after a tool has failed has handled that failure. The callers never apply the guess to a cause.
    """
    host_by_failure = {position: host for position in failures if (host := host_of(position))}
    if not host_by_failure:
        return []
    last_start_by_host: dict[str, int] = {}
    for position, record in history.recorded.items():
        host = host_of(position)
        last_start_by_host[host] = max(record.started_at, last_start_by_host.get(host, record.started_at))
    return [
        position
        for position, host in host_by_failure.items()
        if last_start_by_host[host] > history.recorded[position].last.at
    ]


def _failures_to_repeat(
    history: History, failures: Mapping[str, dict[str, Any]], causes: Sequence[str], *, is_automatic: bool
) -> Collection[str] | None:
    """Return the positions of the failures that the retry executes again.

    An automatic retry repeats no terminal failure. None means that all causes are terminal, so nothing is repeated.
    """
    if is_automatic:
        failures = {position: failure for position, failure in failures.items() if not failure.get("terminal")}
        if causes and failures.keys().isdisjoint(causes):
            return None
        causes = [cause for cause in causes if cause in failures]
    # That is the causes, and the failures that ended other branches of their groups. Without causes, it is every
    # failure that ended a branch. A failure that the code has handled otherwise stays, and is replayed.
    return dict.fromkeys(failures_to_retry(history.recorded, failures, causes))


def _cut_off_steps(history: History, forgotten: Iterable[str]) -> tuple[Recorded, ...]:
    """Return the forgotten at-most-once steps that were stopped midway, and so may have had their effect."""
    records = filter(None, map(history.recorded.get, forgotten))
    return tuple(record for record in records if record.has_unknown_effect)


# ------------------------------------------------------ what may depend on it


def _outcomes_since(history: History, failures: Collection[str]) -> list[str]:
    """Return the positions of all outcomes from the first of these `failures` on, in the order of their delivery."""
    outcomes = (position for position in history.order if position != CANCEL)
    return list(dropwhile(lambda position: position not in failures, outcomes))


def _dependents(
    history: History, failures: Collection[str], seen_outcomes: Iterable[str], cleanup: Iterable[str], pinned: Set[str]
) -> dict[str, Recorded]:
    """Return the operations that the code called after it saw the first failure, by position.

    Outcomes are delivered one at a time, and the code makes its next call at once. So an operation in any branch was
    called after the first failure if it follows an outcome that was delivered since.

    Args:
        history: the history of the failed attempt.
        failures: the positions of the repeated failures, which are not part of the result.
        seen_outcomes: the positions of the first failure and of the outcomes delivered after it.
        cleanup: the positions of what stopped branches called after the failure.
        pinned: the positions that must stay because of a saga; see `SagaOutline.pinned_positions`.
    """
    positions = (*downstream_of(history.recorded, seen_outcomes), *hosted_after(history, failures), *cleanup)
    return {position: history.recorded[position] for position in _without(positions, (*failures, *pinned))}


def hosted_after(history: History, outcomes: Iterable[str]) -> list[str]:
    """Return the positions of the hosted operations that began after one of the `outcomes` in their `ctx.host`."""
    first_by_host = _first_outcome_by_host(history, outcomes)
    if not first_by_host:
        return []
    return [
        position
        for position, record in history.recorded.items()
        if _began_after(record, first_by_host.get(host_of(position)))
    ]


def _first_outcome_by_host(history: History, outcomes: Iterable[str]) -> dict[str, Event]:
    """Return the event of the earliest of these `outcomes` in each `ctx.host`, by the position of the host."""
    first_by_host: dict[str, Event] = {}
    for position in outcomes:
        host = host_of(position)
        if host and position in history.recorded:
            outcome = history.recorded[position].last
            first_by_host[host] = min(outcome, first_by_host.get(host, outcome), key=lambda event: event.number)
    return first_by_host


def _began_after(record: Recorded, outcome: Event | None) -> bool:
    """Return whether an operation began after an outcome was recorded; False if `outcome` is None."""
    # Most steps are recorded only when they end, so the order of the records is not enough.
    return outcome is not None and record.start_record.number > outcome.number and record.started_at >= outcome.at


def _cleanup_after(history: History, failures: Iterable[str]) -> list[str]:
    """Return the positions of the cleanup operations that stopped branches began after the first of the `failures`."""
    recorded = history.recorded
    first_failure_number = min(
        (recorded[position].last.number for position in failures if position in recorded), default=None
    )
    if first_failure_number is None:
        return []
    later = (position for position, record in recorded.items() if record.start_record.number > first_failure_number)
    return list(filter(history.markers.is_cleanup, later))


class _WithdrawnOperations(NamedTuple):
    """The positions of the operations that hosted code has withdrawn because of the failure.

    The retry sets them aside. Without the failure, the code would not withdraw them again, and would wait for them
    forever.

    Attributes:
        steps_in_doubt: at-most-once steps that were executing. They are offered, so that a person is asked.
        children: child runs. They are forgotten, so that a new child run continues each.
    """

    steps_in_doubt: list[str]
    children: list[str]


def _withdrawn_in_hosts(history: History, failures: Iterable[str]) -> _WithdrawnOperations:
    """Return the `failures` that are withdrawn child runs or withdrawn at-most-once steps in a `ctx.host`."""
    withdrawn = _WithdrawnOperations([], [])
    for position in filter(host_of, failures):
        record = history.recorded[position]
        if record.was_withdrawn_in_doubt:
            withdrawn.steps_in_doubt.append(position)
        elif record.kind == "child" and record.was_withdrawn:
            withdrawn.children.append(position)
    return withdrawn


# --------------------------------------------------------- what can be reused


def _reusable_dependents(
    sagas: SagaOutline, dependents: Mapping[str, Recorded], failures: Iterable[str], *, is_automatic: bool
) -> list[str]:
    """Return the positions of the dependents to offer for reuse. The retry executes the others again."""
    # The dependents that follow a failure in its own branch or after its group, and not just in time.
    after_failures = set(downstream_of(dependents, failures))
    reusable = []
    for position, record in dependents.items():
        # A saga that has rolled back has no results left to reuse.
        if position in sagas.rolled_back_blocks:
            continue
        # A completed saga must not wait again halfway, because a rollback there would undo only a part of its work.
        may_wait_again = not sagas.is_in_block(position)
        if may_wait_again and record.kind == "sleep" and position in after_failures:
            continue  # The sleep runs again, since it separates the repeated operation from what follows.
        if may_wait_again and not is_automatic and record.is_denied:
            continue  # Whoever retries by hand wants the approval to be requested again.
        # A step in doubt is offered too: even in a retry, a person decides whether to repeat a step that may have had
        # its effect.
        if record.completed is not None or record.is_in_doubt:
            reusable.append(position)
    return reusable


def _unread_messages(history: History, leaving: Set[str]) -> list[str]:
    """Return the positions of the waits whose message was put back unread, and which the retry must begin again.

    A branch that is stopped before it receives its message puts the message back. In the retry, that branch may
    continue instead, unless an operation after the wait keeps its position. `leaving` has the positions that are set
    aside.
    """
    unread = [position for position, record in history.recorded.items() if _is_unread_message(history, record)]
    if not unread:
        return []
    reached = last_operation_by_branch(history.recorded.keys() - leaving)
    # Keep a wait in place if its branch has a later operation that keeps its position.
    return [position for position in unread if not is_past(reached, next_position(position))]


def _is_unread_message(history: History, record: Recorded) -> bool:
    """Return whether a record is a wait for a message that arrived, but that the code never received."""
    if (record.kind, record.name) != ("request", "message"):
        return False
    if record.completed is None:
        return history.closing_outcome_of(record) == "answered"
    return history.markers.has(record.position, UnreadAnswer())


def _finished_late(history: History, positions: Iterable[str]) -> list[str]:
    """Return the withdrawn at-most-once steps among `positions` that returned a result after all.

    That late result leaves no doubt about the step, so the retry reuses it instead of asking a person.
    """
    finished = []
    for position in positions:
        if position not in history.late:
            continue
        step = history.recorded[position]
        if step.was_withdrawn_in_doubt and step.is_same_call(history.late[position]):
            finished.append(position)
    return finished
