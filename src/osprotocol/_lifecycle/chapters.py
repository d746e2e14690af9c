"""The handlers for chapters, which keep the journal of a long-lived run short (Temporal's continue-as-new).

With `ctx.continue_with`, a run begins again from its first line, with new input but the same id, and replay ignores the
earlier events. So that no vote or answer is lost, a request whose answer the code has not seen is *carried* into the
next chapter, and *reused* if the code asks the same question there. `decide` calls the handlers in this order:

1. `continue_with`, and in the same commit `carry_over` for each such request (sent by `_engine/runs/chapters.py`).
2. `reuse_request`, when the new chapter asks again (sent by `_runtime/operations/requests/ask.py`).

The events of the last two store `ask_digest`, the fingerprint by which the same question is recognized.
"""

from osprotocol._lifecycle.commands import CarryOver, ContinueWith, ReuseRequest
from osprotocol._lifecycle.open_request import request_event_data
from osprotocol._lifecycle.state import RequestState
from osprotocol._lifecycle.transition import Transition
from osprotocol._tracing.contexts import cause_after as next_trace_context
from osprotocol.errors import RequestNotFoundError

CONTINUED = "run.continued"
"""The type of the event with which each chapter but the first begins."""
CARRIED = "@"
"""The prefix of a carried request's position. The new chapter may ask something else at the plain position."""


def continue_with(transition: Transition, command: ContinueWith) -> None:
    """Begin the next chapter, in which the attempts, the timeout and the count of events start afresh.

    A pause stays. So does a cancel that the code has not received: the code gets it at its first wait in the new
    chapter.
    """
    transition.fence(command.epoch)
    # This also closes the requests that were carried into the ending chapter and were not reused there.
    abandoned_positions = [
        request.position
        for request in transition.state.requests
        if request.is_open and request.id not in command.carried
    ]
    for position in dict.fromkeys(abandoned_positions):
        # A request without a position, such as a gate, concerns the whole run and stays open.
        if position is not None:
            transition.close_open_requests(position)
    # `command.chapter` counts the chapters from 1, whereas `RunState.chapter` is the number of this event.
    event_number = transition.emit(CONTINUED, name=str(command.chapter), text=command.input)
    transition.set(
        chapter=event_number,
        attempt=1,
        attempt_at=transition.now,
        active_us=0,
        active_since=None,
        active_periods=None,
        timed_out=False,
        deaths=0,
        retrying=None,
        trace_context=next_trace_context(transition.state.trace_context),
        # The worker gives up its claim. `wake` below makes the run ready for the next claim.
        owner=None,
        executing=False,
        wake_at=None,
        requests=tuple(request for request in transition.state.requests if request.is_open),
    )
    transition.wake(event_number)


def carry_over(transition: Transition, command: CarryOver) -> None:
    """Keep a request, open or decided, for code that asks the same question in the new chapter."""
    request = _request_with_id(transition, command.request_id)
    if request.status == "cancelled" or request.position is None:
        return
    transition.put_request(request._replace(position=f"{CARRIED}{request.position}"))
    data = {"requestId": request.id, "prompt": request.prompt}
    transition.emit("request.carried", data, name=request.kind, digest=command.ask_digest)


def reuse_request(transition: Transition, command: ReuseRequest) -> None:
    """Move a carried request to the position that asks it again, with its votes, deadline and answer."""
    transition.fence(command.epoch)
    request = _request_with_id(transition, command.request_id)
    if transition.state.cancel == "cancelling":
        raise transition.rejection(f"ask for {request.kind}", "it is ending")
    request = request._replace(position=command.position)
    transition.put_request(request)
    data = request_event_data(request)
    event_number = transition.emit("request.reused", data, command.position, request.kind, digest=command.ask_digest)
    if not request.is_open:
        transition.wake(event_number)  # The request was decided between the chapters.
    # The sender of the command gets this as `Decision.reply`.
    transition.reply = request


def _request_with_id(transition: Transition, request_id: str) -> RequestState:
    for request in transition.state.requests:
        if request.id == request_id:
            return request
    raise RequestNotFoundError(transition.state.id, request_id, "request")
