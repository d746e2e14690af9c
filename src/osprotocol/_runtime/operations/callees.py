"""Inspects the *callee*: the first argument of `ctx.run`, `ctx.start` or `ctx.map`.

A callee is a workflow or a task, perhaps wrapped in `functools.partial`. `ctx.map` also takes a step. These functions
unwrap the callee for `context.py`, and explain the common mistakes in passing one.
"""

from typing import Any, NoReturn

from osprotocol._runtime.calls.describe import unwrap_partial
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch
from osprotocol.context import Context
from osprotocol.errors import InvalidOptionError
from osprotocol.workflow import Workflow


def starts_runs(callee: Any) -> bool:
    """Return whether the callee is a workflow or a task, whose call starts a run, rather than a step."""
    # `unwrap_partial` returns the function and its bound arguments. A task is a `Workflow` too.
    return isinstance(unwrap_partial(callee, (), {})[0], Workflow)


def workflow_call(
    callee: Any, args: tuple[Any, ...], kwargs: dict[str, Any]
) -> tuple[Workflow[..., Any], tuple[Any, ...], dict[str, Any]]:
    """Unwrap a callee, and return its workflow with all positional and keyword arguments of the call.

    The journal therefore has the same record whether or not the code uses `partial`.
    """
    workflow, bound_args, kwargs = unwrap_partial(callee, (), kwargs)
    assert isinstance(workflow, Workflow)
    # Type checkers require a context in the partial of a workflow. Drop it, because the new run has its own.
    if bound_args and isinstance(bound_args[0], Context):
        bound_args = bound_args[1:]
    return workflow, (*bound_args, *args), kwargs


def advice_to_bind(callee: Any) -> str | None:
    """Return advice for a `ctx.map` whose workflow or task cannot be called with just one more argument.

    For example, ``partial(send, user=user)`` fails for ``send(user, item)``, because the item would be passed as
    ``user``. The advice then shows ``ctx.map(partial(send, user), items)``. None means that the callee is a step, or
    that no such problem was found.
    """
    if not starts_runs(callee):
        return None
    workflow, args, kwargs = workflow_call(callee, (), {})
    parameters = workflow.parameters
    # `_names` has the workflow's parameters in order. The item is passed for the first that no positional argument has
    # taken.
    unbound_names = parameters._names[len(args) :]
    is_item_parameter_bound = bool(unbound_names) and unbound_names[0] in kwargs
    missing = [name for name in unbound_names[1:] if name not in kwargs and name not in parameters._defaults]
    if not (is_item_parameter_bound or missing):
        return None
    # Assume that the item is meant for the last parameter that lacks an argument, or else for the last of all.
    item_index = parameters._names.index(missing[-1] if missing else unbound_names[-1])
    arguments = ", ".join([getattr(workflow, "__name__", workflow.name), *parameters._names[:item_index]])
    return f"each item is one argument, so bind those before it by position, as in ctx.map(partial({arguments}), items)"


async def reject_callee(attempt: Attempt, branch: Branch, operation: str, callee: Any) -> NoReturn:
    """Raise the error for a `ctx.run` or `ctx.start` whose callee is not a workflow or task.

    This is the body of the operation, so it raises only when it is awaited. An error at the call itself would leave the
    other arguments of a `ctx.gather` unawaited, and they would be reported as a missing `await`. Every body receives
    `attempt` and `branch`, although this one needs neither. `operation` is the name to show, such as ``ctx.run``.
    """
    target: object = unwrap_partial(callee, (), {})[0]
    name = getattr(target, "__name__", "")
    problem = f"{target!r:.60}; write {operation}(workflow, arguments)"
    if callable(target) and name.isidentifier():
        problem = f"the function {name}; write ctx.step({name}, ...), or decorate it with @task"
    raise InvalidOptionError(operation, f"needs a @workflow or a @task, not {problem}")
