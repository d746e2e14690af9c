"""Decides what a retry executes again, and what it may reuse. It changes nothing; see `History.set_aside`.

A retry repeats what failed. What the code did after it saw the failure may differ then, so those records lose their
positions. Their effects have happened, though, so most are offered to whichever call repeats them.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence, Set
from itertools import dropwhile
from typing import Any, NamedTuple

from osprotocol._lifecycle.positions import after, behind, furthest, host_of, is_past, repeated
from osprotocol._lifecycle.state import Event
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.replay.saga_outline import SagaOutline
from osprotocol._runtime.stored.events import CANCEL
from osprotocol._runtime.stored.markers import UnreadAnswer


class RetryPlan(NamedTuple):
    """The operations that lose their positions in a retry. All others replay.

    Attributes:
        forgotten: the positions of those that are executed again. With a saga, all positions inside it.
        offered: the positions of those whose outcomes are reused if the code makes the same call.
        cut_off: the forgotten at-most-once steps that may have had their effect. A person is asked about them.
    """

    forgotten: tuple[str, ...] = ()
    offered: tuple[str, ...] = ()
    cut_off: tuple[Recorded, ...] = ()


def plan_retry(history: History, causes: Sequence[str], *, is_automatic: bool = False) -> RetryPlan:
    """Plan the retry of an attempt, given the positions of the failures that ended it."""
    sagas = SagaOutline(history)
    failures = _unhandled_failures(sagas.history, causes) | sagas.failures(causes)
    repeats = _failures_to_repeat(sagas.history, failures, sagas.causes_among(causes), is_automatic=is_automatic)
    if repeats is None:
        return RetryPlan()
    stopped = filter(sagas.was_stopped, causes)
    repeatable = _without([*repeats, *stopped, *sagas.interrupted()], sagas.settled(failures))
    return _plan(sagas, repeatable, failures, is_automatic=is_automatic)


def plan_after_interruption(history: History, *, is_automatic: bool = False) -> RetryPlan:
    """Plan the retry of an attempt that a cancel or its timeout has ended. Only the sagas that this undid repeat."""
    sagas = SagaOutline(history)
    interrupted = [*sagas.interrupted(), *sagas.overtaken()]
    if not interrupted:
        return RetryPlan()
    return _plan(sagas, interrupted, (), is_automatic=is_automatic)


def _plan(sagas: SagaOutline, failed: Collection[str], failures: Collection[str], *, is_automatic: bool) -> RetryPlan:
    """Return the plan that executes again what has `failed`, which is some of all `failures`."""
    history = sagas.history
    repeats = dict.fromkeys((*failed, *sagas.stopped_by(failed)))
    cleanup = _cleanup_after(history, repeats)
    pinned = sagas.pinned(repeats, cleanup)
    seen = _outcomes_from(history, repeats)
    dependents = _dependents(history, repeats, seen, cleanup, pinned)
    withdrawn = _withdrawn_in_hosts(history, _without(filter(failures.__contains__, seen), pinned))
    reusable = [*_worth_reusing(sagas, dependents, repeats, is_automatic=is_automatic), *withdrawn.steps_in_doubt]
    outdated = [*_unread_messages(history, {*repeats, *dependents}), *_finished_late(history, reusable)]

    offered = _without(reusable, outdated)
    forgotten = _without([*repeats, *dependents, *withdrawn.children, *outdated], offered)
    return RetryPlan(sagas.expanded(forgotten), offered, _cut_off(history, forgotten))


def _without(positions: Iterable[str], others: Iterable[str]) -> tuple[str, ...]:
    """Return the positions that are not among the others, in order, each once."""
    excluded = set(others)
    return tuple(position for position in dict.fromkeys(positions) if position not in excluded)


# ---------------------------------------------------------------- what failed


def _unhandled_failures(history: History, causes: Collection[str]) -> dict[str, dict[str, Any]]:
    """Return the details of the failures by position, without those that hosted code has handled."""
    failures = {position: failure for position, record in history.recorded.items() if (failure := record.failure)}
    # Without the cause, the code may not withdraw the same work again, and would wait for it for ever.
    never_handled = {*causes, *_withdrawn_after(history, failures, causes)}
    for position in _handled_in_hosts(history, failures):
        if position not in never_handled:
            del failures[position]
    return failures


def _withdrawn_after(history: History, failures: Iterable[str], causes: Iterable[str]) -> list[str]:
    """Return the failures of what code in a `ctx.host` has withdrawn after it got one of the causes."""
    first_by_host = _first_by_host(history, causes)
    found = []
    for position in failures:
        record, cause = history.recorded[position], first_by_host.get(host_of(position))
        if cause is not None and record.last.number > cause.number and record.was_withdrawn:
            found.append(position)
    return found


def _handled_in_hosts(history: History, failures: Iterable[str]) -> list[str]:
    """Return the failures after which code in a `ctx.host` called another operation."""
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
    """Return their positions. An automatic retry repeats no terminal failure; None means that all causes are."""
    if is_automatic:
        failures = {position: failure for position, failure in failures.items() if not failure.get("terminal")}
        if causes and failures.keys().isdisjoint(causes):
            return None
        causes = [cause for cause in causes if cause in failures]
    return dict.fromkeys(repeated(history.recorded, failures, causes))


def _cut_off(history: History, forgotten: Iterable[str]) -> tuple[Recorded, ...]:
    records = filter(None, map(history.recorded.get, forgotten))
    return tuple(record for record in records if record.has_unknown_effect)


# ------------------------------------------------------ what may depend on it


def _outcomes_from(history: History, failures: Collection[str]) -> list[str]:
    """Return the position of the first of these failures, and those of the outcomes that the code got after it."""
    outcomes = (position for position in history.order if position != CANCEL)
    return list(dropwhile(lambda position: position not in failures, outcomes))


def _dependents(
    history: History, failures: Collection[str], seen: Iterable[str], cleanup: Iterable[str], pinned: Set[str]
) -> dict[str, Recorded]:
    """Return the operations that were called after the code saw the first failure, by position.

    Outcomes are delivered one at a time, and the code makes its next call at once. So that holds for whatever follows
    one of the outcomes that it has `seen` since, in any branch, unless a saga has `pinned` it.
    """
    positions = (*behind(history.recorded, seen), *hosted_after(history, failures), *cleanup)
    return {position: history.recorded[position] for position in _without(positions, (*failures, *pinned))}


def hosted_after(history: History, outcomes: Iterable[str]) -> list[str]:
    """Return what code in a `ctx.host` called after one of these outcomes. Positions there have no order."""
    first_by_host = _first_by_host(history, outcomes)
    if not first_by_host:
        return []
    return [
        position
        for position, record in history.recorded.items()
        if _began_after(record, first_by_host.get(host_of(position)))
    ]


def _first_by_host(history: History, outcomes: Iterable[str]) -> dict[str, Event]:
    """Return, for each `ctx.host` with some of these outcomes, the event of the first."""
    first_by_host: dict[str, Event] = {}
    for position in outcomes:
        host = host_of(position)
        if host and position in history.recorded:
            outcome = history.recorded[position].last
            first_by_host[host] = min(outcome, first_by_host.get(host, outcome), key=lambda event: event.number)
    return first_by_host


def _began_after(record: Recorded, outcome: Event | None) -> bool:
    # Most steps are recorded only when they end, so the order of the records is not enough.
    return outcome is not None and record.start_record.number > outcome.number and record.started_at >= outcome.at


def _cleanup_after(history: History, failures: Iterable[str]) -> list[str]:
    """Return what branches called once one of the failures had stopped them."""
    recorded = history.recorded
    first = min((recorded[position].last.number for position in failures if position in recorded), default=None)
    if first is None:
        return []
    later = (position for position, record in recorded.items() if record.start_record.number > first)
    return list(filter(history.markers.is_cleanup, later))


class _Withdrawn(NamedTuple):
    """Operations that hosted code has withdrawn because of the failure. Without it, the code would wait for ever."""

    steps_in_doubt: list[str]
    children: list[str]


def _withdrawn_in_hosts(history: History, failures: Iterable[str]) -> _Withdrawn:
    found = _Withdrawn([], [])
    for position in filter(host_of, failures):
        record = history.recorded[position]
        if record.was_withdrawn_in_doubt:
            found.steps_in_doubt.append(position)
        elif record.kind == "child" and record.was_withdrawn:
            found.children.append(position)
    return found


# --------------------------------------------------------- what can be reused


def _worth_reusing(
    sagas: SagaOutline, dependents: Mapping[str, Recorded], failures: Iterable[str], *, is_automatic: bool
) -> list[str]:
    """Return the positions of the dependents that a retry should not simply execute again."""
    behind_failures = set(behind(dependents, failures))
    found = []
    for position, record in dependents.items():
        if position in sagas.undone:
            continue
        # A completed saga must not wait again halfway: a rollback there would undo only a part of its work.
        may_wait_again = not sagas.is_in_block(position)
        if may_wait_again and record.kind == "sleep" and position in behind_failures:
            continue  # it keeps a repeated operation apart from what follows
        if may_wait_again and not is_automatic and record.is_denied:
            continue  # whoever retries by hand wants the approval to be requested again
        # Even in a retry, a person decides whether to repeat a step that may have had its effect.
        if record.completed is not None or record.is_in_doubt:
            found.append(position)
    return found


def _unread_messages(history: History, leaving: Set[str]) -> list[str]:
    """Return the waits whose stopped branches put their messages back, and which a retry may get past."""
    unread = [position for position, record in history.recorded.items() if _is_unread_message(history, record)]
    if not unread:
        return []
    reached = furthest(history.recorded.keys() - leaving)
    return [position for position in unread if not is_past(reached, after(position))]


def _is_unread_message(history: History, record: Recorded) -> bool:
    if (record.kind, record.name) != ("request", "message"):
        return False
    if record.completed is None:
        return history.closed_as(record) == "answered"
    return history.markers.has(record.position, UnreadAnswer())


def _finished_late(history: History, positions: Iterable[str]) -> list[str]:
    """Return the withdrawn steps about which a late result leaves no doubt. The retry reuses that result instead."""
    found = []
    for position in filter(history.late.__contains__, positions):
        step = history.recorded[position]
        if step.was_withdrawn_in_doubt and step.is_same_call(history.late[position]):
            found.append(position)
    return found
