"""Deliveries: what webhooks have yet to be told, and what comes of each try.

An event that a webhook wants is in the journal beyond the webhook's place, then a delivery, and then told. Each step is
one commit, so a crash repeats a try at most. Whoever sends a delivery has it to itself for a minute; then it is due
again, for any process.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

from osprotocol._clock import US_PER_S
from osprotocol._store.transaction import Transaction

CLAIMED_US: Final = 60 * US_PER_S
"""Longer than any try takes."""
PATIENCE_US: Final = 5 * 86_400 * US_PER_S
"""After so long a delivery is given up if others were accepted meanwhile; else the webhook is switched off."""
LISTED_US: Final = 30 * 86_400 * US_PER_S
AT_ONCE: Final = 20
READ_AHEAD: Final = 1_000
"""So many deliveries wait at most; the journal keeps the rest."""
_PAUSES_S: Final = (5, 60, 300, 1_800, 3_600)
_JITTER: Final = 0.1
_FAILURES: Final = 20
"""After so many in a row the other side is taken to be down, and tried with one delivery at a time."""
_DOWN_US: Final = 300 * US_PER_S
"""Between those tries. Not longer: it may be up, and refuse only what it was last told."""
_OFF: Final = "nothing was accepted for 5 days; the last problem: {problem}"


class Webhook(NamedTuple):
    """A row of ``webhooks``.

    Attributes:
        events: JSON list of the types of events that it wants.
        private: whether it may be in the server's own network.
        old_secret: also signs, until `old_until`.
        place: the last event that was read for it.
        failures: in a row, since `failing_since`; then no try is made before `next_at`.
    """

    name: str
    url: str
    events: str
    private: int
    secret: str
    old_secret: str | None
    old_until: int | None
    place: int
    failures: int
    failing_since: int | None
    next_at: int
    off_at: int | None
    off_reason: str | None
    created_at: int


class Delivery(NamedTuple):
    """A row of ``deliveries``.

    Attributes:
        event: its place in the journal.
        id: the same on each try and from each process.
        at: instant of the event.
        next_at: None once it was given up.
        problem: of the last try that failed.
    """

    event: int
    run: int
    id: str
    at: int
    body: str
    tries: int = 0
    failing_since: int | None = None
    next_at: int | None = 0
    problem: str | None = None


class Answer(NamedTuple):
    """What came of a try.

    Attributes:
        problem: None if it succeeded.
        is_gone: the other side wants no more.
        wait_us: how long it asked to be left alone.
    """

    problem: str | None = None
    is_gone: bool = False
    wait_us: int = 0


class Found(NamedTuple):
    """What was read of the journal for a webhook: from its place on, and up to which event."""

    place: int
    upto: int
    new: list[Delivery]


Tried = Sequence[tuple[Delivery, Answer]]


def find_webhook(transaction: Transaction, name: str) -> Webhook | None:
    """The webhook of that name; None if there is none."""
    rows = transaction.rows("find_webhook", name)
    return Webhook._make(rows[0]) if rows else None


def turn(
    transaction: Transaction, name: str, tried: Tried, found: Found | None, chance: Callable[[], float]
) -> tuple[Webhook | None, list[Delivery]]:
    """Note what came of the last tries, take in what was read, and claim what is due now.

    Args:
        transaction: all of it is one commit.
        name: of the webhook.
        tried: what this process had claimed.
        found: what it read of the journal since; it counts only if nobody else has read on.
        chance: random numbers from 0 to 1.
    """
    webhook = find_webhook(transaction, name)
    if webhook is not None and tried:
        _note(transaction, webhook, tried, chance)
        webhook = find_webhook(transaction, name)
    if webhook is None or webhook.off_at is not None:
        return webhook, []
    if found is not None and transaction.change("move_webhook", name, found.place, found.upto):
        for event, run, message, at, body, *_ in found.new:
            transaction.change("add_delivery", name, event, run, message, at, body, transaction.now)
    return webhook, _claim(transaction, webhook)


def _claim(transaction: Transaction, webhook: Webhook) -> list[Delivery]:
    """Those that are due, for this process alone."""
    now, claimed = transaction.now, list[Delivery]()
    if webhook.next_at > now:
        return claimed
    most = 1 if webhook.failures >= _FAILURES else AT_ONCE
    for due in map(Delivery._make, transaction.rows("due_deliveries", webhook.name, now, most)):
        if transaction.change("claim_delivery", webhook.name, due.run, due.event, due.tries, now + CLAIMED_US):
            claimed.append(due._replace(tries=due.tries + 1))
    return claimed


def _note(transaction: Transaction, webhook: Webhook, tried: Tried, chance: Callable[[], float]) -> None:
    """What came of some tries, those that succeeded first: what failed beside them begins a new row of failures."""
    name, now = webhook.name, transaction.now
    failures, failing_since, next_at = webhook.failures, webhook.failing_since, webhook.next_at
    told = [delivery for delivery, answer in tried if answer.problem is None]
    for delivery in told:
        transaction.change("delete_delivery", name, delivery.run, delivery.event)
    if told and failing_since is not None:
        transaction.change("hurry_deliveries", name, failing_since, now)  # it works again
        failures, failing_since, next_at = 0, None, 0
    for delivery, answer in tried:
        if answer.problem is None:
            continue
        # Later than a failure beside a success: what was refused while something else was accepted is no outage.
        failures, failing_since = failures + 1, now + bool(told) if failing_since is None else failing_since
        since = now if delivery.failing_since is None else delivery.failing_since
        due_at: int | None = now + max(pause_us(delivery.tries, chance), answer.wait_us)
        if answer.is_gone:
            switch_off(transaction, name, answer.problem)
        elif since < failing_since and _is_hopeless(delivery.tries, now - since):
            due_at, failures, failing_since = None, 0, None
        elif _is_hopeless(failures, now - failing_since):
            switch_off(transaction, name, _OFF.format(problem=answer.problem))
        failed = name, delivery.run, delivery.event, delivery.tries
        transaction.change("fail_delivery", *failed, since, due_at, answer.problem)
        if failures >= _FAILURES:
            next_at = now + _DOWN_US
    if (failures, failing_since, next_at) != (webhook.failures, webhook.failing_since, webhook.next_at):
        transaction.change("note_failures", name, failures, failing_since, next_at)
        transaction.change("forget_deliveries", name, now - LISTED_US)


def _is_hopeless(failures: int, for_us: int) -> bool:
    """Time alone does not tell: perhaps nobody tried, because no server ran."""
    return failures >= _FAILURES and for_us >= PATIENCE_US


def pause_us(tries: int, chance: Callable[[], float]) -> int:
    """How long to wait after so many."""
    return int(_PAUSES_S[min(tries, len(_PAUSES_S)) - 1] * US_PER_S * (1 + _JITTER * chance()))


def release(transaction: Transaction, name: str, claimed: Sequence[Delivery]) -> None:
    """Whoever claimed them stops: others need not wait."""
    for delivery in claimed:
        transaction.change("release_delivery", name, delivery.run, delivery.event, delivery.tries, transaction.now)


def switch_off(transaction: Transaction, name: str, reason: str) -> bool:
    """Tell it nothing from now on. It keeps its place and what waits."""
    if not transaction.change("stop_webhook", name, transaction.now, reason):
        return False
    transaction.note("webhook.off", None, None, {"webhook": name, "reason": reason}, by="osprotocol")
    return True


def switch_on(transaction: Transaction, name: str) -> None:
    """Try everything that waits now."""
    transaction.change("resume_webhook", name)
    transaction.change("restart_deliveries", name, transaction.now)


def move_to_end(transaction: Transaction, webhook: Webhook) -> None:
    """Leave out what it has not been told yet."""
    transaction.change("delete_deliveries", webhook.name)
    transaction.change("move_webhook", webhook.name, webhook.place, newest_event(transaction))


def move_back(transaction: Transaction, webhook: Webhook, place: int) -> None:
    """Tell once more what happened after an event, also what was given up."""
    place = min(place, webhook.place)
    transaction.change("move_webhook", webhook.name, webhook.place, place)
    transaction.change("revive_deliveries", webhook.name, place, transaction.now)


def newest_event(transaction: Transaction) -> int:
    """Where a new webhook begins. What has a number up to there began before, also if it is committed later."""
    [(event,)] = transaction.rows("last_event")
    return int(event)
