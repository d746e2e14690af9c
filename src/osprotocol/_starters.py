"""Says on whose behalf the current code starts a run. ``four_eyes`` excludes these *starters* from approving it.

A start by Python code without ``by`` has an *unnamed* starter: the run knows only the account of the program, and not
the person who asked the program. Over HTTP, that fact travels in the header `UNNAMED_HEADER`.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Final

from osprotocol._lifecycle.state import Starters
from osprotocol.protocol.run import RunOptions
from osprotocol.workflow import OwnCode, running

UNNAMED_HEADER: Final = "OSP-Unnamed-Starter"

callback_starters: ContextVar[Starters | None] = ContextVar("osprotocol_callback_starters", default=None)
"""While a callback executes: the starters of its run."""
given_unnamed: ContextVar[bool | None] = ContextVar("osprotocol_given_unnamed", default=None)
"""Inside `starting_for`: whether a start's starter is unnamed."""


def inherited_starters() -> Starters | None:
    """Return the starters of the run whose workflow code, step or callback is calling; None outside a run."""
    # `running` holds an `OwnCode` in workflow code, and a step's context in a step. In a callback it is None.
    running_code = running.get()
    if running_code is None:
        return callback_starters.get()
    return (running_code.context if isinstance(running_code, OwnCode) else running_code)._starters


def is_starter_unnamed(options: RunOptions, signed_in: str | None = None) -> bool:
    """Return whether a start with these options has an unnamed starter. `signed_in` is the user of a server."""
    if (given := given_unnamed.get()) is not None:
        return given
    if options.by is not None or signed_in is not None:
        return False
    inherited = inherited_starters()
    return inherited is None or inherited.is_unnamed


@contextmanager
def starting_for(*, is_unnamed: bool) -> Iterator[None]:
    """Make the starts in the block those of an interface, such as the terminal, which knows whether it has a person."""
    token = given_unnamed.set(is_unnamed)
    try:
        yield
    finally:
        given_unnamed.reset(token)
