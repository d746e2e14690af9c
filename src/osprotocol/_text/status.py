"""Wording that the console and the terminal share. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from osprotocol._lifecycle.eligibility import name_key
from osprotocol.protocol.request import Request

UNITS: Final = (("d", 86_400), ("h", 3_600), ("min", 60), ("s", 1))


def duration_parts(milliseconds: float) -> Sequence[tuple[str, str]]:
    """A length of time in its two largest units, as number and unit: 420 ms, 2.4 s, or 3 h and 20 min."""
    if milliseconds < 999.5:
        return [(str(max(0, round(milliseconds))), "ms")]
    if milliseconds < 9_950:
        return [(f"{milliseconds / 1_000:.1f}", "s")]
    left = round(milliseconds / 1_000)
    parts: list[tuple[int, str]] = []
    for name, size in UNITS:
        if left >= size or parts:
            parts.append((left // size, name))
            left %= size
    return [(str(number), name) for number, name in parts[:2] if number]


def excluded_from(request: Request) -> list[str]:
    """Who may not answer a request."""
    return [*request.not_by, *(request.started_by if request.four_eyes else ())]


def outstanding(request: Request) -> list[str]:
    """The named approvers who can still answer, and the groups whose members can."""
    answered = [name for one in request.responses for name in (one.by, one.on_behalf_of) if name]
    gone = set(map(name_key, (*answered, *excluded_from(request))))
    return [name for name in now_asked(request) if name_key(name) not in gone]


def now_asked(request: Request) -> list[str]:
    """The approvers, with the new person in place of each one whose answer was reassigned."""
    instead = {one.by: one.to for one in request.delegations if one.reassigned}
    return [instead.get(name, name) for name in request.approvers]
