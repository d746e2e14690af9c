"""The one list of invisible characters, and what stays readable."""

import sys
import unicodedata

import pytest

from osprotocol._foundation.invisible import escape_invisible, has_invisible, mark_invisible, strip_invisible
from osprotocol.cli import output

# Default_Ignorable_Code_Point of Unicode 14, which `unicodedata` does not have.
IGNORABLE = (
    "AD 34F 61C 115F-1160 17B4-17B5 180B-180F 200B-200F 202A-202E 2060-206F 3164 FE00-FE0F FEFF FFA0 FFF0-FFF8 "
    "1BCA0-1BCA3 1D173-1D17A E0000-E0FFF"
)


@pytest.mark.slow
def test_the_list_has_what_unicode_calls_ignorable_control_format_or_separator() -> None:
    spans = [[int(end, 16) for end in span.split("-")] for span in IGNORABLE.split()]
    ignorable = [chr(code) for span in spans for code in range(span[0], span[-1] + 1)]
    everything = map(chr, range(sys.maxunicode + 1))
    unseen = [one for one in everything if unicodedata.category(one) in ("Cc", "Cf", "Cs", "Zl", "Zp")]
    assert strip_invisible("".join([*ignorable, *unseen])) == ""
    assert [one for one in (*ignorable, *unseen) if one in escape_invisible(f"a{one}b")] == []


@pytest.mark.parametrize(
    "text",
    [
        "👩\u200d💻 ❤\ufe0f\u200d🔥 🏳\ufe0f\u200d🌈 👍🏽 1\ufe0f\u20e3 ☺\ufe0e",
        "🏴\U000e0067\U000e0062\U000e0073\U000e0063\U000e0074\U000e007f",
        "می\u200cخواهم",  # noqa: RUF001
        "क्\u200dष ന്\u200d ශ්\u200dරී",
    ],
    ids=["emoji", "flag", "persian", "indic"],
)
def test_emoji_and_joiners_in_words_stay_readable(text: str) -> None:
    assert mark_invisible(text) == escape_invisible(text) == text
    assert has_invisible(text)


@pytest.mark.parametrize("text", ["a\u200cb", "1\u200d0", "ی\u200c\u200cخ", "❤\ufe0f\ufe0f", "🏴\U000e0068\U000e007f"])
def test_the_same_characters_are_marked_where_they_only_hide_something(text: str) -> None:
    assert "[U+" in mark_invisible(text)


def test_nothing_reaches_the_terminal_unmarked(capsys: pytest.CaptureFixture[str]) -> None:
    for put in (output.say, output.write, output.write_piece):
        put("a\u3164\x1b\tb")
    assert capsys.readouterr() == ("a\\u3164\\x1b\tb\na\\u3164\\x1b\tb", "a\\u3164\\x1b\tb\n")
