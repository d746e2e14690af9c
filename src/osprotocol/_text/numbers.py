"""Parses numbers as people type them, and formats them so that no reader mistakes a decimal mark for grouping. Pure.

The *decimal mark* is a point or a comma, depending on the locale, and the other character groups thousands. Only one
form is ambiguous: up to three digits, a point or a comma, and exactly three digits, as in ``1.250``. Such input is
accepted only if the person's mark settles it, and such output is rewritten by `unambiguous`.

| Typed     | Mark is a point | Mark is a comma | Mark is unknown |
|-----------|-----------------|-----------------|-----------------|
| `1.250`   | 1.25            | ambiguous       | ambiguous       |
| `1,250`   | ambiguous       | 1.25            | ambiguous       |
| `1.250,5` | 1250.5          | 1250.5          | 1250.5          |

Where only an integer is accepted, the ambiguous form means thousands if it has the person's grouping character.
"""

import re
import unicodedata
from typing import Final, Literal, NamedTuple

DecimalMark = Literal[".", ","] | None
"""A reader's decimal mark; None if it is not known."""

_COMMA_LANGUAGES: Final = re.compile(
    "af|az|be|bg|bs|ca|cs|da|de|el|es|et|eu|fi|fo|fr|gl|hr|hu|hy|id|is|it|ka|kk|lb|lt|lv|mk|nb|nl|nn|no|pl|pt|ro|ru|sk"
    "|sl|sq|sr|sv|tr|uk|uz|vi"
)
"""The codes of the languages that write a decimal comma. `_POINT_LANGUAGES` has those that write a point."""
_POINT_LANGUAGES: Final = re.compile("bn|cy|en|fil|ga|gu|he|hi|ja|kn|ko|ml|mr|ms|mt|pa|sw|ta|te|th|ur|zh")
_POINT_REGIONS: Final = re.compile("au|bd|ca|cn|gb|hk|ie|il|in|jp|ke|kr|mt|my|ng|nz|ph|pk|sg|th|tw|us")
"""The regions in which a point language is written with a point. Elsewhere, as in ``en-ZA``, the mark is uncertain."""
_MIXED_REGIONS: Final = re.compile("419|ch|cu|do|gt|hn|li|mx|ni|pa|pe|pr|sv|us")
"""Regions that write a decimal-comma language with a point, or with both."""
_SIGNS: Final = str.maketrans(
    {
        **dict.fromkeys("\u2010\u2011\u2012\u2013\u2212\ufe63\uff0d", "-"),
        **dict.fromkeys("'\u2019\u02bc\u066c", " "),
        "\uff0b": "+",
        "\uff0c": ",",
        "\uff0e": ".",
    }
)
"""Maps Unicode variants of signs and marks to ASCII, and apostrophes that group digits to spaces."""
_ARABIC_MARK: Final = "\u066b"
"""The Arabic decimal separator, which is never used for grouping."""
_PARTS: Final = re.compile(r"(?:(?P<sign>[+-]) ?)?(?P<body>[0-9., \u066b]+)(?P<exponent>[eE][+-]?[0-9]{1,3})?")
"""Splits a number into `_NumberParts`."""
_AMBIGUOUS: Final = re.compile(r"(?P<before>[+-]?[1-9][0-9]{0,2})(?P<separator>[.,])(?P<after>[0-9]{3})")
"""The ambiguous form, such as ``1.250``."""
_GROUPED: Final = re.compile(r"[0-9]*|[1-9][0-9]{0,2}(?:_[0-9]{3})+|[1-9][0-9]?(?:_[0-9]{2})+_[0-9]{3}")
"""A valid integer part, with "_" for each separator: ungrouped, in thousands, or in Indian lakhs and crores."""
_DECIMALS: Final = re.compile(r"[0-9]*|(?:[0-9]{3} )+[0-9]{1,3}")
"""Valid decimals: ungrouped, or in threes with spaces."""


class AmbiguousError(ValueError):
    """A text has two meanings for its reader. The message names both, and how to type each."""


class _NumberParts(NamedTuple):
    """A number as it was typed. Its `body` has the digits, their grouping and the decimal mark."""

    sign: str
    body: str
    exponent: str

    @property
    def ambiguous_mark(self) -> str | None:
        """The point or comma that may be either a decimal mark or grouping."""
        match = _AMBIGUOUS.fullmatch(self.body)
        return match["separator"] if match and not self.exponent else None


def decimal_mark(language: str) -> DecimalMark:
    """Return the decimal mark of a language tag, a POSIX locale, or the first language in ``Accept-Language``.

    For example, ``de-DE`` has a comma and ``en_US.UTF-8`` a point. Return None if the mark is uncertain, as for
    ``de-CH``.
    """
    # Cut off further languages, a weight, an encoding or a modifier.
    first_tag = re.split("[,;.@]", language.strip().lower())[0]
    name, *subtags = re.split("[-_]", first_tag)
    # A region has two letters or three digits. A script, such as ``hans``, has four letters.
    region = next((tag for tag in subtags if len(tag) in (2, 3)), "")
    if _COMMA_LANGUAGES.fullmatch(name):
        return None if _MIXED_REGIONS.fullmatch(region) else ","
    if _POINT_LANGUAGES.fullmatch(name):
        return "." if not region or _POINT_REGIONS.fullmatch(region) else None
    return None


def plain_digits(text: str) -> str:
    """Return a text with ASCII digits and single spaces, and without the direction marks of pasted text."""
    visible_characters = (character for character in text if unicodedata.category(character) != "Cf")
    return " ".join("".join(str(unicodedata.decimal(character, character)) for character in visible_characters).split())


def parse_number(text: str, mark: DecimalMark, *, whole: bool = False) -> str:
    """Convert a typed number to JSON notation, keeping every digit: ``1.234,50`` becomes ``1234.50``.

    Args:
        text: what was typed.
        mark: the decimal mark of the person who typed it.
        whole: accept only an integer.

    Raises:
        AmbiguousError: it has two meanings for this person.
        ValueError: it is not a number.
    """
    parse = _parse_integer if whole else _parse_decimal
    typed = _split(text)
    number = None if typed is None else parse(typed, mark)
    if number is None:
        expected = "a whole number, for example 1000" if whole else f"a number, for example 12{mark or '.'}5"
        raise ValueError(f"must be {expected}")
    return number


def _split(text: str) -> _NumberParts | None:
    """Split a typed number into its sign, body and exponent; None if it does not have that form."""
    parts = _PARTS.fullmatch(plain_digits(text.translate(_SIGNS)))
    if parts is None:
        return None
    return _NumberParts(sign="-" if parts["sign"] == "-" else "", body=parts["body"], exponent=parts["exponent"] or "")


def _parse_integer(typed: _NumberParts, mark: DecimalMark) -> str | None:
    """Return an integer in JSON notation; None if the input is not one. Decimals are allowed if they are zeros."""
    if separator := typed.ambiguous_mark:
        as_thousands = typed.sign + typed.body.replace(separator, "")
        if mark is None:
            raise AmbiguousError(f"must be a whole number; if {typed.sign}{typed.body} means {as_thousands}, type that")
        # Accept the person's own grouping. Reject their decimal mark even in "1.000", where they may mean a thousand.
        return None if separator == mark else as_thousands
    digits = _digits_in(typed.body)
    if digits is None or typed.exponent:
        return None
    integer, decimals = digits
    return None if decimals.strip("0") else typed.sign + integer


def _parse_decimal(typed: _NumberParts, mark: DecimalMark) -> str | None:
    """Return a number in JSON notation; None if the input is not one.

    The ambiguous form is accepted only with the person's own decimal mark. Otherwise the error offers both readings.
    """
    if typed.ambiguous_mark not in (None, mark):
        before, after = (typed.sign + typed.body).split(typed.ambiguous_mark)
        # Suggest a spelling of the decimal reading that is not ambiguous, with the person's own mark.
        as_decimal = before if after == "000" else unambiguous(f"{before}.{after}").replace(".", mark or ".")
        raise AmbiguousError(f"{typed.sign}{typed.body} can be read in two ways; type {before}{after} or {as_decimal}")
    digits = _digits_in(typed.body)
    if digits is None:
        return None
    integer, decimals = digits
    fraction = f".{decimals}" if decimals else ""
    return typed.sign + integer + fraction + typed.exponent


def _digits_in(body: str) -> tuple[str, str] | None:
    """Return the digits before and after the decimal mark; None if there are none, or they are wrongly grouped."""
    typed_mark = _decimal_mark_in(body)
    integer, _, decimals = body.rpartition(typed_mark) if typed_mark else (body, "", "")
    if not (integer or decimals):
        return None
    # All groups must be separated by the same character.
    separators = set(re.findall("[^0-9]", integer))
    is_grouped_well = _GROUPED.fullmatch(re.sub("[., ]", "_", integer)) and _DECIMALS.fullmatch(decimals)
    if len(separators) > 1 or not is_grouped_well:
        return None
    integer_digits = re.sub("[^0-9]", "", integer).lstrip("0") or "0"
    return integer_digits, decimals.replace(" ", "")


def _decimal_mark_in(body: str) -> str | None:
    """Return the last point or comma, unless it is repeated and so must be grouping."""
    marks: list[str] = re.findall(f"[.,{_ARABIC_MARK}]", body)
    return marks[-1] if marks and marks.count(marks[-1]) == 1 else None


def unambiguous(number: str) -> str:
    """Rewrite a number in English notation to read alike everywhere: ``1,250`` to ``1250``, ``1.250`` to ``1.25``."""
    ambiguous = _AMBIGUOUS.fullmatch(number)
    if ambiguous is None:
        return number
    if ambiguous["separator"] == ",":
        return ambiguous["before"] + ambiguous["after"]
    # Two or four decimals cannot be taken for a group of thousands.
    return number[:-1] if number.endswith("0") else f"{number}0"


def for_reader(mark: DecimalMark, number: str) -> str:
    """Return a number in English notation as it is if the reader's mark is a point, otherwise made `unambiguous`."""
    return number if mark == "." else unambiguous(number)
