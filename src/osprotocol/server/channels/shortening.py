"""Shortens a notification until it is within the limits of a service.

A service or Apprise would cut a long message at its end, and the link would be lost. This module cuts the paragraphs
instead, and never a link. `apprise.py` supplies the function that says whether a message fits.
"""

from bisect import bisect_left
from collections.abc import Callable
from functools import partial
from typing import Final

from osprotocol.server.channels.messages import NotificationMessage, Paragraph, Prompt

_MIN_PARAGRAPH_CHARACTERS: Final = 200
"""The shortest length to which paragraphs are cut. If that does not fit, the notes are dropped to make room."""


def shorten_to_fit(
    message: NotificationMessage, fits: Callable[[NotificationMessage], bool]
) -> NotificationMessage | None:
    """Return the message with its paragraphs cut to the greatest length that fits, without its notes if necessary.

    Return None if even then fewer than `_MIN_PARAGRAPH_CHARACTERS` of a paragraph would fit. The caller then sends a
    single line.
    """
    if fits(message):
        return message
    max_length = max((len(str(paragraph)) for paragraph in message.paragraphs), default=0)
    for variant in (message, message._replace(notes=())):
        cut_to = partial(_truncate_paragraphs, variant)
        fitting_length = longest_fitting(max_length, lambda characters: fits(cut_to(characters)))  # noqa: B023 - called at once
        if fitting_length >= min(_MIN_PARAGRAPH_CHARACTERS, max_length):
            return cut_to(fitting_length)
    return None


def longest_fitting(length: int, fits: Callable[[int], bool]) -> int:
    """Return the largest number from 0 to `length` for which `fits` is true; -1 if there is none.

    This is a binary search, so `fits` must also be true for every smaller number.
    """
    # The keys are False for the numbers that fit and True for the rest, so this finds the first number that does not
    # fit.
    return bisect_left(range(length + 1), True, key=lambda number: not fits(number)) - 1


def truncate(text: str, characters: int) -> str:
    """Return at most this many characters of a text, ending with an ellipsis if it had more."""
    if len(text) <= characters:
        return text
    return text[: characters - 1].rstrip() + "…" if characters > 0 else ""


def _truncate_paragraphs(message: NotificationMessage, characters: int) -> NotificationMessage:
    """Return the message with each of its paragraphs cut to this many characters."""
    return message._replace(
        paragraphs=tuple(_truncate_paragraph(paragraph, characters) for paragraph in message.paragraphs)
    )


def _truncate_paragraph(paragraph: Paragraph, characters: int) -> Paragraph:
    """Cut one paragraph to this many characters.

    A prompt and its summary of edits each get the full length, so that a long prompt cannot hide an edit. A list loses
    whole items from its end, so that none of its links is cut.
    """
    if isinstance(paragraph, str):
        return truncate(paragraph, characters)
    if isinstance(paragraph, Prompt):
        changes = None if paragraph.changes is None else truncate(paragraph.changes, characters)
        return Prompt(truncate(paragraph.text, characters), changes)
    while paragraph.lines and len(str(paragraph)) > characters:
        paragraph = paragraph._replace(lines=paragraph.lines[:-1], more=paragraph.more + 1)
    return paragraph
