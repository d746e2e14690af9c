"""Keeps `ctx.uuid()`, `ctx.random()` and `ctx.now()` stable in a retry, and tells when they may not be.

A retry moves positions, so draws are counted instead: for each branch and kind. They still shift if the repaired path
draws more or less than the failed one did. So each call records a checksum of the draws that its code has seen. A
checksum is confirmed when a retry makes the same call after the same draws. Until then, other arguments prove nothing.
"""

from __future__ import annotations

from collections import Counter
from contextvars import ContextVar

from osprotocol._lifecycle.positions import groups_around
from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.compat.old_journals import counts_generated_values, has_room_for_generated_values
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.stored.fingerprints import UNCERTAIN_GENERATED_VALUES
from osprotocol._runtime.subjects import short_digest

_seen: ContextVar[int] = ContextVar("osprotocol_draws", default=0)
"""The sum of the digests of the draws that the code of this task has seen."""


class GeneratedValues:
    """The draws of one pass through a run's code.

    Attributes:
        are_counted: False if a release up to 0.2.0 has executed the run: its draws derive from their positions.
        unconfirmed: the checksums of the calls that a retry has set aside.
    """

    def __init__(self, history: History, state: RunState) -> None:
        self.are_counted = counts_generated_values(history, state)
        self._unmarked = (
            UNCERTAIN_GENERATED_VALUES if not self.are_counted and has_room_for_generated_values(history) else ""
        )
        calls = (one for one in (*history.reusable, *history.undone) if one.kind in ("step", "child"))
        self.unconfirmed = set(map(self._checksum_of, calls)) - {""}
        self._confirmed = {""}
        self._counts = Counter[tuple[str, str]]()
        self._key_by_group: dict[str, str] = {}
        self._sum_by_group = Counter[str]()
        self._has_late_uuid = False

    def key_at(self, position: str, kind: str) -> str:
        """Return the key from which the next draw derives. Of the groups around it, only those with draws count."""
        if not self.are_counted:
            return position
        branch = position.rpartition(".")[0]
        group, _, number = branch.rpartition(".")
        if group and group not in self._key_by_group:
            self._key_by_group[group] = self.key_at(group, "group")
        self._counts[branch, kind] += 1
        return f"{self._key_by_group.get(group, '')}/{number}/{kind}{self._counts[branch, kind]}"

    def note_seen(self, position: str, key: str, *, is_late_uuid: bool) -> None:
        """Note that the user's code has a draw, which it may pass to any later call."""
        digest = int(short_digest(key.encode()), 16)
        _seen.set(_seen.get() + digest)
        for group in groups_around(position):
            self._sum_by_group[group] += digest
        self._has_late_uuid |= is_late_uuid

    def join(self, group: str) -> None:
        """Note that the code behind a group has the draws of its branches."""
        _seen.set(_seen.get() + self._sum_by_group.pop(group, 0))

    @property
    def checksum(self) -> str:
        """The checksum for the records of a call that the current task makes. `UNCERTAIN_GENERATED_VALUES` is never confirmed."""
        return UNCERTAIN_GENERATED_VALUES if self.are_uncertain else _checksum()

    def note_reuse(self, position: str, reused: Recorded) -> None:
        """Note that the current task reuses a record. A call that has no checksum gets that of this task."""
        self.confirm(position, reused)
        if reused.is_call and not reused.details.generated_values:
            reused.add_generated_values(self.checksum)

    @property
    def are_uncertain(self) -> bool:
        """Whether the draws of the current task may be others than in an earlier attempt."""
        return bool(self.unconfirmed) and _checksum() not in self._confirmed

    def confirm(self, position: str, recorded: Recorded) -> None:
        """Note that the current task repeats a recorded call at a position."""
        is_in_place = not self.are_counted and not recorded.details.generated_values and recorded.position == position
        if self.unconfirmed and (is_in_place or self._checksum_of(recorded) == _checksum()):
            self._confirmed.add(_checksum())
            self.unconfirmed.discard(_checksum())

    def may_have_shifted(self, recorded: Recorded) -> bool:
        """Return whether a call of the current task may be a recorded one with other draws, or may have its UUID."""
        checksum = self._checksum_of(recorded)
        return checksum in self.unconfirmed and (checksum != _checksum() or self._has_late_uuid)

    def _checksum_of(self, recorded: Recorded) -> str:
        return recorded.details.generated_values or self._unmarked


def _checksum() -> str:
    return f"{seen:x}" if (seen := _seen.get()) else ""
