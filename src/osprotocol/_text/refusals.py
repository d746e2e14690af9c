"""Texts that say no. A graph takes them for true in ``if interrupt(...)``, so people are asked what they mean."""

from __future__ import annotations

import re

_REFUSAL = re.compile(
    r"""\W*(?:\w+\W+)?  # as in "please don't" and "absolutely not"
    (?: n | no+ | nope | nah | nay | not | never | none | negative | false | stop | halt | abort | skip | veto
      | reject(?:ed)? | deny | denied | declined? | refused? | disapproved? | cancel(?:l?ed)? | disagree
      | (?:do|ca|wo|should|must)n\W?t | (?:do|can|will|should|must|is|am)\s*not | unapproved | disallow(?:ed)?
      | nein | non | n[aã]o | nee | nej | nei | nie | ne | нет | ні | いいえ | 不\w* | 否 | 아니\w*
    )\b | \s*[👎❌🚫]""",
    re.IGNORECASE | re.VERBOSE,
)
_READ_CHARACTERS = 100

TEXT_IS_TRUE = "any text counts as true in 'if interrupt(...)'"


def is_refusal(answer: object) -> bool:
    """Return whether an answer is a text whose first or second word refuses. Never decide by this; only ask or warn."""
    return isinstance(answer, str) and _REFUSAL.match(answer[:_READ_CHARACTERS]) is not None
