"""Decides what a fork gives up if a parallel branch has reacted to a decision that the fork requests again.

The operations that follow such a *dropped* decision by position lose their positions when the fork is created. But a
parallel branch can depend on the answer too: it may have been stopped and cleaned up, or have read a variable. Then no
replay reaches its records, because no request opens until all records are replayed. The journal does not show which
branches did, so all records that are newer than the decision are *possible reactions*:

1. `_engine/runs/reapproval.py` lists them in a `PossibleReactions` marker. They keep their positions.
2. `_engine/worker/reactions.py` replays the fork without effects. If that fails, they lose their positions, and are
   matched by call as in a retry. What remains is the journal up to the decision, which unchanged code always replays.

A saga with undos never loses its position: the fork could reuse work that was undone, or undo work that the source
keeps. If the replay cannot reach such a saga, the fork fails.

A repeated retry drops decisions too, and counts as a fork here.
"""

from collections.abc import Iterable
from itertools import filterfalse
from typing import NamedTuple

from osprotocol._lifecycle.positions import groups_around, is_past, last_operation_by_branch, next_position
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.saga_blocks import block_of, is_in_rollback, undos_by_block
from osprotocol._runtime.stored.markers import WHOLE_RUN, PossibleReactions
from osprotocol._values.json import decode, encode


class Reactions(NamedTuple):
    """The value of a `PossibleReactions` marker.

    Attributes:
        positions: the positions of the records that are newer than a dropped decision.
        source_versions: the versions of the code that wrote them, as far as these are known.
    """

    positions: list[str]
    source_versions: list[str]


def unchecked_reactions(history: History) -> Reactions | None:
    """Return the possible reactions of a fork whose records no replay has reached yet; None for any other run."""
    fields = decode(history.markers.value_of(WHOLE_RUN, PossibleReactions()))
    return None if fields is None else Reactions(fields["positions"], fields["sourceVersions"])


def note_reactions(kept: History, decision_numbers: Iterable[int]) -> None:
    """Mark the records in `kept` that are newer than the first of the events with the dropped decisions."""
    first_number = min(decision_numbers, default=None)
    if first_number is None:
        return
    later = [record for record in kept.recorded.values() if record.last.number > first_number]
    if not later:
        return
    # The source may itself be a fork that has not got past the check.
    inherited = unchecked_reactions(kept) or Reactions([], [])
    positions = dict.fromkeys((*inherited.positions, *(record.position for record in later)))
    versions = {*inherited.source_versions, *filter(None, (record.source_version for record in later))}
    fields = {"positions": list(positions), "sourceVersions": sorted(versions)}
    kept.note_patch(WHOLE_RUN, PossibleReactions.name, encode(fields))


def reactions_to_set_aside(history: History, reactions: Reactions) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the positions of the possible reactions to forget, and of those to offer for reuse.

    Sagas with undos are left out, with everything that has led to them. A rollback without undos is forgotten. So is a
    sleep, as in a retry, or its branch would act on a missing answer before anybody could give one.
    """
    blocks = history.saga_blocks()
    with_undos = {block for block, undos in undos_by_block(history.recorded, blocks).items() if undos}
    reached = last_operation_by_branch(with_undos)
    around = {group for block in with_undos for group in groups_around(block)}

    def stays(position: str) -> bool:
        return bool(block_of(position, with_undos)) or position in around or is_past(reached, next_position(position))

    leaving = [position for position in reactions.positions if position in history.recorded and not stays(position)]

    def is_forgotten(position: str) -> bool:
        return is_in_rollback(position, blocks) or history.recorded[position].kind == "sleep"

    return tuple(filter(is_forgotten, leaving)), tuple(filterfalse(is_forgotten, leaving))
