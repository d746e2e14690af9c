"""Says what a run waits for once it has been cancelling for a minute, for its `stuck` text and for incidents.

Nothing but force or an explicit limit ends a cleanup, so people must learn of one that lasts. No text names another
run, which a restricted viewer might not be allowed to see.
"""

from itertools import takewhile
from typing import Final

from osprotocol._engine.views.running_steps import MAX_SEARCHED_EVENTS, UNKNOWN_STEP, read_running_steps
from osprotocol._engine.views.step_limits import limit_waits_of
from osprotocol._foundation.clock import US_PER_S
from osprotocol._lifecycle.retries import current_retry_of
from osprotocol._lifecycle.state import RunState
from osprotocol._store.interface import Reader
from osprotocol._text.format import count, listed
from osprotocol.errors import _consequences

SLOW_CLEANUP_US: Final = 60 * US_PER_S


def describe_slow_cleanup(reader: Reader, state: RunState, now: int) -> str | None:
    """Return the `stuck` text of a slow cleanup; None for any other run, or if an attention request explains it."""
    if state.cancel != "cancelling" or state.is_final or now - (state.cancel_at or now) < SLOW_CLEANUP_US:
        return None
    if any(request.is_open and request.kind == "attention" for request in state.requests):
        return None
    consequence = _consequences.FORCE if state.saga is None else _consequences.FORCE_IN_SAGA
    return (
        f"its cleanup has taken over a minute, and waits for {_awaited(reader, state)}; "
        f"wait, or end the run with 'osp cancel {state.id} --force' ({consequence})"
    )


def _awaited(reader: Reader, state: RunState) -> str:
    if state.ready_at is not None:
        return "a free worker"
    if state.abandoned_step is not None and state.owner is not None:
        return f"the thread of step {state.abandoned_step!r}, which cannot be interrupted"
    if request := next((request for request in state.requests if request.is_open), None):
        return f"an answer to request {request.id}" if request.topic is None else "a message"
    if step := _awaited_step(reader, state):
        return step
    if children := state.children_moving + state.children_waiting:
        awaiting = f", with {state.children_waiting:,} awaiting an answer or paused" if state.children_waiting else ""
        return count(children, "child run") + awaiting
    if _is_sleeping(reader, state):
        return "the end of a sleep"
    # No event marks the end of a cancelled step.
    if cancelled_steps := _running_steps(reader, state, "step"):
        return f"{cancelled_steps} to stop, or for the code after that"
    return "an undo" if state.saga == "undoing" else "something in its code"


def _running_steps(reader: Reader, state: RunState, noun: str, *, after: str | None = None) -> str:
    names = read_running_steps(reader, state.key, after=after).keys() - {UNKNOWN_STEP} if state.executing else ()
    return listed([f"{noun} {name!r}" for name in sorted(names)])


def _awaited_step(reader: Reader, state: RunState) -> str | None:
    noun, start_event = ("undo", "saga.rolling-back") if state.saga == "undoing" else ("step", "run.cancelling")
    if steps := _running_steps(reader, state, noun, after=start_event):
        return steps
    for wait, limit in limit_waits_of(reader, state):
        return f"the turn of {noun} {wait.step!r} under limit {limit.name!r}"
    if (retry := current_retry_of(state)) and retry.last.step is not None:
        return f"the next try of {noun} {retry.last.step!r}"
    return None


def _is_sleeping(reader: Reader, state: RunState) -> bool:
    if state.owner is None:
        return state.wake_at is not None
    # The row of a run in memory does not show a sleep. One from before the cancel has no event for its end.
    events = reader.rows_for_display("last_events", (state.key, MAX_SEARCHED_EVENTS))
    since_cancel = {event[:2] for event in takewhile(lambda event: event[0] != "run.cancelling", events)}
    return any(
        event_type == "sleep.started" and ("sleep.completed", position) not in since_cancel
        for event_type, position in since_cancel
    )
