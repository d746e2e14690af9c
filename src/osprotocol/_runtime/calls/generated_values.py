"""Keeps `ctx.uuid()`, `ctx.random()` and `ctx.now()` stable in a retry, and detects when they may not be.

These three return *generated values*. A retry may take another path, which moves the positions of later calls. So each
value gets a *key* from a counter instead, and the second UUID of a branch has the same key in every *attempt* (here:
the run before or after a retry). A UUID or random number derives from its key; a time is recorded under its key.

The values still *shift* if the retry generates more or fewer than the failed attempt did. Suppose that only the failed
attempt ran an ``except`` block that calls ``ctx.uuid()``. A later ``charge(ctx.uuid())`` then has other arguments in
the retry, although it is the same payment.

So each call records a *checksum* of the keys that its asyncio task has seen. The checksum is *confirmed* when the retry
repeats a recorded call with the same checksum. Until then, other arguments do not prove another call, and `suspects.py`
has a person decide. Confirming too early would repeat an effect; confirming too late only causes a needless question.
The keys and the checksums are stored, so their formulas must not change.
"""

from collections import Counter
from contextvars import ContextVar

from osprotocol._legacy.generated_values import counts_generated_values, may_have_generated_values
from osprotocol._lifecycle.positions import groups_around
from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.stored.fingerprints import UNCERTAIN_GENERATED_VALUES
from osprotocol._runtime.subjects import short_digest

_seen_digest_sum: ContextVar[int] = ContextVar("osprotocol_draws", default=0)
"""The sum of the digests of the generated values that the code of this asyncio task has seen."""


class GeneratedValues:
    """Counts the generated values of one pass, and tracks which checksums a retry has confirmed.

    It is created at the first generated value. For each value, `operations/context.py` calls `next_key`, and then
    `note_seen` unless an adapter asked for the value. A new call records `checksum`, a repeated call leads to
    `confirm`, and for a call that differs from a record, the matching asks `may_have_shifted`.

    Attributes:
        are_counted: whether keys come from counters, or else are positions (`_legacy/generated_values.py`).
        unconfirmed_checksums: the checksums of earlier attempts' calls that the retry has to match anew, until each is
            confirmed. While there is any, `recorded_value` also reuses a recorded time from another position.
        _confirmed_checksums: the checksums that are confirmed. The empty one, of code that has seen no value, always
            is. A checksum that no record has is in neither set.
        _default_checksum: the checksum to assume for a record without one; empty, since its code saw no generated
            value. If keys are positions, it may be `UNCERTAIN_GENERATED_VALUES`.
        _counts: how many values each (branch, kind) has generated.
        _key_by_group: the key of each *group* (`ctx.gather`, `ctx.map`, `ctx.first` or `ctx.host`) that has generated a
            value, by its position.
        _sum_by_group: the sum of the digests of the keys that each group's branches have seen, until `join`.
        _has_late_uuid: whether any task has generated a *late* UUID: one beyond the outcomes that the retry has kept,
            where the code may be on another path.
    """

    def __init__(self, history: History, state: RunState) -> None:
        self.are_counted = counts_generated_values(history, state)
        has_unrecorded_checksums = not self.are_counted and may_have_generated_values(history)
        self._default_checksum = UNCERTAIN_GENERATED_VALUES if has_unrecorded_checksums else ""
        # The retry has taken these records off their positions. The same call reuses a `reusable` record, and executes
        # an `undone` step again with the same idempotency key.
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
        """Add a value's key to the current task's checksum, because the code may pass the value to any later call.

        `is_late_uuid` says that the value is a UUID, and was generated beyond the outcomes that a retry has kept.
        """
        digest = int(short_digest(key.encode()), 16)
        _seen_digest_sum.set(_seen_digest_sum.get() + digest)
        # Each enclosing group gets the digest directly. `join` adds a group's sum only to a task, so none counts twice.
        for group in groups_around(position):
            self._sum_by_group[group] += digest
        self._has_late_uuid |= is_late_uuid

    def join(self, group: str) -> None:
        """Add the values that a finished group's branches have seen to the checksum of the task that awaited it."""
        _seen_digest_sum.set(_seen_digest_sum.get() + self._sum_by_group.pop(group, 0))

    @property
    def checksum(self) -> str:
        """The checksum to record for a call that the current task makes.

        That is `_current_checksum()`, or `UNCERTAIN_GENERATED_VALUES` while `are_uncertain`. The latter equals no
        task's checksum, so in a later retry it stays among the `unconfirmed_checksums`, although other checksums can be
        confirmed.
        """
        return UNCERTAIN_GENERATED_VALUES if self.are_uncertain else _current_checksum()

    def note_reuse(self, position: str, reused: Recorded) -> None:
        """Note that the current task reuses a record, which this may modify.

        A step or child run without a checksum gets this task's, which is then written with the reused record.
        """
        self.confirm(position, reused)
        if reused.is_call and not reused.details.generated_values:
            reused.add_generated_values(self.checksum)

    @property
    def are_uncertain(self) -> bool:
        """Whether the values that the current task has seen may differ from those in an earlier attempt.

        This judges the task alone. `may_have_shifted` compares the task with one record.
        """
        return bool(self.unconfirmed_checksums) and _current_checksum() not in self._confirmed_checksums

    def confirm(self, position: str, recorded: Recorded) -> None:
        """Confirm the current task's checksum if a record that the task repeats at a position has the same one."""
        # If keys are positions, the same position implies the same values.
        has_same_keys = not self.are_counted and not recorded.details.generated_values and recorded.position == position
        if not self.unconfirmed_checksums:
            return
        current = _current_checksum()
        if has_same_keys or self._checksum_of(recorded) == current:
            self._confirmed_checksums.add(current)
            self.unconfirmed_checksums.discard(current)

    def may_have_shifted(self, recorded: Recorded) -> bool:
        """Return whether shifted values may explain why a call of the current task differs from a record.

        `suspects.py` asks this. The answer depends on the record's checksum:

        - Confirmed or empty: no.
        - Unconfirmed, and not the task's: yes.
        - Unconfirmed, and equal to the task's: only after a late UUID, because another line of code may then have
          received the UUID that the recorded call had.
        """
        checksum = self._checksum_of(recorded)
        return checksum in self.unconfirmed_checksums and (checksum != _current_checksum() or self._has_late_uuid)

    def _checksum_of(self, recorded: Recorded) -> str:
        return recorded.details.generated_values or self._default_checksum


def _current_checksum() -> str:
    """Return the checksum of the values that the current task has seen; empty if it has seen none."""
    return f"{seen:x}" if (seen := _seen_digest_sum.get()) else ""
