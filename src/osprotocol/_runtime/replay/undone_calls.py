"""`UndoneCalls`: which new calls may repeat an at-most-once call of a saga that a retry has discarded.

Other arguments prove nothing here, since the steps before such a call now have other results. So each call of that name
is suspected, until one has come that is in its place or has its arguments.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from osprotocol._lifecycle.positions import groups_around, is_beside
from osprotocol._runtime.replay.marker_index import MarkerIndex
from osprotocol._runtime.stored.markers import RepeatedCall, UndoneCall


class Repetition(NamedTuple):
    """The position of the `earlier` call that a new one may repeat, and those of the calls that it `settles`."""

    earlier: str
    settles: tuple[str, ...] = ()


class UndoneCalls:
    """The discarded calls of one step or workflow. Unless it is at-most-once, only those that ran such a step."""

    def __init__(self, markers: MarkerIndex, kind: str, name: str, *, is_at_most_once: bool) -> None:
        self._markers = markers
        self._arguments_by_position: dict[str, str] = {}
        for position, marker in markers.of(UndoneCall):
            facts = UndoneCall.Facts.parse(markers.value_of(position, marker))
            if (facts.kind, facts.name) == (kind, name) and (is_at_most_once or facts.nested):
                self._arguments_by_position[position] = facts.arguments
        self._repeater_by_position = {marker.earlier: position for position, marker in markers.of(RepeatedCall)}

    def take(self, position: str, arguments: Iterable[str]) -> Repetition | None:
        """Return what a call may repeat, given the digests of its arguments, and note what it settles."""
        found = self._find(position, arguments) if self._arguments_by_position else None
        if found is not None:
            self._repeater_by_position |= dict.fromkeys(found.settles, position)
        return found

    def _find(self, position: str, arguments: Iterable[str]) -> Repetition | None:
        known = self._arguments_by_position
        if in_place := tuple(filter(known.__contains__, self._markers.earlier_positions(position))):
            return Repetition(in_place[-1], in_place)
        unsettled = [earlier for earlier in known if self._repeater_by_position.get(earlier, position) == position]
        digests = set(arguments)
        if equal := next((earlier for earlier in unsettled if known[earlier] in digests), None):
            return Repetition(equal, (equal,))
        suspects = (earlier for earlier in unsettled if not is_beside(self._saga_of(earlier), position))
        return next(map(Repetition, suspects), None)

    def _saga_of(self, position: str) -> str:
        return next((group for group in groups_around(position) if not self._markers.is_discarded(group)), position)
