"""Finds and replaces invisible characters: those that show as nothing, reorder text or control a terminal.

Such characters can make a text look different from what it says. Pages, messages, the terminal and logs therefore show
them as visible marks, and names are compared without them. The list consists of Unicode's Default_Ignorable_Code_Point,
the categories Cc, Cf, Cs, Zl and Zp, the blank Braille pattern, and the specials that have no glyph.
"""

import re
from collections.abc import Callable

_INVISIBLE = (
    r"\x00-\x1f\x7f-\x9f\xad\u034f\u0600-\u0605\u061c\u06dd\u070f\u0890\u0891\u08e2\u115f\u1160\u17b4\u17b5"
    r"\u180b-\u180f\u200b-\u200f\u2028-\u202e\u2060-\u206f\u2800\u3164\ud800-\udfff\ufe00-\ufe0f\ufeff\uffa0"
    r"\ufff0-\ufffc\ufffe\uffff\U000110bd\U000110cd\U00013430-\U0001343f\U0001bca0-\U0001bca3\U0001d173-\U0001d17a"
    r"\U000e0000-\U000e0fff"
)
_PICTOGRAPH = (
    r"\xa9\xae\u203c\u2049\u2122\u2139\u2194-\u27bf\u2934\u2935\u2b05-\u2b55\u3030\u303d\u3297\u3299"
    r"\U0001f000-\U0001faff"
)
_ARABIC = r"\u0620-\u065f\u066e-\u06d3\u06d5\u06fa-\u06ff\u0750-\u077f\u08a0-\u08c9"
_INDIC = r"\u0900-\u0dff"
_VIRAMA = r"\u094d\u09cd\u0a4d\u0acd\u0b4d\u0bcd\u0c4d\u0ccd\u0d4d\u0dca"
"""The signs that suppress a consonant's vowel in Indic scripts. A joiner after one may end a word."""
_FLAGS = "|".join("".join(chr(0xE0000 + ord(letter)) for letter in tag) for tag in ("gbeng", "gbsct", "gbwls"))
"""The sequences of invisible tag characters that turn a black flag into that of England, Scotland or Wales."""
# In these contexts an invisible character only changes how its neighbors are drawn, so it hides nothing. In order:
# variation selectors and joiners in emoji, keycap emoji, regional flags, joiners within Arabic words, joiners within
# Indic words, and joiners after a virama.
_SHAPING = "|".join(
    (
        rf"(?<=[{_PICTOGRAPH}])(?:[\ufe0e\ufe0f]?\u200d(?=[{_PICTOGRAPH}])|[\ufe0e\ufe0f])",
        r"(?<=[0-9#*])\ufe0f(?=\u20e3)",
        rf"(?<=\U0001f3f4)(?:{_FLAGS})\U000e007f",
        rf"(?<=[{_ARABIC}])[\u200c\u200d](?=[{_ARABIC}])",
        rf"(?<=[{_INDIC}])[\u200c\u200d](?=[{_INDIC}])",
        rf"(?<=[{_VIRAMA}])[\u200c\u200d]",
    )
)
PATTERN = f"(?=[{_INVISIBLE}])(?:({_SHAPING})|[{_INVISIBLE}])"
"""Matches an invisible character. Group 1 is set if the match is a legitimate part of an emoji or a word."""

_ANY = re.compile(f"[{_INVISIBLE}]")
_IN_TEXT = re.compile(PATTERN)


def has_invisible(text: str) -> bool:
    """Return whether a text has any invisible character, even as part of an emoji or a word."""
    return _ANY.search(text) is not None


def strip_invisible(text: str) -> str:
    """Return a text with all invisible characters removed, for comparisons."""
    return _ANY.sub("", text)


def replace_invisible(text: str, replace: Callable[[str], str], *, lines: bool = False) -> str:
    """Replace each invisible character, except in emoji and where Arabic and Indic scripts need a joiner.

    Args:
        text: the text.
        replace: gets a character and returns what to show for it.
        lines: True keeps line feeds and tabs.
    """
    if text.isascii() and text.isprintable():
        return text
    kept_characters = "\n\t" if lines else ""
    return _IN_TEXT.sub(lambda match: match[0] if match[1] or match[0] in kept_characters else replace(match[0]), text)


def mark_invisible(text: object, *, lines: bool = True) -> str:
    """Return text for a message to people, with invisible characters shown as marks such as ``[U+202E]``.

    With `lines`, line feeds and tabs are kept.
    """
    return replace_invisible(str(text), lambda character: f"[U+{ord(character):04X}]", lines=lines)


def escape_invisible(text: object, *, lines: bool = False) -> str:
    r"""Return text for a terminal or a log, with invisible characters shown as escapes such as ``\x1b``."""
    return replace_invisible(str(text), lambda character: character.encode("unicode_escape").decode(), lines=lines)
