"""The notification outbox: what is due at each destination, the digest that it becomes, and the result of sending it.

An open request has a row for each destination of its approvers from the first scan on. A sender claims a destination
for a minute, reads what is still open, and records what it sent in commits right after the message. A crash between
the message and these commits repeats the message; nothing else does.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from math import inf
from typing import Any, Final, NamedTuple

from osprotocol._foundation.clock import US_PER_MS, US_PER_S
from osprotocol._lifecycle.eligibility import VoterSlot
from osprotocol._lifecycle.labels import RunLabels
from osprotocol._lifecycle.rules import escalates_at, parse_rules
from osprotocol._lifecycle.state import RequestState
from osprotocol._lifecycle.transition import timeout_at
from osprotocol._services.accounts.stored_addresses import EVERYBODY
from osprotocol._services.background import backoff_us
from osprotocol._services.notifications.problems import Problem, failure_of
from osprotocol._services.notifications.recipients import Destination, Recipients
from osprotocol._store.directory import Query
from osprotocol._store.interface import Reader
from osprotocol._store.transaction import Transaction
from osprotocol._text.status import without_hidden_child
from osprotocol._tracing.error_log import ErrorLog, is_outage
from osprotocol.errors import CorruptDatabaseError

CLAIM_US: Final = 60 * US_PER_S
"""Longer than sending any message takes."""
MIN_GAP_US: Final = 60 * US_PER_S
MAX_GAP_US: Final = 3_600 * US_PER_S
RETRY_WINDOW_US: Final = 86_400 * US_PER_S
MAX_LISTED: Final = 10
"""A message names at most this many requests, and as many results and problems."""
MAX_DIGEST_SIZE: Final = 1_000
"""A digest has at most this many notifications; the rest follow in the next one."""


class Notification(NamedTuple):
    """A row of ``notifications``.

    Attributes:
        request: the key of the request; 0 means the run itself.
        address: the id of the destination.
        revision: of the request; 0 means its result.
    """

    run: int
    request: int
    address: str
    revision: int
    due_at: int


class Pace(NamedTuple):
    """The rate limit and failure state of a destination; see ``addresses`` in the schema.

    A deadline can cut short the `gap` before `next_at`. A claim and a service's ``Retry-After`` are not part of it.
    """

    next_at: int = 0
    gap: int = 0
    failures: int = 0
    failing_since: int | None = None
    problem: str | None = None


class Claim(NamedTuple):
    """A destination that only this process may send to, until an instant. `pace` is its state before the claim."""

    address: str
    until: int
    pace: Pace


class PendingRequest(NamedTuple):
    """An open request that the recipient can answer.

    Attributes:
        request: without its payload, unless that may have been edited.
        workflow: of its run.
        slot: the voter slot from which the recipient would answer.
        is_reminder: the recipient was notified of it before.
    """

    request: RequestState
    workflow: str
    slot: VoterSlot
    is_reminder: bool


class RunResult(NamedTuple):
    """The result of a run that the recipient started, or of a request in it.

    Attributes:
        run_id, workflow, status: of the run.
        title: of the run, if it has its own.
        request: None if this is the result of the run.
        is_reply: the recipient was notified of this request before.
    """

    run_id: str
    workflow: str
    title: str | None
    status: str
    request: RequestState | None = None
    is_reply: bool = False


class Digest(NamedTuple):
    """A digest: the content of one message to one destination.

    Attributes:
        person: the name of the recipient; None for a group.
        at: when it was compiled.
    """

    destination: Destination
    person: str | None
    at: int
    requests: tuple[PendingRequest, ...] = ()
    results: tuple[RunResult, ...] = ()
    problems: tuple[Problem, ...] = ()

    @property
    def size(self) -> int:
        """The number of things that it notifies of."""
        return len(self.requests) + len(self.results) + len(self.problems)


class Settlement(NamedTuple):
    """The update of a notification after a digest.

    Attributes:
        since: when it became due.
        due_at: when it is due again if the message arrives.
        is_sent: whether it is in the digest.
    """

    run: int
    request: int
    revision: int
    since: int
    due_at: int | None
    is_sent: bool


class _DueRow(NamedTuple):
    """A due notification with its run, and with its request unless it is about the run itself."""

    run: int
    request_key: int
    revision: int
    due_at: int
    sent_at: int | None
    run_id: str
    workflow: str
    labels: str
    status: str
    request: RequestState | None


def _due_row(row: tuple[Any, ...]) -> _DueRow:
    own_columns = len(_DueRow._fields) - 1
    request_key, *_ = request_columns = row[own_columns:]
    return _DueRow._make((*row[:own_columns], None if request_key is None else RequestState._make(request_columns)))


def read_pace(fetch: Query, address: str) -> Pace:
    """Return the pace of a destination."""
    return next(map(Pace._make, fetch("find_address", address)), Pace())


def pace_by_address(fetch: Query) -> dict[str, Pace]:
    """Return the pace of every destination that has a stored one."""
    return {address: Pace._make(columns) for address, *columns in fetch("all_addresses")}


def pause_ends_at(fetch: Query, address: str, pace: Pace, now: int, *, has_incident: bool = False) -> int:
    """Return when the next message may go to a destination: after its pause, or earlier for a deadline or incident."""
    if pace.next_at <= now or not pace.gap:
        return pace.next_at
    paused_at = pace.next_at - pace.gap
    [(urgent_at,)] = fetch("urgent_notification_at", address, paused_at, pace.next_at)
    if has_incident and not pace.failures:
        urgent_at = min(urgent_at or pace.next_at, paused_at + MIN_GAP_US)
    earliest_at = paused_at + min((1 + pace.failures) * US_PER_S, MIN_GAP_US)
    return min(pace.next_at, max(urgent_at or pace.next_at, earliest_at))


def delayed_until(reader: Reader, run: int, request: int, now: int, delay_us: int) -> int:
    """Return when a delay ends. One that would take nearly all of a request's remaining time takes half of it."""
    state, deadlines = reader.load(run) if delay_us else None, list[int | None]()
    while state is not None:
        own = [one for one in state.requests if one.key == request]
        with suppress(CorruptDatabaseError):  # a damaged run has no timers
            deadlines += [timeout_at(state), *(at for one in own for at in (one.expires_at, escalates_at(one.rules)))]
        state = None if state.parent is None else reader.load(state.parent)
    halves = [max((at - now) // 2, US_PER_S) for at in deadlines if at and 0 < 0.9 * (at - now) < delay_us]
    return now + min([delay_us, *halves])


def claim(transaction: Transaction, address: str, *, has_incident: bool = False) -> Claim | None:
    """Claim a destination. Return None if nothing may be sent there yet, or another process has claimed it."""
    pace, until = read_pace(transaction.rows, address), transaction.now + CLAIM_US
    is_paused = (
        pause_ends_at(transaction.rows, address, pace, transaction.now, has_incident=has_incident) > transaction.now
    )
    if is_paused or not transaction.try_execute("claim_address", address, pace.next_at, until):
        return None
    return Claim(address, until, pace)


def read_digest(
    reader: Reader, destination: Destination, now: int, *, strict: bool, errors: ErrorLog
) -> tuple[Digest, list[Settlement]]:
    """Return the digest of what is due at a destination and still concerns its owner, with the settlements."""
    reader.require_durable()
    rows = list(map(_due_row, reader.rows("due_notifications", (destination.id, now, MAX_DIGEST_SIZE))))
    rows.sort(key=lambda row: (row.request.expires_at if row.request and row.revision else None) or inf)
    requests = {row.request_key: row.request for row in rows if row.request is not None}
    recipients = Recipients(reader, now, strict=strict, requests=tuple(requests.values()), errors=errors)
    pending, results, settlements = list[PendingRequest](), list[RunResult](), list[Settlement]()
    problems, sees = list[Problem](), partial(recipients.sees, destination.owner)
    for row in rows:
        request, due_at, was_sent = row.request, None, row.sent_at is not None
        if destination.wants_problems and (problem := _problem_in(reader, row, destination, len(problems))):
            is_sent = sees(row.workflow)
            problems += [problem._replace(detail=without_hidden_child(problem.detail, sees))] if is_sent else []
        elif row.revision == 0:
            # A closed request may have been opened again.
            has_ended = row.request_key == 0 or (request is not None and not request.is_open)
            is_sent = has_ended and sees(row.workflow)
            if is_sent:
                title = RunLabels.parse_or_empty(row.labels).title
                request = request and _with_edit(reader, request, len(results))
                results.append(RunResult(row.run_id, row.workflow, title, row.status, request, was_sent))
        elif request is not None and request.is_open and request.revision == row.revision:
            available: VoterSlot | int | None = now + MAX_GAP_US
            with errors.guard(f"cannot find who may answer request {request.id}", unless=is_outage):
                available = recipients.availability(destination.owner, request, row.workflow)
            is_sent = isinstance(available, VoterSlot)
            if isinstance(available, VoterSlot):
                shown = _with_edit(reader, request, len(pending))
                pending.append(PendingRequest(shown, row.workflow, available, was_sent))
                remind_ms = parse_rules(request.rules).remind_ms
                due_at = None if remind_ms is None else now + remind_ms * US_PER_MS
            elif available is not None:  # an absence can also end early
                due_at = min(available, delayed_until(reader, row.run, request.key, now, MAX_GAP_US))
        else:
            continue  # the next scan of the open requests updates or deletes this row
        settlements.append(Settlement(row.run, row.request_key, row.revision, row.due_at, due_at, is_sent))
    person = recipients.name_of(destination.owner)
    return Digest(destination, person, now, tuple(pending), tuple(results), tuple(problems)), settlements


def _problem_in(reader: Reader, row: _DueRow, destination: Destination, position: int) -> Problem | None:
    """Return the problem that a notification is about; None if it is about something else."""
    title = RunLabels.parse_or_empty(row.labels).title
    request = row.request
    name = f"{row.run_id} of {row.workflow}" if title is None else f"“{title}” of {row.workflow}"
    if row.request_key == 0 and row.status == "failed":
        return failure_of(reader.load(row.run) if position < MAX_LISTED else None, row.run_id, name)
    is_current = request is not None and request.is_open and request.revision == row.revision
    if request is not None and is_current and request.kind == "attention" and destination.owner != EVERYBODY:
        return Problem(f"Run {name} needs attention", request.prompt, f"requests/{request.id}")
    return None


def _with_edit(reader: Reader, request: RequestState, position: int) -> RequestState:
    """Return the request with both versions of its payload, if it may have been edited and the message will name it."""
    if request.kind != "approval" or request.revision == 1 or position >= MAX_LISTED:
        return request
    rows = reader.query("request_by_id", request.id)
    return RequestState._make(rows[0]) if rows else request


def settle(transaction: Transaction, address: str, settlements: Sequence[Settlement]) -> None:
    """Record which notifications were sent, and which are no longer needed."""
    for one in settlements:
        row = one.run, one.request, address, one.revision
        if one.revision == 0:
            transaction.execute("delete_notification", *row)
        else:
            transaction.execute("settle_notification", *row, one.due_at, transaction.now if one.is_sent else None)


def release(
    transaction: Transaction,
    claimed: Claim,
    problem: str | None,
    *,
    sent: bool,
    wait_us: int,
    random: Callable[[], float],
) -> None:
    """Release a destination, and set when the next message may be sent there.

    Args:
        transaction: in which it is released.
        claimed: this process's claim.
        problem: why the message did not arrive.
        sent: whether there was a message.
        wait_us: how long the other side asked to wait.
        random: returns numbers from 0 to 1.
    """
    before = after = claimed.pace
    now = transaction.now
    if problem is not None:
        failures, since = before.failures + 1, now if before.failing_since is None else before.failing_since
        gap = max(backoff_us(failures, random) - wait_us, 0)
        after = Pace(now + wait_us + gap, gap, failures, since, problem)
    elif sent:
        # The gap doubles for as long as notifications keep coming.
        is_busy = not before.failures and now <= before.next_at + before.gap
        gap = min(max(2 * before.gap, MIN_GAP_US), MAX_GAP_US) if is_busy else MIN_GAP_US
        after = Pace(now + gap, gap)
    transaction.execute("release_address", claimed.address, claimed.until, *after)


def abandoned(settlements: Sequence[Settlement], before: Pace, now: int) -> list[Settlement]:
    """Return the settlements of a failed message's notifications whose retry window has ended."""
    if before.failing_since is None or now - before.failing_since < RETRY_WINDOW_US:
        return []
    return [one._replace(is_sent=False) for one in settlements if one.is_sent and now - one.since >= RETRY_WINDOW_US]
