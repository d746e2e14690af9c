"""Who may answer a request, and what the answers come to.

Written from the documentation, without a look at what the product does; nothing here imports it. People have one name.
"""

from dataclasses import dataclass, field, replace
from typing import NamedTuple

_AFTER_ALL_ABSENCES = 2**63


@dataclass
class Person:
    """What the users in the database say of somebody.

    Attributes:
        is_active: they are not disabled, and have the role approver.
        deputy: who answers for them until `back_at`.
    """

    groups: set[str] = field(default_factory=set)
    is_active: bool = True
    deputy: str | None = None
    back_at: int = 0

    def is_away(self, deputy: str, now: int) -> bool:
        """Whether that person answers for this one."""
        return self.deputy == deputy and now < self.back_at


class Answer(NamedTuple):
    """One that counted. `owner` is in whose place it was given."""

    by: str
    owner: str
    approved: bool


class Press(NamedTuple):
    """Somebody presses a button.

    Attributes:
        revision: of what they were shown; None where that is not told.
        value: what they approve, if they say so.
        is_named: the request is named, and not just the run.
        is_strict: over a server that lets nobody approve their own runs.
        is_repeated: a change was committed under the same Idempotency-Key.
    """

    by: str
    approved: bool
    revision: int | None
    value: int | None
    is_named: bool
    is_strict: bool
    is_repeated: bool


@dataclass
class Question:
    """A request, as people see it.

    Attributes:
        approvers: people, and groups that begin with @; empty for anyone.
        later: who may answer as well from `later_at` on.
        handed: by whose wish somebody else may answer for them.
        value: what is to be approved; 0 is what the run asked about.
    """

    people: dict[str, Person]
    kind: str
    approvers: frozenset[str]
    later: frozenset[str]
    later_at: int
    not_by: frozenset[str]
    starters: frozenset[str]
    four_eyes: bool
    required: int
    threshold: int
    ends_at: int | None
    handed: dict[str, str] = field(default_factory=dict)
    answers: list[Answer] = field(default_factory=list)
    revision: int = 1
    value: int = 0
    outcome: str = "open"

    @property
    def excluded(self) -> frozenset[str]:
        """Who never answers, nor anybody for them."""
        return self.not_by | (self.starters if self.four_eyes else frozenset())

    @property
    def places(self) -> int | None:
        """How many could approve; None if nobody can tell."""
        asked = self.approvers | self.later
        return None if not asked or any(name[0] == "@" for name in asked) else len(asked - self.excluded)

    @property
    def can_be_approved(self) -> bool:
        """Whether there are enough people."""
        return self.places is None or self.places >= self.required

    def seats(self, person: str, now: int, *, is_strict: bool, is_new: bool = False) -> set[str]:
        """Whose answer somebody could give now; with `is_new`, to something that nobody has answered yet."""
        answers = [] if is_new else self.answers
        asked = self.approvers | (self.later if now >= self.later_at else frozenset())
        gone = self.excluded | {answer.owner for answer in answers}

        def is_asked(one: str) -> bool:
            return not asked or one in asked or any(f"@{group}" in asked for group in self.people[one].groups)

        if person in gone or not self.people[person].is_active or any(answer.by == person for answer in answers):
            return set()
        if is_strict and self.kind == "approval" and person in self.starters - asked:
            others = [one for name, one in self.people.items() if name != person]
            if any(one.is_active for one in others):
                return set()
        if is_asked(person):
            return {person}
        covered = {name for name in asked & self.people.keys() if self.people[name].is_away(person, now)}
        handed = {name for name, to in self.handed.items() if to == person and is_asked(name)}
        return {name for name in (covered | handed) - gone if self.people[name].is_active}

    def expect(self, press: Press, now: int) -> set[str]:
        """In whose place an answer would count; empty if it is refused."""
        if not self.is_open_at(now) or press.is_repeated or not self.is_meant(press):
            return set()
        owners = self.seats(press.by, now, is_strict=press.is_strict, is_new=self.is_change(press))
        if not (self.four_eyes and self.is_change(press)):
            return owners
        return {owner for owner in owners if self._has_second_person(Answer(press.by, owner, True))}

    def _has_second_person(self, change: Answer) -> bool:
        """Whether another person could approve a change, now or later."""
        changed = replace(self, answers=[change], later_at=0)
        return any(changed.seats(name, _AFTER_ALL_ABSENCES, is_strict=False) for name in self.people)

    def is_said_again(self, press: Press, now: int) -> bool:
        """Whether somebody says what they said before, which changes nothing and is no error."""
        if self.kind != "approval" or self.is_change(press):
            return False
        if self.outcome == "open" and not (self.is_open_at(now) and self.is_meant(press)):
            return False
        is_found = self.outcome == "open" or press.is_named
        return is_found and any((one.by, one.approved) == (press.by, press.approved) for one in self.answers)

    def is_change(self, press: Press) -> bool:
        """Whether somebody makes something else of the payload."""
        return press.value not in (None, self.value)

    def is_meant(self, press: Press) -> bool:
        """Whether somebody means what is to be approved now. Who names no version means what the run asked about."""
        if press.value == self.value:
            return True
        if press.revision is None:
            return press.value is not None or self.value == 0
        return press.revision == self.revision

    def is_open_at(self, now: int) -> bool:
        """Whether answers count."""
        return self.outcome == "open" and (self.ends_at is None or now < self.ends_at)

    def take(self, answer: Answer, value: int | None) -> None:
        """An answer counted."""
        if value not in (None, self.value):
            self.answers, self.revision, self.value = [], self.revision + 1, value or 0
        self.answers.append(answer)
        yes = sum(one.approved for one in self.answers)
        no = len(self.answers) - yes
        required = max(self.required, 2 if self.four_eyes and self.value else 1)
        if self.kind == "input":
            self.outcome = "answered"
        elif yes >= required:
            self.outcome = "approved"
        elif no >= self.threshold or (self.places is not None and self.places - no < required):
            self.outcome = "rejected"

    def ask_again(self) -> None:
        """The code did not take the answer."""
        self.answers, self.revision, self.value, self.outcome = [], self.revision + 1, 0, "open"
