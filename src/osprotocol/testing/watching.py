"""What is noted of a run that is verified: its steps, the lines that call them, and how its code ends."""

from __future__ import annotations

import functools
import inspect
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterator, Mapping
from dataclasses import dataclass, field, replace
from types import MethodType
from typing import Any, NamedTuple, cast

from osprotocol._compat.attempt import add_old_members
from osprotocol._introspection.call_sites import CallSite, location_of
from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.calls.compare import Difference
from osprotocol._runtime.core.attempt import Attempt, Host
from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.core.pools.running_steps import RunningStep
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.signals import ChapterEnded
from osprotocol._values.inspection.annotations import parameters_of
from osprotocol.testing._checkpoints import Saves
from osprotocol.testing._spots import Spot
from osprotocol.testing.leaves import Leaves, leaves_of
from osprotocol.testing.places import owner_of
from osprotocol.testing.variables import Variables
from osprotocol.workflow import StepDefinition, Workflow, running


@dataclass(slots=True)
class StepCall:
    """The last try of a step.

    Attributes:
        outcome: what it returned or raised; None while it has not.
        returned: the value and what stores it, if it returned.
    """

    name: str
    place: str
    arguments: Leaves
    outcome: Leaves | None = None
    returned: tuple[Any, StepDefinition] | None = None


class Ending(NamedTuple):
    """The code of a run, or of one of its chapters or attempts, has returned or raised."""

    workflow: Workflow[..., Any]
    state: RunState
    outcome: Leaves


@dataclass(slots=True)
class Notes:
    """What is known of the runs of one trial.

    Attributes:
        stand_ins: what is called in place of a step's function.
        variables: is told of all code that runs; None if nobody wants to know.
        starts: by the id of a run that `ctx.start` has started, the place of that call.
        unrecorded: steps that ran in a process that crashed before it stored their results.
        repeated: those of them that were executed again.
        failed: where a try of a step has raised.
        only_repeats: the name of the one step that is; the others give what they returned before.
        mismatch: where code and journal disagreed.
        saves: the checkpoints that the steps save.
    """

    stand_ins: Mapping[Any, Callable[..., Any]]
    variables: Variables | None = None
    only_repeats: str | None = None
    calls: dict[Spot, StepCall] = field(default_factory=dict)
    places: dict[Spot, str] = field(default_factory=dict)
    runs: dict[str, str] = field(default_factory=dict)
    starts: dict[str, str] = field(default_factory=dict)
    endings: list[Ending] = field(default_factory=list)
    unrecorded: dict[Spot, StepCall] = field(default_factory=dict)
    repeated: dict[Spot, StepCall] = field(default_factory=dict)
    failed: set[Spot] = field(default_factory=set)
    mismatch: str | None = None
    saves: Saves = field(default_factory=Saves)

    def may_reuse(self, spot: Spot, before: StepCall) -> bool:
        """Return whether a step that ran before the crash gives its result again, so that another is tested alone."""
        if self.saves.cut is None:
            return self.only_repeats not in (None, before.name)
        is_used_up = before.returned is not None and isinstance(before.returned[0], Iterator | AsyncIterator)
        return spot != self.saves.cut.spot and not is_used_up


def outcome_of(error: BaseException | None, result: Any) -> Leaves:
    """How code ended."""
    if isinstance(error, ChapterEnded):
        return {"": "the end of a chapter", " (input of the next)": error.data.decode()}
    return leaves_of(result if error is None else error)


def defined_at(function: Callable[..., Any]) -> str:
    """File and line of a function."""
    code = inspect.unwrap(function).__code__
    return f"{code.co_filename}:{code.co_firstlineno}"


class Placed(Attempt):
    """An attempt that knows which of the user's lines asks for each position.

    Attributes:
        run: the name of its run and chapter, which is the same in every trial.
        last_place: the line of the newest operation.
    """

    places: dict[Spot, str]
    run = ""
    last_place: str | None = None

    def __init__(self, worker: Host, workflow: Workflow[..., Any], state: RunState, replay: History) -> None:
        super().__init__(worker, workflow, state, replay)  # the name of that parameter is released

    def enter(self, call: CallSite) -> Branch:
        """Note the line of the operation that begins."""
        branch = super().enter(call)
        if owner_of(call[1].co_filename) != "ours":
            self.last_place = self.places[Spot(self.run, f"{branch.prefix}{branch.count + 1}")] = location_of(call)
        return branch

    def place_at(self, position: str) -> str:
        """The line that asks for a position, or for the map or the hosted code that it is in."""
        while position and Spot(self.run, position) not in self.places:
            position = position.rpartition(".")[0]
        return self.places.get(Spot(self.run, position)) or self.last_place or defined_at(self.claim.workflow.function)


add_old_members(Placed)


class Watched(Placed):
    """An attempt that takes notes, and calls stand-ins."""

    def __init__(
        self, notes: Notes, worker: Host, workflow: Workflow[..., Any], state: RunState, replay: History
    ) -> None:
        super().__init__(worker, workflow, state, replay)
        self._notes, self.places = notes, notes.places
        self.intercept = self._intercept
        if notes.variables is not None:
            notes.variables.add_workflow(workflow.function)

    def start(self, code: Coroutine[Any, Any, Any]) -> None:
        """Name the run, whose journal has been read now."""
        state, runs = self.claim.state, self._notes.runs
        started_at = self._notes.starts.get(state.id, "")
        above = started_at if state.parent_id is None else f"{runs[state.parent_id]}/{state.position}"
        self.run = runs[state.id] = f"{above}@{self.history.chapter}"
        super().start(code)

    def _stop_for(self, difference: Difference) -> None:
        """Note where code and journal disagree."""
        self._notes.mismatch = self._notes.mismatch or f"{self.place_at(difference.key)}: {difference.text}"
        super()._stop_for(difference)

    def has_ended(self, error: BaseException | None, result: Any) -> None:
        """Note how the code has ended, if it was not told to."""
        was_told = self.claim.is_over or self.cancellation.is_delivered or self.diagnostics.error
        if self._notes.variables is not None and not was_told:
            self._notes.endings.append(Ending(self.claim.workflow, self.claim.state, outcome_of(error, result)))
        super().has_ended(error, result)

    def _place_of(self, step: RunningStep) -> str:
        """Return the line that calls a step. For an undo it is that of `Saga.undo`, whose position is in its key."""
        origin = step.idempotency_key.rpartition(":")[2]
        is_undo = Spot(self.run, step.position) not in self.places and Spot(self.run, origin) in self.places
        return self.place_at(origin if is_undo else step.position)

    def _intercept(self, definition: StepDefinition) -> StepDefinition:
        stand_in = _stand_in_for(definition.function, self._notes.stand_ins)
        if stand_in is not None:
            definition = replace(definition, options=replace(definition.options, process=False, transaction=None))
        elif definition.options.process:
            return replace(definition, around=functools.partial(self._around_process, definition))
        function = stand_in or definition.function
        is_async = definition.is_async if stand_in is None else inspect.iscoroutinefunction(stand_in)

        async def finish(attempted: _Try, value: Any) -> Any:
            try:
                return attempted.returned(await value if inspect.isawaitable(value) else value)
            except Exception as error:
                attempted.raised(error)
                raise

        @functools.wraps(definition.function)
        def call(*args: Any, **kwargs: Any) -> Any:
            attempted = _Try(self, definition, stand_in is None, args, kwargs)
            try:
                value = function(*args, **kwargs) if attempted.known is None else attempted.known[0]
            except Exception as error:
                attempted.raised(error)
                raise
            return finish(attempted, value) if is_async or inspect.iscoroutine(value) else attempted.returned(value)

        return replace(definition, function=call, is_async=is_async)

    async def _around_process(
        self,
        definition: StepDefinition,
        execute: Callable[..., Awaitable[tuple[bytes, Any]]],
        /,
        *args: Any,
        **kwargs: Any,
    ) -> tuple[bytes, Any]:
        attempted = _Try(self, definition, False, args, kwargs)  # it cannot change the variables of this process
        try:
            known = attempted.known
            data, value = await execute(*args, **kwargs) if known is None else definition.result.dump(known[0])
        except Exception as error:
            attempted.raised(error)
            raise
        return data, attempted.returned(value)


class _Try:
    """One call of a step's function, on any thread.

    Attributes:
        known: what it returned before the crash, if it is not to be executed again.
    """

    def __init__(
        self, attempt: Watched, definition: StepDefinition, is_real: bool, args: tuple[Any, ...], kwargs: dict[str, Any]
    ) -> None:
        notes, step = attempt._notes, cast(RunningStep, running.get())
        spot = Spot(attempt.run, step.position)
        self._definition = definition
        self._note_failure = functools.partial(notes.failed.add, spot)
        self._call = StepCall(step.name, attempt._place_of(step), leaves_of(_named(definition, args, kwargs)))
        notes.calls[spot] = self._call
        notes.saves.watch(spot, step)
        before = notes.unrecorded.pop(spot, None)
        self.known = None
        if before is not None and notes.may_reuse(spot, before):
            self.known = before.returned
        if before is not None and self.known is None:
            notes.repeated[spot] = self._call
        variables = notes.variables if is_real else None
        self._ended = None if variables is None else variables.watch_step(definition.function, step.name)

    def returned(self, value: Any) -> Any:
        self._call.returned = value, self._definition
        self._end(value, has_failed=False)
        return value

    def raised(self, error: Exception) -> None:
        self._note_failure()
        self._end(error, has_failed=True)

    def _end(self, outcome: Any, *, has_failed: bool) -> None:
        self._call.outcome = leaves_of(outcome)
        if self._ended is not None:
            self._ended(has_failed)


def _named(definition: StepDefinition, args: tuple[Any, ...], kwargs: dict[str, Any]) -> dict[Any, Any]:
    try:
        return dict(inspect.Signature(parameters_of(definition.function)).bind(*args, **kwargs).arguments)
    except (TypeError, ValueError):  # the call fails, or the function has no signature
        return {**dict(enumerate(args)), **kwargs}


def key_of(function: Any) -> Any:
    """What a step is known by among the stand-ins, with or without `@step` and options."""
    if isinstance(function, MethodType):
        return id(function.__self__), key_of(function.__func__)
    return id(inspect.unwrap(function))


def _stand_in_for(function: Any, stand_ins: Mapping[Any, Callable[..., Any]]) -> Callable[..., Any] | None:
    found = stand_ins.get(key_of(function))
    if found is None and isinstance(function, MethodType) and key_of(function.__func__) in stand_ins:
        return MethodType(stand_ins[key_of(function.__func__)], function.__self__)
    return found
