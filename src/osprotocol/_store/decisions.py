"""What becomes of decisions that the code does not act on: a rejection outlasts retries, an unused answer is noted."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from itertools import product
from typing import Final, TypeAlias

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.notices import (
    LIKE_VETO,
    Notice,
    parse_notice,
    veto_after_rejection,
    with_problem,
)
from osprotocol._lifecycle.state import Decision, Event, RequestState, RunState
from osprotocol._lifecycle.votes import DECIDED_BY_PEOPLE
from osprotocol._store.rows import LogRow
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode

KINDS: Final = ("approval", "input")
EarlierPositions: TypeAlias = Callable[[int, str], Sequence[str]]
"""Given the key of a run and a position, returns where that operation was before a retry began its saga again."""


def open_approval(
    transaction: Transaction,
    key: int,
    command: c.OpenRequest,
    is_kept: Callable[[str], bool] = lambda _: False,
    earlier_positions: EarlierPositions = lambda run, position: (),
) -> Decision:
    """Open an approval. If it repeats a rejected one, it names the rejection, and its timeout does not approve.

    `is_kept` says by its id whether the run has replayed a rejection, and so does not repeat that request.
    """
    positions = () if command.position is None else (command.position, *earlier_positions(key, command.position))
    for run in _earlier_tries(transaction, transaction.state(key), earlier_positions):
        for one in map(RequestState._make, reversed(transaction.rows("vetoes_of_run", run, LIKE_VETO))):
            is_same = one.prompt == command.prompt or one.position in positions
            if is_same and not is_kept(one.id) and _is_current(transaction, one):
                return transaction.apply(key, command._replace(auto_approve=False, message=_veto_text(one)))
    return transaction.apply(key, command)


def _earlier_tries(transaction: Transaction, state: RunState, earlier_positions: EarlierPositions) -> list[int]:
    """Return the runs that may have done what a run does now, newest first. That includes its own earlier attempts."""
    found = {state.key} if state.attempt > 1 else set()
    if state.is_copied:
        found |= set(transaction.keys("runs_from_or_of_seed", state.seed)) - {state.key}
    if state.parent is not None:
        parents = _earlier_tries(transaction, transaction.state(state.parent), earlier_positions)
        earlier = earlier_positions(state.parent, state.position) if parents and state.position else ()
        for parent, position in product(parents, (state.position, *earlier)):
            found.update(transaction.keys("children_of_call", parent, state.workflow, position, state.input_digest))
    return sorted(found, reverse=True)


def _is_current(transaction: Transaction, request: RequestState) -> bool:
    """Return whether a request is a gate, or belongs to the last chapter of its run."""
    is_new = request.position is None or int(request.id.rpartition("-")[2]) > transaction.state(request.run).chapter
    return is_new or request.id in requests_in(transaction.journal(request.run))


def _veto_text(request: RequestState) -> str | None:
    if request.status != "rejected":
        return with_problem(request.message, None)
    votes = [one for one in decode(request.responses) if not one["approved"]]
    names, reasons = ", ".join(one["by"] for one in votes), "; ".join(filter(None, (one["reason"] for one in votes)))
    return veto_after_rejection(request.id, names, reasons)


def has_veto(transaction: Transaction, key: int) -> bool:
    """Return whether a run's family has a request that, when it is repeated, its timeout may no longer approve."""
    family = transaction.keys("family", key)
    transaction.prefetch("requests_of_run", ((run,) for run in family))
    return any(
        one.status == "rejected" if one.auto_approve else parse_notice(one.message).veto
        for run in family
        for one in transaction.requests(run)
    )


def requests_in(events: Iterable[Event]) -> dict[str, bool]:
    """Return the ids of a chapter's requests, each with whether its outcome was delivered to the code."""
    found, id_by_position = dict[str, bool](), dict[str | None, str]()
    for event in events:
        if event.type in ("request.opened", "request.reused", "request.carried"):
            request_id = id_by_position[event.position] = decode(event.value)["requestId"]
            found[request_id] = False
        elif event.type == "request.completed" and event.position in id_by_position:
            found[id_by_position[event.position]] = True
    return found


def _is_answered(request: RequestState) -> bool:
    return request.kind in KINDS and request.status in DECIDED_BY_PEOPLE and request.position is not None


def note_unused(transaction: Transaction, key: int, request_id: str) -> None:
    """If people have decided a request that the code will not read, say so once, on it and in the run's log."""
    state = transaction.state(key, request_id)
    for request in state.requests:
        if request.id == request_id and _is_answered(request) and not parse_notice(request.message).is_unused:
            unused = Notice(is_unused=True).text
            names = ", ".join(one["by"] for one in decode(request.responses))
            text = f"request {request.id} was {request.status} by {names}, but {unused}"
            transaction.annotate(request, unused)
            transaction.log(LogRow(key, transaction.now, "warning", text, state.attempt))


def note_used(transaction: Transaction, request_id: str) -> None:
    """Take back `note_unused`, because a retry has read the answer."""
    for request in map(RequestState._make, transaction.rows("request_by_id", request_id)):
        if parse_notice(request.message).is_unused:
            text, state = f"a retry has used the answer to request {request.id}", transaction.state(request.run)
            transaction.annotate(request, None)
            transaction.log(LogRow(state.key, transaction.now, "info", text, state.attempt))


def withdraw(transaction: Transaction, key: int, command: c.Withdraw) -> None:
    """Withdraw the request at a position. If it is already decided, note that its answer was not used."""
    known = [one for one in transaction.state(key).requests if one.position == command.position]
    transaction.apply(key, command)
    for request in known[-1:] or map(RequestState._make, transaction.rows("request_at", key, command.position)):
        note_unused(transaction, key, request.id)


def note_unread(transaction: Transaction, ended: Sequence[RunState]) -> None:
    """Note the answers that some runs have ended without."""
    transaction.prefetch("requests_of_run", ((state.key,) for state in ended))
    transaction.for_each(_note_unread, ended)


def _note_unread(transaction: Transaction, state: RunState) -> None:
    with transaction.isolated(f"cannot look for the unused answers of run {state.id}"):
        answered = list(filter(_is_answered, transaction.requests(state.key)))
        is_read_by_id = requests_in(transaction.journal(state.key)) if answered else {}
        for request in answered:
            if not is_read_by_id.get(request.id, True):
                note_unused(transaction, state.key, request.id)
