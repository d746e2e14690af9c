"""Replays the journals of a finished trial. No step runs, so what differs or changes is due to workflow code."""

from __future__ import annotations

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

_VARIES = "Move what varies into a step, or use ctx.now(), ctx.uuid() or ctx.random()."
_REPEATS = "Every replay does that again; move it into a step."


class _Replayed(ReplayCheck, Placed):
    """Code that has ended once is run again, on its journal."""

    def __init__(self, trial: Trial, ending: Ending) -> None:
        state = ending.state
        events = [one for one in trial.events[state.key] if one.number >= state.chapter]
        ends = {*SET_ASIDE_EVENTS, CONTINUED}
        later = (at for at, event in enumerate(events) if event.number > state.event and event.type in ends)
        super().__init__(trial.engine.worker, ending.workflow, state, events[: next(later, None)])
        self.places = {}
        self.ended_with: Leaves | None = None

    def pump(self) -> None:
        if not (self.scheduler.busy and self.cursor.is_over):  # else hosted code is on its way to its end
            super().pump()

    def has_ended(self, error: BaseException | None, result: Any) -> None:
        if not self.claim.is_over:
            self.ended_with = outcome_of(error, result)
        super().has_ended(error, result)


async def check_replays(trial: Trial, variables: Variables, probe: Callable[[], Awaitable[Leaves]]) -> str | None:
    """What is wrong with the workflow code of a trial's runs; None if nothing is."""
    for ending in trial.notes.endings:
        contents, world, again = {one: one.content() for one in variables}, await probe(), await probe()
        problem = await _difference(trial, ending)
        changed = next((one for one, content in contents.items() if one.differs_from(content)), None)
        if changed is not None:
            content = changed.content()
            place = await _line_where(trial, ending, partial(changed.differs_from, content))
            return f"{place}: workflow code changes {changed.name!r}. {_REPEATS}"
        after = await probe()
        path = first_difference(world, after) if world == again else None
        if path is not None:
            place = defined_at(ending.workflow.function)
            change = f"probe(){path} went from {shown(world, path)} to {shown(after, path)}"
            return f"{place}: workflow code has an effect: in a replay without any step, {change}. {_REPEATS}"
        if problem is not None:
            return f"{problem}. {_VARIES}"
    return await _check_without_variables(trial, variables)


async def _check_without_variables(trial: Trial, variables: Variables) -> str | None:
    """Replay as a new process does, which has nothing that steps have put into global variables."""
    passed = variables.from_step_to_workflow()
    contents = {one: one.content() for one in passed}
    for ending in trial.notes.endings if passed else ():
        restore({one: one.first for one in passed})
        problem = await _difference(trial, ending)
        if problem is not None:
            return f"{problem}. {variables.describe(passed, in_workflow=True)}"
    restore(contents)
    return None


async def _difference(trial: Trial, ending: Ending) -> str | None:
    """How a replay differs from the first pass."""
    replayed, name = _Replayed(trial, ending), ending.workflow.name
    await replayed.finish()
    if replayed.difference is not None:
        return f"{replayed.place_at(replayed.difference.key)}: a replay of {name} differs. {replayed.difference.text}"
    if replayed.ended_with is None:
        return f"{replayed.place_at('')}: a replay of {name} asks for an operation that the first pass did not"
    path = first_difference(ending.outcome, replayed.ended_with)
    if path is None:
        return None
    place = await _line_where(trial, ending, lambda: False)
    first, again = shown(ending.outcome, path), shown(replayed.ended_with, path)
    return f"{place}: the result{path} of {name} is {first}, but {again} in a replay"


async def _line_where(trial: Trial, ending: Ending, has_happened: Callable[[], bool]) -> str:
    """Replay once more: the line of workflow code after which something has happened, else the last one."""
    place, is_found = defined_at(ending.workflow.function), False

    def trace(frame: FrameType, event: str, _: Any) -> Any:
        nonlocal place, is_found
        if is_found or not is_written_by_user(frame.f_code) or not isinstance(running.get(), OwnCode):
            return None
        is_found = has_happened()
        if event == "line" and not is_found:
            place = f"{frame.f_code.co_filename}:{frame.f_lineno}"
        return trace

    before = sys.gettrace()
    sys.settrace(trace)
    try:
        await _Replayed(trial, ending).finish()
    finally:
        sys.settrace(before)
    return place
