"""A migration for both stores: sets `is_from_interrupt` in the requests that 0.2.0 to 0.4.0 opened.

Those releases opened the request of a graph's ``interrupt()`` directly inside ``ctx.host(key="interrupt ROUND")``, and
the branch number of such a call is a digest of its key. Nothing else distinguishes these requests from a user's input,
and a digest cannot be reversed. So this module computes the branch numbers of all likely calls, once.
"""

from collections.abc import Callable, Iterable, Iterator
from functools import cache
from hashlib import sha256
from typing import Any

from osprotocol._lifecycle.positions import HOSTED, group_of, host_of

_MAX_INTERRUPTS = 5_000
"""The bound on the calls that are computed: ROUND times the number of the call among those with the same key.

An interrupt beyond it is not recognized, and stays a plain input.
"""
_UNMARKED_INPUTS = """
SELECT key, position FROM requests WHERE kind = 'input' AND is_from_interrupt IS NULL
AND run /* probed */ IN (SELECT key FROM runs WHERE /* indexed */ (ended_at IS NULL))
"""


def mark_old_interrupts(execute: Callable[[str, tuple[Any, ...]], Iterable[Any]]) -> None:
    """Mark the interrupts of the unfinished runs. Those of ended runs take no answer, and stay plain inputs.

    `execute` returns the rows of SQL with ``?`` placeholders. This can be repeated.
    """
    for key, position in list(execute(_UNMARKED_INPUTS, ())):
        if _is_position_of_interrupt(position):
            execute("UPDATE requests SET is_from_interrupt = 1 WHERE key = ?", (key,))


def _is_position_of_interrupt(position: str | None) -> bool:
    host = group_of(position or "")
    # `host` is the position of the `ctx.host` around the request. It ends in BRANCH.OPERATION, and is itself inside an
    # outer `ctx.host`, which `host_of` finds.
    return bool(host_of(host)) and int(host.split(".")[-2]) in _branches()


@cache
def _branches() -> frozenset[int]:
    """Return the branch numbers that those releases gave to the calls from `_calls`."""
    # The first five bytes of the digest are the 40 bits below `HOSTED`, the lowest branch number inside `ctx.host`.
    return frozenset(HOSTED + int.from_bytes(sha256(call.encode()).digest()[:5]) for call in _calls())


def _calls() -> Iterator[str]:
    """Yield the text that those releases hashed for each interrupt, by round and by number within the round."""
    for round in range(1, _MAX_INTERRUPTS + 1):
        key = sha256(f'"interrupt {round}"'.encode()).hexdigest()[:16]
        for number in range(1, _MAX_INTERRUPTS // round + 1):
            yield f"ctx.host {key} {number}"
