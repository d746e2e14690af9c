"""Finds a wrong undo when it is registered. Otherwise, it would stay hidden until a rollback needs it."""

from __future__ import annotations

import inspect
from collections.abc import Callable
from types import CellType, CodeType, FunctionType
from typing import Any, NamedTuple

from osprotocol._introspection.bytecode import first_name_in
from osprotocol._introspection.closures import cells_of
from osprotocol._runtime.operations.sagas.block import Block
from osprotocol.context import Context
from osprotocol.workflow import Workflow, step_definition

_PASS_ARGUMENTS = "write saga.undo(function, argument)"


def problem_with(fn: object, args: tuple[Any, ...], kwargs: dict[str, Any]) -> str | None:
    """Return why an undo could never run; None if nothing shows that."""
    if isinstance(fn, Workflow):
        return f"{fn.name} is a workflow or task; an undo is a step, so pass a function or a @step"
    if not callable(fn):
        return f"a {type(fn).__name__} is not a function; {_PASS_ARGUMENTS}"
    if _wraps_step(fn):
        return f"an undo is already a step, and cannot call ctx.step; {_PASS_ARGUMENTS}"
    definition = step_definition(fn)
    try:
        signature = inspect.signature(definition.function, follow_wrapped=False)  # a decorator may add arguments
    except (TypeError, ValueError, NameError):
        return None  # it has no signature, or annotations that only a type checker can resolve
    try:
        signature.bind(*args, **kwargs)
    except TypeError as error:
        return f"the arguments do not fit {definition.options.name}: {error}"
    return None


def _wraps_step(fn: Callable[..., Any]) -> bool:
    """Return whether it is `ctx.step` or ``lambda: ctx.step(...)``, as one would give to an `AsyncExitStack`."""
    if not isinstance(fn, FunctionType):
        return isinstance(getattr(fn, "__self__", None), Context)
    has_context = any(isinstance(cell.cell_contents, Context) for _, cell in cells_of(fn))
    return has_context and first_name_in(fn.__code__) == "step"


class _Capture(NamedTuple):
    """A variable in the closure of an undo, when that undo was registered."""

    block: str  # the position of the outermost block of the saga
    cell: CellType
    value: object


class Closures:
    """Notices undos that share a loop's variable. All of them would see its last value."""

    def __init__(self) -> None:
        self._last: dict[tuple[CodeType, str], _Capture] = {}

    def warning_for(self, fn: Callable[..., Any], block: Block) -> str | None:
        """Note an undo. Warn if the same code has registered one before that now sees another value."""
        if not isinstance(fn, FunctionType):
            return None
        while block.outer is not None:
            block = block.outer
        for name, cell in cells_of(fn):
            current = _Capture(block.position, cell, cell.cell_contents)
            earlier = self._last.get((fn.__code__, name), current)
            self._last[fn.__code__, name] = current
            is_shared = earlier.block == block.position and earlier.cell is cell
            if is_shared and earlier.value is not cell.cell_contents:
                return f"several undos share the variable {name!r}, and will all see its last value; {_PASS_ARGUMENTS}"
        return None
