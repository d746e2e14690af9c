"""Applies limits to the steps of agents, and fails the run where a limit would be silently ignored.

Only a whole step can wait for a `Limit`, before it starts. Code inside a step cannot, so it is an error if that code
calls something that has another limit. `as_step` in `_hosted.py` prepares each step's limit with `limit_of_step`, and
runs the step's body through a `LimitGuard`.
"""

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
    """Return a copy of a user's limit for the step that makes a call. `name` is used if the limit has no name.

    A key function is wrapped so that it gets the arguments of `call` instead of those of the step. A value that is not
    a `Limit` is returned unchanged, for the step to reject.
    """
    if not isinstance(limit, Limit):
        return limit
    key_of = limit.key_of
    # `key_of` is set if the user's key is a function. The ignored argument is the `call` that `as_step` got.
    key = limit.key if key_of is None else lambda _: key_of_call(key_of, call)
    return Limit(
        limit.runs, limit.starts, key=key, name=limit.name or name, when_full=limit.when_full, per_ms=limit.per_ms
    )


def asks_to_pause(error: BaseException | None) -> bool:
    """Return whether an error asks to pause a limit.

    Such an error must reach its step, although the framework would normally turn it into a message for the model.
    """
    return isinstance(error, RetryLater) and error.pause_limit


class LimitGuard:
    """Fails the run if an agent's step calls a limited step as a plain function, which would bypass that limit.

    Args:
        held: the limit that the agent's step has waited for, as the user's own object; None if the step has no limit.
        held_name: the effective name of that limit, which may be a default.

    Attributes:
        error: the error that the guard has raised, if any.
    """

    def __init__(self, held: Limit | None, held_name: str | None) -> None:
        self._held, self._held_name = held, held_name
        self._step_name = ""
        self.error: WorkflowDefinitionError | None = None

    async def run(self, body: Callable[[], Awaitable[Any]]) -> Any:
        """Execute one try of the step under this guard, and return its result."""
        step = as_agent_step(_running_step())
        assert step is not None
        self._step_name = step.name
        # The step keeps this guard as `on_limited_call`, and calls it before each direct call of a limited step.
        step.watch_limited_calls(self)
        result = await body()
        # If there is an error here, the framework has turned it into a result, which a retry of the run would reuse.
        if self.error is not None:
            raise self.error
        return result

    def covers(self, limit: Limit) -> bool:
        """Return whether this is the limit that the step has waited for, by identity or by name."""
        return limit is self._held or (limit.name is not None and limit.name == self._held_name)

    def __call__(self, name: str, limit: Limit) -> None:
        """Fail the run unless the limit is covered. The runtime calls this before a direct call of the step `name`."""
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
    """Return the guard of the running step, or None if no step of an agent is running."""
    step = as_agent_step(_running_step())
    guard = None if step is None else step.on_limited_call
    return guard if isinstance(guard, LimitGuard) else None


def require_held_limit(subject: str, limit: Limit | None) -> None:
    """Fail the run if a call with a limit is made inside a step that has not waited for that limit.

    `subject` names the call in the error, as in ``tool 'pay'``.
    """
    step, guard = _running_step(), current_guard()
    if limit is None or step is None or (guard is not None and guard.covers(limit)):
        return
    advice = "remove it, and limit that step; or let the agent make steps of its own, as in ctx.host"
    _fail(WorkflowDefinitionError(subject, f"its limit cannot apply inside step {step.name!r}; {advice}"))


def reject_limit(tool: str, limit: Limit | None, reason: str) -> None:
    """Fail the run if a tool that is not a step has a limit. `reason` tells the user why it is not a step."""
    if limit is not None:
        problem = f"it cannot have a limit, because it is not a step: {reason}; limit the steps that it makes"
        _fail(WorkflowDefinitionError(f"tool {tool!r}", problem))


def _running_step() -> CurrentStep | None:
    """Return the executing step, or None. This repeats `running_step` of `_hosted.py`, which imports this module."""
    running_code = running.get()
    return running_code if isinstance(running_code, CurrentStep) else None


def _fail(error: WorkflowDefinitionError) -> NoReturn:
    """Raise an error, and make it fail the run even if the framework catches it."""
    run = workflow_run()
    if run is None:  # A step that runs in a separate process has no access to its run.
        raise error
    run.fail(error)
