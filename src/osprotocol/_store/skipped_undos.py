"""Builds the warnings for the log of a run that has ended without running the undos of its sagas.

An *undo* is the compensating step that a saga registers, such as a refund for a charge. If a run ends inside a saga, as
after a forced cancel, a person must undo the work by hand. A cancel after a saga has completed undoes nothing there,
which people may not expect. The `Transaction` that ends the run writes these warnings.
"""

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
    may_have_completed_saga = run.status is RunStatus.CANCELLED and run.format >= SAGAS
    if not (was_in_saga or may_have_completed_saga):
        return []
    try:
        events = read_journal(run.key)
    except CorruptDatabaseError:  # a damaged run must still be able to end
        problem = f"the run ended inside a saga, and its journal is too damaged to list the skipped undos. {_ADVICE}"
        return [problem] if was_in_saga else []
    # The tracker follows the journal, and knows which undos are still owed and which sagas have `completed`.
    tracker = UndoTracker()
    skipped: list[Undo] = []
    for event in events:
        skipped_by_event = tracker.read_stored(event)  # This also updates the tracker, so every event must pass.
        # Only an event that changes the run's status has one. So this event ended the run, and the undos that it has
        # skipped are those that were still owed.
        if event.status is run.status:
            skipped = skipped_by_event
    warnings = [_skipped_warning(run, skipped)] if skipped else []
    if may_have_completed_saga and tracker.completed:
        warnings.append(_completed_sagas_warning(len(tracker.completed)))
    return warnings


def _skipped_warning(run: RunState, skipped: list[Undo]) -> str:
    names = ", ".join(f"{undo.name} ({undo.position})" for undo in skipped[:_MAX_LISTED_UNDOS])
    if len(skipped) > _MAX_LISTED_UNDOS:
        names += f", and {len(skipped) - _MAX_LISTED_UNDOS:,} more that 'osp show {run.id}' lists"
    return f"the run ended inside a saga, so these undos were skipped or cut off: {names}. {_ADVICE}"


def _completed_sagas_warning(sagas: int) -> str:
    counted = "a saga" if sagas == 1 else f"{sagas:,} sagas"
    return f"the run was cancelled after {counted} had completed, so nothing was undone there"
