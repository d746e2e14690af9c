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
    """Return what to write if `ctx.map` got a workflow or task that one more argument cannot call."""
    if not starts_runs(callee):
        return None
    workflow, args, kwargs = workflow_call(callee, (), {})
    parameters = workflow.parameters
    left = parameters._names[len(args) :]
    is_item_taken = bool(left) and left[0] in kwargs
    missing = [name for name in left[1:] if name not in kwargs and name not in parameters._defaults]
    if not (is_item_taken or missing):
        return None
    item_index = parameters._names.index(missing[-1] if missing else left[-1])
    bound = ", ".join([getattr(workflow, "__name__", workflow.name), *parameters._names[:item_index]])
    return f"each item is one argument, so bind those before it by position, as in ctx.map(partial({bound}), items)"


async def reject_callee(attempt: Attempt, branch: Branch, operation: str, callee: Any) -> NoReturn:
    """Fail an operation that got no workflow. Failing before its `await` would leave those beside it unawaited."""
    given: object = unpacked(callee, (), {})[0]
    name = getattr(given, "__name__", "")
    problem = f"{given!r:.60}; write {operation}(workflow, arguments)"
    if callable(given) and name.isidentifier():
        problem = f"the function {name}; write ctx.step({name}, ...), or decorate it with @task"
    raise InvalidOptionError(operation, f"needs a @workflow or a @task, not {problem}")
