"""Turns the ends of runs, and the decisions of their requests, into notifications.

An address can subscribe to the *results* of the runs that its owner started, and to *problems*, which include all
failed top-level runs. To find these, the module follows the journal with a cursor that all servers share
(`journal_cursor.py`). `dispatcher.py` calls `read_batch` in each scan and then `store_batch`. `addresses.py` calls
`update_subscription` whenever addresses change.
"""

from typing import Final

from osprotocol._lifecycle.policy import parse_policy
from osprotocol._lifecycle.state import RequestState
from osprotocol._services.accounts.stored_addresses import addresses_by_owner
from osprotocol._services.journal_cursor import Batch, EventHeader, JournalCursor, end_of_journal, read_event
from osprotocol._services.notifications.outbox import NO_REQUEST, RESULT_REVISION, Notification
from osprotocol._services.notifications.recipients import Recipients
from osprotocol._services.settings import read_setting
from osprotocol._store.interface import Reader
from osprotocol._store.transaction import Transaction
from osprotocol._tracing.error_log import ErrorLog, is_outage
from osprotocol._values.json import decode_or

_CURSOR_SETTING: Final = "outcomes"
"""The setting with the journal cursor. It does not exist while no address subscribes to results or problems."""
_RUN_ENDS: Final = ("run.completed", "run.failed", "run.cancelled")
_RESULT_EVENTS: Final = (*_RUN_ENDS, "request.closed")
_CAUSED_BY_PEOPLE: Final = ("request.closed", "run.cancelled")
"""The event types whose data may name the person who caused them, under ``by``."""
_DECIDED: Final = ("approved", "rejected", "answered", "expired")
"""The outcomes of a request that its run's starters are notified of."""


def update_subscription(transaction: Transaction) -> None:
    """Create the cursor at the journal's end once an address subscribes, and delete it once none does."""
    addresses = (
        address for owner_addresses in addresses_by_owner(transaction.rows).values() for address in owner_addresses
    )
    # "outcomes" is the stored name of the subscription to results.
    if not any(address["outcomes"] or address.get("problems") for address in addresses):
        transaction.execute("forget_setting", _CURSOR_SETTING)
    elif read_setting(transaction.rows, _CURSOR_SETTING) is None:
        transaction.execute("put_setting", _CURSOR_SETTING, str(end_of_journal(transaction)))


def read_batch(
    reader: Reader, journal: JournalCursor, recipients: Recipients, now: int, errors: ErrorLog
) -> tuple[Batch[Notification] | None, bool]:
    """Read the next events. Return the batch to store, if any, and whether there may be more events to read.

    Args:
        reader: reads the database.
        journal: how far this process has read.
        recipients: the users and their destinations.
        now: the instant at which the notifications become due.
        errors: logs the error of an event that cannot be read, which is then skipped.
    """
    cursor = read_setting(reader.query, _CURSOR_SETTING)
    if cursor is None:
        return None, False

    def notifications_of(header: EventHeader) -> list[Notification]:
        notifications = list[Notification]()
        with errors.guard(f"notifications leave out event {header.id}", unless=is_outage):
            notifications = _notifications_of(reader, recipients, header, now)
        return notifications

    return journal.read(reader, int(cursor), _RESULT_EVENTS, notifications_of), journal.has_more


def _notifications_of(reader: Reader, recipients: Recipients, header: EventHeader, now: int) -> list[Notification]:
    """Return the notifications for an event, one for each subscribed destination of the run's starters.

    A failed run also goes to the destinations that subscribe to problems. The person who caused the event is not
    notified.
    """
    rows = reader.rows("started_run", (header.run,))
    if not rows:
        return []
    [(parent, policy)] = rows
    # A run's stored policy also names the people who started it.
    owners = dict.fromkeys(map(recipients.owner_of, parse_policy(policy).starters))
    subscribed = [
        destination
        for owner in owners
        for destination in recipients.destinations_of(owner)
        if destination.wants_results
    ]
    if header.type == "run.failed":
        subscribed += recipients.problem_destinations
    if not subscribed or (header.type in _RUN_ENDS and parent is not None):  # A child run's end is left to its parent.
        return []
    event = read_event(reader, header) if header.type in _CAUSED_BY_PEOPLE else None
    data = decode_or(event.value, dict, {}) if event else {}
    request_key = NO_REQUEST
    if header.type == "request.closed":
        request = next(map(RequestState._make, reader.rows("request_by_id", (data.get("requestId"),))), None)
        if request is None or request.kind not in ("approval", "input") or data.get("outcome") not in _DECIDED:
            return []
        request_key = request.key
    actor = recipients.owner_of(data.get("by") or "")
    return [
        Notification(header.run, request_key, destination.id, RESULT_REVISION, due_at=now)
        for destination in dict.fromkeys(subscribed)
        if destination.owner != actor
    ]


def store_batch(transaction: Transaction, batch: Batch[Notification]) -> None:
    """Move the cursor and add the notifications to the outbox, unless another server has moved the cursor first."""
    if transaction.try_execute("move_setting", _CURSOR_SETTING, str(batch.cursor), str(batch.next_cursor)):
        for notification in batch.items:
            transaction.execute("add_notification", *notification)
