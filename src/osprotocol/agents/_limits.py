"""Limits in agents. Only a whole step can wait for one, so a limit that a call inside a step asks for is an error."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Any, NoReturn

from osprotocol._runtime.adapters import as_agent_step, workflow_run
from osprotocol.agents._limit_keys import UserCall, key_of_call
from osprotocol.context import CurrentStep
from osprotocol.errors import WorkflowDefinitionError
from osprotocol.protocol.limit import Limit
from osprotocol.protocol.retry import RetryLater
from osprotocol.workflow import running


def limit_of_step(limit: Any, name: str, call: UserCall) -> Any:
    """Return a limit as the step of a call takes it, with `name` unless it has one. The step rejects other values."""
    if not isinstance(limit, Limit):
        return limit
    key_of = limit.key_of
    key = limit.key if key_of is None else lambda _: key_of_call(key_of, call)
    return Limit(
        limit.runs, limit.starts, key=key, name=limit.name or name, when_full=limit.when_full, per_ms=limit.per_ms
    )


def asks_to_pause(error: BaseException | None) -> bool:
    """Return whether an error must reach its step, although the framework would make a text for the model of it."""
    return isinstance(error, RetryLater) and error.pause_limit


class LimitGuard:
    """Fails the run if the code of an agent's step calls a step as a function, and so would bypass its limit.

    Args:
        held: the limit of the agent's step, as the user gave it.
        held_name: the name under which that counts.

    Attributes:
        error: what it has raised, if anything.
    """

    def __init__(self, held: Limit | None, held_name: str | None) -> None:
        self._held, self._held_name = held, held_name
        self._step_name = ""
        self.error: WorkflowDefinitionError | None = None

    async def run(self, body: Callable[[], Awaitable[Any]]) -> Any:
        """Execute one try of the step."""
        step = as_agent_step(_running_step())
        assert step is not None
        self._step_name = step.name
        step.watch_limited_calls(self)
        result = await body()
        if self.error is not None:  # the framework has made a result of it, which a retry of the run would reuse
            raise self.error
        return result

    def covers(self, limit: Limit) -> bool:
        """Return whether the step has waited for a limit."""
        return limit is self._held or (limit.name is not None and limit.name == self._held_name)

    def __call__(self, name: str, limit: Limit) -> None:
        if self.covers(limit):
            return
        if self._held_name is None:
            problem = f"it is called as a plain function inside step {self._step_name!r}"
        else:
            problem = f"it is called inside step {self._step_name!r}, which has the limit {self._held_name!r}"
        advice = "make it a @task(step_limit=...), then start it there and wait for its result"
        self.error = WorkflowDefinitionError(f"step {name!r}", f"its limit cannot apply, because {problem}; {advice}")
        _fail(self.error)


def current_guard() -> LimitGuard | None:
    """Return the guard of the agent's step that runs here; None elsewhere."""
    step = as_agent_step(_running_step())
    guard = None if step is None else step.on_limited_call
    return guard if isinstance(guard, LimitGuard) else None


def require_held_limit(what: str, limit: Limit | None) -> None:
    """For a call that is made inside a step: fail the run unless that step has waited for the limit of the call."""
    step, guard = _running_step(), current_guard()
    if limit is None or step is None or (guard is not None and guard.covers(limit)):
        return
    advice = "remove it, and limit that step; or let the agent make steps of its own, as in ctx.host"
    _fail(WorkflowDefinitionError(what, f"its limit cannot apply inside step {step.name!r}; {advice}"))


def refuse_limit(tool: str, limit: Limit | None, why: str) -> None:
    """Fail the run if a tool that is not a step has a limit."""
    if limit is not None:
        problem = f"it cannot have a limit, because it is not a step: {why}; limit the steps that it makes"
        _fail(WorkflowDefinitionError(f"tool {tool!r}", problem))


def _running_step() -> CurrentStep | None:
    here = running.get()
    return here if isinstance(here, CurrentStep) else None


def _fail(error: WorkflowDefinitionError) -> NoReturn:
    run = workflow_run()
    if run is None:  # in the process of a step
        raise error
    run.fail(error)
