"""Episodes: when a destination hears of an incident, and of its end.

Each destination has a setting with the incidents that servers have seen for it. Any server updates the times. Only the
one that has claimed the destination sends a message, and records that.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Final, NamedTuple

from osprotocol._foundation.clock import US_PER_S, from_datetime
from osprotocol._services.incidents.incident import LASTING, Incident
from osprotocol._services.notifications.problems import Problem, episodes_setting, forget
from osprotocol._services.settings import read_setting
from osprotocol._store.directory import Query
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode_or, encode

_LASTING_US: Final = round(LASTING.total_seconds()) * US_PER_S
_BREAK_US: Final = 30 * US_PER_S
"""A shorter break does not restart the five minutes: a worker that keeps crashing is back now and then."""


class Episode(NamedTuple):
    """An incident from when it was first seen. `told` is the summary that the destination has got, if any."""

    seen_at: int
    gone_at: int | None = None
    told: str | None = None


Episodes = Mapping[str, Episode]
"""By `Incident.key`."""


def observed(known: Episodes, incidents: Sequence[Incident], now: int) -> Episodes:
    """Return the episodes once these are the current incidents."""
    causes = {one.key: one for one in incidents}
    effects = {one.key: one for cause in incidents for one in cause.effects}
    found = {key: Episode(now) for key in causes}
    for key, episode in known.items():
        one = causes.get(key) or (effects.get(key) if episode.told else None)  # finding its cause does not end it
        if one is None or (episode.told and _has_eased(one)):
            gone_at = now if episode.gone_at is None else episode.gone_at
            if episode.told or now - gone_at < _BREAK_US:
                found[key] = episode._replace(gone_at=gone_at)
        elif one.kind == "stopped" and not episode.told and _has_lasted(one, episode, now):
            found[key] = Episode(episode.seen_at, told=one.summary)  # each of its runs had a message of its own
        elif episode.told or episode.gone_at is None or now - episode.gone_at < _BREAK_US:
            found[key] = episode._replace(gone_at=None)
    return found


def _has_eased(incident: Incident) -> bool:
    """A busy day always has some retries and backlog. But a pause cures nothing, and a retry may hang again."""
    is_paused = any(lane.pauses for lane in incident.lanes)
    return incident.severity == "info" and incident.kind != "hung" and not is_paused


def _has_lasted(incident: Incident, episode: Episode, now: int) -> bool:
    """Both times count: its runs may have waited before it began, and on a busy day they are not the same runs."""
    return now - max(episode.seen_at, from_datetime(incident.since) if incident.since else 0) >= _LASTING_US


def news_in(known: Episodes, incidents: Sequence[Incident], now: int) -> list[Problem]:
    """Return the beginnings and ends that are due."""
    news = []
    for one in incidents:
        episode, has_own_messages = known.get(one.key), one.kind in ("failed", "stopped") and not one.deleted
        if episode is None or episode.told or episode.gone_at or has_own_messages or one.severity == "info":
            continue
        if _has_lasted(one, episode, now):
            advice = " ".join((*(f"As a result: {it.summary}." for it in one.effects), f"What to do: {one.remedy}."))
            news.append(Problem(one.summary, one.detail, one.path, one.key, advice))
    for key, episode in known.items():
        if episode.told and episode.gone_at is not None and now - episode.gone_at >= _LASTING_US:
            news.append(Problem(f"Resolved: {episode.told}", "", "", key, is_resolved=True))
    return news


def after_sending(known: Episodes, news: Sequence[Problem]) -> Episodes:
    """Return the episodes once the destination has got some news."""
    sent = {one.incident: one.summary for one in news}
    return {
        key: one._replace(told=sent.get(key, one.told)) for key, one in known.items() if not (one.told and key in sent)
    }


def read_episodes(fetch: Query, address: str) -> Episodes:
    """Return the episodes of a destination."""
    stored = decode_or(read_setting(fetch, episodes_setting(address)) or "{}", dict, {})
    return {key: Episode._make(columns) for key, columns in stored.items()}


def update(transaction: Transaction, address: str, change: Callable[[Episodes], Episodes]) -> None:
    """Change the episodes of a destination."""
    transaction.lock("episodes")
    if changed := change(read_episodes(transaction.rows, address)):
        transaction.execute(
            "put_setting", episodes_setting(address), encode({key: [*one] for key, one in changed.items()})
        )
    else:
        forget(transaction, address)
