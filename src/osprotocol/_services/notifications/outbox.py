"""The notification outbox: what is due at each destination, and how often messages may be sent there.

A *destination* is one address of a user or group in one channel, and a variable called `address` holds its id. An open
request has a row for each destination of its approvers, and a result has a row until it is sent. All that is due at a
destination goes into one message, the *digest*. To send it, `dispatcher.py` calls, in order:

1. `claim`, which reserves the destination for this process for a minute.
2. `read_digest`, which leaves out what no longer concerns the recipient. The dispatcher then sends the digest.
3. `settle`, which updates or deletes the rows.
4. `release`, which starts the *gap*: the pause before the next message.

A digest has three lists: open *requests* to answer, *results* (a request has closed or a run has ended), and *problems*
for operators, such as a failed run. A row's *settlement* says what to store for it afterward. A destination's *pace* is
its gap and its failures.

A crash between the message and the commits after it repeats the message; nothing else does.
"""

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
from osprotocol._services.notifications.problems import OperatorProblem, problem_of_failed_run
from osprotocol._services.notifications.recipients import Destination, Recipients
from osprotocol._store.directory import Query
from osprotocol._store.interface import Reader
from osprotocol._store.transaction import Transaction
from osprotocol._text.status import without_hidden_child
from osprotocol._tracing.error_log import ErrorLog, is_outage
from osprotocol.errors import CorruptDatabaseError

CLAIM_US: Final = 60 * US_PER_S
"""How long a claim lasts, which is longer than sending any message takes."""
MIN_GAP_US: Final = 60 * US_PER_S
"""The pause after a message. It doubles, up to `MAX_GAP_US`, for as long as notifications keep coming."""
MAX_GAP_US: Final = 3_600 * US_PER_S
RETRY_WINDOW_US: Final = 86_400 * US_PER_S
"""How long a failing notification is retried before it is abandoned."""
MAX_LISTED: Final = 10
"""A message names at most this many requests, and as many results and problems."""
MAX_DIGEST_SIZE: Final = 1_000
"""A digest has at most this many notifications; the rest follow in the next one."""
NO_REQUEST: Final = 0
"""The request key of a notification about the run itself."""
RESULT_REVISION: Final = 0
"""The revision of a *result*: a notification that a request has closed or a run has ended. Requests count from 1."""


class Notification(NamedTuple):
    """A row of ``notifications``: one thing to notify one destination of.

    Attributes:
        run: the key of the run.
        request: the key of the request; `NO_REQUEST` if the notification is about the run itself.
        address: the id of the destination.
        revision: the revision of the open request, or `RESULT_REVISION`.
        due_at: when the notification may be sent.
    """

    run: int
    request: int
    address: str
    revision: int
    due_at: int


class Pace(NamedTuple):
    """The rate limit and failure state of a destination: a row of the table ``addresses``.

    Attributes:
        next_at: the instant before which nothing is sent, because of a gap, a claim or a service's ``Retry-After``.
        gap: how many microseconds before `next_at` are the gap, which an urgent message may cut short. A claim and a
            ``Retry-After`` are not part of it.
        failures, failing_since: how many messages in a row have failed, and since when.
        problem: why the last message failed; None if it arrived.
    """

    next_at: int = 0
    gap: int = 0
    failures: int = 0
    failing_since: int | None = None
    problem: str | None = None


class DestinationClaim(NamedTuple):
    """This process's exclusive right to send to a destination, until an instant. `pace` is as before the claim."""

    address: str
    until: int
    pace: Pace


class PendingRequest(NamedTuple):
    """An open request that the recipient can answer.

    Attributes:
        request: the request, without its payload unless that may have been edited.
        workflow: the workflow of the request's run.
        slot: the voter slot (the right to give one answer) from which the recipient would answer.
        is_reminder: the recipient was notified of this request before.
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
    """The content of one message to one destination.

    Attributes:
        person: the name of the recipient; None unless the owner is a user.
        at: when the digest was put together.
    """

    destination: Destination
    person: str | None
    at: int
    requests: tuple[PendingRequest, ...] = ()
    results: tuple[RunResult, ...] = ()
    problems: tuple[OperatorProblem, ...] = ()

    @property
    def size(self) -> int:
        """The number of requests, results and problems in the digest."""
        return len(self.requests) + len(self.results) + len(self.problems)


class Settlement(NamedTuple):
    """How `settle` updates one notification after a digest. The first three fields identify its row.

    Attributes:
        since: when the notification became due.
        due_at: when it is due again, as a reminder or for another check; None for never.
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


def _parse_due_row(row: tuple[Any, ...]) -> _DueRow:
    """Parse a row of ``due_notifications``. The request's columns come last, and are NULL if there is no request."""
    own_columns = len(_DueRow._fields) - 1
    request_columns = row[own_columns:]
    request = None if request_columns[0] is None else RequestState._make(request_columns)
    return _DueRow._make((*row[:own_columns], request))


def read_pace(fetch: Query, address: str) -> Pace:
    """Return the pace of a destination."""
    return next(map(Pace._make, fetch("find_address", address)), Pace())


def pace_by_address(fetch: Query) -> dict[str, Pace]:
    """Return the pace of every destination that has a stored one."""
    return {address: Pace._make(columns) for address, *columns in fetch("all_addresses")}


def pause_ends_at(fetch: Query, address: str, pace: Pace, now: int, *, has_incident: bool = False) -> int:
    """Return when the next message may go to a destination.

    That is normally `pace.next_at`, but two things cut the gap short:

    - A request that is held back has lost a tenth of the time until its next deadline.
    - `has_incident` is set and the destination is not failing. The gap is then at most `MIN_GAP_US`.
    """
    if pace.next_at <= now or not pace.gap:
        return pace.next_at
    gap_started_at = pace.next_at - pace.gap
    # This query computes the first case, for the requests that become due before the gap ends. It yields None if none
    # has a deadline.
    [(urgent_at,)] = fetch("urgent_notification_at", address, gap_started_at, pace.next_at)
    if has_incident and not pace.failures:
        urgent_at = min(urgent_at or pace.next_at, gap_started_at + MIN_GAP_US)
    # Even an urgent message waits a second, and one more for each failure.
    earliest_at = gap_started_at + min((1 + pace.failures) * US_PER_S, MIN_GAP_US)
    return min(pace.next_at, max(urgent_at or pace.next_at, earliest_at))


def delayed_until(reader: Reader, run: int, request: int, now: int, delay_us: int) -> int:
    """Return when a notification that should wait for `delay_us` becomes due.

    A delay that would take over 90% of the time until a deadline takes half of that time instead, so that the person
    can still answer. For example, a delay of an hour becomes 15 minutes if the request expires in 30. The deadlines are
    the request's expiry and escalation, and the timeouts of its run and that run's ancestors. `run` and `request` are
    keys.
    """
    if not delay_us:
        return now
    shortest_delay_us = delay_us
    for deadline in _deadlines_of(reader, run, request):
        if deadline is None or deadline <= now:
            continue
        remaining_us = deadline - now
        if delay_us > 0.9 * remaining_us:
            shortest_delay_us = min(shortest_delay_us, max(remaining_us // 2, US_PER_S))
    return now + shortest_delay_us


def _deadlines_of(reader: Reader, run: int, request: int) -> list[int | None]:
    """Return a request's expiry and escalation, and the timeouts of its run and ancestors; None for each unset one."""
    deadlines: list[int | None] = []
    state = reader.load(run)
    while state is not None:
        with suppress(CorruptDatabaseError):  # a damaged run has no timers
            deadlines_of_run = [timeout_at(state)]
            for open_request in state.requests:
                if open_request.key == request:
                    deadlines_of_run += [open_request.expires_at, escalates_at(open_request.rules)]
            deadlines += deadlines_of_run
        state = None if state.parent is None else reader.load(state.parent)
    return deadlines


def claim(transaction: Transaction, address: str, *, has_incident: bool = False) -> DestinationClaim | None:
    """Claim a destination. Return None if nothing may be sent there yet, or another process has claimed it."""
    # The query ``claim_address`` below succeeds only if `next_at` is still as read here, so only one process wins.
    pace = read_pace(transaction.rows, address)
    until = transaction.now + CLAIM_US
    is_paused = (
        pause_ends_at(transaction.rows, address, pace, transaction.now, has_incident=has_incident) > transaction.now
    )
    if is_paused or not transaction.try_execute("claim_address", address, pace.next_at, until):
        return None
    return DestinationClaim(address, until, pace)


def read_digest(
    reader: Reader, destination: Destination, now: int, *, strict: bool, errors: ErrorLog
) -> tuple[Digest, list[Settlement]]:
    """Return the digest of what is due at a destination, and the settlements to store once it has been sent.

    Each due row is a problem, a result, an open request, or outdated. A row that does not concern the destination's
    owner gets a settlement, but is left out of the digest. With `strict`, people cannot approve a run that they
    started, unless they are named or nobody else could.
    """
    # The message is an effect, so it must not rest on rows that a failover could lose.
    reader.require_durable()
    rows = list(map(_parse_due_row, reader.rows("due_notifications", (destination.id, now, MAX_DIGEST_SIZE))))
    # A message names only its first entries, so put the requests that expire soonest first.
    rows.sort(key=_expiry_of)
    requests = {row.request_key: row.request for row in rows if row.request is not None}
    recipients = Recipients(reader, now, strict=strict, requests=tuple(requests.values()), errors=errors)
    builder = _DigestBuilder(reader, destination, recipients, now, errors)
    for row in rows:
        builder.add(row)
    digest = Digest(
        destination,
        person=recipients.name_of(destination.owner),
        at=now,
        requests=tuple(builder.requests),
        results=tuple(builder.results),
        problems=tuple(builder.problems),
    )
    return digest, builder.settlements


def _expiry_of(row: _DueRow) -> float:
    """Return when the open request of a notification expires; infinity for a result, or without a deadline."""
    if row.request is None or row.revision == RESULT_REVISION:
        return inf
    return row.request.expires_at or inf


class _DigestBuilder:
    """Sorts the due rows of one destination into the lists of its digest, and collects their settlements."""

    def __init__(
        self, reader: Reader, destination: Destination, recipients: Recipients, now: int, errors: ErrorLog
    ) -> None:
        self._reader = reader
        self._destination = destination
        self._recipients = recipients
        self._now = now
        self._errors = errors
        self._may_see_workflow = partial(recipients.sees, destination.owner)
        self.requests: list[PendingRequest] = []
        self.results: list[RunResult] = []
        self.problems: list[OperatorProblem] = []
        self.settlements: list[Settlement] = []

    def add(self, row: _DueRow) -> None:
        """Add a row. An outdated row is ignored, because the next scan of the open requests updates or deletes it."""
        problem = None
        if self._destination.wants_problems:
            problem = _problem_in(self._reader, row, self._destination, len(self.problems))
        if problem is not None:
            self._add_problem(row, problem)
        elif row.revision == RESULT_REVISION:
            self._add_result(row)
        elif row.request is not None and row.request.is_open and row.request.revision == row.revision:
            self._add_request(row, row.request)

    def _add_problem(self, row: _DueRow, problem: OperatorProblem) -> None:
        is_sent = self._may_see_workflow(row.workflow)
        if is_sent:
            # The error may quote that of a child run, whose workflow the owner may not see.
            self.problems.append(problem._replace(detail=without_hidden_child(problem.detail, self._may_see_workflow)))
        self._add_settlement(row, is_sent=is_sent)

    def _add_result(self, row: _DueRow) -> None:
        """Add a result, unless its request is open again or the owner may not see the workflow."""
        request = row.request
        # A closed request may have been opened again.
        has_ended = row.request_key == NO_REQUEST or (request is not None and not request.is_open)
        is_sent = has_ended and self._may_see_workflow(row.workflow)
        if is_sent:
            title = RunLabels.parse_or_empty(row.labels).title
            if request is not None:
                request = _with_edited_payload(self._reader, request, len(self.results))
            is_reply = row.sent_at is not None
            self.results.append(RunResult(row.run_id, row.workflow, title, row.status, request, is_reply))
        self._add_settlement(row, is_sent=is_sent)

    def _add_request(self, row: _DueRow, request: RequestState) -> None:
        """Add an open request if the owner can answer it now, and decide when its row is due again."""
        # If the check fails, this initial value repeats it later.
        availability: VoterSlot | int | None = self._now + MAX_GAP_US
        with self._errors.guard(f"cannot find who may answer request {request.id}", unless=is_outage):
            # The guard logs an error and continues, unless the database itself has failed.
            availability = self._recipients.availability(self._destination.owner, request, row.workflow)
        if availability is None:  # The owner cannot answer.
            self._add_settlement(row, is_sent=False)
        elif isinstance(availability, VoterSlot):  # The owner can answer now.
            shown = _with_edited_payload(self._reader, request, len(self.requests))
            self.requests.append(PendingRequest(shown, row.workflow, availability, is_reminder=row.sent_at is not None))
            remind_ms = parse_rules(request.rules).remind_ms
            remind_at = None if remind_ms is None else self._now + remind_ms * US_PER_MS
            self._add_settlement(row, is_sent=True, due_again_at=remind_at)
        else:
            # Others cover for the owner until that instant. An absence can end early, so check within `MAX_GAP_US`.
            recheck_at = delayed_until(self._reader, row.run, request.key, self._now, MAX_GAP_US)
            self._add_settlement(row, is_sent=False, due_again_at=min(availability, recheck_at))

    def _add_settlement(self, row: _DueRow, *, is_sent: bool, due_again_at: int | None = None) -> None:
        self.settlements.append(
            Settlement(row.run, row.request_key, row.revision, since=row.due_at, due_at=due_again_at, is_sent=is_sent)
        )


def _problem_in(reader: Reader, row: _DueRow, destination: Destination, index: int) -> OperatorProblem | None:
    """Return the problem that a notification is about; None if it is about something else.

    `index` is the problem's place in the digest. A failed run is loaded for its error only if the message will name it.
    """
    title = RunLabels.parse_or_empty(row.labels).title
    request = row.request
    name = f"{row.run_id} of {row.workflow}" if title is None else f"“{title}” of {row.workflow}"
    if row.request_key == NO_REQUEST and row.status == "failed":
        return problem_of_failed_run(reader.load(row.run) if index < MAX_LISTED else None, row.run_id, name)
    is_current = request is not None and request.is_open and request.revision == row.revision
    # The destinations of `EVERYBODY` get an attention request as an ordinary request, and not as a problem.
    if request is not None and is_current and request.kind == "attention" and destination.owner != EVERYBODY:
        return OperatorProblem(f"Run {name} needs attention", request.prompt, f"requests/{request.id}")
    return None


def _with_edited_payload(reader: Reader, request: RequestState, index: int) -> RequestState:
    """Return the request with both versions of its payload, if it may have been edited and the message will name it.

    `index` is the request's place in its list in the digest. The rows of ``due_notifications`` have no payloads.
    """
    # Only approvals can be edited, and each edit raises the revision.
    if request.kind != "approval" or request.revision == 1 or index >= MAX_LISTED:
        return request
    rows = reader.query("request_by_id", request.id)
    return RequestState._make(rows[0]) if rows else request


def settle(transaction: Transaction, address: str, settlements: Sequence[Settlement]) -> None:
    """Record which notifications were sent and when they are due again.

    The row of a result is deleted. That of an open request stays, so that the next scan does not add it again.
    """
    for settlement in settlements:
        row_key = settlement.run, settlement.request, address, settlement.revision
        if settlement.revision == RESULT_REVISION:
            transaction.execute("delete_notification", *row_key)
        else:
            transaction.execute(
                # The last argument is the time of sending, or None if this digest has left the row out.
                "settle_notification",
                *row_key,
                settlement.due_at,
                transaction.now if settlement.is_sent else None,
            )


def release(
    transaction: Transaction,
    claimed: DestinationClaim,
    problem: str | None,
    *,
    sent: bool,
    wait_us: int,
    random: Callable[[], float],
) -> None:
    """Release a destination, and set when the next message may be sent there.

    Nothing changes if the claim has expired and another process has claimed the destination.

    Args:
        transaction: the transaction to write in.
        claimed: this process's claim.
        problem: why the message did not arrive; None if it did, or if there was none.
        sent: whether there was a message. If not, the pace is restored to what it was before the claim.
        wait_us: how long the other side asked to wait.
        random: returns a number from 0 to 1, for the jitter.
    """
    old_pace = new_pace = claimed.pace
    now = transaction.now
    if problem is not None:
        failures = old_pace.failures + 1
        failing_since = now if old_pace.failing_since is None else old_pace.failing_since
        # The pause is the longer of the backoff and `wait_us`. Only the part beyond `wait_us` may be cut short.
        gap = max(backoff_us(failures, random) - wait_us, 0)
        new_pace = Pace(now + wait_us + gap, gap, failures, failing_since, problem)
    elif sent:
        # The gap doubles for as long as each message follows the end of the last gap within that gap's length.
        is_busy = not old_pace.failures and now <= old_pace.next_at + old_pace.gap
        gap = min(max(2 * old_pace.gap, MIN_GAP_US), MAX_GAP_US) if is_busy else MIN_GAP_US
        new_pace = Pace(now + gap, gap)
    transaction.execute("release_address", claimed.address, claimed.until, *new_pace)


def abandoned_settlements(settlements: Sequence[Settlement], before: Pace, now: int) -> list[Settlement]:
    """Return the settlements that give up on notifications of a failed message.

    A notification is abandoned once it has been due, and its destination has been failing, for `RETRY_WINDOW_US`.
    `before` is the destination's pace before this message.
    """
    if before.failing_since is None or now - before.failing_since < RETRY_WINDOW_US:
        return []
    return [
        settlement._replace(is_sent=False)
        for settlement in settlements
        if settlement.is_sent and now - settlement.since >= RETRY_WINDOW_US
    ]
