"""What exists outside the runs of a workflow, and so may have changed since one of them saw it."""

from __future__ import annotations

import gc
from collections.abc import Callable
from functools import cached_property
from types import CellType, FunctionType, ModuleType
from typing import Any

from pydantic import BaseModel

from osprotocol._packages import is_infrastructure, is_installed, package_of
from osprotocol._runtime.failures import is_users
from osprotocol._values.columns import address
from osprotocol._values.kinds import SCALARS, attributes_of, kind_of
from osprotocol.workflow import Workflow

_DEPTH = 16
_MEMBERS = 200
_REACHABLE = 200_000
_WITHOUT_MEMBERS = SCALARS | {FunctionType, ModuleType, type, type(BaseModel), Workflow}
"""The classes of most variables of a module."""


class Scope:
    """What exists outside the runs of a workflow: its module's variables, and those that its function closes over.

    A value that has a name there is the same one in every run, whatever steps have done to it since.

    Attributes:
        has_new_marks: release 0.2.0 would identify a hosted task of this pass differently.
    """

    def __init__(self, function: Callable[..., Any]) -> None:
        self._globals: list[dict[str, Any]] = []
        self._cells: dict[int, tuple[str, CellType]] = {}
        self.parts_read = 0.0
        self.has_new_marks = False
        self.package = str(getattr(function, "__module__", "")).partition(".")[0]
        self._add(function, "")

    def _add(self, function: Any, prefix: str) -> None:
        if type(function) is not FunctionType or prefix.count(".") > _DEPTH:
            return
        if is_users(function.__code__.co_filename) and all(one is not function.__globals__ for one in self._globals):
            self._globals.append(function.__globals__)
        cells = {id(cell): (prefix + name, cell) for name, cell in cells_of(function) if id(cell) not in self._cells}
        self._cells |= cells
        for name, cell in cells.values():
            held = cell.cell_contents
            self._add(held.function if issubclass(type(held), Workflow) else held, f"{name}.")

    def has_cell(self, cell: CellType) -> bool:
        """Whether a variable of a closure is one of these."""
        return id(cell) in self._cells

    def name_of(self, value: Any) -> str | None:
        """The name under which this very object is known: that of a variable, or of one's attribute or item."""
        return self._names.get(address(value))

    @cached_property
    def _names(self) -> dict[int, str]:
        variables = [(name, cell.cell_contents) for name, cell in self._cells.values() if _is_set(cell)]
        variables += [one for known in self._globals for one in tuple(known.items()) if one[0][:2] != "__"]
        holders = [one for one in variables if type(one[1]) not in _WITHOUT_MEMBERS]
        variables += [(f"{name}.{key}", one) for name, value in holders for key, one in self._members(value)]
        self._named = variables  # keeps their addresses from being used again
        found: dict[int, str] = {}
        for name, value in reversed(variables):  # the first name counts
            if type(value) is FunctionType and (inner := value.__dict__.get("__wrapped__")) is not None:
                found[address(inner)] = name
            found[address(value)] = name
        return found

    def _members(self, value: Any) -> list[tuple[Any, Any]]:
        kind = kind_of(value)
        if kind == "record" or (kind == "object" and not self.is_library(type(value).__module__)):
            value = attributes_of(value)
        elif type(value) in (list, tuple) and len(value) <= _MEMBERS:
            value = dict(enumerate(value))
        if type(value) is not dict or len(value) > _MEMBERS:
            return []
        return [(key, one) for key, one in tuple(value.items()) if type(key) in (str, int)]

    def reaches(self, value: Any) -> bool:
        """Whether a value is inside what the variables hold, so that it may have changed since a run saw it."""
        return id(value) in self._reachable

    @cached_property
    def _reachable(self) -> dict[int, Any]:
        found: dict[int, Any] = {}
        level = [*(cell for _, cell in self._cells.values()), *self._globals]
        while level and len(found) < _REACHABLE:
            fresh = {id(one): one for one in level if id(one) not in found}
            found |= fresh
            level = [part for one in fresh.values() for part in self._inside(one)]
        return found

    def _inside(self, value: Any) -> Any:
        cls, kind = type(value), kind_of(value)  # `isinstance` would evaluate a lazy object
        if cls is FunctionType:
            return value.__closure__ or ()
        if issubclass(cls, ModuleType | type):
            module = value.__name__ if issubclass(cls, ModuleType) else value.__module__
            return () if self.is_library(module) else vars(value).values()
        is_ours = str(cls.__module__).startswith(("osprotocol.", "asyncio", "_asyncio"))
        return () if kind in ("atom", "iterator") or is_ours else gc.get_referents(value)

    def is_library(self, module: str) -> bool:
        """Whether a module belongs to Python or to an installed package other than the workflow's. Only a hint."""
        return package_of(module) != self.package and is_installed(module)

    def is_infrastructure(self, module: str) -> bool:
        """Whether a module is known by its name not to be the user's, wherever it is installed."""
        return package_of(module) != self.package and is_infrastructure(module)


def _is_set(cell: CellType) -> bool:
    return bool(gc.get_referents(cell))


def cells_of(function: FunctionType) -> list[tuple[str, CellType]]:
    """The variables of a closure that have a value, by name."""
    cells = zip(function.__code__.co_freevars, function.__closure__ or (), strict=True)
    return [(name, cell) for name, cell in cells if _is_set(cell)]
