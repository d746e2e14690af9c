"""Calls as they are stored: a call is a message that gets one answer."""

from __future__ import annotations

from typing import Final, Literal

from osprotocol._values.json import encode
from osprotocol._values.large import with_last_field

Outcome = Literal["replied", "rejected", "invalid", "ended", "withdrawn"]

ANSWERED: Final = "call.answered"
SUFFIX: Final = "()"
"""Follows the name of a call in its message. No other message can have such a name."""


def answer_text(outcome: Outcome, value: str) -> str:
    """Return what the message of a call keeps. `value` is JSON of the reply, or of the reason why there is none."""
    return with_last_field(f'{{"outcome":"{outcome}","value":', value)


def answered_data(message: int, outcome: Outcome) -> str:
    """Return the data of the event `ANSWERED`."""
    return encode({"message": message, "outcome": outcome})
