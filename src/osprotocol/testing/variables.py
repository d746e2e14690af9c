"""Tracks the global variables of a workflow and its steps, so that a simulated crash can lose what a real one would.

`verify` simulates crashes inside one Python process, where global state would survive and hide bugs. A *variable* here
is a name in one of the user's modules, closures or classes, or a mutable container or object that such a name leads to.
So ``cache = {}`` makes two variables: the name, which ``cache = other`` changes, and the dict, which ``cache[key] = 1``
changes. `_VariableSearch` finds the variables by following the names in a function's bytecode (`bytecode.py`).

During the first trial, `watching.py` calls `Variables.add_workflow` and `Variables.watch_step`. Afterwards,
`verification.py` and `replays.py` select the variables that carry state from a step to other code, and reset them with
`restore`. Functions are identified by their code objects, or by None if they have none. A *place* is a ``file:line``.
"""

import builtins
import inspect
import operator
import os
import sys
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from types import BuiltinMethodType, CellType, CodeType, FunctionType, MethodType, ModuleType, SimpleNamespace
from typing import Any, NamedTuple

from osprotocol._values.inspection.kinds import kind_of
from osprotocol.testing.bytecode import code_of, imports_of, names_in, uses_of
from osprotocol.testing.leaves import leaves_of
from osprotocol.testing.places import owner_of

_UNSET: Any = object()
"""Stands for the content of a name that is not bound."""
_MAX_VARIABLES = 5_000
"""The search stops once it has found this many variables."""
_MAX_ITEMS = 100_000
"""A container with more items than this is not tracked."""


@dataclass(eq=False, slots=True)
class Variable:
    """A name or a mutable container, with functions that read and restore its content.

    Attributes:
        name: the name that messages show. A container has the name through which it was reached.
        holder: the container itself, or the namespace, object or closure cell that holds the name.
        content: returns the current content as a flat list of the objects themselves, not copies. A name has one item,
            and a mapping has alternating keys and values.
        fill: restores a content that `content` returned earlier.
        first: the content when the variable was found.
        users: each function that can reach the variable, with the place that reads it, or None if the function only
            changes it.
        writers: each step function that changed the variable, with the step's name.
        counts_tries: a try that failed has changed the variable. Tests use such counters to make a step fail a few
            times, so a crash does not reset them.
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
        """Return whether the content differs from `before`, an earlier result of `content`.

        A change inside an item does not count, because a mutable item is a variable of its own.
        """
        current = self.content()
        return len(current) != len(before) or not all(map(_is_equivalent, current, before))


def _is_equivalent(value: Any, earlier: Any) -> bool:
    """Return whether two members of a variable's content are the same object, or have the same leaves (`leaves.py`)."""
    if value is earlier:
        return True
    if value is _UNSET or earlier is _UNSET:
        return False
    return leaves_of(value) == leaves_of(earlier)


class Variables:
    """The variables that the workflows and steps of one verification use.

    Attributes:
        _variable_by_key: every variable, by the `id` of its holder and its key in that holder, which is empty for a
            container or cell.
        _variables_by_function: for each function, the variables that it can reach, as an ordered set.
        _visited_by_function: for each function, what its searches have already visited. The values keep those objects
            alive, so that their ids are not reused.
        _workflows: the workflow functions. All other functions are steps, `reset` or `probe`.
        _outside: the variables that stand for an external system, and so survive a crash.
    """

    def __init__(self) -> None:
        self._variable_by_key: dict[tuple[int, str], Variable] = {}
        self._variables_by_function: dict[CodeType | None, dict[Variable, None]] = {}
        self._visited_by_function: dict[CodeType | None, dict[tuple[Any, ...], Any]] = {}
        self._workflows: set[CodeType | None] = set()
        self._outside: set[Variable] = set()

    def __iter__(self) -> Iterator[Variable]:
        return iter(self._variable_by_key.values())

    def add_outside(self, function: Callable[..., Any]) -> None:
        """Mark the variables of `function`, the user's `reset` or `probe`, as standing for an external system."""
        self._outside.update(self._find_variables(function))

    def add_workflow(self, function: Callable[..., Any]) -> None:
        """Find the variables of a workflow's function. Call this before the function runs."""
        self._workflows.add(code_of(function))
        self._find_variables(function)

    def watch_step(self, function: Callable[..., Any], name: str) -> Callable[[bool], None]:
        """Record the content of a step's variables before a try, and return a function to call after the try.

        That function takes whether the try failed, and marks the step as a writer of each variable that has changed.
        """
        before = {variable: variable.content() for variable in self._find_variables(function)}

        def after_try(has_failed: bool) -> None:
            for variable, content in before.items():
                if variable.differs_from(content):
                    variable.writers[code_of(function)] = name
                    variable.counts_tries |= has_failed

        return after_try

    def from_step_to_workflow(self) -> list[Variable]:
        """Return the variables that a step has changed and that workflow code may read."""
        return [
            variable
            for variable in self
            if variable.writers and any(variable.users.get(code) for code in self._workflows)
        ]

    def from_step_to_step(self) -> list[Variable]:
        """Return the variables that one step has changed and another may read, and that a crash should lose."""
        changed = (
            variable
            for variable in self
            if variable.writers and not variable.counts_tries and variable not in self._outside
        )
        return [variable for variable in changed if self._reader_of(variable) is not None]

    def _reader_of(self, variable: Variable) -> str | None:
        """Return a place where a step, other than the variable's only writer, reads it; None if there is none."""
        for code, place in variable.users.items():
            is_only_writer = set(variable.writers) == {code}
            if place and code not in self._workflows and not is_only_writer:
                return place
        return None

    def describe(self, variables: Sequence[Variable], *, in_workflow: bool) -> str:
        """Return an error text that says which step changes each variable and where it is read, with advice.

        `in_workflow` selects the reads in workflow code instead of those in steps.
        """
        sentences: dict[str, None] = {}
        for variable in variables:
            place: str | None
            if in_workflow:
                place = next(filter(None, (variable.users.get(code) for code in self._workflows)))
            else:
                place = self._reader_of(variable)
            writer = next(iter(variable.writers.values()))
            sentences[f"step {writer} changes {variable.name!r}, and {place} reads it"] = None
        advice = "A crash loses it: return the value from the step, and pass it on as an argument."
        return f"State is passed through a global variable: {'; '.join(sentences)}. {advice}"

    def _find_variables(self, function: Callable[..., Any]) -> dict[Variable, None]:
        """Search for the variables that a function can reach, and return all that have been found for it so far."""
        code = code_of(function)
        reachable = self._variables_by_function.setdefault(code, {})
        seen = self._visited_by_function.setdefault(code, {})
        search = _VariableSearch(self._variable_by_key, code, reachable, seen, enters_steps=code not in self._workflows)
        search.search(function)
        return reachable


class _Access(NamedTuple):
    """How the user's code reaches an object.

    Attributes:
        name: what to call the object in messages.
        place: where the code reads the name that led to the object; None if the code only changes it.
        mentioned: all names that this code mentions. Only these attributes of a module or class are followed.
    """

    name: str
    place: str | None
    mentioned: frozenset[str]

    def named(self, name: str) -> _Access:
        """Return the same access for an object with another name, such as an attribute."""
        return self._replace(name=name)


class _VariableSearch:
    """A breadth-first search for the variables that one function can reach through the user's code.

    Args:
        variable_by_key: all variables found so far, for any function. The search adds to it.
        function_code: the code of the function.
        reachable: the variables that this function can reach. The search adds to it.
        seen: what earlier searches for this function have visited. The search adds to it.
        enters_steps: whether to follow functions decorated with `@step`. False for a workflow, because what its steps
            read is not read by workflow code.
    """

    def __init__(
        self,
        variable_by_key: dict[tuple[int, str], Variable],
        function_code: CodeType | None,
        reachable: dict[Variable, None],
        seen: dict[tuple[Any, ...], Any],
        *,
        enters_steps: bool,
    ) -> None:
        self._enters_steps = enters_steps
        self._variable_by_key = variable_by_key
        self._function_code = function_code
        self._reachable = reachable
        self._seen = seen
        self._pending: deque[tuple[Any, _Access]] = deque()

    def search(self, function: Any) -> None:
        """Run the search from `function` until the queue is empty or the limit of variables is reached."""
        code = code_of(function)
        place = None
        # The function may be a callable object, whose `__call__` is searched although no code names it.
        mentioned = frozenset(["__call__"])
        if code is not None:
            place = f"{code.co_filename}:{code.co_firstlineno}"
            _, names_in_code = uses_of(code)
            mentioned = mentioned.union(names_in_code)
        self._queue([function], _Access("self", place, mentioned))
        while self._pending and len(self._variable_by_key) < _MAX_VARIABLES:
            value, access = self._pending.popleft()
            # An object is visited once as read and once as only changed. Modules and classes are visited every time,
            # because other code may mention other attributes.
            visit_key = id(value), access.place is None
            needs_visit = visit_key not in self._seen or issubclass(type(value), ModuleType | type)
            # An atom, such as a number or a string, leads to no variable.
            if kind_of(value) != "atom" and needs_visit:
                self._seen[visit_key] = value
                self._visit(value, access)

    def _queue(self, values: Iterable[Any], access: _Access) -> None:
        self._pending += ((value, access) for value in values)

    def _visit(self, value: Any, access: _Access) -> None:
        """Record `value` if it is a mutable container, and queue the objects that it leads to."""
        value_type = type(value)
        if value_type is FunctionType:
            self._visit_function(value)
        elif value_type in (MethodType, BuiltinMethodType):
            self._queue([getattr(value, "__func__", None), value.__self__], access)
        elif issubclass(value_type, partial):
            self._queue([value.func, value.args, value.keywords], access)
        elif issubclass(value_type, ModuleType | type):
            self._visit_namespace(value, access)
        elif issubclass(value_type, dict | list | set | deque):
            if len(value) <= _MAX_ITEMS:
                self._add_container(value, access)
        elif issubclass(value_type, tuple):
            self._queue(value[:_MAX_VARIABLES], access)
        elif issubclass(value_type, SimpleNamespace) or _is_user_defined(value_type):
            self._visit_instance(value, access)

    def _visit_instance(self, instance: Any, access: _Access) -> None:
        """Queue the class and the attributes of an object of the user's, and record its slots."""
        self._queue([type(instance)], access._replace(mentioned=access.mentioned | {"__call__"}))
        self._queue([getattr(instance, "__dict__", None)], access)
        for base in filter(_is_user_defined, type(instance).__mro__):
            for slot in filter(inspect.ismemberdescriptor, vars(base).values()):
                self._add_attribute(instance, slot.__name__, access.named(f"{access.name}.{slot.__name__}"))

    def _visit_function(self, function: FunctionType) -> None:
        """Record the globals and closure cells that a user's function mentions, and queue what it imports."""
        code = function.__code__
        # Library code is not searched, but it may be a decorator's wrapper around a function of the user.
        if owner_of(code.co_filename) != "user":
            # `__osp_step__` marks the wrapper that `@step` returns.
            if self._enters_steps or "__osp_step__" not in vars(function):
                self._queue([vars(function).get("__wrapped__")], _Access(name="", place=None, mentioned=frozenset()))
            return
        # `uses` lists the global and closure variables in the code, and `mentioned` also has the names of attributes.
        uses, mentioned = uses_of(code)
        cells = dict(zip(code.co_freevars, function.__closure__ or (), strict=True))
        for name, is_global, place in uses:
            access = _Access(name, place, mentioned)
            if is_global:
                is_builtin = name not in function.__globals__ and name in vars(builtins)
                if not is_builtin:
                    self._add_global(function.__globals__, name, access)
            elif name in cells:
                cell = cells[name]
                self._add_variable(cell, "", access, partial(_cell_content, cell), partial(_fill_cell, cell))
        definition_place = f"{code.co_filename}:{code.co_firstlineno}"
        for name in imports_of(code):
            self._queue([sys.modules.get(name)], _Access(name, definition_place, mentioned))

    def _visit_namespace(self, owner: Any, access: _Access) -> None:
        """Record the mentioned attributes of a user's module or class, and queue its methods among them.

        `os.environ` is the only state outside the user's code that is tracked.
        """
        if owner is os and access.mentioned & {"environ", "getenv"}:
            self._add_container(os.environ, access.named("os.environ"))
        bases = owner.__mro__ if isinstance(owner, type) else (owner,)
        for base in filter(_is_user_defined, bases):
            # Calling a class runs its constructors without mentioning them.
            for name in sorted(access.mentioned | {"__init__", "__post_init__"}):
                value = vars(base).get(name, _UNSET)
                visit_key = id(base), name, access.place is None
                if value is _UNSET or visit_key in self._seen:
                    continue
                self._seen[visit_key] = base
                if isinstance(base, ModuleType):
                    self._add_global(vars(base), name, access.named(f"{base.__name__}.{name}"))
                elif hasattr(type(value), "__get__"):
                    # For a method or property, search its function, and then the class again for the names that the
                    # function uses.
                    function = getattr(value, "__func__", getattr(value, "fget", value))
                    self._queue([function], access.named(name))
                    self._queue([base], _Access(name, access.place, names_in(value)))
                else:
                    self._add_attribute(base, name, access.named(f"{base.__name__}.{name}"))

    def _add_container(self, container: Any, access: _Access) -> None:
        """Record a mutable container as a variable."""
        self._add_variable(container, "", access, partial(_items_of, container), partial(_fill_container, container))

    def _add_global(self, namespace: dict[str, Any], key: str, access: _Access) -> None:
        """Record the global `key` of the module dictionary `namespace` as a variable."""

        def fill(content: list[Any]) -> None:
            if content[0] is _UNSET:
                namespace.pop(key, None)
            else:
                namespace[key] = content[0]

        self._add_variable(namespace, key, access, lambda: [namespace.get(key, _UNSET)], fill)

    def _add_attribute(self, owner: Any, key: str, access: _Access) -> None:
        """Record the attribute `key` of a class, or the slot `key` of an object, as a variable."""

        def fill(content: list[Any]) -> None:
            if content[0] is _UNSET:
                delattr(owner, key)
            else:
                setattr(owner, key, content[0])

        self._add_variable(owner, key, access, lambda: [getattr(owner, key, _UNSET)], fill)

    def _add_variable(
        self,
        holder: Any,
        key: str,
        access: _Access,
        content: Callable[[], list[Any]],
        fill: Callable[[list[Any]], None],
    ) -> None:
        """Create a variable unless it is known, mark it as reachable from this function, and queue its content.

        `key` is the variable's name within `holder`, or empty if `holder` is itself the container or cell.
        """
        variable = self._variable_by_key.get((id(holder), key))
        if variable is None:
            variable = Variable(access.name, holder, content, fill, first=content())
            self._variable_by_key[id(holder), key] = variable
        # The first place that reads the variable is kept.
        variable.users[self._function_code] = variable.users.get(self._function_code) or access.place
        self._reachable[variable] = None
        self._queue((member for member in content() if type(member) not in (str, int)), access)


def restore(contents: dict[Variable, list[Any]]) -> None:
    """Give each variable the content that `contents` has for it, unless it already holds exactly those objects."""
    for variable, content in contents.items():
        current = variable.content()
        has_same_objects = len(current) == len(content) and all(map(operator.is_, current, content))
        if not has_same_objects:
            variable.fill(content)


def _is_user_defined(owner: Any) -> bool:
    """Return whether a module or class is defined in the user's code."""
    module = owner if isinstance(owner, ModuleType) else sys.modules.get(owner.__module__)
    if module is None:
        return True  # The class was loaded from a file without an import.
    # A module without a file is built in, and "<frozen >" makes `owner_of` count it as Python's.
    return module.__name__ == "__main__" or owner_of(vars(module).get("__file__") or "<frozen >") == "user"


def _items_of(container: Any) -> list[Any]:
    """Return a container's content as a flat list, in which a mapping's keys and values alternate."""
    if hasattr(container, "items"):
        return [part for key_and_value in list(container.items()) for part in key_and_value]
    return list(container)


def _fill_container(container: Any, content: list[Any]) -> None:
    """Replace a container's content in place with an earlier result of `_items_of`."""
    if hasattr(container, "items"):
        wanted = dict(zip(content[::2], content[1::2], strict=True))
        for key in [key for key in container if key not in wanted]:
            del container[key]
        for key, value in wanted.items():
            container[key] = value
    else:
        container.clear()
        (container.update if isinstance(container, set) else container.extend)(content)


def _cell_content(cell: CellType) -> list[Any]:
    with suppress(ValueError):
        return [cell.cell_contents]
    return [_UNSET]


def _fill_cell(cell: CellType, content: list[Any]) -> None:
    if content[0] is _UNSET:
        del cell.cell_contents
    else:
        cell.cell_contents = content[0]
