"""Chapters: a run begins again from its first line, with other input and an empty journal, under the same id."""

from __future__ import annotations

from osprotocol._lifecycle.commands import CarryOver, ContinueWith, ReuseRequest
from osprotocol._lifecycle.open_request import request_event_data
from osprotocol._lifecycle.state import RequestState
from osprotocol._lifecycle.transition import Transition
from osprotocol._tracing.contexts import after
from osprotocol.errors import RequestNotFoundError

CONTINUED = "run.continued"
"""The event with which each chapter but the first begins."""
CARRIED = "@"
"""Before the position of a request that was asked in the chapter before, where something else may be asked now."""


def continue_with(transition: Transition, command: ContinueWith) -> None:
    """Begin the next chapter: attempts, timeout and the count of events start anew.

    A pause stays. So does a cancel that the code has not been told of: it is told at its first wait in this chapter.
    """
    transition.fence(command.epoch)
    # What the last chapter asked and this one did not ask again goes too.
    left = [one.position for one in transition.state.requests if one.is_open and one.id not in command.carried]
    for position in dict.fromkeys(left):
        if position is not None:
            transition.close_open_requests(position)
    number = transition.emit(CONTINUED, name=str(command.chapter), text=command.input)
    transition.set(
        chapter=number,
        attempt=1,
        attempt_at=transition.now,
        active_us=0,
        active_since=None,
        active_periods=None,
        timed_out=False,
        deaths=0,
        retrying=None,
        trace_context=after(transition.state.trace_context),
        owner=None,
        executing=False,
        wake_at=None,
        requests=tuple(one for one in transition.state.requests if one.is_open),
    )
    transition.wake(number)


def carry_over(transition: Transition, command: CarryOver) -> None:
    """Keep a request, open or decided, for code that asks the same in this chapter."""
    request = _named(transition, command.request_id)
    if request.status == "cancelled" or request.position is None:
        return
    transition.put(request._replace(position=f"{CARRIED}{request.position}"))
    told = {"requestId": request.id, "prompt": request.prompt}
    transition.emit("request.carried", told, name=request.kind, digest=command.ask_digest)


def reuse(transition: Transition, command: ReuseRequest) -> None:
    """The code asks what the chapter before asked: that request goes on, with its votes, deadline and answer."""
    transition.fence(command.epoch)
    request = _named(transition, command.request_id)
    if transition.state.cancel == "cancelling":
        raise transition.rejection(f"ask for {request.kind}", "it is ending")
    request = request._replace(position=command.position)
    transition.put(request)
    data = request_event_data(request)
    number = transition.emit("request.reused", data, command.position, request.kind, digest=command.ask_digest)
    if not request.is_open:
        transition.wake(number)  # it was decided between the chapters
    transition.reply = request


def _named(transition: Transition, request_id: str) -> RequestState:
    for request in transition.state.requests:
        if request.id == request_id:
            return request
    raise RequestNotFoundError(transition.state.id, request_id, "request")
