"""Releases up to 0.2.0 derived `ctx.uuid()`, `ctx.random()` and `ctx.now()` from positions, which a retry can shift.

These *generated values* were never stored, so such a run must go on deriving them so. Later releases use a counter.

A retry *sets aside* the failed operation and those after it: their records lose their positions, and move to
`History.reusable` or `History.undone`. `History.displaced` has the steps among them, by their former positions.
"""

from osprotocol._lifecycle.formats import FIRST_FORMAT
from osprotocol._lifecycle.positions import groups_around, host_of, next_position, numbers_of
from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.stored.markers import WHOLE_RUN, CountedGeneratedValues
from osprotocol._values.json import decode


def counts_generated_values(history: History, state: RunState) -> bool:
    """Return whether the run's generated values derive from a counter instead of from their positions.

    They do not if a release up to 0.2.0 may have generated values for this chapter, or for the one that it continues.
    """
    if history.markers.has(WHOLE_RUN, CountedGeneratedValues()):
        return True
    # "countsDraws" is the stored flag which says that the source of a retry or fork counted its generated values.
    has_old_source = state.is_copied and not decode(state.origin).get("countsDraws")
    return not (has_old_claim(history) or has_old_source)


def has_old_claim(history: History) -> bool:
    """Return whether a release up to 0.2.0 has executed this chapter."""
    return history.oldest_claim_format == FIRST_FORMAT


def may_have_generated_values(history: History) -> bool:
    """Return whether the code may have generated values after the failure that a retry has set aside.

    Such a value takes a position, and so leaves a gap between the other records. For example, if step ``2`` failed and
    ``3`` and ``5`` were set aside with it, ``4`` may have been a generated value. Where the positions do not show that,
    the answer is True. A wrong True only makes the retry treat changed arguments as uncertain, and ask a person.
    """
    records = (*history.reusable, *history.undone, *history.displaced.values())
    # The kind ``value`` is that of a generated value. The failure is at the earliest of the other positions.
    positions = {record.position for record in records if record.kind != "value"}
    failure = min(positions, key=numbers_of, default="")
    if failure not in history.displaced or any(record.position == failure for record in history.reusable):
        return True  # What failed was not a step, so its position is unknown.
    taken = {level for position in positions for level in (position, *groups_around(position))}
    # A position shows no gap if it is the failure, encloses it, directly follows a taken position, or is the first of
    # its branch. Hosted positions have no order, so they prove nothing.
    unexplained = taken - {failure, *groups_around(failure), *map(next_position, taken)}
    has_gap = any(not position.endswith(".1") for position in unexplained)
    return has_gap or any(map(host_of, positions))
