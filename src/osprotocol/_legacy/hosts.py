"""Infers what hosted code did under releases up to 0.2.0, whose journals do not say it."""

from osprotocol._lifecycle.formats import FIRST_FORMAT
from osprotocol._lifecycle.positions import host_of
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.records import Recorded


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
            has_old_step_by_host[host] = has_old_step_by_host.get(host, False) or record.has_bare_digest
    return has_old_step_by_host
