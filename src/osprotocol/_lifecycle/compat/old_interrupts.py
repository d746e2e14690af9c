"""Recognizes the interrupts of releases 0.2.0 to 0.4.0, whose schemas do not say that they are interrupts.

Those releases asked directly in a ``ctx.host(key="interrupt ROUND")``, so the position has a digest of that key.
"""

from __future__ import annotations

from functools import cache
from hashlib import sha256

from osprotocol._lifecycle.positions import HOSTED, group_of, host_of

# A digest cannot be reversed, so the keys are listed. An interrupt beyond these bounds stays a plain input.
_ROUNDS = 100
_INTERRUPTS_PER_ROUND = 50


def is_position_of_interrupt(position: str | None) -> bool:
    """Return whether a request at this position was opened for an ``interrupt()``."""
    host = group_of(position or "")
    return bool(host_of(host)) and int(host.split(".")[-2]) in _branches()


@cache
def _branches() -> frozenset[int]:
    keys = (sha256(f'"interrupt {round}"'.encode()).hexdigest()[:16] for round in range(1, _ROUNDS + 1))
    calls = (f"ctx.host {key} {label}" for key in keys for label in range(1, _INTERRUPTS_PER_ROUND + 1))
    return frozenset(HOSTED + int.from_bytes(sha256(call.encode()).digest()[:5]) for call in calls)
