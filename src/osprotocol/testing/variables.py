"""The global variables that a workflow and its steps use, so that a simulated crash can lose what a real one would.

They are found in the code: names of modules, closures and classes of the user, and what can be changed inside of them.
"""

from __future__ import annotations

import builtins
import inspect
import os
import sys
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from types import BuiltinMethodType, CellType, CodeType, FunctionType, MethodType, ModuleType, SimpleNamespace
from typing import Any

from osprotocol._values.inspection.kinds import kind_of
from osprotocol.testing.bytecode import code_of, imports_of, names_in, uses_of
from osprotocol.testing.leaves import leaves_of
from osprotocol.testing.places import owner_of

_UNSET: Any = object()
_MOST_VARIABLES = 5_000
_MOST_ITEMS = 100_000


@dataclass(eq=False, slots=True)
class Variable:
    """A name, or a container or object that a name leads to.

    Attributes:
        content: gives what it holds now, as a flat list of the very objects.
        fill: makes it hold that again.
        first: what it held when it was found.
        users: the functions that can reach it, each with the line that reads it; None if it only changes it.
        writers: the steps that changed it, by name.
        counts_tries: a try that failed has changed it: that is how tests make a step fail for a while.
    """

    name: str
    holder: Any
    content: Callable[[], list[Any]]
    fill: Callable[[list[Any]], None]
    first: list[Any] = field(default_factory=list)
    users: dict[CodeType | None, str | None] = field(default_factory=dict)
    writers: dict[CodeType | None, str] = field(default_factory=dict)
    counts_tries: bool = False

    def differs_from(self, before: list[Any]) -> bool:
        """Whether it holds something else now; what is inside of its items is other variables' matter."""
        now = self.content()
        return len(now) != len(before) or any(
            one is not other and (one is _UNSET or other is _UNSET or leaves_of(one) != leaves_of(other))
            for one, other in zip(now, before, strict=True)
        )


class Variables:
    """The variables that some functions use."""

    def __init__(self) -> None:
        self._known: dict[tuple[int, str], Variable] = {}
        self._by_user: dict[CodeType | None, dict[Variable, None]] = {}
        self._seen: dict[CodeType | None, dict[tuple[Any, ...], Any]] = {}
        self._workflows: set[CodeType | None] = set()
        self._outside: set[Variable] = set()

    def __iter__(self) -> Iterator[Variable]:
        return iter(self._known.values())

    def add_outside(self, function: Callable[..., Any]) -> None:
        """What this function uses stands for the world outside of the process."""
        self._outside.update(self._add(function))

    def add_workflow(self, function: Callable[..., Any]) -> None:
        """Workflow code is about to run."""
        self._workflows.add(code_of(function))
        self._add(function)

    def watch_step(self, function: Callable[..., Any], name: str) -> Callable[[bool], None]:
        """A step is about to run; gives what is called after it, with whether it failed."""
        before = {variable: variable.content() for variable in self._add(function)}

        def ended(has_failed: bool) -> None:
            for variable, content in before.items():
                if variable.differs_from(content):
                    variable.writers[code_of(function)] = name
                    variable.counts_tries |= has_failed

        return ended

    def from_step_to_workflow(self) -> list[Variable]:
        """Those that a step has changed, and that workflow code may read."""
        return [one for one in self if one.writers and any(one.users.get(code) for code in self._workflows)]

    def from_step_to_step(self) -> list[Variable]:
        """Those that a step has changed, and that another step may read, unless they stand for the outside."""
        own = (one for one in self if one.writers and not one.counts_tries and one not in self._outside)
        return [one for one in own if self._reader_of(one) is not None]

    def _reader_of(self, variable: Variable) -> str | None:
        steps = ((code, place) for code, place in variable.users.items() if code not in self._workflows)
        return next((place for code, place in steps if place and set(variable.writers) != {code}), None)

    def describe(self, variables: Sequence[Variable], *, in_workflow: bool) -> str:
        """Sentences that say who changes some variables, and where they are read."""
        told: dict[str, None] = {}
        for one in variables:
            places = [one.users.get(code) for code in self._workflows] if in_workflow else [self._reader_of(one)]
            writer, place = next(iter(one.writers.values())), next(filter(None, places))
            told[f"step {writer} changes {one.name!r}, and {place} reads it"] = None
        advice = "A crash loses it: return the value from the step, and pass it on as an argument."
        return f"State is passed through a global variable: {'; '.join(told)}. {advice}"

    def _add(self, function: Callable[..., Any]) -> dict[Variable, None]:
        user = code_of(function)
        found, seen = self._by_user.setdefault(user, {}), self._seen.setdefault(user, {})
        walk = _Walk(self._known, user, found, seen, user not in self._workflows)
        walk.begin(function)
        return walk.found


class _Walk:
    """Finds the variables that one function can reach, through the user's functions, classes and modules."""

    def __init__(
        self,
        known: dict[tuple[int, str], Variable],
        user: CodeType | None,
        found: dict[Variable, None],
        seen: dict[tuple[Any, ...], Any],
        enters_steps: bool,
    ) -> None:
        self._enters_steps = enters_steps
        self._known = known
        self._user = user
        self.found = found
        self._seen = seen
        self._pending: deque[tuple[Any, str, str | None, frozenset[str]]] = deque()

    def begin(self, function: Any) -> None:
        code = code_of(function)
        place = None if code is None else f"{code.co_filename}:{code.co_firstlineno}"
        names = frozenset(("__call__", *(() if code is None else uses_of(code)[1])))
        self._pending.append((function, "self", place, names))
        while self._pending and len(self._known) < _MOST_VARIABLES:
            value, name, place, names = self._pending.popleft()
            key = id(value), place is None
            if kind_of(value) != "atom" and (key not in self._seen or issubclass(type(value), ModuleType | type)):
                self._seen[key] = value
                self._visit(value, name, place, names)

    def _visit(self, value: Any, name: str, place: str | None, names: frozenset[str]) -> None:
        kind = type(value)
        if kind is FunctionType:
            self._function(value)
        elif kind in (MethodType, BuiltinMethodType):
            self._pending += ((part, name, place, names) for part in (getattr(value, "__func__", None), value.__self__))
        elif issubclass(kind, partial):
            self._pending += ((part, name, place, names) for part in (value.func, value.args, value.keywords))
        elif issubclass(kind, ModuleType | type):
            self._namespace(value, place, names)
        elif issubclass(kind, dict | list | set | deque):
            if len(value) <= _MOST_ITEMS:
                self._note(value, "", name, place, names, partial(_items_of, value), partial(_fill, value))
        elif issubclass(kind, tuple):
            self._pending += ((part, name, place, names) for part in value[:_MOST_VARIABLES])
        elif issubclass(kind, SimpleNamespace) or _is_users(kind):
            self._pending.append((kind, name, place, names | {"__call__"}))
            self._pending.append((getattr(value, "__dict__", None), name, place, names))
            for slot in (one for base in kind.__mro__ if _is_users(base) for one in vars(base).values()):
                if inspect.ismemberdescriptor(slot):
                    self._attribute(value, slot.__name__, f"{name}.{slot.__name__}", place, names)

    def _function(self, function: FunctionType) -> None:
        code = function.__code__
        if owner_of(code.co_filename) != "user":
            if self._enters_steps or "__osp_step__" not in vars(function):
                self._pending.append((vars(function).get("__wrapped__"), "", None, frozenset()))
            return
        uses, names = uses_of(code)
        cells = dict(zip(code.co_freevars, function.__closure__ or (), strict=True))
        for name, is_global, place in uses:
            if is_global and (name in function.__globals__ or name not in vars(builtins)):
                self._entry(function.__globals__, name, name, place, names)
            elif not is_global and name in cells:
                cell = cells[name]
                self._note(cell, "", name, place, names, partial(_in_cell, cell), partial(_fill_cell, cell))
        here = f"{code.co_filename}:{code.co_firstlineno}"
        self._pending += ((sys.modules.get(name), name, here, names) for name in imports_of(code))

    def _namespace(self, owner: Any, place: str | None, names: frozenset[str]) -> None:
        """Of a module or a class, only what has a name that the code mentions."""
        if owner is os and names & {"environ", "getenv"}:
            self._note(
                os.environ, "", "os.environ", place, names, partial(_items_of, os.environ), partial(_fill, os.environ)
            )
        for base in filter(_is_users, owner.__mro__ if isinstance(owner, type) else (owner,)):
            for name in sorted(names | {"__init__", "__post_init__"}):
                value = vars(base).get(name, _UNSET)
                if value is _UNSET or (id(base), name, place is None) in self._seen:
                    continue
                self._seen[id(base), name, place is None] = base
                if isinstance(base, ModuleType):
                    self._entry(vars(base), name, f"{base.__name__}.{name}", place, names)
                elif hasattr(type(value), "__get__"):
                    self._pending.append(
                        (getattr(value, "__func__", getattr(value, "fget", value)), name, place, names)
                    )
                    self._pending.append((base, name, place, names_in(value)))
                else:
                    self._attribute(base, name, f"{base.__name__}.{name}", place, names)

    def _entry(self, space: dict[str, Any], key: str, name: str, place: str | None, names: frozenset[str]) -> None:
        def fill(content: list[Any]) -> None:
            if content[0] is _UNSET:
                space.pop(key, None)
            else:
                space[key] = content[0]

        self._note(space, key, name, place, names, lambda: [space.get(key, _UNSET)], fill)

    def _attribute(self, owner: Any, key: str, name: str, place: str | None, names: frozenset[str]) -> None:
        def fill(content: list[Any]) -> None:
            if content[0] is _UNSET:
                delattr(owner, key)
            else:
                setattr(owner, key, content[0])

        self._note(owner, key, name, place, names, lambda: [getattr(owner, key, _UNSET)], fill)

    def _note(
        self,
        holder: Any,
        key: str,
        name: str,
        place: str | None,
        names: frozenset[str],
        content: Callable[[], list[Any]],
        fill: Callable[[list[Any]], None],
    ) -> None:
        variable = self._known.get((id(holder), key))
        if variable is None:
            variable = self._known[id(holder), key] = Variable(name, holder, content, fill, content())
        variable.users[self._user] = variable.users.get(self._user) or place
        self.found[variable] = None
        self._pending += ((part, name, place, names) for part in content() if type(part) not in (str, int))


def restore(contents: dict[Variable, list[Any]]) -> None:
    """Make some variables hold what they held."""
    for variable, content in contents.items():
        now = variable.content()
        if len(now) != len(content) or any(one is not other for one, other in zip(now, content, strict=True)):
            variable.fill(content)


def _is_users(owner: Any) -> bool:
    module = owner if isinstance(owner, ModuleType) else sys.modules.get(owner.__module__)
    if module is None:
        return True  # loaded from a file without being imported
    return module.__name__ == "__main__" or owner_of(vars(module).get("__file__") or "<frozen >") == "user"


def _items_of(container: Any) -> list[Any]:
    if hasattr(container, "items"):
        return [part for item in list(container.items()) for part in item]
    return list(container)


def _fill(container: Any, content: list[Any]) -> None:
    if hasattr(container, "items"):
        wanted = dict(zip(content[::2], content[1::2], strict=True))
        for key in [key for key in container if key not in wanted]:
            del container[key]
        for key, value in wanted.items():
            container[key] = value
    else:
        container.clear()
        (container.update if isinstance(container, set) else container.extend)(content)


def _in_cell(cell: CellType) -> list[Any]:
    with suppress(ValueError):
        return [cell.cell_contents]
    return [_UNSET]


def _fill_cell(cell: CellType, content: list[Any]) -> None:
    if content[0] is _UNSET:
        del cell.cell_contents
    else:
        cell.cell_contents = content[0]
