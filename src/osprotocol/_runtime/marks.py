"""What a journal keeps to tell equal operations of one `ctx.host` apart: who asked for each, and about what.

Marks follow the digest in the records of steps. A step carries its own, those of the operations around it, and those of
operations before it that have no record. No release up to 62416b8 wrote any.
"""

from __future__ import annotations

import re
from hashlib import sha256
from typing import Any, NamedTuple, TypeAlias

from osprotocol._values.identity.content import Content, as_json

SEPARATOR = "@"
LOST = f"{SEPARATOR}lost"
"""Follows the digest of a step or child run that ended after another branch had won its race."""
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
    """What a mark keeps of a text."""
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


class Mark(NamedTuple):
    """One of several equal operations.

    Attributes:
        kind: digest of what they have in common.
        label: what tells it from the others in positions and keys.
        task: of the `Lineage` that asked for it.
        kin: likewise.
        birth: likewise.
        turn: the how-manieth of this kind it was in that lineage, from 1.
        exact: see `Subject`.
        timeless: likewise.
        count_so_far: how many of its kind had been asked for when it was stored.
    """

    kind: str
    label: str
    task: str
    kin: str
    birth: str
    turn: str
    exact: str
    timeless: str
    count_so_far: str = ""

    @property
    def text(self) -> str:
        """As it follows a digest."""
        return SEPARATOR + ",".join(self)


Marks: TypeAlias = dict[str, dict[str, Mark]]
"""By kind and label."""


def take_marks(digest: str, into: Marks) -> tuple[str, str]:
    """The digest of a record and the text of its marks, which are added to the known ones."""
    own, *texts = digest.split(SEPARATOR)
    for text in texts:
        parts = text.split(",")
        if len(parts) == len(Mark._fields):
            into.setdefault(parts[0], {})[parts[1]] = Mark(*parts)
    return own, digest[len(own) :]
