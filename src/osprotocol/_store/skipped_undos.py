"""The line in the log of a run that ends inside a block of `ctx.saga`."""

from __future__ import annotations

from collections.abc import Callable

from osprotocol._lifecycle.state import Event, RunState
from osprotocol._lifecycle.undos import Undo, Undos
from osprotocol.errors import CorruptDatabaseError

_LISTED = 50
_ADVICE = "Check what the run has done, and undo it by hand"


def describe_skipped_undos(run: RunState, read_journal: Callable[[int], list[Event]]) -> str | None:
    """Return which undos a run that has just ended still owed; None if it owed none."""
    try:
        events = read_journal(run.key)
    except CorruptDatabaseError:  # a damaged run must still be able to end
        return f"the run ended inside a saga, and its journal is too damaged to list the skipped undos. {_ADVICE}"
    undos = Undos()
    skipped: list[Undo] = []
    for event in events:
        found = undos.read_stored(event)
        if event.status is run.status:
            skipped = found
    if not skipped:
        return None
    names = ", ".join(f"{undo.name} ({undo.position})" for undo in skipped[:_LISTED])
    if len(skipped) > _LISTED:
        names += f", and {len(skipped) - _LISTED:,} more that 'osp show {run.id}' lists"
    return f"the run ended inside a saga, so these undos were skipped or cut off: {names}. {_ADVICE}"
