"""What webhooks are told of an event: which of them want it, and the few facts that leave the server."""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache
from typing import Final, get_args

from osprotocol._clock import to_iso
from osprotocol._error_log import ErrorLog, is_outage
from osprotocol._services.webhooks.outbox import AT_ONCE, LISTED_US, Delivery, Found, Webhook
from osprotocol._store.interface import Reading
from osprotocol._store.queries import ALL_ROWS
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode, decode_or, encode
from osprotocol.errors import InvalidOptionError
from osprotocol.protocol.events import EventType

TYPES: Final = frozenset(get_args(EventType)) - {"runs.deleted"}
USUAL: Final = ("run.started", "run.completed", "run.failed", "run.cancelled", "request.opened", "request.closed")
"""What a webhook is told if nothing else is said."""
_GROUP: Final = ".*"
LOOKED_AT: Final = 500
"""Events that are read together."""
FAR: Final = 20 * LOOKED_AT
"""So many events that a webhook does not want may lie beyond its place before it moves: an idle one writes nothing."""


def check_events(wanted: Sequence[str]) -> tuple[str, ...]:
    """Types of events, and groups of them such as ``run.*``, each once.

    Raises:
        InvalidOptionError: there is no such event.
    """
    for one in wanted:
        if one not in TYPES and not (one.endswith(_GROUP) and any(_fits(kind, one) for kind in TYPES)):
            raise InvalidOptionError("event", f"{one[:60]!r} does not exist; use names such as run.failed or request.*")
    return tuple(dict.fromkeys(wanted)) or USUAL


def _fits(kind: str, wanted: str) -> bool:
    return kind == wanted or (wanted.endswith(_GROUP) and kind.startswith(wanted[:-1]))


@lru_cache(maxsize=1_000)
def types_of(events: str) -> frozenset[str]:
    """The types of events that a row of ``webhooks`` names."""
    wanted = decode(events)
    return frozenset(kind for kind in TYPES if any(_fits(kind, one) for one in wanted))


def read_on(reading: Reading, webhook: Webhook, after: int, address: str, errors: ErrorLog) -> Found:
    """What a webhook wants of the next events.

    Args:
        reading: answers in the order that is final.
        webhook: it.
        after: an event up to which nothing is left to find.
        address: of the server, for links.
        errors: gets the error of an event that cannot be announced, and is left out.
    """
    types, new = types_of(webhook.events), list[Delivery]()
    for event, run, number, _, kind in reading.rows("heads_since", (after, LOOKED_AT)):
        after = event
        if kind in types:
            with errors.guard(f"webhook {webhook.name} leaves out event {event}", unless=is_outage):
                new += _announce(reading, event, run, number, address)
            if len(new) == AT_ONCE:
                break
    return Found(webhook.place, after, new)


def _announce(reading: Reading, event: int, run: int, number: int, address: str) -> list[Delivery]:
    """The delivery of an event; nothing if its run was deleted, or took it over from another run."""
    names, events = reading.shown("named_run", (run,)), reading.shown("events_of_run", (run, number - 1, 1))
    if not names or not events or events[0][0] != event:
        return []
    run_id, workflow = names[0]
    _, _, _, at, kind, status, _, name, _, _, value, *_ = events[0]
    data = {"runId": run_id, "workflow": workflow, "number": number, "status": status}
    told, path = decode_or(value, dict, {}) if kind.startswith("request.") else {}, f"/runs/{run_id}"
    if "requestId" in told:
        if told["requestId"].rpartition("-")[0] != run_id:
            return []
        data |= {"requestId": told["requestId"], "kind": name, "outcome": told.get("outcome")}
        path = f"/requests/{told['requestId']}"
    body = message(kind, at, data | {"url": address + path})
    return [Delivery(event, run, f"{run_id}-{number}", at, body)]


def message(kind: str, at: int, data: dict[str, object]) -> str:
    """The body of a webhook."""
    return encode({"type": kind, "timestamp": to_iso(at), "data": data})


def next_wanted(reading: Reading, webhook: Webhook) -> tuple[int, int | None]:
    """Up to which event a webhook has nothing to be told, and the instant of the next one that it wants.

    It looks at `FAR` events at most.
    """
    types, after = types_of(webhook.events), webhook.place
    for _ in range(0, FAR, LOOKED_AT):
        rows = reading.rows("heads_since", (after, LOOKED_AT))
        for event, _, _, at, kind in rows:
            if kind in types:
                return after, at
            after = event
        if len(rows) < LOOKED_AT:
            break
    return after, None


def readers_of(transaction: Transaction) -> list[Webhook]:
    """The webhooks for which runs are kept that they have yet to read; one that has been off for long is none."""
    found = map(Webhook._make, transaction.rows("all_webhooks"))
    return [one for one in found if one.off_at is None or transaction.now - one.off_at < LISTED_US]


def is_unread(transaction: Transaction, run: int, webhooks: Sequence[Webhook], before: int = ALL_ROWS) -> bool:
    """Whether one of some webhooks has yet to read something of a run, `before` an event of the run."""
    for webhook in webhooks:
        happened = transaction.rows("types_of_run_since", run, webhook.place, before)
        if any(kind in types_of(webhook.events) for (kind,) in happened):
            return True
    return False
