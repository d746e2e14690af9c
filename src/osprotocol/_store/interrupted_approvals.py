"""Finds the approval that a retry asks again: one with votes that was still open when its attempt or run ended.

One that was granted too late for the code to see counts as well. The question is the same if its prompt and payload
are, and the same branch asks it. A saga that begins again has new branches, so its questions are new. A fork or a
second retry continues no run, and finds nothing.

`_lifecycle/kept_votes.py` decides which of the votes count.
"""

from collections.abc import Container, Iterator

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.edits import without_edit
from osprotocol._lifecycle.notices import Notice, parse_notice
from osprotocol._lifecycle.positions import numbers_of
from osprotocol._lifecycle.state import RequestState, RunState
from osprotocol._store.decisions import is_current
from osprotocol._store.directory import eligibility_of
from osprotocol._store.rows import LogRow
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode

_LIKE_UNUSED = f"%{Notice(is_unused=True).text}%"


def interrupted_approval(
    transaction: Transaction, key: int, command: c.OpenRequest, asked_positions: Container[str]
) -> c.InterruptedApproval | None:
    """Return the approval whose votes a new approval of the run `key` takes over; None if there is none.

    A deploy may have moved the question. It has not if this pass has asked at the old position too, as in a race that
    was lost; `asked_positions` has those positions.
    """
    runs = list(_tries(transaction, transaction.state(key)))
    is_retry = len(runs) > 1 or runs[0].attempt > 1
    if not is_retry or not any(_voted_on(transaction, run, command) for run in runs):
        return None
    # Only the newest counts, or the votes on one request could go to two.
    for run in runs:
        same = [request for request in transaction.requests(run.key) if _asks_the_same(request, command)]
        if same:
            newest = max(same, key=lambda request: request.opening_event)
            is_moved = newest.position not in asked_positions and all(one.position != command.position for one in same)
            is_own = newest.position == command.position or is_moved
            return with_voters(transaction, newest) if is_own and is_current(transaction, newest) else None
    return None


def with_voters(transaction: Transaction, request: RequestState) -> c.InterruptedApproval | None:
    """Return an approval with what the directory now says about its voters; None unless it was interrupted."""
    voters = [vote["by"] for vote in decode(request.responses)]
    is_granted_in_vain = request.status == "approved" and parse_notice(request.message).is_unused
    if not voters or not (request.status == "cancelled" or is_granted_in_vain):
        return None
    workflow = transaction.state(request.run).workflow
    eligibilities = (
        eligibility_of(transaction.rows, voter, [request], transaction.now, strict=False, workflow=workflow)
        for voter in voters
    )
    return c.InterruptedApproval(request, tuple(eligibilities))


def log_votes(transaction: Transaction, earlier: RequestState, request: RequestState) -> None:
    """Tell the run's log which votes of the interrupted approval `earlier` count for the new `request`."""
    kept = [vote["by"] for vote in decode(request.responses)]
    dropped = [vote["by"] for vote in decode(earlier.responses) if vote["by"] not in kept]
    attempt = transaction.state(request.run).attempt
    for names, level, verb in ((kept, "info", "keeps"), (dropped, "warning", "cannot keep")):
        if names:
            text = f"request {request.id} {verb} the votes of {', '.join(names)} from request {earlier.id}"
            transaction.log(LogRow(request.run, transaction.now, level, text, attempt))


def _voted_on(transaction: Transaction, run: RunState, command: c.OpenRequest) -> bool:
    candidates = map(RequestState._make, transaction.rows("interrupted_approvals", run.key, _LIKE_UNUSED))
    return any(_asks_the_same(request, command) for request in candidates)


def _asks_the_same(request: RequestState, command: c.OpenRequest) -> bool:
    if request.kind != "approval" or request.prompt != command.prompt or not (request.position and command.position):
        return False
    if _branches_of(request.position) != _branches_of(command.position):
        return False
    return without_edit(request).digest == command.digest


def _branches_of(position: str) -> tuple[int, ...] | None:
    # The position of a request that was carried into a chapter, and not asked there, begins with a mark.
    return numbers_of(position)[1::2] if position[0].isdecimal() else None


def _tries(transaction: Transaction, run: RunState | None) -> Iterator[RunState]:
    """Yield a run, and then the runs whose work it continues without repeating it, newest first."""
    seen: set[int] = set()
    while run is not None and run.key not in seen:
        seen.add(run.key)
        yield run
        if run.origin is None:
            run = _withdrawn_child_before(transaction, run)
        else:
            origin = decode(run.origin)
            is_first_retry = origin["kind"] == "retry" and not origin.get("repeats")
            run = transaction.find(origin["runId"]) if is_first_retry else None


def _withdrawn_child_before(transaction: Transaction, child: RunState) -> RunState | None:
    """Return the child run that the same call had started before its parent's retry, if no retry continues that run."""
    if child.parent is None:
        return None
    parent = transaction.state(child.parent)
    if parent.attempt <= 1 and parent.origin is None:
        return None
    for earlier_parent in _tries(transaction, parent):
        keys = transaction.keys("children_of_call", earlier_parent.key, child.workflow, child.position, "")
        if earlier_keys := [key for key in keys if key < child.key]:
            earlier = transaction.state(max(earlier_keys))
            return earlier if earlier.input_digest == child.input_digest and earlier.successor is None else None
    return None
