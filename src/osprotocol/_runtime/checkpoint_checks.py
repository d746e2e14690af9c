"""What a step may save as its checkpoint, and which steps may have one. Workers and step processes check alike."""

from __future__ import annotations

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
    """Return why a step with these options cannot have a checkpoint; None if it can."""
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
    """Check that the code which executes here may read and save the checkpoint of a step.

    Args:
        step: its name.
        conflict: from `conflict_with_checkpoints`.
        call: its function and arguments.

    Raises:
        WorkflowDefinitionError: its options forbid that, or the code is that of another step or task.
    """
    if conflict is not None:
        raise WorkflowDefinitionError(f"step {step!r}", conflict)
    inner, (_, args, kwargs) = direct_call.get(), call
    if inner is None:
        return
    has_same_shape = len(inner.args) == len(args) and [*inner.kwargs] == [*kwargs]
    has_same_values = all(map(operator.is_, (*inner.args, *inner.kwargs.values()), (*args, *kwargs.values())))
    is_passed_on_by_decorator = inner.name == step and has_same_shape and has_same_values
    if not is_passed_on_by_decorator:
        problem = f"it calls {inner.name} as a plain function, and all such calls would share one checkpoint"
        advice = "let a workflow call it with ctx.step or ctx.run, or remove its decorator if this is its only call"
        raise WorkflowDefinitionError(f"step {step!r}", f"{problem}; {advice}")


def check_no_open_transaction(step: str) -> None:
    """Check that this thread has no rows that Django may still roll back.

    Raises:
        WorkflowDefinitionError: it is inside ``atomic()``.
    """
    if django_connections.is_in_transaction():
        problem = "it saves a checkpoint inside atomic(), so a rollback would lose the items before that"
        raise WorkflowDefinitionError(f"step {step!r}", f"{problem}; put atomic() around each item, and save after it")


def stopped_try(step: str) -> asyncio.CancelledError:
    """Return the error of a save in a try that is over, or was told to stop.

    Its last item may have been interrupted, and whatever it does from here on, the next try does again.
    """
    return asyncio.CancelledError(f"this try of step {step!r} is over")


def dump_checkpoint(step: str, value: Any) -> str:
    """Return the JSON of a checkpoint.

    Raises:
        InvalidValueError: it is not JSON data. The step would get another value back than it has saved.
        LimitExceededError: it is too large.
    """
    what = f"the checkpoint of step {step!r}"
    if (problem := _find_other_than_json(value, "$", 0)) is not None:
        raise InvalidValueError(what, (problem,))
    text = encode(value)
    size = len(text) if text.isascii() else len(text.encode())
    if size > limits.CHECKPOINT_BYTES:
        raise LimitExceededError(what, size, "CHECKPOINT_BYTES", limits.CHECKPOINT_BYTES)
    return text


def _find_other_than_json(value: Any, path: str, depth: int) -> tuple[str, str] | None:
    """Return the path of the first part that is not JSON data, and what is wrong with it."""
    is_finite = isinstance(value, float) and math.isfinite(value)
    if value is None or isinstance(value, int) or is_finite:
        return None
    if isinstance(value, str | float) or depth >= limits.JSON_DEPTH:
        return find_problem(value, path, depth)
    if not isinstance(value, dict | list | tuple):
        return path, f"{type(value).__name__} is not JSON data; {_ADVICE}"
    for key, part in value.items() if isinstance(value, dict) else enumerate(value):
        if isinstance(value, dict) and (not isinstance(key, str) or find_problem(key)):
            return path, f"has the key {key!r:.40}, but JSON has only text keys"
        if (problem := _find_other_than_json(part, path_to(path, key), depth + 1)) is not None:
            return problem
    return None
