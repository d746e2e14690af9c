"""Keeps `ctx.uuid()`, `ctx.random()` and `ctx.now()` stable in a retry, and detects when they may not be.

These three return *generated values*. A retry moves positions, so each value derives from a counter instead: the second
UUID of a branch is the same in every attempt. The values still *shift* if the retry generates more or fewer than the
failed attempt did. Suppose that only the failed attempt ran an ``except`` block that calls ``ctx.uuid()``. A later
``charge(ctx.uuid())`` then has other arguments in the retry, although it is the same payment.

So each call records a checksum of the generated values that its code has seen. The checksum is *confirmed* when the
retry repeats a recorded call with the same checksum. Until then, other arguments do not prove another call, and
`suspects.py` has a person decide. Confirming too early would repeat an effect; confirming too late only causes a
needless question.
"""

from __future__ import annotations

from collections import Counter
from contextvars import ContextVar

from osprotocol._lifecycle.positions import groups_around
from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.compat.old_journals import counts_generated_values, may_have_generated_values
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.stored.fingerprints import UNCERTAIN_GENERATED_VALUES
from osprotocol._runtime.subjects import short_digest

_seen_digest_sum: ContextVar[int] = ContextVar("osprotocol_draws", default=0)
"""The sum of the digests of the generated values that the code of this asyncio task has seen."""


class GeneratedValues:
    """Counts the generated values of one pass, and tracks which checksums a retry has confirmed.

    Attributes:
        are_counted: False if a release up to 0.2.0 has executed the run. Its values derive from their positions.
        unconfirmed_checksums: the checksums of the earlier attempts' calls that have lost their positions, except those
            confirmed since.
        _confirmed_checksums: those that are confirmed. The empty one, of code that has seen no value, always is.
        _default_checksum: the checksum to assume for a record without one. Empty means that its code saw no generated
            value, but releases up to 0.2.0 recorded no checksums, so theirs may be unknown.
        _counts: how many values each (branch, kind) has generated.
        _key_by_group: the key of each gather, map, race or `ctx.host` that has generated a value, by its position.
        _sum_by_group: the sum of the digests of the values that each group's branches have seen, until `join`.
        _has_late_uuid: whether the code has generated a UUID after the replayed part of the run.
    """

    def __init__(self, history: History, state: RunState) -> None:
        self.are_counted = counts_generated_values(history, state)
        has_unrecorded_checksums = not self.are_counted and may_have_generated_values(history)
        self._default_checksum = UNCERTAIN_GENERATED_VALUES if has_unrecorded_checksums else ""
        calls = (record for record in (*history.reusable, *history.undone) if record.kind in ("step", "child"))
        self.unconfirmed_checksums = set(map(self._checksum_of, calls)) - {""}
        self._confirmed_checksums = {""}
        self._counts = Counter[tuple[str, str]]()
        self._key_by_group: dict[str, str] = {}
        self._sum_by_group = Counter[str]()
        self._has_late_uuid = False

    def next_key(self, position: str, kind: str) -> str:
        """Count a new value of a kind, such as ``uuid``, and return the key from which that value derives.

        The first UUID at the top level has the key ``//uuid1``, and the first in the second branch of a group has
        ``//group1/2/uuid1``. A group is counted only once it generates a value, so other groups do not shift the keys.
        """
        if not self.are_counted:
            return position
        branch = position.rpartition(".")[0]
        group, _, branch_number = branch.rpartition(".")
        if group and group not in self._key_by_group:
            self._key_by_group[group] = self.next_key(group, "group")
        self._counts[branch, kind] += 1
        group_key = self._key_by_group.get(group, "")
        return f"{group_key}/{branch_number}/{kind}{self._counts[branch, kind]}"

    def note_seen(self, position: str, key: str, *, is_late_uuid: bool) -> None:
        """Add a generated value to the current task's checksum, because the code may pass it to any later call.

        `is_late_uuid` says that it is a UUID, and was generated after the replayed part of the run.
        """
        digest = int(short_digest(key.encode()), 16)
        _seen_digest_sum.set(_seen_digest_sum.get() + digest)
        for group in groups_around(position):
            self._sum_by_group[group] += digest
        self._has_late_uuid |= is_late_uuid

    def join(self, group: str) -> None:
        """Add the values that a finished group's branches have seen to the checksum of the task that awaited it."""
        _seen_digest_sum.set(_seen_digest_sum.get() + self._sum_by_group.pop(group, 0))

    @property
    def checksum(self) -> str:
        """The checksum to record for a call that the current task makes.

        While the task's values may have shifted, it is `UNCERTAIN_GENERATED_VALUES`, which no later retry confirms.
        """
        return UNCERTAIN_GENERATED_VALUES if self.are_uncertain else _current_checksum()

    def note_reuse(self, position: str, reused: Recorded) -> None:
        """Note that the current task reuses a record. A step or child run without a checksum gets this task's."""
        self.confirm(position, reused)
        if reused.is_call and not reused.details.generated_values:
            reused.add_generated_values(self.checksum)

    @property
    def are_uncertain(self) -> bool:
        """Whether the values that the current task has seen may differ from those in an earlier attempt."""
        return bool(self.unconfirmed_checksums) and _current_checksum() not in self._confirmed_checksums

    def confirm(self, position: str, recorded: Recorded) -> None:
        """Confirm the current task's checksum if a record that the task repeats at a position has the same one."""
        # Up to release 0.2.0, values derived from positions, so the same position implies the same values.
        is_in_place = not self.are_counted and not recorded.details.generated_values and recorded.position == position
        if not self.unconfirmed_checksums:
            return
        current = _current_checksum()
        if is_in_place or self._checksum_of(recorded) == current:
            self._confirmed_checksums.add(current)
            self.unconfirmed_checksums.discard(current)

    def may_have_shifted(self, recorded: Recorded) -> bool:
        """Return whether shifted values may explain why a call of the current task differs from a record.

        That is so if the record's checksum is unconfirmed and is not the task's. An equal checksum is not enough after
        a late UUID, because a different line of code may have received the UUID that the recorded call had.
        """
        checksum = self._checksum_of(recorded)
        return checksum in self.unconfirmed_checksums and (checksum != _current_checksum() or self._has_late_uuid)

    def _checksum_of(self, recorded: Recorded) -> str:
        return recorded.details.generated_values or self._default_checksum


def _current_checksum() -> str:
    """Return the checksum of the values that the current task has seen; empty if it has seen none."""
    return f"{seen:x}" if (seen := _seen_digest_sum.get()) else ""
