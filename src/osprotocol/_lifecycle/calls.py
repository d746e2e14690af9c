"""The stored form of calls. A *call* is a message to a run whose sender waits for exactly one answer.

A call is stored like any message, with `SUFFIX` after its name. Its answer is JSON such as
``{"message":7,"outcome":"replied","value":42}``, where 7 is the number of that message. The sender waits for the answer
in `_engine/messenger.py`, and the workflow's code gives it in `_runtime/operations/conversation.py`.
"""

from typing import Final, Literal

from osprotocol._values.large import has_head, with_last_field

Outcome = Literal["replied", "rejected", "invalid", "ended", "withdrawn"]
"""How a call was answered.

- ``replied``, ``rejected``: by the workflow's code.
- ``invalid``: the value did not fit what the code waits for, so the code never received the call.
- ``ended``: the chapter ended before the code answered.
- ``withdrawn``: the call was taken back before the run received it.
"""

ANSWERED: Final = "call.answered"
"""The type of the event that records the answer to a call."""
SUFFIX: Final = "()"
"""Appended to the name of a call to form the name of its message. No other message can have such a name."""


def answer_text(message: int, outcome: Outcome, value: str = "null") -> str:
    """Return the JSON of an answer, which is stored in its event and with its message.

    `message` is the number of the call's message. `value` is JSON of the reply, or of why there is none.
    """
    return with_last_field(f'{{"message":{message},"outcome":"{outcome}","value":', value)


def is_answer_to(text: str, message: int | None) -> bool:
    """Return whether a stored answer belongs to the message with this number, without parsing its value."""
    return has_head(text, f'{{"message":{message},')
