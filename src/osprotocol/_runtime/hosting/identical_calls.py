"""Matches equal operations of one `ctx.host`, such as two runs of one agent, to their labels from earlier passes.

They arrive in any order, so each is identified by its calling task and by its subject. Either may differ from pass to
pass: a prompt may contain the time, and another task of a pool may take the item.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from itertools import count

from osprotocol._runtime.hosting.lineage import Lineage
from osprotocol._runtime.stored.fingerprints import IdenticalCall
from osprotocol._runtime.subjects import Subject


class MixedUpError(Exception):
    """An operation was matched to the records of another."""


class IdenticalCalls:
    """The operations of one kind.

    Args:
        recorded: their twins in the journal. Operations without a twin are labelled in order of arrival.
        is_kept: whether the code must call an operation again. The others are only reusable in a retry.
    """

    def __init__(self, recorded: Iterable[IdenticalCall], is_kept: Callable[[IdenticalCall], bool]) -> None:
        self._is_kept = is_kept
        self._free = {
            identical_call.label: identical_call
            for identical_call in sorted(recorded, key=lambda one: (len(one.label), one.label))
        }
        self._recorded, self._taken = dict(self._free), set(self._free)
        self._numbers = count(1)
        self._by_task = {
            (identical_call.task, identical_call.turn): identical_call for identical_call in self._free.values()
        }
        self._by_kin = {
            (identical_call.kin, identical_call.turn): identical_call for identical_call in self._free.values()
        }
        self._at_birth: dict[tuple[str, str], list[IdenticalCall]] = {}
        self._by_subject: dict[str, dict[str, IdenticalCall]] = {}
        for identical_call in self._free.values():
            self._at_birth.setdefault((identical_call.birth, identical_call.turn), []).append(identical_call)
            for digest in (identical_call.exact, f"~{identical_call.timeless}") if identical_call.exact else ():
                self._by_subject.setdefault(digest, {})[identical_call.label] = identical_call
        self._visited: set[tuple[str, str]] = set()
        self._guessed: dict[str, str] = {}
        self._unmatched: dict[str, str] = {}
        self._next = self._number()
        self._recorded_count = max(
            (int(identical_call.count_so_far) for identical_call in self._free.values()), default=0
        )
        self._vacancies = self._recorded_count - len(self._free)  # called earlier, but left no record
        self._count = 0

    def has_replaced(self, caller: Lineage, turn: int, subject: Subject, label: str) -> bool:
        """Return whether an operation has another subject than the reusable one of the same task and turn."""
        identical_calls = self._at_birth.get((caller.birth, str(turn)), ())
        is_new = label not in self._recorded or self._is_kept(self._recorded[label])
        return is_new and any(one.timeless != subject.timeless and not self._is_kept(one) for one in identical_calls)

    def with_count(self, identical_call: IdenticalCall) -> IdenticalCall:
        """Return a twin as it would be stored now."""
        return identical_call._replace(count_so_far=str(max(self._count, self._recorded_count)))

    def peek(self, caller: Lineage, turn: int, subject: Subject) -> str:
        """Return the label that `claim` would return now."""
        found = self._find(caller, turn, subject)
        return self._next if found is None else found.label

    def claim(self, caller: Lineage, turn: int, subject: Subject, proposed: str | None = None) -> str:
        """Return the label of an operation. A new one gets the next number, or a free label like `proposed`.

        Raises:
            MixedUpError: it was, or now would be, mistaken for an operation of another task.
        """
        found = self._find(caller, turn, subject) if self._free else None
        if self._by_task:
            self._check(caller.task, subject, found)
            self._visited.add((caller.task, str(turn)))
        self._count += 1
        if found is not None:
            del self._free[found.label]
            for digest in (found.exact, f"~{found.timeless}") if found.exact else ():
                del self._by_subject[digest][found.label]
            return found.label
        self._vacancies -= 1
        if proposed is None:
            label, self._next = self._next, self._number()
            return label
        label = proposed
        while label in self._taken:
            label += "+"
        self._taken.add(label)
        return label

    def _number(self) -> str:
        return next(label for label in map(str, self._numbers) if label not in self._taken)

    def _find(self, caller: Lineage, turn: int, subject: Subject) -> IdenticalCall | None:
        here = self._by_task.get((caller.task, str(turn))) or self._inherited(caller, str(turn))
        own = here if here is not None and here.label in self._free else None
        is_alike = own is not None and own.timeless == subject.timeless
        if own is not None and is_alike and (own.exact == subject.exact or (turn == 1 and own.task == caller.task)):
            return own
        is_replaced, is_expected = here is not None and not is_alike, self._vacancies > 0
        if not subject.exact:  # it has moved to this task, unless this task's own had no record
            return own or (None if is_expected else next(iter(self._free.values()), None))

        def moved(digest: str, is_distinctive: bool) -> Iterator[IdenticalCall]:
            """Yield the twins with this subject that their own task will not claim."""
            for identical_call in self._by_subject.get(digest, {}).values():
                is_left = is_replaced or (identical_call.task, identical_call.turn) in self._visited
                may_move = identical_call.task != caller.task and (
                    not is_expected or turn > 1 or caller.born.isdisjoint((identical_call.task, identical_call.kin))
                )
                if is_left or (is_distinctive and may_move):
                    yield identical_call

        found = next(moved(subject.exact, True), None)
        if found is None and not is_alike:
            found = next(moved(f"~{subject.timeless}", subject.has_clock), None)
        return found or (own if own is not None and (is_alike or self._is_kept(own)) else None)

    def _inherited(self, caller: Lineage, turn: str) -> IdenticalCall | None:
        """Return the twin of a task whose arguments have changed: another time, or anything else after a deploy."""
        identical_call = self._by_kin.get((caller.kin, turn))
        if (
            identical_call is None
            and (identical_calls := self._at_birth.get((caller.birth, turn)))
            and identical_calls[-1].kin not in caller.born
        ):
            identical_call = identical_calls[-1]
        return None if identical_call is None or identical_call.task in caller.born else identical_call

    def _check(self, task: str, subject: Subject, found: IdenticalCall | None) -> None:
        """Raise if this call disproves an earlier guess. A record is assumed to be its task's if no subject matches."""
        if not subject.exact or (found is not None and found.timeless == subject.timeless):
            return
        self._unmatched[subject.timeless] = task
        if found is not None:
            self._guessed[found.timeless] = task
        for digest in (subject.timeless, *(() if found is None else (found.timeless,))):
            if len({self._guessed.get(digest), self._unmatched.get(digest)} - {None}) > 1:
                raise MixedUpError
