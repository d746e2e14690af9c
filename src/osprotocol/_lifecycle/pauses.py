"""The handlers that pause and resume a run, and that pass pauses down to its descendants.

A run's pause is either a *person's pause* or *inherited* from its parent. Children inherit a pause while their parent
is paused or has an open *gate*: an approval or input without a position, which was opened from outside its code or asks
for more budget. An inherited pause has ``run:PARENT_ID`` as its `RunState.pause_by`, and only such a pause ends when
the parent resumes.

`propagate_pause` sends each child a `Pause` or `Resume` with `following=True`, in the same commit, and the child passes
it on. In a person's command, the store sets the field `gate_above` to the result of the function of that name.
"""

from collections.abc import Callable

from osprotocol._lifecycle.commands import Pause, Resume
from osprotocol._lifecycle.holds import ancestors
from osprotocol._lifecycle.spending import is_for_budget
from osprotocol._lifecycle.state import RequestState, RunState
from osprotocol._lifecycle.transition import Transition


def pause(transition: Transition, command: Pause) -> None:
    """Pause a run and its descendants. A parent's command leaves an existing pause of the run as it is."""
    state = transition.state
    if command.following:
        if state.is_final or state.cancel == "cancelling":
            return
    elif command.gate_above is not None and state.pause_by == f"run:{state.parent_id}":
        _end_pause(transition, command.by)  # Replace the inherited pause with the person's, which outlasts the gate.
    elif state.pause_at is not None:
        raise transition.rejection("pause", "it is already paused")
    elif state.is_final or state.cancel != "none":
        raise transition.rejection("pause")
    if state.pause_at is None:
        _begin_pause(transition, command.by, command.reason)
    propagate_pause(transition)


def resume(transition: Transition, command: Resume) -> None:
    """End the pause of a run and its descendants.

    While an ancestor waits at a gate, an inherited pause cannot be ended, and a person's pause turns into an inherited
    one.
    """
    state = transition.state
    # The parent ends only the pause that was inherited from it.
    if command.following and state.pause_by != command.by:
        return
    if state.is_final or state.pause_at is None:
        raise transition.rejection("resume", "" if state.is_final else "it is not paused")
    if command.gate_above is not None and state.pause_by == f"run:{state.parent_id}":
        raise transition.rejection("resume", f"{command.gate_above}; answer that first")
    _end_pause(transition, command.by)
    if command.gate_above is not None:
        _begin_pause(transition, f"run:{state.parent_id}", command.gate_above)
    propagate_pause(transition)


def propagate_pause(transition: Transition) -> None:
    """Pause or resume the children, after a pause or a gate of the run has begun or ended."""
    state = transition.state
    # The two counts together are the unfinished children.
    if (state.children_moving or state.children_waiting) and not state.is_final:
        transition.add_followup("children", pause_for_children(state) or Resume(f"run:{state.id}", following=True))


def pause_for_children(state: RunState) -> Pause | None:
    """Return the pause that the children of a run inherit at present; None if they inherit none."""
    if state.pause_at is not None:
        return Pause(f"run:{state.id}", state.pause_reason, following=True)
    gates = _gates(state)
    if not gates:
        return None
    why = "has spent its budget" if is_for_budget(gates[0]) else "waits at a gate"
    return Pause(f"run:{state.id}", f"run {state.id} {why}", following=True)


def gate_above(state: RunState, load: Callable[[int], RunState | None]) -> str | None:
    """Return the reason for a pause if an ancestor has an open gate; otherwise None. `load` reads a run by its key.

    A question about the budget does not count, because each step checks the budget itself.
    """
    for ancestor in ancestors(state, load):
        if any(not is_for_budget(gate) for gate in _gates(ancestor)):
            return f"run {ancestor.id} waits at a gate"
    return None


def _gates(state: RunState) -> list[RequestState]:
    return [request for request in state.requests if request.holds_run and request.kind != "attention"]


def _begin_pause(transition: Transition, by: str, reason: str | None) -> None:
    transition.set(pause_at=transition.now, pause_by=by, pause_reason=reason)
    transition.emit("run.paused", {"by": by, "reason": reason})


def _end_pause(transition: Transition, by: str) -> None:
    transition.clear_pause()
    transition.emit("run.resumed", {"by": by})
