"""Notifications: what each address has yet to be told, when, and what comes of each message.

A request that asks somebody has a row for each of their addresses from the first look on. Whoever sends to an address
has it to themselves for a minute, reads what is still open, and notes what was told in commits right after the message.
So a crash between the two repeats a message, and nothing else does.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

from osprotocol._clock import US_PER_MS, US_PER_S
from osprotocol._error_log import ErrorLog, is_outage
from osprotocol._lifecycle.eligibility import Seat
from osprotocol._lifecycle.rules import parse_rules
from osprotocol._lifecycle.state import TITLE, RequestState
from osprotocol._services.notifications.recipients import Place, Recipients
from osprotocol._services.webhooks.outbox import pause_us
from osprotocol._store.interface import Reading
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode_or

CLAIMED_US: Final = 60 * US_PER_S
"""Longer than any message takes."""
LEAST_GAP_US: Final = 60 * US_PER_S
MOST_GAP_US: Final = 3_600 * US_PER_S
PATIENCE_US: Final = 86_400 * US_PER_S
"""How long a message is tried."""
LISTED: Final = 10
"""So many questions, and so many outcomes, are named in one message."""
COUNTED: Final = 1_000
"""So much is told together at most; the rest follows in the next message."""


class Notification(NamedTuple):
    """A row of ``notifications``.

    Attributes:
        request: its row; 0 is the run itself.
        revision: of the request; 0 is what came of it.
    """

    run: int
    request: int
    address: str
    revision: int
    due_at: int


class Pace(NamedTuple):
    """How often something is sent to an address, and how that goes; see ``addresses`` in the schema."""

    next_at: int = 0
    gap: int = 0
    failures: int = 0
    failing_since: int | None = None
    problem: str | None = None


class Claim(NamedTuple):
    """An address that this process has to itself until an instant; `pace` is what was there before."""

    address: str
    until: int
    pace: Pace


class Question(NamedTuple):
    """An open request that somebody can answer.

    Attributes:
        request: it, without what it is about.
        workflow: of its run.
        seat: from which they would answer.
        is_reminder: they were told of it before.
    """

    request: RequestState
    workflow: str
    seat: Seat
    is_reminder: bool


class Outcome(NamedTuple):
    """What came of somebody's run, or of a request in it.

    Attributes:
        run_id, workflow, status: of the run.
        title: of the run, if it has one of its own.
        request: if it is about one.
        is_reply: they were told of that request before.
    """

    run_id: str
    workflow: str
    title: str | None
    status: str
    request: RequestState | None = None
    is_reply: bool = False


class News(NamedTuple):
    """What somebody is told in one message.

    Attributes:
        place: where.
        person: their name; None for a group.
        at: the instant.
    """

    place: Place
    person: str | None
    at: int
    questions: tuple[Question, ...] = ()
    outcomes: tuple[Outcome, ...] = ()


class Settled(NamedTuple):
    """What becomes of a notification.

    Attributes:
        since: when it was due.
        due_at: when it is due again if the message arrives.
        is_told: whether it is in the message.
    """

    run: int
    request: int
    revision: int
    since: int
    due_at: int | None
    is_told: bool


def claim(transaction: Transaction, address: str) -> Claim | None:
    """Have an address to oneself; None if nothing may be sent there yet, or somebody else has it."""
    rows = transaction.rows("find_address", address)
    pace, until = Pace._make(rows[0]) if rows else Pace(), transaction.now + CLAIMED_US
    if pace.next_at > transaction.now or not transaction.change("claim_address", address, pace.next_at, until):
        return None
    return Claim(address, until, pace)


def read_news(
    reading: Reading, place: Place, now: int, *, strict: bool, errors: ErrorLog
) -> tuple[News, list[Settled]]:
    """What is due at an address, as far as its owner can do something about it now; and what becomes of each."""
    rows = reading.rows("due_notifications", (place.id, now, COUNTED))
    requests = {row[1]: RequestState._make(row[9:]) for row in rows if row[9] is not None}
    recipients = Recipients(reading, now, strict=strict, about=tuple(requests.values()), errors=errors)
    questions, outcomes, settled = list[Question](), list[Outcome](), list[Settled]()
    for run, key, revision, since, told_at, run_id, workflow, labels, status, *_ in rows:
        request, again_at, was_told = requests.get(key), None, told_at is not None
        if revision == 0:
            is_over = key == 0 or (request is not None and not request.is_open)  # it may have been opened again
            is_told = is_over and recipients.sees(place.owner, workflow)
            if is_told:
                title = decode_or(labels, dict, {}).get(TITLE)
                request = request and _with_edit(reading, request, len(outcomes))
                outcomes.append(Outcome(run_id, workflow, title, status, request, was_told))
            settled.append(Settled(run, key, revision, since, None, is_told))
        elif request is not None and request.is_open and request.revision == revision:
            turn: Seat | int | None = now + MOST_GAP_US
            with errors.guard(f"cannot find who may answer request {request.id}", unless=is_outage):
                turn = recipients.turn_of(place.owner, request, workflow)
            if isinstance(turn, Seat):
                questions.append(Question(_with_edit(reading, request, len(questions)), workflow, turn, was_told))
                remind_ms = parse_rules(request.rules).remind_ms
                again_at = None if remind_ms is None else now + remind_ms * US_PER_MS
            elif turn is not None:
                again_at = min(turn, now + MOST_GAP_US)  # people come back early, too
            settled.append(Settled(run, key, revision, since, again_at, isinstance(turn, Seat)))
        # Others are seen to with the next look at all requests.
    return News(place, recipients.name_of(place.owner), now, tuple(questions), tuple(outcomes)), settled


def _with_edit(reading: Reading, request: RequestState, position: int) -> RequestState:
    """The request with both versions of its payload, if it may have been edited and a message will name it."""
    if request.kind != "approval" or request.revision == 1 or position >= LISTED:
        return request
    rows = reading.ask("request_by_id", request.id)
    return RequestState._make(rows[0]) if rows else request


def settle(transaction: Transaction, address: str, settled: Sequence[Settled]) -> None:
    """Note what was told, and what need not be."""
    for one in settled:
        row = one.run, one.request, address, one.revision
        if one.revision == 0:
            transaction.change("delete_notification", *row)
        else:
            transaction.change("settle_notification", *row, one.due_at, transaction.now if one.is_told else None)


def release(
    transaction: Transaction, claimed: Claim, problem: str | None, *, sent: bool, chance: Callable[[], float]
) -> None:
    """Let others have an address again, once something may be sent there.

    Args:
        transaction: of it.
        claimed: what this process had.
        problem: why the message did not arrive.
        sent: whether there was one.
        chance: gives random numbers from 0 to 1.
    """
    before = after = claimed.pace
    now = transaction.now
    if problem is not None:
        failures, since = before.failures + 1, now if before.failing_since is None else before.failing_since
        after = Pace(now + pause_us(failures, chance), before.gap, failures, since, problem)
    elif sent:
        # As long as more keeps coming, the gap doubles.
        is_busy = now <= before.next_at + before.gap
        gap = min(max(2 * before.gap, LEAST_GAP_US), MOST_GAP_US) if is_busy else LEAST_GAP_US
        after = Pace(now + gap, gap)
    transaction.change("release_address", claimed.address, claimed.until, *after)


def given_up(settled: Sequence[Settled], before: Pace, now: int) -> list[Settled]:
    """What is not tried any more after a message that did not arrive."""
    if before.failing_since is None or now - before.failing_since < PATIENCE_US:
        return []
    return [one._replace(is_told=False) for one in settled if one.is_told and now - one.since >= PATIENCE_US]
