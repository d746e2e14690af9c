"""Calls as they are stored: a call is a message that gets one answer."""

from __future__ import annotations

from typing import Final, Literal

from osprotocol._values.large import has_head, with_last_field

Outcome = Literal["replied", "rejected", "invalid", "ended", "withdrawn"]

ANSWERED: Final = "call.answered"
SUFFIX: Final = "()"
"""Follows the name of a call in its message. No other message can have such a name."""


def answer_text(message: int, outcome: Outcome, value: str = "null") -> str:
    """Return an answer, for its event and its message. `value` is JSON of the reply, or of why there is none."""
    return with_last_field(f'{{"message":{message},"outcome":"{outcome}","value":', value)


def is_answer_to(text: str, message: int | None) -> bool:
    """Return whether an answer is for that message, without parsing its value."""
    return has_head(text, f'{{"message":{message},')
