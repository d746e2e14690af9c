"""Text that a run controls, made safe to look at: what is invisible or turns text around becomes a visible mark.

A person approves what the page shows. Characters that hide or reorder text (Unicode's "Trojan Source" characters, zero
width, fillers, tags) and words that mix look-alike alphabets are therefore shown as what they are.
"""

from __future__ import annotations

import re
import unicodedata

from markupsafe import Markup, escape

from osprotocol import _compat
from osprotocol._foundation.invisible import PATTERN, replace_invisible

FOLD_CHARACTERS = 800
"""Text longer than this, or of more lines, is folded; all of it is one click away."""
FOLD_LINES = 14

# Letters of other alphabets that pass for Latin ones; a word is worth a look when it has both.
_LOOKALIKES = "\u0391\u0392\u0395-\u0397\u0399\u039a\u039c\u039d\u039f\u03a1\u03a4\u03a5\u03a7"
_LOOKALIKES += "\u03b1\u03b9\u03ba\u03bd\u03bf\u03c1\u03c5\u03c7\u0400-\u052f\u0531-\u058f\u13a0-\u13ff"
_MIXED = re.compile(f"\\b(?=\\w*[A-Za-z])(?=\\w*[{_LOOKALIKES}])\\w+")
SCRIPT_PATTERN = re.sub(r"\\[uU]([0-9a-f]{8}|[0-9a-f]{4})", r"\\u{\1}", PATTERN)
"""The pattern of invisible characters in the syntax of JavaScript, for text that a script puts on a page."""
_SHORT_NAMES = {"\x00": "NUL", "\x1b": "ESC", "\r": "CR", "\x7f": "DEL", "\x08": "BACKSPACE", "\x07": "BELL"}


def visible(text: object) -> Markup:
    """Markup of a text in which every hidden character is an element that names it.

    Line feeds and tabs stay: where they count, the style keeps them (``white-space: pre-wrap``).
    """
    plain = str(text)
    if plain.isascii() and plain.isprintable():
        return escape(plain)
    parts: list[Markup] = []
    end = 0
    for found in _MIXED.finditer(plain):
        parts += [_marked(plain[end : found.start()]), _mixed(found.group())]
        end = found.end()
    return Markup("").join([*parts, _marked(plain[end:])])


def _marked(text: str) -> Markup:
    return Markup(replace_invisible(str(escape(text)), _mark, lines=True))


def _mark(character: str) -> Markup:
    code = f"U+{ord(character):04X}"
    name = unicodedata.name(character, _SHORT_NAMES.get(character, "hidden character")).lower()
    words = f"{code} {name}"
    return Markup('<span class="mark" role="img" aria-label="hidden character {}" title="{}">{}</span>').format(
        words, words, _SHORT_NAMES.get(character, code)
    )


def _mixed(word: str) -> Markup:
    alphabets = sorted({unicodedata.name(letter, "?").split(" ")[0].title() for letter in word if letter.isalpha()})
    told = f"mixes {' and '.join(alphabets)} letters"
    return Markup(
        '<span class="mixed" title="{}">{}<span class="mark" role="img" aria-label="{}">{}</span></span>'
    ).format(told, _marked(word), f"this word {told}", "look-alike")


def folded(text: object, *, characters: int = FOLD_CHARACTERS, lines: int = FOLD_LINES) -> Markup:
    """Markup of a text of any length: what is long shows its beginning, says how much there is, and unfolds.

    The beginning and the whole are never both on the page for a reader: the whole replaces the beginning when unfolded.
    """
    plain = str(text)
    count = plain.count("\n") + 1
    if len(plain) <= characters and count <= lines:
        return Markup('<span class="text">{}</span>').format(visible(plain))
    beginning = "\n".join(plain[:characters].split("\n")[:lines])
    size = f"{len(plain):,} characters" + (f", {count:,} lines" if count > 1 else "")
    return Markup(
        '<details class="long" data-folded="{} characters"><summary><span class="text beginning">{}</span>'
        '<span class="more">… Show all ({})</span><span class="less">Show less</span></summary>'
        '<span class="text whole">{}</span></details>'
    ).format(len(plain) - len(beginning), visible(beginning), size, visible(plain))


_compat.forward_moved_names(__name__)
