"""Gives identical calls in one `ctx.host` the same labels as they had in earlier passes.

A hosted position is a digest of the call and of a *label*. Calls are *identical* if only the label tells them apart,
such as two requests to one model. The first pass labels them "1", "2" and so on as they arrive. A replay may see
another order, so the journal has an `IdenticalCall` for each, with two clues:

- the calling task, and the call's *turn*: its number among that task's identical calls. `lineage.py` gives a task three
  ids: by its arguments, by those without dates and times, and by the order of its creation.
- the *subject*, such as a prompt, as an ``exact`` digest and a ``timeless`` one that omits dates and times.

Either clue may fail. A prompt may contain the time or be reworded, and in a pool of tasks, another task may take the
item. For example, if task A asked about "x" and task B about "y", and in the replay B asks about "x", then B gets A's
label.

A *record* here is such an `IdenticalCall`, and a call *claims* it by taking its label. A task's *own* record is the one
with its id and turn. In a retry, a record is *kept* if the code must make its call again, and otherwise only reusable.

A wrong label gives a task the outcome of another task's call. `MixedUpError` stops the run if a later call reveals
that. A missed label leaves a record unclaimed, which is a mismatch in a replay, and repeats the call in a retry.
"""

from collections.abc import Callable, Iterable
from itertools import count

from osprotocol._runtime.hosting.lineage import Lineage
from osprotocol._runtime.stored.fingerprints import IdenticalCall
from osprotocol._runtime.subjects import Subject


class MixedUpError(Exception):
    """A call was, or would be, matched to the record of another task's call."""


class CallLabels:
    """Assigns the labels for one set of identical calls, in one pass.

    `numbering.py` calls `claim` once for each call. `_find` has the rules that match a call with a record.

    Args:
        recorded: what the journal has of these calls. A call that matches none gets the next unused number.
        is_kept: returns whether a record is kept, because its operation still has its position.

    Attributes:
        _unclaimed_by_label: the recorded calls that no call has claimed, by label, lowest number first.
        _recorded_by_label: all recorded calls, by label.
        _used_labels: the labels that are recorded, or were proposed in this pass.
        _by_task, _by_timeless_task, _by_creation_order: the recorded calls by (task id, turn), for each id of a task.
        _by_subject: the unclaimed calls by each of their `_subject_keys`, and then by label.
        _called_turns: the (task, turn) of each call in this pass so far.
        _guessing_task_by_subject: the task that claimed a record although it asked about something else, by the
            record's timeless subject. This and the next serve only `_check_for_mix_up`.
        _unmatched_task_by_subject: the task that found no record with its subject, by that timeless subject.
        _next_label: the label for the next new call.
        _recorded_count: how many of these calls the earlier passes are known to have made.
        _unrecorded_count: how many of those left no record, and have not been made again yet. New calls make it
            negative.
        _count: how many calls this pass has made.
    """

    def __init__(self, recorded: Iterable[IdenticalCall], is_kept: Callable[[IdenticalCall], bool]) -> None:
        self._is_kept = is_kept
        # Labels are texts, so sorting by length first puts "9" before "10".
        calls = sorted(recorded, key=lambda call: (len(call.label), call.label))
        self._recorded_by_label = {call.label: call for call in calls}
        self._unclaimed_by_label = dict(self._recorded_by_label)
        self._used_labels = set(self._recorded_by_label)
        self._numbers = count(1)
        self._by_task: dict[tuple[str, str], IdenticalCall] = {}
        self._by_timeless_task: dict[tuple[str, str], IdenticalCall] = {}
        self._by_creation_order: dict[tuple[str, str], list[IdenticalCall]] = {}
        self._by_subject: dict[str, dict[str, IdenticalCall]] = {}
        for call in self._recorded_by_label.values():
            self._by_task[call.task, call.turn] = call
            self._by_timeless_task[call.timeless_task, call.turn] = call
            self._by_creation_order.setdefault((call.creation_order, call.turn), []).append(call)
            for subject_key in _subject_keys(call):
                self._by_subject.setdefault(subject_key, {})[call.label] = call
        self._called_turns: set[tuple[str, str]] = set()
        self._guessing_task_by_subject: dict[str, str] = {}
        self._unmatched_task_by_subject: dict[str, str] = {}
        self._next_label = self._unused_number()
        self._recorded_count = max((int(call.count_so_far) for call in self._unclaimed_by_label.values()), default=0)
        # A call leaves no record if its worker is lost while it runs, for example.
        self._unrecorded_count = self._recorded_count - len(self._unclaimed_by_label)
        self._count = 0

    def has_replaced(self, caller: Lineage, turn: int, subject: Subject, label: str) -> bool:
        """Return whether a call in a retry takes the place of a reusable call with another subject.

        The place is the same turn of the task that was created in the same order. Such code has taken another path than
        in the earlier attempt. `label` is the one that the call has claimed.
        """
        in_same_place = self._by_creation_order.get((caller.creation_order, str(turn)), ())
        # The call is new unless it has claimed a reusable record.
        is_new = label not in self._recorded_by_label or self._is_kept(self._recorded_by_label[label])
        return is_new and any(
            earlier.timeless != subject.timeless and not self._is_kept(earlier) for earlier in in_same_place
        )

    def with_count(self, identical_call: IdenticalCall) -> IdenticalCall:
        """Return a call with the number of calls so far filled in, for a record that is being written.

        A later pass compares that number with the number of records, to learn how many calls left none.
        """
        return identical_call._replace(count_so_far=str(max(self._count, self._recorded_count)))

    def peek(self, caller: Lineage, turn: int, subject: Subject) -> str:
        """Return the label that `claim` would return, without claiming it."""
        match = self._find(caller, turn, subject)
        return self._next_label if match is None else match.label

    def claim(self, caller: Lineage, turn: int, subject: Subject, proposed: str | None = None) -> str:
        """Return the label of the recorded call that matches a call, or else a new label.

        A new label is the next unused number. If one is `proposed`, it is that label, with ``+`` appended until it is
        unique.

        Raises:
            MixedUpError: the call shows that tasks have got, or would get, each other's records.
        """
        match = self._find(caller, turn, subject) if self._unclaimed_by_label else None
        # Without records, nothing can be mixed up.
        if self._by_task:
            self._check_for_mix_up(caller.task, subject, match)
            self._called_turns.add((caller.task, str(turn)))
        self._count += 1
        if match is not None:
            del self._unclaimed_by_label[match.label]
            for subject_key in _subject_keys(match):
                del self._by_subject[subject_key][match.label]
            return match.label
        self._unrecorded_count -= 1
        if proposed is None:
            label = self._next_label
            self._next_label = self._unused_number()
            return label
        label = proposed
        while label in self._used_labels:
            label += "+"
        self._used_labels.add(label)
        return label

    def _unused_number(self) -> str:
        """Return the next number that is not in use as a label."""
        return next(label for label in map(str, self._numbers) if label not in self._used_labels)

    def _find(self, caller: Lineage, turn: int, subject: Subject) -> IdenticalCall | None:
        """Return the unclaimed recorded call that best matches a call; None if the call is new.

        The candidates are, in order:

        1. The task's own record for this turn, if it has the same subject. In the first turn, the time in it may
           differ.
        2. Another record with exactly this subject, if the work seems to have moved to this task (`_find_moved`).
        3. Likewise, a record whose subject differs only in dates and times.
        4. The task's own record after all, if only dates and times differ or if the code must replay it. In the second
           case, a deploy may have reworded the prompt. That is a guess, which `_check_for_mix_up` watches.
        """
        # What this task called in this turn before. It is the task's own record unless another call has claimed it.
        record_of_turn = self._by_task.get((caller.task, str(turn))) or self._find_for_changed_task(caller, str(turn))
        own_record = (
            record_of_turn if record_of_turn is not None and record_of_turn.label in self._unclaimed_by_label else None
        )
        is_similar = own_record is not None and own_record.timeless == subject.timeless

        if own_record is not None and is_similar:  # rule 1
            is_first_turn_of_same_task = turn == 1 and own_record.task == caller.task
            if own_record.exact == subject.exact or is_first_turn_of_same_task:
                return own_record
        # The call has no subject, so rules 2 and 3 cannot apply.
        if not subject.exact:
            return own_record or self._find_without_clues()

        has_other_work = record_of_turn is not None and not is_similar
        moved = self._find_by_subject(
            caller, turn, subject, has_other_work=has_other_work, may_differ_in_time=not is_similar
        )
        if moved is not None:  # rules 2 and 3
            return moved

        if own_record is not None and (is_similar or self._is_kept(own_record)):  # rule 4
            return own_record
        return None

    def _find_by_subject(
        self, caller: Lineage, turn: int, subject: Subject, *, has_other_work: bool, may_differ_in_time: bool
    ) -> IdenticalCall | None:
        """Return the record that rule 2 of `_find` matches, or else rule 3 if `may_differ_in_time`."""
        moved = self._find_moved(caller, turn, subject.exact, has_other_work, is_distinctive=True)
        if moved is not None or not may_differ_in_time:
            return moved
        # A time of day changes by itself. A date alone may be what tells two calls apart, as in daily reports.
        timeless_key = f"~{subject.timeless}"
        return self._find_moved(caller, turn, timeless_key, has_other_work, is_distinctive=subject.has_clock)

    def _find_without_clues(self) -> IdenticalCall | None:
        """Return the first unclaimed record, for a call that has no subject and whose task has no record of its own.

        The work of another task has then moved here. The result is None if this may be a call that left no record.
        """
        if self._unrecorded_count > 0:
            return None
        return next(iter(self._unclaimed_by_label.values()), None)

    def _find_moved(
        self, caller: Lineage, turn: int, subject_key: str, has_other_work: bool, *, is_distinctive: bool
    ) -> IdenticalCall | None:
        """Return the first unclaimed record with a subject that its own task is not expected to claim, or None.

        Args:
            caller: the calling task.
            turn: the turn of its call.
            subject_key: the call's subject, as a key of `_by_subject`.
            has_other_work: whether the caller's record for this turn is taken or has another subject, which shows that
                the tasks have divided the work differently.
            is_distinctive: whether the subject alone is enough evidence to take a record from another task.
        """
        may_have_left_no_record = turn == 1 and self._unrecorded_count > 0
        for candidate in self._by_subject.get(subject_key, {}).values():
            # The candidate's own task has already made its call for that turn, and did not claim the candidate.
            was_passed_over = (candidate.task, candidate.turn) in self._called_turns
            if has_other_work or was_passed_over:
                return candidate
            if not is_distinctive or candidate.task == caller.task:
                continue
            # A first call that may have left no record must not take that of a task which may still come for it.
            owner_exists = not caller.created_task_ids.isdisjoint((candidate.task, candidate.timeless_task))
            if not (may_have_left_no_record and owner_exists):
                return candidate
        return None

    def _find_for_changed_task(self, caller: Lineage, turn: str) -> IdenticalCall | None:
        """Return the recorded call that belongs to a task whose arguments have changed; None if there is none.

        The task is recognized by its arguments without dates and times, or else by the order of its creation, since a
        deploy may change any argument. The record is not returned if its own task also exists in this pass.
        """
        candidate = self._by_timeless_task.get((caller.timeless_task, turn))
        if candidate is None:
            in_same_place = self._by_creation_order.get((caller.creation_order, turn))
            if not in_same_place:
                return None
            candidate = in_same_place[-1]  # the one with the highest label
            if candidate.timeless_task in caller.created_task_ids:
                return None
        return None if candidate.task in caller.created_task_ids else candidate

    def _check_for_mix_up(self, task: str, subject: Subject, match: IdenticalCall | None) -> None:
        """Remember a call that found no record with its subject, and raise `MixedUpError` if it refutes a guess.

        Suppose task A asked about "x" in the first pass. In the replay, A asks about "new" and gets that record, as if
        the prompt had been reworded. If task B then asks about "x", the guess was wrong. The opposite order is detected
        too.
        """
        if not subject.exact or (match is not None and match.timeless == subject.timeless):
            return
        self._unmatched_task_by_subject[subject.timeless] = task
        digests = [subject.timeless]
        if match is not None:
            self._guessing_task_by_subject[match.timeless] = task
            digests.append(match.timeless)
        for digest in digests:
            guessing_task = self._guessing_task_by_subject.get(digest)
            unmatched_task = self._unmatched_task_by_subject.get(digest)
            if guessing_task is not None and unmatched_task is not None and guessing_task != unmatched_task:
                raise MixedUpError


def _subject_keys(call: IdenticalCall) -> tuple[str, ...]:
    """Return the exact digest of a call's subject, and the timeless one after a ``~``; nothing if it has no subject."""
    return (call.exact, f"~{call.timeless}") if call.exact else ()
