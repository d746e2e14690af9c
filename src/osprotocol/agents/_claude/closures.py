"""The variables of a workflow that its callbacks close over, for frameworks that pass tools no `context` or `deps`."""

from __future__ import annotations

import dis
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from functools import partial
from types import CellType, CodeType, FunctionType, MethodType
from typing import Any, TypeVar

from osprotocol._lifecycle.formats import STABLE_REPLAY
from osprotocol._runtime.calls.describe import Scope, cells_of
from osprotocol._runtime.core.attempt import executing_attempt
from osprotocol._values.inspection.kinds import attributes_of, kind_of

T = TypeVar("T")
_HOLDERS = ("claude_agent_sdk", "mcp")
"""Libraries whose objects hold the callbacks of users."""


class ClosedOver:
    """The data of this run that the functions in some objects can change. What exists outside the run is left out.

    Attributes:
        shared: for `as_step`; None if there is no such data.
    """

    def __init__(self, *holders: object) -> None:
        attempt = executing_attempt.get()
        assert attempt is not None
        self._attempt, self._has_installed = attempt, False
        self._scope = Scope(attempt.claim.workflow.function)
        self._seen: dict[int, object] = {}
        self._cells: dict[str, CellType] = {}
        self._values: dict[str, Any] = {}
        self._objects: dict[str, Any] = {}
        for holder in holders:
            self._search(holder)
        self.read()
        self.shared = self._objects | ({"nonlocal": self._values} if self._values else {}) or None

    def has_found(self, callback: object) -> bool:
        """Whether the search has come to a function."""
        return id(callback) in self._seen

    def _search(self, value: Any) -> None:
        if id(value) in self._seen or kind_of(value) == "atom":
            return
        self._seen[id(value)] = value
        if isinstance(value, FunctionType):
            self._function(value)
        elif isinstance(value, MethodType):
            self._variable("self", value.__self__)
            self._search(value.__func__)
        elif isinstance(value, partial):
            for name, one in (*enumerate(value.args), *value.keywords.items()):
                self._variable(str(name), one)
            self._search(value.func)
        elif isinstance(value, dict | list | tuple):
            for one in tuple(value.values() if isinstance(value, dict) else value):
                self._search(one)
        elif type(value).__module__.partition(".")[0] in _HOLDERS:
            self._search(attributes_of(value))
        elif callable(value) and not isinstance(value, type) and self._is_own(value, type(value).__module__):
            self._variable("self", value)

    def _is_own(self, callback: Any, module: str) -> bool:
        """Whether a callback is the user's: not a framework's, and not the wrapper of an installed decorator."""
        is_installed = self._scope.is_library(module)
        if self._scope.is_infrastructure(module) or (is_installed and "__wrapped__" in attributes_of(callback)):
            return False
        self._has_installed |= is_installed
        return True

    def _function(self, function: FunctionType) -> None:
        is_own = self._is_own(function, function.__globals__.get("__name__", ""))
        for name, cell in cells_of(function):
            if not is_own or self._scope.reaches(cell):
                self._search(cell.cell_contents)
            elif not _assigns(function.__code__, name):
                self._variable(name, cell.cell_contents)
            elif not any(cell is known for known in self._cells.values()):
                self._cells[_unused(name, self._cells)] = cell
        for one in (*(function.__defaults__ or ()), *(function.__kwdefaults__ or {}).values()) if is_own else ():
            self._variable("default", one)

    def _variable(self, name: str, value: Any) -> None:
        is_holder = type(value).__module__.partition(".")[0] in _HOLDERS
        if is_holder or isinstance(value, FunctionType | MethodType | partial):
            self._search(value)
        elif kind_of(value) != "atom" and not any(value is known for known in self._objects.values()):
            is_ours = type(value).__module__.startswith("osprotocol.")  # the context
            if not (is_ours or self._scope.reaches(value)):
                self._objects[_unused(name, self._objects)] = value

    async def watch(self, body: Callable[[], Awaitable[T]]) -> T:
        """Run the body of a step, so that `shared` shows also the variables that it gives another value."""
        if self.shared and self._has_installed:  # release 0.2.0 ignored the callbacks of installed packages
            self._attempt.out.require_format(STABLE_REPLAY)
        try:
            return await body()
        finally:
            self.read()

    @contextmanager
    def restored(self) -> Iterator[None]:
        """Around a step: a variable gets the value that its replay has put into `shared`."""
        self.read()
        before = dict(self._values)
        try:
            yield
        finally:
            for name, cell in self._cells.items():
                if self._values[name] is not before[name] and cell.cell_contents is not self._values[name]:
                    cell.cell_contents = self._values[name]

    def read(self) -> None:
        """Put the current values of the variables into `shared`."""
        self._values.update({name: cell.cell_contents for name, cell in self._cells.items()})


def _assigns(code: CodeType, name: str) -> bool:
    """Whether a function, or one inside it, gives a variable of its closure another value."""
    if any(one.opname == "STORE_DEREF" and one.argval == name for one in dis.get_instructions(code)):
        return True
    return any(isinstance(one, CodeType) and name in one.co_freevars and _assigns(one, name) for one in code.co_consts)


def _unused(name: str, taken: dict[str, Any]) -> str:
    return _unused(f"{name}'", taken) if name in taken else name
