"""The rules of a request beside its approvers: who may not answer, who answers for whom, and who may as well later."""

from __future__ import annotations

from functools import lru_cache
from typing import Any, NamedTuple

from osprotocol._values.json import decode, encode, reads_stored


class Handed(NamedTuple):
    """One person's answer, handed on to another.

    Attributes:
        by: whose answer it is.
        to: who may give it in their place.
        reason: why.
        reassigned: an admin did it. Then `by` can no longer answer, and it holds although `by` is disabled.
    """

    by: str
    to: str
    reason: str | None = None
    reassigned: bool = False


class Rules(NamedTuple):
    """Names are as people wrote them.

    Attributes:
        not_by: who may not answer, nor anybody for them.
        four_eyes: this holds for the `starters` too.
        starters: who started, retried or forked the run, or one from which it comes.
        escalate_to: who may answer as well from `escalate_at` on, in microseconds.
        escalated: they are among the approvers now.
        handed: who handed their answer on.
        remind_ms: how often those are notified again who have not answered.
    """

    not_by: tuple[str, ...] = ()
    four_eyes: bool = False
    starters: tuple[str, ...] = ()
    escalate_to: tuple[str, ...] = ()
    escalate_at: int | None = None
    escalated: bool = False
    handed: tuple[Handed, ...] = ()
    remind_ms: int | None = None

    @property
    def excluded(self) -> tuple[str, ...]:
        """Who may not answer, whatever else is so."""
        return (*self.not_by, *(self.starters if self.four_eyes else ()))


_DEFAULT = Rules()
_DEFAULT_TEXT = "{}"
_REASSIGNED = "\n"
"""Ends the stored `Handed.by` of a reassignment; nobody can act under such a name.

Workers of 62416b8 reject further fields, and ignore this character when they compare names.
"""


def text_of(rules: Rules) -> str:
    """The stored form: JSON of what differs from the defaults."""
    told = {name: value for name, value in rules._asdict().items() if value != getattr(_DEFAULT, name)}
    if rules.handed:
        told["handed"] = [(one.by + _REASSIGNED * one.reassigned, one.to, one.reason) for one in rules.handed]
    return encode(told) if told else _DEFAULT_TEXT


@lru_cache(maxsize=1_024)
@reads_stored
def parse_rules(text: str) -> Rules:
    """The rules that `text_of` wrote."""
    if text == _DEFAULT_TEXT:
        return _DEFAULT
    told: dict[str, Any] = {
        name: tuple(value) if isinstance(value, list) else value for name, value in decode(text).items()
    }
    told["handed"] = tuple(
        Handed(by.removesuffix(_REASSIGNED), to, reason, by.endswith(_REASSIGNED))
        for by, to, reason in told.get("handed", ())
    )
    return Rules(**told)


def escalates_at(text: str) -> int | None:
    """When further people may answer, if they may not yet."""
    rules = parse_rules(text)
    return None if rules.escalated else rules.escalate_at
