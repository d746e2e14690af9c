"""The settings that a `Verifier` passes to a `Verification`."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

from osprotocol.testing.people import People
from osprotocol.testing.script import Message


class Settings(NamedTuple):
    """The validated arguments of `Verifier`, which describes them."""

    people: People
    messages: tuple[Message, ...]
    stand_ins: Mapping[Callable[..., Any], Callable[..., Any]]
    max_crashes: int | None
    reset: Callable[[], object] | None
    probe: Callable[[], object] | None
