"""`IncidentWatch`: looks for incidents on behalf of the destinations that subscribe to problems."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Final

from osprotocol._foundation.clock import US_PER_S
from osprotocol._services.incidents import episodes
from osprotocol._services.incidents.incident import Incident
from osprotocol._services.incidents.rules import find_incidents
from osprotocol._services.incidents.survey import take_survey
from osprotocol._services.notifications.problems import Problem
from osprotocol._services.notifications.recipients import Destination, Recipients
from osprotocol._store.database import Database
from osprotocol._store.interface import Reader

_INTERVAL_US: Final = 15 * US_PER_S
_PAUSE_PER_CHECK: Final = 20


class IncidentWatch:
    """One server's view of the incidents.

    Attributes:
        due_at: when `check` reads them again.
    """

    def __init__(self, database: Database) -> None:
        self._database = database
        self._checked_at = self.due_at = 0
        self._incidents: dict[str, Sequence[Incident]] = {}

    async def check(self, recipients: Recipients) -> bool:
        """If that is due, find the incidents and update the episodes. Return whether it was."""
        database, now = self._database, self._database.clock.now()
        if self._checked_at <= now < self.due_at:
            return False
        self._checked_at, self.due_at, self._incidents = now, now + _INTERVAL_US, {}
        found: dict[str, Sequence[Incident]] = {}
        survey = await take_survey(database)
        self.due_at = max(self.due_at, now + _PAUSE_PER_CHECK * (database.clock.now() - now))
        for one in recipients.problem_destinations:
            user = recipients.user_of(one.owner)
            workflows, is_admin = (None, False) if user is None else (user.workflows, "admin" in user.roles)
            found[one.id] = find_incidents(survey, workflows, is_admin=is_admin)
        addresses = list(found)
        stored = await database.read(lambda one: one.read_all(partial(episodes.read_episodes, one.query), addresses))
        for address, known in zip(addresses, stored, strict=True):
            change = partial(episodes.observed, incidents=found[address], now=now)
            if change(known) != known:
                await database.commit(partial(episodes.update, address=address, change=change))
        self._incidents = found
        return True

    def news_for(self, reader: Reader, destination: Destination) -> list[Problem]:
        """Return what a destination has to be told, as of the last check."""
        incidents = self._incidents.get(destination.id)
        if incidents is None or not destination.wants_problems:
            return []
        return episodes.news_in(episodes.read_episodes(reader.query, destination.id), incidents, self._checked_at)

    async def record_sent(self, destination: Destination, news: Sequence[Problem]) -> None:
        """Record that a destination has been told."""
        change = partial(episodes.after_sending, news=news)
        await self._database.commit(partial(episodes.update, address=destination.id, change=change))
