"""Loads large values from the store when a run's code needs them, and keeps no reference to them afterwards."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

from osprotocol._lifecycle.state import Event
from osprotocol._runtime.core.lookups import find, look_up
from osprotocol._values.large import Large, large_value_in, needs_loading, with_loaded_value

if TYPE_CHECKING:
    from osprotocol._runtime.core.attempt import Attempt
    from osprotocol._runtime.core.branches import Branch
    from osprotocol._store.interface import Reader


def fetch(attempt: Attempt, text: str, then: Callable[[Large], None]) -> None:
    """Call `then` with the text of a record once its large value is loaded."""
    look_up(attempt, partial(_read, text), then, is_long=True)


def _read(text: str, reader: Reader) -> Large:
    found = large_value_in(text)
    return with_loaded_value(text, b"null" if found is None else reader.value(found[0]))


async def fetched(attempt: Attempt, branch: Branch, text: str) -> str:
    """Return the text of a record with its large value loaded, if it has one.

    A value that is delivered in journal order must be fetched before its turn.

    Raises:
        Unwind: the run left memory.
    """
    return await find(attempt, branch, partial(_read, text), is_long=True) if needs_loading(text) else text


async def fetched_event(attempt: Attempt, branch: Branch, event: Event) -> Event:
    """Return an event of the journal with its large value loaded."""
    return event._replace(value=await fetched(attempt, branch, event.value or "null"))
