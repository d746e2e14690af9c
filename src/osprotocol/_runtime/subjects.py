"""What tells equal operations of one `ctx.host` apart: the digests of their subjects, and an index of their twins."""

from __future__ import annotations

import re
from collections.abc import Iterable
from hashlib import sha256
from typing import Any, NamedTuple, TypeAlias

from osprotocol._runtime.stored.fingerprints import IdenticalCall
from osprotocol._values.identity.content import Content, as_json

_CHARACTERS = 10
_DAYS = "Monday Tuesday Wednesday Thursday Friday Saturday Sunday"
_MONTHS = "January February March April May June July August September October November December"
_NAMES = [name[:length].encode() for length in (None, 3) for name in f"{_DAYS} {_MONTHS}".split()]
_CLOCK = re.compile(
    rb"\d(?:\d?:\d\d(?::\d\d(?:[.,]\d+)?)?(?: ?[AaPp][Mm])?(?:Z|[+-]\d\d:?\d\d| 20\d\d)?|\d{9,18}(?:\.\d+)?)"
)
"""A time of day, or a Unix time."""
_DATE = re.compile(rb"\d(?:\d{0,3}[-/.]\d\d?[-/.]\d{1,4}|\d?(?:\.|st|nd|rd|th)? \0(?:,? \d{4})?)")
_DAY_OF_MONTH = re.compile(rb"\0\.? +\d\d?(?:st|nd|rd|th)?(?:,? \d{4})?\b")


def short_digest(data: bytes) -> str:
    """What a `IdenticalCall` keeps of a text."""
    return sha256(data).hexdigest()[:_CHARACTERS]


class Subject(NamedTuple):
    """What an operation is about, such as a prompt.

    Attributes:
        exact: its digest; empty if nothing is known.
        timeless: its digest without dates and times, which may be others in the next pass.
        has_clock: it has a time of day.
    """

    exact: str = ""
    timeless: str = ""
    has_clock: bool = False


def subject_of(content: Any, reader: Content | None = None) -> Subject:
    """The digests of data; of nothing for None."""
    if content is None:
        return Subject()
    text = as_json((reader or Content()).read(content))
    timeless, clocks = _CLOCK.subn(b"\1", text)
    for name in _NAMES:
        timeless = timeless.replace(name, b"\0")
    timeless = _DAY_OF_MONTH.sub(b"\0", _DATE.sub(b"\0", timeless))
    return Subject(short_digest(text), short_digest(timeless), clocks > 0)


IdenticalCallIndex: TypeAlias = dict[str, dict[str, IdenticalCall]]
"""By kind and label."""


def index_identical_calls(identical_calls: Iterable[IdenticalCall], into: IdenticalCallIndex) -> None:
    """Add twins to an index. A newer one replaces the one with its kind and label."""
    for identical_call in identical_calls:
        into.setdefault(identical_call.kind, {})[identical_call.label] = identical_call
