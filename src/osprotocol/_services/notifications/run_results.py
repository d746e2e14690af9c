"""Outcomes: reads the journal for those who want to know what comes of the runs that they started."""

from __future__ import annotations

from typing import Final, NamedTuple

from osprotocol._error_log import ErrorLog, is_outage
from osprotocol._lifecycle.policy import parse_policy
from osprotocol._lifecycle.state import RequestState
from osprotocol._services.notifications.outbox import Notification
from osprotocol._services.notifications.recipients import Recipients
from osprotocol._services.webhooks.payloads import FAR, LOOKED_AT
from osprotocol._store.interface import Reading
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode_or

PLACE: Final = "outcomes"
"""The setting that says up to which event the journal was read; there is none as long as nobody wants to know."""
_ENDS: Final = ("run.completed", "run.failed", "run.cancelled")
_BY_PEOPLE: Final = ("request.closed", "run.cancelled")
_DECIDED: Final = ("approved", "rejected", "answered", "expired")


class Found(NamedTuple):
    """What was read of the journal: from a place on, and up to which event."""

    place: int
    upto: int
    new: list[Notification]
    has_more: bool

    @property
    def is_news(self) -> bool:
        """Whether it has to be written: where nobody is told anything, a look at the journal writes nothing."""
        return bool(self.new) or self.upto - self.place >= FAR


def read_outcomes(reading: Reading, recipients: Recipients, seen: int, now: int, errors: ErrorLog) -> Found | None:
    """What somebody wants to know of the next events; None if nobody wants to know anything.

    Args:
        reading: answers in the order that is final.
        recipients: who wants to know.
        seen: an event up to which nothing is left to find.
        now: when it is to be told.
        errors: gets the error of an event that cannot be read, and is left out.
    """
    rows = reading.rows("find_setting", (PLACE,))
    if not rows:
        return None
    place, new = int(rows[0][0]), list[Notification]()
    after = max(place, seen)
    heads = reading.rows("heads_since", (after, LOOKED_AT))
    for event, run, number, _, kind in heads:
        after = event
        if kind in _ENDS or kind == "request.closed":
            with errors.guard(f"notifications leave out event {event}", unless=is_outage):
                new += _outcome(reading, recipients, run, number, kind, now)
    return Found(place, after, new, len(heads) == LOOKED_AT)


def _outcome(
    reading: Reading, recipients: Recipients, run: int, number: int, kind: str, now: int
) -> list[Notification]:
    """Whom an event is told: those who started the run, but for the one who made it happen."""
    rows = reading.rows("started_run", (run,))
    starters = parse_policy(rows[0][1]).starters if rows else ()
    owners = dict.fromkeys(map(recipients.owner_called, starters))
    wanted = [place for owner in owners for place in recipients.places_of(owner) if place.outcomes]
    if not wanted or (kind in _ENDS and rows[0][0] is not None):  # a child run is part of its parent
        return []
    events = reading.shown("events_of_run", (run, number - 1, 1)) if kind in _BY_PEOPLE else []
    told = decode_or(events[0][10], dict, {}) if events else {}
    key = 0
    if kind == "request.closed":
        found = reading.rows("request_by_id", (told.get("requestId"),))
        request = RequestState._make(found[0]) if found else None
        if request is None or request.kind not in ("approval", "input") or told.get("outcome") not in _DECIDED:
            return []
        key = request.key
    by = recipients.owner_called(told.get("by") or "")
    return [Notification(run, key, place.id, 0, now) for place in dict.fromkeys(wanted) if place.owner != by]


def note_outcomes(transaction: Transaction, found: Found) -> None:
    """Have told what was found, unless another server has read on meanwhile."""
    if transaction.change("move_setting", PLACE, str(found.place), str(found.upto)):
        for one in found.new:
            transaction.change("add_notification", *one)
