"""Escapes text so that a chat shows it literally.

Chats interpret mentions, links and Markdown even in what Apprise sends as plain text. Without escaping, a prompt that a
run wrote could notify ``@everyone``, or hide a URL behind a harmless label. `apprise.py` chooses which of the two
functions a service needs.
"""

import re
from typing import Final

_ZERO_WIDTH_SPACE: Final = "\u200b"
"""A zero-width space. It is invisible, and no chat reads markup across it."""
_MARKUP_TRIGGER: Final = re.compile(
    r"""
      (?<![A-Za-z0-9])@(?=\S)               # a mention
    | @(?=\S)(?![a-z][a-z0-9-]*\.[a-z])     # also inside a word, except in an e-mail address
    | @(?=everyone|here)                    # Discord finds these even there
    | <(?=[^\s<])                           # <!channel>, <@U1>, <url|label> and HTML
    | \](?=[(\[:])                          # a link with a label
    | ~(?=~) | \|(?=\|)                     # struck out, and hidden as a spoiler
    """,
    re.VERBOSE | re.IGNORECASE,
)
"""Matches each character after which `_ZERO_WIDTH_SPACE` is inserted."""
_MARKDOWN: Final = re.compile(
    r"""
      (?P<url>\bhttps?://[\w./?=&%\#:+-]+)
    | (?P<before>^[ \t]*(?:\d{1,9}(?=[.)](?!\S)))?)(?P<block>[\#+=.)-])
    | [\\*_~|`\[\]<>] | &(?=\#?\w+;)
    """,
    re.VERBOSE | re.MULTILINE,
)
"""Matches what `escape_markdown` looks at, with one alternative on each line.

- ``url``: a plain URL, which is matched only so that nothing inside it is escaped.
- ``block``: a character that would begin a heading or a list, after the indentation or number in ``before``.
- Otherwise, a character of inline markup, or the ampersand of an HTML entity.
"""


def break_markup(text: str) -> str:
    """Insert zero-width spaces, so that the text looks the same but has no mention, tag or labeled link in any chat."""
    return _MARKUP_TRIGGER.sub(rf"\g<0>{_ZERO_WIDTH_SPACE}", text)


def escape_markdown(text: str, *, less_than: str = r"\<") -> str:
    """Escape text with backslashes, so that Markdown shows it literally. A plain URL is left alone, and stays a link.

    `less_than` is what to write for ``<``.
    """

    def escaped(match: re.Match[str]) -> str:
        if match["url"]:
            return match[0]
        if match["block"]:
            return f"{match['before']}\\{match['block']}"
        return less_than if match[0] == "<" else f"\\{match[0]}"

    return _MARKDOWN.sub(escaped, text)
