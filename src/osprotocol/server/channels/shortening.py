"""Shortens a message until a service accepts it. The link stays whole."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable
from functools import partial
from typing import Final

from osprotocol.server.channels.messages import NotificationMessage, Paragraph, Prompt

_MIN_CHARACTERS: Final = 200
"""Of a paragraph. With less room, the notes are left out in its favor."""


def shortened(message: NotificationMessage, fits: Callable[[NotificationMessage], bool]) -> NotificationMessage | None:
    """Return the message with as much of its paragraphs as fits; None if the service takes only about a line."""
    if fits(message):
        return message
    length = max((len(str(one)) for one in message.paragraphs), default=0)
    for form in (message, message._replace(notes=())):
        cut_to = partial(_with_paragraphs_cut, form)
        kept = longest(length, lambda characters: fits(cut_to(characters)))  # noqa: B023 - called at once
        if kept >= min(_MIN_CHARACTERS, length):
            return cut_to(kept)
    return None


def longest(length: int, fits: Callable[[int], bool]) -> int:
    """Return the largest number up to `length` that fits; -1 if not even 0 does."""
    return bisect_left(range(length + 1), True, key=lambda number: not fits(number)) - 1


def cut(text: str, characters: int) -> str:
    """Return at most this many characters of a text, ending with an ellipsis if it had more."""
    if len(text) <= characters:
        return text
    return text[: characters - 1].rstrip() + "…" if characters > 0 else ""


def _with_paragraphs_cut(message: NotificationMessage, characters: int) -> NotificationMessage:
    return message._replace(paragraphs=tuple(_paragraph_cut(one, characters) for one in message.paragraphs))


def _paragraph_cut(paragraph: Paragraph, characters: int) -> Paragraph:
    """A list loses whole items, so that none of its links is cut. What approvers changed outlasts the prompt."""
    if isinstance(paragraph, str):
        return cut(paragraph, characters)
    if isinstance(paragraph, Prompt):
        changes = None if paragraph.changes is None else cut(paragraph.changes, characters)
        return Prompt(cut(paragraph.text, characters), changes)
    while paragraph.lines and len(str(paragraph)) > characters:
        paragraph = paragraph._replace(lines=paragraph.lines[:-1], more=paragraph.more + 1)
    return paragraph
