"""Reads the variables that a function closes over."""

from __future__ import annotations

import dis
import gc
from types import CellType, CodeType, FunctionType


def is_set(cell: CellType) -> bool:
    return bool(gc.get_referents(cell))


def cells_of(function: FunctionType) -> list[tuple[str, CellType]]:
    """The variables of a closure that have a value, by name."""
    cells = zip(function.__code__.co_freevars, function.__closure__ or (), strict=True)
    return [(name, cell) for name, cell in cells if is_set(cell)]


def assigns(code: CodeType, name: str) -> bool:
    """Whether a function, or one inside it, gives a variable of its closure another value."""
    if any(one.opname == "STORE_DEREF" and one.argval == name for one in dis.get_instructions(code)):
        return True
    return any(isinstance(one, CodeType) and name in one.co_freevars and assigns(one, name) for one in code.co_consts)
