"""The settings that a `Verifier` (`verifier.py`) passes to a `Verification` (`verification.py`)."""

from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

from osprotocol.testing.people import People
from osprotocol.testing.script import Message


class VerifierSettings(NamedTuple):
    """The validated arguments of `Verifier`.

    Attributes:
        people: the scripted people who answer requests.
        messages: the messages that each run receives.
        stand_ins: for some steps, the function that is called instead.
        max_crashes: the maximum number of crashes at commits, and separately after checkpoints; None for no limit.
        reset: undoes the side effects of the previous run; None if the user gave none.
        probe: returns the side effects of a run; None if the user gave none.
    """

    people: People
    messages: tuple[Message, ...]
    stand_ins: Mapping[Callable[..., Any], Callable[..., Any]]
    max_crashes: int | None
    reset: Callable[[], object] | None
    probe: Callable[[], object] | None
