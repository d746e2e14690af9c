"""Recognizes the interrupts of releases 0.2.0 to 0.4.0, whose rows lack `is_from_interrupt`.

Those releases asked directly in a ``ctx.host(key="interrupt ROUND")``, so the position has a digest of that key.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import cache
from hashlib import sha256

from osprotocol._lifecycle.positions import HOSTED, group_of, host_of

# A digest cannot be reversed, and nothing else of these requests differs from a user's input, so the calls are listed.
# An interrupt stays a plain input if its round times its number within that round is greater.
_MOST_INTERRUPTS = 5_000


def is_position_of_interrupt(position: str | None) -> bool:
    """Return whether a request at this position was opened for an ``interrupt()``."""
    host = group_of(position or "")
    return bool(host_of(host)) and int(host.split(".")[-2]) in _branches()


@cache
def _branches() -> frozenset[int]:
    return frozenset(HOSTED + int.from_bytes(sha256(call.encode()).digest()[:5]) for call in _calls())


def _calls() -> Iterator[str]:
    for round in range(1, _MOST_INTERRUPTS + 1):
        key = sha256(f'"interrupt {round}"'.encode()).hexdigest()[:16]
        for number in range(1, _MOST_INTERRUPTS // round + 1):
            yield f"ctx.host {key} {number}"
