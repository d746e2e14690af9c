"""Computes the digests that distinguish identical calls within one `ctx.host`.

Tasks in hosted code run in any order, so two calls with the same name and arguments, such as two requests to one model,
cannot be matched with their records by order. The *subject* of a call is the data that it is about, such as the prompt.
A replay matches calls by the digests of their subjects (`_runtime/hosting/identical_calls.py`).

A prompt may contain the current time, so each subject also has a digest without dates and times. These digests are
stored, so a change to the patterns here would keep existing records from matching.
"""

import re
from collections.abc import Iterable
from hashlib import sha256
from typing import Any, NamedTuple, TypeAlias

from osprotocol._runtime.stored.fingerprints import IdenticalCall
from osprotocol._values.identity.content import ContentReader, canonical_json

_DIGEST_CHARACTERS = 10
_DAYS = "Monday Tuesday Wednesday Thursday Friday Saturday Sunday"
_MONTHS = "January February March April May June July August September October November December"
_DAY_AND_MONTH_NAMES = [name[:length].encode() for length in (None, 3) for name in f"{_DAYS} {_MONTHS}".split()]
"""The names of weekdays and months. Full names come before the abbreviations, which are their prefixes."""
_CLOCK = re.compile(
    rb"\d(?:\d?:\d\d(?::\d\d(?:[.,]\d+)?)?(?: ?[AaPp][Mm])?(?:Z|[+-]\d\d:?\d\d| 20\d\d)?|\d{9,18}(?:\.\d+)?)"
)
"""Matches a time of day, such as ``9:30 PM``, or a Unix timestamp."""
_DATE = re.compile(rb"\d(?:\d{0,3}[-/.]\d\d?[-/.]\d{1,4}|\d?(?:\.|st|nd|rd|th)? \0(?:,? \d{4})?)")
"""Matches ``2025-03-01``, or ``1st March 2025`` once the month has been replaced by a zero byte."""
_DAY_OF_MONTH = re.compile(rb"\0\.? +\d\d?(?:st|nd|rd|th)?(?:,? \d{4})?\b")
"""Matches ``March 1st, 2025`` once the month has been replaced by a zero byte."""


def short_digest(data: bytes) -> str:
    """Return a truncated SHA-256 digest in hexadecimal, as an `IdenticalCall` stores it."""
    return sha256(data).hexdigest()[:_DIGEST_CHARACTERS]


class Subject(NamedTuple):
    """The digests of the data that an operation is about, such as a prompt.

    Attributes:
        exact: the digest of the data; empty if the subject is unknown.
        timeless: the digest without dates and times, which may differ in the next pass.
        has_clock: whether the data contains a time of day or a Unix timestamp, and not just a date.
    """

    exact: str = ""
    timeless: str = ""
    has_clock: bool = False


def subject_of(content: Any, reader: ContentReader | None = None) -> Subject:
    """Return the subject for some data, or an empty subject for None.

    For example, "Today is Monday, 9:30" and "Today is Friday, 17:05" have the same `timeless` digest. The patterns are
    guesses: an unknown date format makes that digest differ between passes, and two texts that differ only in something
    like a date, such as "1.2.3", share it.

    Args:
        content: the data.
        reader: converts the data to a canonical form; by default, a new `ContentReader`.
    """
    if content is None:
        return Subject()
    text = canonical_json((reader or ContentReader()).read(content))
    # Each time becomes the byte 1, and each name or date the byte 0. JSON contains neither.
    timeless, clock_count = _CLOCK.subn(b"\1", text)
    # The names must be replaced before the dates, whose patterns look for the zero byte.
    for name in _DAY_AND_MONTH_NAMES:
        timeless = timeless.replace(name, b"\0")
    timeless = _DAY_OF_MONTH.sub(b"\0", _DATE.sub(b"\0", timeless))
    return Subject(short_digest(text), short_digest(timeless), clock_count > 0)


IdenticalCallIndex: TypeAlias = dict[str, dict[str, IdenticalCall]]
"""Identical calls by their `kind`, a digest of what they share, and then by the `label` that tells them apart."""


def index_identical_calls(identical_calls: Iterable[IdenticalCall], into: IdenticalCallIndex) -> None:
    """Add identical calls to an index. A later call replaces an earlier one with the same kind and label."""
    for identical_call in identical_calls:
        into.setdefault(identical_call.kind, {})[identical_call.label] = identical_call
