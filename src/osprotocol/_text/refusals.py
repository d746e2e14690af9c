"""Detects a typed answer that means "no", in several languages.

LangGraph code often tests an answer with ``if interrupt(...)``. Any non-empty text is true there, so typing "no" would
approve. The CLI, the console and the engine use `sounds_like_no` to warn, or to ask what the person means. The MCP tool
`answer` uses it to choose between a `decision` and a `value`, if a model sends both.
"""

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
_MAX_SCANNED_CHARACTERS = 100
"""How many characters at the start of an answer are examined."""

TEXT_IS_TRUE = "any text counts as true in 'if interrupt(...)'"
"""The explanation that such warnings share."""


def sounds_like_no(answer: object) -> bool:
    """Return whether an answer is a text whose first or second word is a refusal.

    This is a guess: "no problem" matches too. It must never turn an answer into a decision by itself.
    """
    return isinstance(answer, str) and _REFUSAL.match(answer[:_MAX_SCANNED_CHARACTERS]) is not None
