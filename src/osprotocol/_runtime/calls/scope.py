"""What exists outside the runs of a workflow, and so may have changed since one of them saw it."""

from __future__ import annotations

import gc
from collections.abc import Callable, Mapping
from functools import cached_property
from logging import Logger
from types import CellType, FunctionType, ModuleType
from typing import Any

from pydantic import BaseModel

from osprotocol._foundation.packages import is_infrastructure, is_installed, package_of
from osprotocol._introspection.closures import all_cells_of, cells_of, is_set
from osprotocol._introspection.user_code import is_users
from osprotocol._values.inspection.columns import address
from osprotocol._values.inspection.kinds import SCALARS, attributes_of, is_native, kind_of, parts_of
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

    def note_new_marks(self, are_new: bool) -> None:
        """Set `has_new_marks` if a hosted task has such marks."""
        self.has_new_marks |= are_new

    def has_cell(self, cell: CellType) -> bool:
        """Whether a variable of a closure is one of these."""
        return id(cell) in self._cells

    def name_of(self, value: Any, is_library: Callable[[str], bool] | None = None) -> str | None:
        """The name under which this very object is known: that of a variable, or of one's attribute or item.

        The attributes of an object do not count if its module `is_library`.
        """
        for name, module in self._names.get(address(value), ()):
            if not (module and is_library and is_library(module)):
                return name
        return None

    @cached_property
    def _names(self) -> dict[int, list[tuple[str, str]]]:
        variables = [(name, cell.cell_contents) for name, cell in self._cells.values() if is_set(cell)]
        variables += [one for known in self._globals for one in tuple(known.items()) if one[0][:2] != "__"]
        self._named = [(name, "", value) for name, value in variables]  # keeps their addresses from being used again
        for name, holder in variables:
            if type(holder) not in _WITHOUT_MEMBERS:
                module = type(holder).__module__ if kind_of(holder) == "object" else ""
                self._named += [(f"{name}.{key}", module, one) for key, one in self._members(holder)]
        found: dict[int, list[tuple[str, str]]] = {}
        for name, module, value in self._named:
            if type(value) is FunctionType and (inner := value.__dict__.get("__wrapped__")) is not None:
                found.setdefault(address(inner), []).append((name, module))
            found.setdefault(address(value), []).append((name, module))
        return found

    def _members(self, value: Any) -> list[tuple[Any, Any]]:
        kind = kind_of(value)
        if kind == "record" or (kind == "object" and not self.is_infrastructure(type(value).__module__)):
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
        found: dict[int, Any] = {id(known): known for known in self._globals}
        level = [one for known in self._globals for one in _values_of(known)]
        level += [cell for _, cell in self._cells.values()]
        while level and len(found) < _REACHABLE:
            fresh = {id(one): one for one in level if id(one) not in found}
            found |= fresh
            level = [part for one in fresh.values() for part in self._inside(one)]
        modules = [one for one in found.values() if type(one) is ModuleType]  # an installed one may be the user's
        return found | {id(one): one for module in modules for one in tuple(vars(module).values())}

    def _inside(self, value: Any) -> Any:
        cls, kind = type(value), kind_of(value)  # `isinstance` would evaluate a lazy object
        if cls is FunctionType:
            return all_cells_of(value)
        if issubclass(cls, ModuleType | type):
            module = value.__name__ if issubclass(cls, ModuleType) else value.__module__
            return () if self.is_library(module) else _values_of(vars(value))
        is_ours = str(cls.__module__).startswith(("osprotocol.", "asyncio", "_asyncio"))
        return () if kind in ("atom", "iterator") or is_ours else gc.get_referents(value)

    def holds_only_data(
        self, instance: Any, known: dict[int, bool], skips: Callable[[Any], bool] | None = None
    ) -> bool:
        """Whether an object has no client, lock, function or iterator in it, nor in the objects that it holds.

        `known` collects the answers by id, so that objects that refer to each other are read once. Loggers do
        not count, nor do the parts that it `skips`.
        """
        pending, seen = [instance], {id(instance)}
        for holder in pending:
            if known.get(id(holder)) or issubclass(type(holder), Logger) or (skips and skips(holder)):
                continue
            cls, kind = type(holder), kind_of(holder)
            is_service = kind == "object" and (is_native(cls) or self.is_infrastructure(cls.__module__))
            if is_service or kind in ("callable", "iterator") or id(holder) in known:
                return known.setdefault(id(instance), False)
            try:
                parts = attributes_of(holder).items() if kind == "object" else list(parts_of(holder))
            except RuntimeError:  # a thread is changing it
                continue
            fresh = {id(one): one for _, one in parts if type(one) not in SCALARS and id(one) not in seen}
            seen.update(fresh)
            pending += fresh.values()
        known |= dict.fromkeys(seen, True)
        return True

    def is_library(self, module: str) -> bool:
        """Whether a module belongs to Python or to an installed package other than the workflow's. Only a hint."""
        return package_of(module) != self.package and is_installed(module)

    def is_infrastructure(self, module: str) -> bool:
        """Whether a module is known by its name not to be the user's, wherever it is installed."""
        return package_of(module) != self.package and is_infrastructure(module)


def _values_of(namespace: Mapping[str, Any]) -> list[Any]:
    """The values in a module or class, without the import hook: that of pytest holds all of its tests."""
    return [value for name, value in tuple(namespace.items()) if name not in ("__loader__", "__spec__")]
