"""Builds the warnings for the log of a run that has ended without running the undos of its sagas.

An *undo* is the compensating step that a saga registers, such as a refund for a charge. If a run ends inside a saga, as
after a forced cancel, a person must undo the work by hand. A cancel after a saga has completed undoes nothing there,
which people may not expect. The transaction that ends the run writes these warnings.
"""

from __future__ import annotations

from collections.abc import Callable

from osprotocol._lifecycle.formats import SAGAS
from osprotocol._lifecycle.state import Event, RunState
from osprotocol._lifecycle.undos import Undo, UndoTracker
from osprotocol.errors import CorruptDatabaseError
from osprotocol.protocol.run import RunStatus

_MAX_LISTED_UNDOS = 50
"""How many skipped undos a warning names."""
_ADVICE = "Check what the run has done, and undo it by hand"


def describe_skipped_undos(run: RunState, was_in_saga: bool, read_journal: Callable[[int], list[Event]]) -> list[str]:
    """Return the warnings for the log of a run that has just ended; usually there are none.

    Args:
        run: the run's final state.
        was_in_saga: the run was inside a saga just before it ended.
        read_journal: takes a run's key, and returns its events. It is called only if a warning is possible.
    """
    # A run gets the format `SAGAS` when it first uses a saga, so a lower format rules sagas out.
    may_follow_saga = run.status is RunStatus.CANCELLED and run.format >= SAGAS
    if not (was_in_saga or may_follow_saga):
        return []
    try:
        events = read_journal(run.key)
    except CorruptDatabaseError:  # a damaged run must still be able to end
        problem = f"the run ended inside a saga, and its journal is too damaged to list the skipped undos. {_ADVICE}"
        return [problem] if was_in_saga else []
    undos = UndoTracker()
    skipped: list[Undo] = []
    for event in events:
        skipped_by_event = undos.read_stored(event)  # This also updates the tracker, so every event must pass.
        # This is the event that ended the run, so its skipped undos are those that were still owed.
        if event.status is run.status:
            skipped = skipped_by_event
    lines = [_skipped_warning(run, skipped)] if skipped else []
    if may_follow_saga and undos.completed:
        lines.append(_completed_sagas_warning(len(undos.completed)))
    return lines


def _skipped_warning(run: RunState, skipped: list[Undo]) -> str:
    names = ", ".join(f"{undo.name} ({undo.position})" for undo in skipped[:_MAX_LISTED_UNDOS])
    if len(skipped) > _MAX_LISTED_UNDOS:
        names += f", and {len(skipped) - _MAX_LISTED_UNDOS:,} more that 'osp show {run.id}' lists"
    return f"the run ended inside a saga, so these undos were skipped or cut off: {names}. {_ADVICE}"


def _completed_sagas_warning(sagas: int) -> str:
    counted = "a saga" if sagas == 1 else f"{sagas:,} sagas"
    return f"the run was cancelled after {counted} had completed, so nothing was undone there"
