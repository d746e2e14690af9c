"""Replays the journals of a finished trial, to check that workflow code is deterministic and has no effects.

A *trial* is one execution of the verified run (`trials.py`), and `verification.py` calls `check_replays` for the first
one. No step executes in a replay, so whatever differs or changes is due to workflow code. There is one replay for each
`Ending`, which records that the code of a run, chapter or attempt returned or raised. Values are compared as `Leaves`,
which are strings by path (`leaves.py`). The *probe* is the user's function that returns a run's side effects.
"""

import sys
from collections.abc import Awaitable, Callable
from functools import partial
from types import FrameType
from typing import Any

from osprotocol._lifecycle.chapters import CONTINUED
from osprotocol._runtime.replay_check import ReplayCheck
from osprotocol._runtime.stored.events import SET_ASIDE_EVENTS
from osprotocol.testing.leaves import Leaves, first_difference, shown
from osprotocol.testing.places import is_written_by_user
from osprotocol.testing.trials import Trial
from osprotocol.testing.variables import Variables, restore
from osprotocol.testing.watching import Ending, Placed, defined_at, outcome_of
from osprotocol.workflow import OwnCode, running

_NONDETERMINISM_ADVICE = "Move what varies into a step, or use ctx.now(), ctx.uuid() or ctx.random()."
_EFFECT_ADVICE = "Every replay does that again; move it into a step."


class _EndingReplay(ReplayCheck, Placed):
    """A replay, without effects, of the events that led to one ending. Await `finish`, then read the attributes.

    `ReplayCheck` replays and sets `difference`, and `Placed` records the user's line for each position.

    Attributes:
        ended_with: what the code returned or raised; None if it did not reach its end.
    """

    def __init__(self, trial: Trial, ending: Ending) -> None:
        state = ending.state
        # `state.chapter` is the number of the chapter's first event, and `state.event` that of the last event before
        # the ending.
        events = [event for event in trial.events[state.key] if event.number >= state.chapter]
        # Cut the journal where a later retry or chapter begins, because those events belong to another pass.
        boundary_types = {*SET_ASIDE_EVENTS, CONTINUED}
        boundary_indexes = (
            index for index, event in enumerate(events) if event.number > state.event and event.type in boundary_types
        )
        # Without a boundary, the slice ends at None and so keeps all events.
        super().__init__(trial.engine.worker, ending.workflow, state, events[: next(boundary_indexes, None)])
        self.places = {}
        self.ended_with: Leaves | None = None

    def pump(self) -> None:
        """Deliver the next recorded outcome, but do not end the replay while hosted code is still finishing."""
        # With the journal replayed, any work that is still in flight is hosted code on its way to its end.
        if not (self.scheduler.busy and self.cursor.is_over):
            super().pump()

    def has_ended(self, error: BaseException | None, result: Any) -> None:
        """Record the outcome of the code, unless the replay itself has unwound it."""
        if not self.claim.is_over:
            self.ended_with = outcome_of(error, result)
        super().has_ended(error, result)


async def check_replays(trial: Trial, variables: Variables, probe: Callable[[], Awaitable[Leaves]]) -> str | None:
    """Replay a trial's runs, and return the first problem in their workflow code; None if there is none.

    A replay must not change a global variable, change what the probe sees, or differ from the first pass.

    Args:
        trial: the finished trial, whose engine is still open.
        variables: the global variables that the trial's code uses.
        probe: returns the side effects that the user's probe sees.
    """
    for ending in trial.notes.endings:
        contents = {variable: variable.content() for variable in variables}
        # Probe twice: if the two results differ, the probe varies by itself and proves nothing.
        probe_before = await probe()
        probe_repeated = await probe()
        problem = await _find_replay_difference(trial, ending)
        changed = next((variable for variable, content in contents.items() if variable.differs_from(content)), None)
        if changed is not None:
            # Replay once more, to find the line that changes the variable from what it holds by now.
            content = changed.content()
            location = await _find_line_that_causes(trial, ending, partial(changed.differs_from, content))
            return f"{location}: workflow code changes {changed.name!r}. {_EFFECT_ADVICE}"
        probe_after = await probe()
        path = first_difference(probe_before, probe_after) if probe_before == probe_repeated else None
        if path is not None:
            location = defined_at(ending.workflow.function)
            change = f"probe(){path} went from {shown(probe_before, path)} to {shown(probe_after, path)}"
            return f"{location}: workflow code has an effect: in a replay without any step, {change}. {_EFFECT_ADVICE}"
        if problem is not None:
            return f"{problem}. {_NONDETERMINISM_ADVICE}"
    return await _check_without_variables(trial, variables)


async def _check_without_variables(trial: Trial, variables: Variables) -> str | None:
    """Replay as a new process would, without what steps have put into global variables. Return a problem or None."""
    shared_variables = variables.from_step_to_workflow()
    contents = {variable: variable.content() for variable in shared_variables}
    for ending in trial.notes.endings if shared_variables else ():
        # `first` is the content from before any step changed the variable.
        restore({variable: variable.first for variable in shared_variables})
        problem = await _find_replay_difference(trial, ending)
        if problem is not None:
            return f"{problem}. {variables.describe(shared_variables, in_workflow=True)}"
    restore(contents)
    return None


async def _find_replay_difference(trial: Trial, ending: Ending) -> str | None:
    """Replay up to one ending, and return a message on how that differs from the first pass; None if it does not."""
    replay, name = _EndingReplay(trial, ending), ending.workflow.name
    await replay.finish()
    # The `key` of a difference is the position of the operation that does not match the journal.
    if replay.difference is not None:
        return f"{replay.place_at(replay.difference.key)}: a replay of {name} differs. {replay.difference.text}"
    # The code stopped at the end of the journal. The empty position selects the line of its newest operation.
    if replay.ended_with is None:
        return f"{replay.place_at('')}: a replay of {name} asks for an operation that the first pass did not"
    path = first_difference(ending.outcome, replay.ended_with)
    if path is None:
        return None
    # A condition that never holds yields the last line executed, which is where the code returned or raised.
    location = await _find_line_that_causes(trial, ending, lambda: False)
    original_text, replayed_text = shown(ending.outcome, path), shown(replay.ended_with, path)
    return f"{location}: the result{path} of {name} is {original_text}, but {replayed_text} in a replay"


async def _find_line_that_causes(trial: Trial, ending: Ending, has_happened: Callable[[], bool]) -> str:
    """Replay with a tracer, and return the ``file:line`` of workflow code that made `has_happened()` true.

    If the condition never becomes true, return the last line that was executed.
    """
    location, is_found = defined_at(ending.workflow.function), False

    def trace(frame: FrameType, event: str, _: Any) -> Any:
        nonlocal location, is_found
        if is_found or not is_written_by_user(frame.f_code) or not isinstance(running.get(), OwnCode):
            return None
        # A "line" event comes before its line executes. So once the condition holds, `location` is the line that caused
        # it.
        is_found = has_happened()
        if event == "line" and not is_found:
            location = f"{frame.f_code.co_filename}:{frame.f_lineno}"
        return trace

    previous_tracer = sys.gettrace()
    sys.settrace(trace)
    try:
        await _EndingReplay(trial, ending).finish()
    finally:
        sys.settrace(previous_tracer)
    return location
