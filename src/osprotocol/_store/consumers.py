"""Webhooks as consumers of the journal: pruning must keep the events that they have not read yet."""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache
from typing import Final, NamedTuple, get_args

from osprotocol._foundation.clock import US_PER_S
from osprotocol._store.queries import ALL_ROWS
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode
from osprotocol.protocol.events import EventType

RETENTION_US: Final = 30 * 86_400 * US_PER_S
"""How long the unread events of a disabled webhook are kept, and how long an abandoned delivery stays listed."""
_EVENT_TYPES: Final = frozenset(get_args(EventType)) - {"runs.deleted"}


class Webhook(NamedTuple):
    """A row of ``webhooks``.

    Attributes:
        events: JSON list of the event patterns that it subscribes to.
        private: whether its URL may be in the server's own network.
        old_secret: also signs deliveries, until `old_until`.
        cursor: the last event that was read for it; the column ``place``.
        failures: consecutive failed tries since `failing_since`.
        next_at: no try is made before this instant.
    """

    name: str
    url: str
    events: str
    private: int
    secret: str
    old_secret: str | None
    old_until: int | None
    cursor: int
    failures: int
    failing_since: int | None
    next_at: int
    off_at: int | None
    off_reason: str | None
    created_at: int

    @property
    def event_types(self) -> frozenset[str]:
        """The event types that match its patterns."""
        return _subscribed_types(self.events)


def types_matching(pattern: str) -> frozenset[str]:
    """Return the event types that a pattern such as ``run.failed`` or ``run.*`` selects."""
    if pattern.endswith(".*"):
        return frozenset(kind for kind in _EVENT_TYPES if kind.startswith(pattern[:-1]))
    return _EVENT_TYPES & {pattern}


@lru_cache(maxsize=1_000)
def _subscribed_types(patterns_json: str) -> frozenset[str]:
    return frozenset(kind for pattern in decode(patterns_json) for kind in types_matching(pattern))


def active_consumers(transaction: Transaction) -> list[Webhook]:
    """Return the webhooks whose unread events are kept: all but those disabled for `RETENTION_US` or longer."""
    webhooks = map(Webhook._make, transaction.rows("all_webhooks"))
    return [one for one in webhooks if one.off_at is None or transaction.now - one.off_at < RETENTION_US]


def has_unread_events(transaction: Transaction, run: int, consumers: Sequence[Webhook], before: int = ALL_ROWS) -> bool:
    """Return whether a consumer still has to read an event of a run, among the run's events `before` the given one."""
    for webhook in consumers:
        unread = transaction.rows("types_of_run_since", run, webhook.cursor, before)
        if any(kind in webhook.event_types for (kind,) in unread):
            return True
    return False
