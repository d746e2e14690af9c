"""Checks which steps may have a checkpoint, and which values they may save in it.

A checkpoint is a JSON value that a long step saves with `current_step().save_checkpoint`, so that its next try can
continue from there. The checks are in their own module because a step in the worker (`RunningStep`) and a step in a
process (`ProcessStep`) must apply the same rules.

Both call `check_may_use_checkpoint` before they read or save. To save, they then call `check_no_open_transaction`, and
either store the result of `dump_checkpoint` or raise `stopped_try_error`.
"""

import asyncio
import math
import operator
from collections.abc import Callable
from typing import Any

from osprotocol._definition.direct_calls import direct_call
from osprotocol._definition.options import StepOptions
from osprotocol._foundation import limits
from osprotocol._runtime import django_connections
from osprotocol._values.json import encode
from osprotocol._values.problems import find_problem, path_to
from osprotocol.errors import InvalidValueError, LimitExceededError, WorkflowDefinitionError

_ADVICE = "save only None, bool, int, float, str, and lists and dicts of them, such as an id or isoformat()"


def conflict_with_checkpoints(options: StepOptions) -> str | None:
    """Return why a step with these options cannot have a checkpoint, or None if it can."""
    if options.transaction is not None:
        problem = "a step with transaction= cannot have a checkpoint, since its rows may roll back"
        return f"{problem}; remove that option, and commit each item before you save"
    if options.at_most_once:
        problem = "an at_most_once step cannot have a checkpoint, since the work after it would be repeated"
        return f"{problem}; remove that option, or make each item a step of its own"
    return None


def check_may_use_checkpoint(
    step: str, conflict: str | None, call: tuple[Callable[..., Any], tuple[Any, ...], dict[str, Any]]
) -> None:
    """Check that the calling code may read and save the checkpoint of the running step.

    Args:
        step: the name of the running step.
        conflict: the result of `conflict_with_checkpoints` for the step's options.
        call: the step's function, positional arguments and keyword arguments.

    Raises:
        WorkflowDefinitionError: the step's options forbid a checkpoint, or the caller is another step or task that this
            step has called as a plain function.
    """
    if conflict is not None:
        raise WorkflowDefinitionError(f"step {step!r}", conflict)
    inner_call = direct_call.get()  # The step or task that is being called as a plain function, if any.
    if inner_call is None:
        return
    _, args, kwargs = call
    # A decorator above `@step` also calls the step as a plain function. That is still the running step's own call if it
    # has the same name and the very same argument objects.
    has_same_shape = len(inner_call.args) == len(args) and [*inner_call.kwargs] == [*kwargs]
    has_same_values = all(map(operator.is_, (*inner_call.args, *inner_call.kwargs.values()), (*args, *kwargs.values())))
    is_passed_on_by_decorator = inner_call.name == step and has_same_shape and has_same_values
    if not is_passed_on_by_decorator:
        problem = f"it calls {inner_call.name} as a plain function, and all such calls would share one checkpoint"
        advice = "let a workflow call it with ctx.step or ctx.run, or remove its decorator if this is its only call"
        raise WorkflowDefinitionError(f"step {step!r}", f"{problem}; {advice}")


def check_no_open_transaction(step: str) -> None:
    """Check that this thread has no open Django transaction, whose rollback would undo work that a checkpoint covers.

    Raises:
        WorkflowDefinitionError: the thread is inside ``atomic()``.
    """
    if django_connections.is_in_transaction():
        problem = "it saves a checkpoint inside atomic(), so a rollback would lose the items before that"
        raise WorkflowDefinitionError(f"step {step!r}", f"{problem}; put atomic() around each item, and save after it")


def stopped_try_error(step: str) -> asyncio.CancelledError:
    """Return the error that `save_checkpoint` raises in a try that has ended or was asked to stop.

    Such a try must not save, because its last item may have been interrupted. The next try repeats whatever it does
    from then on.
    """
    return asyncio.CancelledError(f"this try of step {step!r} is over")


def dump_checkpoint(step: str, value: Any) -> str:
    """Return a checkpoint's value as JSON.

    Raises:
        InvalidValueError: the value is not JSON data, so the step would get back a different value than it saved.
        LimitExceededError: the JSON is too large.
    """
    description = f"the checkpoint of step {step!r}"
    if (problem := _find_non_json(value, path="$", depth=0)) is not None:
        raise InvalidValueError(description, (problem,))
    text = encode(value)
    # ASCII has one byte per character, so the usual case needs no encoded copy.
    size = len(text) if text.isascii() else len(text.encode())
    if size > limits.CHECKPOINT_BYTES:
        raise LimitExceededError(description, size, "CHECKPOINT_BYTES", limits.CHECKPOINT_BYTES)
    return text


def _find_non_json(value: Any, path: str, depth: int) -> tuple[str, str] | None:
    """Return (path, problem) for the first part of a value that is not JSON data; None if the whole value is.

    A tuple is accepted, and is read back as a list.
    """
    is_finite = isinstance(value, float) and math.isfinite(value)
    if value is None or isinstance(value, int) or is_finite:
        return None
    # `find_problem` checks strings, and has the messages for a float that is not finite and for too deep nesting.
    if isinstance(value, str | float) or depth >= limits.JSON_DEPTH:
        return find_problem(value, path, depth)
    if not isinstance(value, dict | list | tuple):
        return path, f"{type(value).__name__} is not JSON data; {_ADVICE}"
    parts = value.items() if isinstance(value, dict) else enumerate(value)
    for key, part in parts:
        if isinstance(value, dict) and (not isinstance(key, str) or find_problem(key)):
            return path, f"has the key {key!r:.40}, but JSON has only text keys"
        if (problem := _find_non_json(part, path_to(path, key), depth + 1)) is not None:
            return problem
    return None
