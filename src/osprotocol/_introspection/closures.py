"""Reads the variables that a function closes over, and those of a coroutine.

README.md in this folder has a row for each guess, with its safe default and what happens if it is wrong.
"""

import dis
import gc
import inspect
import sys
from types import CellType, CodeType, CoroutineType, FrameType, FunctionType
from typing import Any, NamedTuple


class CoroutineVariables(NamedTuple):
    """The values of a coroutine's variables.

    Attributes:
        own: its local variables. Until it starts, those are its arguments.
        closure: the variables of the functions around it that it uses.
    """

    own: list[Any]
    closure: list[Any]


def is_set(cell: CellType) -> bool:
    """Return whether a variable of a closure has a value. Reading one that has none raises `ValueError`."""
    # An empty cell refers to no object.
    return bool(gc.get_referents(cell))


def all_cells_of(function: FunctionType) -> tuple[CellType, ...]:
    """Return the variables of a function's closure, including those without a value."""
    return function.__closure__ or ()


def cells_of(function: FunctionType) -> list[tuple[str, CellType]]:
    """Return the variables of a function's closure that have a value, as pairs of a name and a cell."""
    cells = zip(function.__code__.co_freevars, function.__closure__ or (), strict=True)
    return [(name, cell) for name, cell in cells if is_set(cell)]


def assigns(code: CodeType, name: str) -> bool:
    """Return whether a function, or a function inside it, assigns to a variable of its closure (``nonlocal``)."""
    instructions = dis.get_instructions(code)
    if any(instruction.opname == "STORE_DEREF" and instruction.argval == name for instruction in instructions):
        return True
    inner_codes = (constant for constant in code.co_consts if isinstance(constant, CodeType))
    return any(name in inner.co_freevars and assigns(inner, name) for inner in inner_codes)


def enclosing_variables(function: FunctionType) -> dict[str, Any]:
    """Return the variables of the functions around a nested function, by name. The innermost definition wins.

    The closure has only the variables that the function's body uses. The others, such as a class that only an
    annotation names, are found only if the enclosing function is still on the stack. Its frame is recognized by name:
    ``outer`` encloses ``outer.<locals>.inner``.
    """
    variables = {name: cell.cell_contents for name, cell in cells_of(function)}
    frame: FrameType | None = sys._getframe(1)
    while frame is not None:
        if function.__code__.co_qualname.startswith(f"{frame.f_code.co_qualname}.<locals>."):
            variables = {**frame.f_locals, **variables}
        frame = frame.f_back
    return variables


def variables_of_coroutine(coroutine: CoroutineType[Any, Any, Any]) -> CoroutineVariables:
    """Return the values of a coroutine's variables; none if it has finished."""
    variables = CoroutineVariables(own=[], closure=[])
    for name, value in inspect.getcoroutinelocals(coroutine).items():
        group = variables.closure if name in coroutine.cr_code.co_freevars else variables.own
        group.append(value)
    return variables
