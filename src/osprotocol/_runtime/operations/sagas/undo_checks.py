"""Checks an undo (a saga's compensating step) for common mistakes when the code calls `Saga.undo`.

An undo runs only in a rollback, which is rare. Without these checks, a mistake such as a missing argument would stay
hidden until something else has already gone wrong. `saga.py` raises an error for an `undo_problem`, and only logs the
warning of `LoopVariableDetector`.
"""

import inspect
from collections.abc import Callable
from types import CellType, CodeType, FunctionType
from typing import Any, NamedTuple

from osprotocol._introspection.bytecode import first_name_in
from osprotocol._introspection.closures import cells_of
from osprotocol._runtime.operations.sagas.block import OpenBlock
from osprotocol.context import Context
from osprotocol.workflow import Workflow, step_definition

_PASS_ARGUMENTS = "write saga.undo(function, argument)"


def undo_problem(fn: object, args: tuple[Any, ...], kwargs: dict[str, Any]) -> str | None:
    """Return a message that says why ``fn(*args, **kwargs)`` cannot run as an undo; None if no check fails."""
    if isinstance(fn, Workflow):
        return f"{fn.name} is a workflow or task; an undo is a step, so pass a function or a @step"
    if not callable(fn):
        return f"a {type(fn).__name__} is not a function; {_PASS_ARGUMENTS}"
    if _wraps_step(fn):
        return f"an undo is already a step, and cannot call ctx.step; {_PASS_ARGUMENTS}"
    # This works for a plain function as well as for a `@step`.
    definition = step_definition(fn)
    try:
        signature = inspect.signature(definition.function, follow_wrapped=False)  # a decorator may supply arguments
    except TypeError, ValueError, NameError:
        return None  # the function has no signature, or has annotations that only a type checker can resolve
    try:
        signature.bind(*args, **kwargs)
    except TypeError as error:
        return f"the arguments do not fit {definition.options.name}: {error}"
    return None


def _wraps_step(fn: Callable[..., Any]) -> bool:
    """Return whether `fn` is `ctx.step` or ``lambda: ctx.step(...)``, as code written for `AsyncExitStack` passes.

    Any bound method of a context counts. For a function, this is a guess: its closure holds a context, and the first
    global or attribute that it uses is ``step``. A wrapper that the guess misses fails only when the undo runs.
    """
    if not isinstance(fn, FunctionType):
        return isinstance(getattr(fn, "__self__", None), Context)
    has_context = any(isinstance(cell.cell_contents, Context) for _, cell in cells_of(fn))
    return has_context and first_name_in(fn.__code__) == "step"


class _Capture(NamedTuple):
    """A variable (`cell`) in the closure of an undo, and the `value` that it had when the undo was registered."""

    block: str  # the position of the outermost block of the saga
    cell: CellType
    value: object


class LoopVariableDetector:
    """Detects undos whose closures share a loop variable, so that all of them would see its last value.

    An example is ``for item in items: saga.undo(lambda: release(item))``. A wrong guess only logs a warning. Each
    attempt has one instance.
    """

    def __init__(self) -> None:
        self._last_capture_by_variable: dict[tuple[CodeType, str], _Capture] = {}
        """The latest capture of each variable, by the undo's function code and the variable's name."""

    def warning_for(self, fn: Callable[..., Any], block: OpenBlock) -> str | None:
        """Remember what `fn` captures, and return a warning if an earlier undo shares a variable that has changed.

        Only undos with the same function code are compared. None means that there is nothing to warn of.
        """
        if not isinstance(fn, FunctionType):
            return None
        # A completed block passes its undos to the block around it, so compare within the outermost block.
        while block.outer is not None:
            block = block.outer
        for name, cell in cells_of(fn):
            current = _Capture(block.position, cell, cell.cell_contents)
            # The first capture is compared with itself, and so never warns.
            earlier = self._last_capture_by_variable.get((fn.__code__, name), current)
            self._last_capture_by_variable[fn.__code__, name] = current
            is_shared = earlier.block == block.position and earlier.cell is cell
            if is_shared and earlier.value is not cell.cell_contents:
                return f"several undos share the variable {name!r}, and will all see its last value; {_PASS_ARGUMENTS}"
        return None
