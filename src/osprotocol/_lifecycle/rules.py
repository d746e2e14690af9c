"""The rules of a request beyond its list of approvers: exclusions, delegations, escalation and reminders.

They are stored in the column `RequestState.rules`, as JSON of the fields that differ from their defaults. Workers of
the previous release reject keys that they do not know, so they cannot read a request in which a new field is set.
`eligibility.py` applies the rules.
"""

from functools import lru_cache
from typing import Any, NamedTuple

from osprotocol._values.json import decode, encode, reads_stored


class StoredDelegation(NamedTuple):
    """A delegation or a reassignment: one person's right to answer, passed to another person.

    Attributes:
        by: the person whose right it is.
        to: the person who may answer on their behalf.
        reason: the explanation that was given, if any.
        reassigned: an admin moved the right. Then `by` can no longer answer, and `to` can even if `by` is disabled.
    """

    by: str
    to: str
    reason: str | None = None
    reassigned: bool = False


class Rules(NamedTuple):
    """The rules of one request. Names are spelled as people wrote them, and are not normalized.

    Attributes:
        not_by: people who may not answer, and on whose behalf nobody may answer.
        four_eyes: the `starters` are excluded in the same way.
        starters: who started, retried or forked the run, or a run from which it was made.
        escalate_to: who may also answer from `escalate_at` on.
        escalate_at: the instant of the escalation, in microseconds.
        escalated: `escalate_to` has been added to the request's approvers.
        handed: the rights to answer that were handed on, by delegation or reassignment.
        remind_ms: the interval, in milliseconds, at which people who have not answered are notified again.
    """

    not_by: tuple[str, ...] = ()
    four_eyes: bool = False
    starters: tuple[str, ...] = ()
    escalate_to: tuple[str, ...] = ()
    escalate_at: int | None = None
    escalated: bool = False
    handed: tuple[StoredDelegation, ...] = ()
    remind_ms: int | None = None

    @property
    def excluded(self) -> tuple[str, ...]:
        """The people who may not answer, even if they are approvers."""
        return (*self.not_by, *(self.starters if self.four_eyes else ()))


_DEFAULT = Rules()
_DEFAULT_TEXT = "{}"
_REASSIGNED = "\n"
"""Appended to the stored `StoredDelegation.by` to mark a reassignment. Nobody can act under such a name."""


def encode_rules(rules: Rules) -> str:
    """Return the stored form of the rules: JSON of the fields that differ from their defaults."""
    fields = {name: value for name, value in rules._asdict().items() if value != getattr(_DEFAULT, name)}
    if rules.handed:
        fields["handed"] = [
            (delegation.by + (_REASSIGNED if delegation.reassigned else ""), delegation.to, delegation.reason)
            for delegation in rules.handed
        ]
    return encode(fields) if fields else _DEFAULT_TEXT


@lru_cache(maxsize=1_024)
@reads_stored
def parse_rules(text: str) -> Rules:
    """Return the rules that `encode_rules` has stored."""
    if text == _DEFAULT_TEXT:
        return _DEFAULT
    fields: dict[str, Any] = {
        name: tuple(value) if isinstance(value, list) else value for name, value in decode(text).items()
    }
    fields["handed"] = tuple(
        StoredDelegation(by.removesuffix(_REASSIGNED), to, reason, by.endswith(_REASSIGNED))
        for by, to, reason in fields.get("handed", ())
    )
    return Rules(**fields)


def escalates_at(text: str) -> int | None:
    """Return when a request with these stored rules is escalated; None if it never is, or already has been."""
    rules = parse_rules(text)
    return None if rules.escalated else rules.escalate_at
