"""What `ctx.run`, `ctx.start` and `ctx.map` start: a workflow or a task, perhaps in a `functools.partial`."""

from __future__ import annotations

from typing import Any, NoReturn

from osprotocol._runtime.calls.describe import unpacked
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch
from osprotocol.context import Context
from osprotocol.errors import InvalidOptionError
from osprotocol.workflow import Workflow


def starts_runs(callee: Any) -> bool:
    """Return whether a call of it is a run rather than a step."""
    return isinstance(unpacked(callee, (), {})[0], Workflow)


def workflow_call(
    callee: Any, args: tuple[Any, ...], kwargs: dict[str, Any]
) -> tuple[Workflow[..., Any], tuple[Any, ...], dict[str, Any]]:
    """Return the workflow of a call with all its arguments, so that a `partial` leaves no trace in the journal."""
    workflow, bound, kwargs = unpacked(callee, (), kwargs)
    assert isinstance(workflow, Workflow)
    if bound and isinstance(bound[0], Context):
        bound = bound[1:]  # type checkers demand it in the partial of a workflow; the new run has its own
    return workflow, (*bound, *args), kwargs


def advice_to_bind(callee: Any) -> str | None:
    """Return what to write if `ctx.map` got a workflow or task that needs more than the item."""
    if not isinstance(callee, Workflow):
        return None
    parameters = callee.parameters
    required = [name for name in parameters._names if name not in parameters._defaults]
    if len(required) <= 1:
        return None
    bound = ", ".join([getattr(callee, "__name__", callee.name), *required[:-1]])
    return f"each item is one argument, so bind the others, as in ctx.map(partial({bound}), items)"


async def reject_callee(attempt: Attempt, branch: Branch, operation: str, callee: Any) -> NoReturn:
    """Fail an operation that got no workflow. Failing before its `await` would leave those beside it unawaited."""
    given = unpacked(callee, (), {})[0]
    name = getattr(given, "__name__", None)
    problem = f"{given!r:.60}; write {operation}(workflow, arguments)"
    if callable(given) and name not in (None, "<lambda>"):
        problem = f"the function {name}; write ctx.step({name}, ...), or decorate it with @task"
    raise InvalidOptionError(operation, f"needs a @workflow or a @task, not {problem}")
