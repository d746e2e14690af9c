"""Old releases only: infers facts that their journals do not record, but that a replay or a retry needs.

Two of the functions concern *generated values*, the results of `ctx.uuid()`, `ctx.random()` and `ctx.now()`. Releases
up to 0.2.0 derived them from their positions, which a retry can shift. Later releases derive them from a counter.

A retry *sets aside* the failed operation and those after it: their records lose their positions, and move to
`History.reusable` or `History.undone`. `History.displaced` has the steps among them, by their former positions.
`FIRST_FORMAT` is the journal format of the releases up to 0.2.0.
"""

from osprotocol._lifecycle.formats import FIRST_FORMAT
from osprotocol._lifecycle.positions import groups_around, host_of, next_position, numbers_of
from osprotocol._lifecycle.state import Event, RunState
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.records import Recorded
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
    # `has_old_claim` says that a release up to 0.2.0 has executed this chapter.
    return not (history.has_old_claim or has_old_source)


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


def was_answer_skipped(history: History, request: Recorded) -> bool:
    """Return whether hosted code, under a release up to 0.2.0, skipped the answer to a request and began another wait.

    The replay must then not insist that the code calls that request again.
    """
    # The event that closed the request. Events are numbered in the order of the journal.
    closed = history.answered.get(request.position)
    if closed is None or request.format > FIRST_FORMAT or not host_of(request.position):
        return False
    wait_starts = (
        record.begun for record in history.recorded.values() if record.format == FIRST_FORMAT and record.kind != "step"
    )
    return any(begun is not None and begun.number > closed.number for begun in wait_starts)


def old_hosts(history: History) -> dict[str, bool]:
    """Return whether release 0.1 recorded a step in each outermost `ctx.host` that has steps, by its position."""
    has_old_step_by_host: dict[str, bool] = {}
    for record in (*history.recorded.values(), *history.reusable, *history.undone):
        host = host_of(record.position)
        if host and record.kind == "step":
            has_old_step_by_host[host] = has_old_step_by_host.get(host, False) or record.has_old_digest
    return has_old_step_by_host


def without_cancelled_children(events: list[Event]) -> list[Event]:
    """Return the events without the outcomes of the child runs that were cancelled after this run's own cancel.

    Earlier releases recorded these outcomes, although they are only a consequence of the cancel.
    """
    cancel_number = next((event.number for event in events if event.type == "run.cancelling"), None)
    if cancel_number is None:
        return events

    def is_consequence(event: Event) -> bool:
        is_later_child_outcome = event.number >= cancel_number and event.type == "child.completed"
        return is_later_child_outcome and decode(event.value)["status"] == "cancelled"

    return [event for event in events if not is_consequence(event)]
