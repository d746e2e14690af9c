"""Large values that the code of a run needs: read from the store when it asks for them, and let go when it has them."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from osprotocol._lifecycle.state import Event
from osprotocol._runtime.core.driver import Wait
from osprotocol._runtime.core.lookups import look_up
from osprotocol._runtime.signals import Unwind
from osprotocol._values.large import Large, at_hand, found_in, is_away

if TYPE_CHECKING:
    from osprotocol._runtime.core.attempt import Attempt
    from osprotocol._runtime.core.branches import Branch
    from osprotocol._store.interface import Reading


def fetch(attempt: Attempt, text: str, then: Callable[[Large], None]) -> None:
    """Call `then` with the text of a record once its large value is at hand."""

    def read(reading: Reading) -> Large:
        found = found_in(text)
        return at_hand(text, b"null" if found is None else reading.value(found[0]))

    look_up(attempt, read, then, is_long=True)


async def fetched(attempt: Attempt, branch: Branch, text: str) -> str:
    """The text of a record with its large value, if it has one, at hand.

    What the code gets in the order of the journal has to be fetched before it is its turn.

    Raises:
        Unwind: the run left memory.
    """
    if not is_away(text):
        return text
    found, wait = list[Large](), Wait(loop=attempt.loop)

    def then(whole: Large) -> None:
        found.append(whole)
        if branch.wait is wait:
            attempt.resolve(wait)

    fetch(attempt, text, then)
    if not found:
        if attempt.unwinding:
            raise Unwind
        await attempt.wait_on(branch, wait)
    return found[0]


async def fetched_event(attempt: Attempt, branch: Branch, event: Event) -> Event:
    """An event of the journal, with its large value at hand."""
    return event._replace(value=await fetched(attempt, branch, event.value or "null"))
