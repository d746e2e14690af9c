"""The bank and the carrier of the guide to sagas."""

from collections.abc import Callable, Iterable
from functools import partial
from types import SimpleNamespace
from typing import Any

EXAMPLE = "saga"
ALL = {"charge": 1, "ship": 1}
NOTHING = {"charge": 0, "ship": 0}
_EFFECT_BY_UNDO = {"refund": "charge", "recall": "ship"}


def providers(receive: Callable[[str, str], None]) -> dict[str, Any]:
    """Return the example's two clients. They pass the name and the idempotency key of each call to `receive`."""

    def call(name: str, number: int, *, idempotency_key: str) -> str:
        receive(name, idempotency_key)
        return f"{name} {number}"

    return {
        "payments": SimpleNamespace(charge=partial(call, "charge"), refund_if_charged=partial(call, "refund")),
        "carrier": SimpleNamespace(ship=partial(call, "ship"), recall_if_shipped=partial(call, "recall")),
    }


def balance(calls: Iterable[tuple[str, str]]) -> dict[str, int]:
    """Return how many charges and parcels these calls leave. A call with a known key does nothing."""
    counts = dict(NOTHING)
    name_by_key: dict[str, str] = {}
    for name, key in calls:
        name_by_key.setdefault(key, name)
    for name in name_by_key.values():
        if name in counts:
            counts[name] += 1
        elif counts[_EFFECT_BY_UNDO[name]]:
            counts[_EFFECT_BY_UNDO[name]] -= 1
    return counts
