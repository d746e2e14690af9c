"""What a scripted model sees and says, whichever API it speaks."""

import json
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any


@dataclass(frozen=True)
class Prompt:
    """A request to a model.

    Attributes:
        system: the instructions.
        users: the texts of the user, oldest first.
        results: what tools gave, oldest first.
        tools: the names of the tools on offer.
        turn: how many answers of the model the conversation has.
        body: the request as it was sent.
    """

    model: str
    system: str
    users: list[str]
    results: list[str]
    tools: list[str]
    turn: int
    body: dict[str, Any]


@dataclass(frozen=True)
class Call:
    """A call of a tool. `arguments` is sent as it is, so it may be broken. The default `id` follows from the prompt."""

    name: str
    arguments: str = "{}"
    id: str | None = None


@dataclass(frozen=True)
class Raw:
    """An item of the output (Responses), a block (Messages) or fields of the message (Chat), in the API's own form."""

    data: dict[str, Any]


@dataclass(frozen=True)
class Failure:
    """An HTTP error. Clients retry some by themselves, unless the headers have ``x-should-retry: false``."""

    status: int
    headers: dict[str, str] = field(default_factory=dict)
    message: str = "The provider failed."


@dataclass(frozen=True)
class Broken:
    """A stream of Chat Completions that ends in an error after some text. Without a stream, it is an HTTP error."""

    text: str


Part = str | dict[str, Any] | Call | Raw
"""A dict is structured output: its JSON as text."""
Answer = Part | list[Part] | Failure | Broken
Script = Callable[[Prompt], Answer]


def call(name: str, /, **arguments: Any) -> Call:
    """A call of a tool with these arguments."""
    return Call(name, json.dumps(arguments))


def in_turn(*answers: Answer) -> Script:
    """A model that gives these answers, one in each turn, and then repeats what the tools gave."""

    def script(prompt: Prompt) -> Answer:
        return answers[prompt.turn] if prompt.turn < len(answers) else " | ".join(prompt.results) or "Done."

    return script


def rejection(reason: str, by: str = "ann") -> str:
    """What the adapters tell a model about a rejected call."""
    return f"{by} rejected the call. It was not executed. Reason: {reason}"


def edit_notice(arguments: dict[str, Any], by: str = "ann") -> str:
    """What they put in front of the result of an edited call."""
    return f"{by} changed the arguments of this call to {arguments}.\n\n"
