"""Chapters: a run begins again from its first line, with other input and an empty journal, under the same id."""

from __future__ import annotations

from osprotocol._lifecycle.commands import CarryOver, ContinueWith, ReuseRequest
from osprotocol._lifecycle.open_request import facts_of
from osprotocol._lifecycle.state import RequestState
from osprotocol._lifecycle.transition import Change
from osprotocol.errors import RequestNotFoundError

CONTINUED = "run.continued"
"""The event with which each chapter but the first begins."""
CARRIED = "@"
"""Before the position of a request that was asked in the chapter before, where something else may be asked now."""


def apply(change: Change, command: ContinueWith | CarryOver | ReuseRequest) -> None:
    """Do what a command about chapters says."""
    match command:
        case ContinueWith():
            _continue_with(change, command)
        case CarryOver():
            _carry_over(change, command)
        case ReuseRequest():
            _reuse(change, command)


def _continue_with(change: Change, command: ContinueWith) -> None:
    """Begin the next chapter: attempts, timeout and the count of events start anew.

    A pause stays. So does a cancel that the code has not been told of: it is told at its first wait in this chapter.
    """
    change.fence(command.epoch)
    # What the last chapter asked and this one did not ask again goes too.
    left = [one.position for one in change.state.requests if one.is_open and one.id not in command.carried]
    for position in dict.fromkeys(left):
        if position is not None:
            change.close_open_requests(position)
    number = change.emit(CONTINUED, name=str(command.chapter), text=command.input)
    change.set(
        chapter=number,
        attempt=1,
        attempt_at=change.now,
        active_us=0,
        active_since=None,
        timed_out=False,
        deaths=0,
        owner=None,
        executing=False,
        wake_at=None,
        requests=tuple(one for one in change.state.requests if one.is_open),
    )
    change.wake(number)


def _carry_over(change: Change, command: CarryOver) -> None:
    """Keep a request, open or decided, for code that asks the same in this chapter."""
    request = _named(change, command.request_id)
    if request.status == "cancelled" or request.position is None:
        return
    change.put(request._replace(position=f"{CARRIED}{request.position}"))
    told = {"requestId": request.id, "prompt": request.prompt}
    change.emit("request.carried", told, name=request.kind)
    change.events[-1] = change.events[-1]._replace(digest=command.ask_digest)


def _reuse(change: Change, command: ReuseRequest) -> None:
    """The code asks what the chapter before asked: that request goes on, with its votes, deadline and answer."""
    change.fence(command.epoch)
    request = _named(change, command.request_id)
    if change.state.cancel == "cancelling":
        raise change.refuse(f"ask for {request.kind}", "it is ending")
    request = request._replace(position=command.position)
    change.put(request)
    number = change.emit("request.reused", facts_of(request), command.position, request.kind)
    change.events[-1] = change.events[-1]._replace(digest=command.ask_digest)
    if not request.is_open:
        change.wake(number)  # it was decided between the chapters
    change.reply = request


def _named(change: Change, request_id: str) -> RequestState:
    for request in change.state.requests:
        if request.id == request_id:
            return request
    raise RequestNotFoundError(change.state.id, request_id, "request")
