"""Finds the variables of a run that callbacks close over. What exists outside the run is left out."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import dataclass, field
from functools import partial
from types import CellType, FunctionType, MethodType
from typing import Any

from osprotocol._introspection.closures import assigns, cells_of
from osprotocol._runtime.calls.describe import Scope
from osprotocol._values.inspection.kinds import attributes_of, kind_of


@dataclass
class Variables:
    """The data that some callbacks can change.

    Attributes:
        objects: by name, those that they can change in place.
        cells: by name, the variables to which they assign.
        seen: by id, everything that the search has come to.
        has_installed: whether a callback belongs to an installed package.
    """

    objects: dict[str, Any] = field(default_factory=dict)
    cells: dict[str, CellType] = field(default_factory=dict)
    seen: dict[int, object] = field(default_factory=dict)
    has_installed: bool = False


class VariableSearch:
    """One search for `Variables`. The objects of `libraries` are no data, but may hold the callbacks of users."""

    def __init__(self, scope: Scope, libraries: Collection[str]) -> None:
        self._scope = scope
        self._libraries = libraries
        self._found = Variables()

    def find(self, holders: Iterable[object]) -> Variables:
        """Return the variables of the callbacks in some objects."""
        for holder in holders:
            self._search(holder)
        return self._found

    def _search(self, value: Any) -> None:
        if id(value) in self._found.seen or kind_of(value) == "atom":
            return
        self._found.seen[id(value)] = value
        if isinstance(value, FunctionType):
            self._function(value)
        elif isinstance(value, MethodType):
            self._variable("self", value.__self__)
            self._search(value.__func__)
        elif isinstance(value, partial):
            for name, item in (*enumerate(value.args), *value.keywords.items()):
                self._variable(str(name), item)
            self._search(value.func)
        elif isinstance(value, dict | list | tuple):
            for item in tuple(value.values() if isinstance(value, dict) else value):
                self._search(item)
        elif type(value).__module__.partition(".")[0] in self._libraries:
            self._search(attributes_of(value))
        elif callable(value) and not isinstance(value, type) and self._is_own(value, type(value).__module__):
            self._variable("self", value)

    def _is_own(self, callback: Any, module: str) -> bool:
        """Whether a callback is the user's: not a framework's, and not the wrapper of an installed decorator."""
        is_installed = self._scope.is_library(module)
        if self._scope.is_infrastructure(module) or (is_installed and "__wrapped__" in attributes_of(callback)):
            return False
        self._found.has_installed |= is_installed
        return True

    def _function(self, function: FunctionType) -> None:
        is_own = self._is_own(function, function.__globals__.get("__name__", ""))
        for name, cell in cells_of(function):
            if not is_own or self._scope.reaches(cell):
                self._search(cell.cell_contents)
            elif not assigns(function.__code__, name):
                self._variable(name, cell.cell_contents)
            elif not any(cell is known for known in self._found.cells.values()):
                self._found.cells[_unused(name, self._found.cells)] = cell
        if is_own:
            for default in (*(function.__defaults__ or ()), *(function.__kwdefaults__ or {}).values()):
                self._variable("default", default)

    def _variable(self, name: str, value: Any) -> None:
        is_holder = type(value).__module__.partition(".")[0] in self._libraries
        if is_holder or isinstance(value, FunctionType | MethodType | partial):
            self._search(value)
        elif kind_of(value) != "atom" and not any(value is known for known in self._found.objects.values()):
            is_ours = type(value).__module__.startswith("osprotocol.")  # the context
            if not (is_ours or self._scope.reaches(value)):
                self._found.objects[_unused(name, self._found.objects)] = value


def _unused(name: str, taken: dict[str, Any]) -> str:
    return _unused(f"{name}'", taken) if name in taken else name
