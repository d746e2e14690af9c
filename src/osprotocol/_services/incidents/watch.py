"""`IncidentWatch`: checks for incidents periodically, so that subscribers can be notified of them.

A *destination* is one address of a user or group in one channel, and can subscribe to problems.
`NotificationDispatcher` calls `check` after its scans, `news_for` to learn what to send to a destination, and
`record_sent` once the message has arrived. `alerts.py` stores what each destination has been sent, and decides when
the start or end of an incident is worth a message.
"""

from collections.abc import Sequence
from functools import partial
from typing import Final

from osprotocol._foundation.clock import US_PER_S
from osprotocol._services.incidents import alerts
from osprotocol._services.incidents.health_snapshot import take_health_snapshot
from osprotocol._services.incidents.incident import Incident
from osprotocol._services.incidents.rules import find_incidents
from osprotocol._services.notifications.problems import OperatorProblem
from osprotocol._services.notifications.recipients import Destination, Recipients
from osprotocol._store.database import Database
from osprotocol._store.interface import Reader

_INTERVAL_US: Final = 15 * US_PER_S
_PAUSE_PER_CHECK: Final = 20
"""Checks are at least this many times as far apart as the last snapshot took, which bounds the database's load."""


class IncidentWatch:
    """The incidents that this server found at its last check, for each destination.

    Attributes:
        due_at: the instant from which `check` looks for incidents again.
    """

    def __init__(self, database: Database) -> None:
        self._database = database
        self._checked_at = self.due_at = 0
        self._incidents_by_destination: dict[str, Sequence[Incident]] = {}

    async def check(self, recipients: Recipients) -> bool:
        """Find the current incidents and store their changes, if a check is due. Return whether it was due."""
        database, now = self._database, self._database.clock.now()
        # If the clock has gone back to before the last check, a check is due.
        if self._checked_at <= now < self.due_at:
            return False
        # Set these first, so that a failed check is not repeated at once and leaves no outdated incidents to send.
        self._checked_at, self.due_at, self._incidents_by_destination = now, now + _INTERVAL_US, {}
        incidents_by_destination: dict[str, Sequence[Incident]] = {}
        snapshot = await take_health_snapshot(database)
        self.due_at = max(self.due_at, now + _PAUSE_PER_CHECK * (database.clock.now() - now))
        for destination in recipients.problem_destinations:
            user = recipients.user_of(destination.owner)
            # An owner that is not a user, such as a group, sees all workflows but is no admin.
            workflows, is_admin = (None, False) if user is None else (user.workflows, "admin" in user.roles)
            incidents_by_destination[destination.id] = find_incidents(snapshot, workflows, is_admin=is_admin)
        destination_ids = list(incidents_by_destination)
        stored = await database.read(
            lambda reader: reader.read_all(partial(alerts.read_alerts, reader.query), destination_ids)
        )
        for destination_id, previous in zip(destination_ids, stored, strict=True):
            change = partial(alerts.evaluate, incidents=incidents_by_destination[destination_id], now=now)
            if change(previous) != previous:
                await database.commit(partial(alerts.update_alerts, address=destination_id, change=change))
        self._incidents_by_destination = incidents_by_destination
        return True

    def news_for(self, reader: Reader, destination: Destination) -> list[OperatorProblem]:
        """Return the starts and ends of incidents that have yet to be sent to a destination, as of the last check."""
        incidents = self._incidents_by_destination.get(destination.id)
        if incidents is None or not destination.wants_problems:
            return []
        return alerts.due_notifications(alerts.read_alerts(reader.query, destination.id), incidents, self._checked_at)

    async def record_sent(self, destination: Destination, news: Sequence[OperatorProblem]) -> None:
        """Record that the result of `news_for` has reached a destination, so that it is not sent again."""
        change = partial(alerts.mark_notified, notifications=news)
        await self._database.commit(partial(alerts.update_alerts, address=destination.id, change=change))
