"""Outgoing webhooks as consumers of the journal, so that pruning keeps the events that they have not read yet.

A *consumer* is an outgoing webhook. It reads the events of all runs in order, and has a cursor that says how far it has
got; `_services/webhooks/` does that reading and delivering. An event's *journal id* is its place among the events of
all runs, and its *number* is its place within one run.

A deleted event would never be delivered. So code that deletes runs or old chapters first calls `active_consumers`, and
passes the result to `has_unread_events`.
"""

from collections.abc import Sequence
from functools import lru_cache
from typing import Final, NamedTuple, get_args

from osprotocol._foundation.clock import US_PER_S
from osprotocol._store.queries import ALL_ROWS
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode
from osprotocol.protocol.events import EventType

WEBHOOK_RETENTION_US: Final = 30 * 86_400 * US_PER_S
"""How long the unread events of a disabled webhook are kept, and how long an abandoned delivery stays listed."""
_EVENT_TYPES: Final = frozenset(get_args(EventType)) - {"runs.deleted"}
"""The event types to which a webhook can subscribe."""


class Webhook(NamedTuple):
    """A row of the table ``webhooks``: an outgoing webhook and the state of its deliveries.

    Attributes:
        events: a JSON list of the event patterns that it subscribes to, such as ``run.*``.
        private: whether its URL may be in the server's own network.
        secret: signs the deliveries.
        old_secret, old_until: the previous secret, and the instant until which that also signs deliveries.
        cursor: the journal id of the last event that was read for it. The column is called ``place``.
        failures, failing_since: how many tries in a row have failed, and since when.
        next_at: no try is made before this instant.
        off_at, off_reason: when and why it was disabled; None while it is enabled.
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
        """The event types that match the webhook's patterns."""
        return _subscribed_types(self.events)


def types_matching(pattern: str) -> frozenset[str]:
    """Return the event types that a pattern such as ``run.failed`` or ``run.*`` selects."""
    if pattern.endswith(".*"):
        return frozenset(event_type for event_type in _EVENT_TYPES if event_type.startswith(pattern[:-1]))
    return _EVENT_TYPES & {pattern}


@lru_cache(maxsize=1_000)
def _subscribed_types(patterns_json: str) -> frozenset[str]:
    return frozenset(event_type for pattern in decode(patterns_json) for event_type in types_matching(pattern))


def active_consumers(transaction: Transaction) -> list[Webhook]:
    """Return the webhooks whose unread events are kept: all but those disabled for `WEBHOOK_RETENTION_US` or longer."""
    webhooks = map(Webhook._make, transaction.rows("all_webhooks"))
    return [
        webhook
        for webhook in webhooks
        if webhook.off_at is None or transaction.now - webhook.off_at < WEBHOOK_RETENTION_US
    ]


def has_unread_events(transaction: Transaction, run: int, consumers: Sequence[Webhook], before: int = ALL_ROWS) -> bool:
    """Return whether a run has an event that one of the webhooks subscribes to and has not read yet.

    `run` is the run's key. Only events with a number below `before` count.
    """
    for webhook in consumers:
        # The distinct types of the run's events after the cursor.
        unread_types = transaction.rows("types_of_run_since", run, webhook.cursor, before)
        if any(event_type in webhook.event_types for (event_type,) in unread_types):
            return True
    return False
