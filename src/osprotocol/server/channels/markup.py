"""Keeps text literal in chats, which read mentions, links and Markdown in what Apprise sends as plain text."""

from __future__ import annotations

import re
from typing import Final

_BREAK: Final = "\u200b"
"""A zero-width space: it does not show, and no chat reads markup across it."""
_BREAK_AFTER: Final = re.compile(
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
_MARKDOWN: Final = re.compile(
    r"""
      (?P<url>\bhttps?://[\w./?=&%\#:+-]+)
    | (?P<before>^[ \t]*(?:\d{1,9}(?=[.)]\s))?)(?P<block>[\#+=.)-])
    | [\\*_~|`\[\]<>] | &(?=\#?\w+;)
    """,
    re.VERBOSE | re.MULTILINE,
)


def break_markup(text: str) -> str:
    """Text that looks the same, and has no mention, tag or masked link in any chat."""
    return _BREAK_AFTER.sub(rf"\g<0>{_BREAK}", text)


def escape_markdown(text: str, *, less_than: str = r"\<") -> str:
    """Text that Markdown shows as it is. A plain URL stays a link to where it says.

    Args:
        text: the text.
        less_than: what to write for ``<``.
    """

    def escaped(found: re.Match[str]) -> str:
        if found["url"]:
            return found[0]
        if found["block"]:
            return f"{found['before']}\\{found['block']}"
        return less_than if found[0] == "<" else f"\\{found[0]}"

    return _MARKDOWN.sub(escaped, text)
