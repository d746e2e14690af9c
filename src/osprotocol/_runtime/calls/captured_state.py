"""Inspects what a step receives besides the data in its arguments: its object, its closure, and live objects."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from itertools import count
from operator import attrgetter, itemgetter, methodcaller
from types import BuiltinFunctionType, CodeType, FunctionType, MethodType, ModuleType
from typing import Any

from pydantic import BaseModel

from osprotocol._definition.callables import StepMethod, is_unique, origin_of
from osprotocol._foundation.packages import package_of
from osprotocol._introspection.bytecode import raw_bytecode
from osprotocol._introspection.closures import cells_of
from osprotocol._introspection.lambdas import lambdas_in, names_and_constants
from osprotocol._introspection.user_code import is_users
from osprotocol._runtime.calls.scope import Scope
from osprotocol._runtime.failures import remove_item_notes
from osprotocol._values.identity.content import Content, Path, TooLargeError, as_json
from osprotocol._values.inspection.kinds import LIVE, attributes_of, is_native, kind_of
from osprotocol._values.inspection.streams import is_single_use, unread_content
from osprotocol.workflow import Workflow

_PARTS, _FEW_PARTS, _PARTS_PER_PASS = 50_000, 2_000, 200_000
"""Limits on the parts of objects and closures read for one call; lower once a pass has read many, as in a loop."""
_MAX_DEPTH = 16
TOPIC = "__osp_topic__"
"""An attribute of the function of an adapter's step: its topic, which its arguments do not show; see `Topic`."""
BLURRED = "?"
"""The prefix of a topic that omits dates and times, so that the same topic at another position may be another step."""
_SERVICE_LIBRARIES = (
    "asyncio",
    "concurrent",
    "logging",
    "multiprocessing",
    "osprotocol",
    "queue",
    "threading",
    "unittest",
)
"""Libraries whose objects have state and no content."""


class CapturedState:
    """The visible facts about a step's function and its live objects, grouped by what a difference would prove.

    Args:
        scope: of the workflow.
        moved: packages to read as if they were installed although they are not, or the reverse.
        is_portable: leave out what depends on the version of Python or of a library. Release 0.2.0 did not.

    Attributes:
        text: the code of a lambda, or the topic of an adapter's step. A different text is a different step.
        kinds: the names of functions, and the types of data. A deploy may have renamed them.
        names: of the variables outside the run that hold an object. Another process may have other variables.
        held: the data in a closure, or in the record that a method is bound to.
        attributes: those of other objects, and their classes, which may be their identity or their state.
        state: what may change although the call is the same: attributes of named objects, and where code is defined.
        private: the private data of library objects, such as the headers of a mail or the pool of a client.
        hiding: the objects that `private` describes.
        iterators: those without a name that can be read only once.
        watched: the data and in-memory streams that are not copied for the step, each with its content.
        mutable: the objects without a name whose content was read.
        objects: the live objects without a name.
        packages: those for which it has mattered whether they are installed.
        legacy_groups: the groups of facts in which `is_portable` makes a difference.
        foreign: the groups with facts that an upgrade of a library may change.
        lambda_code: of the step itself, if that is a lambda.
        has_bytecode: the source of a lambda was not read.
        is_private_cut: `private` omits a part of the objects that it describes.
        is_opaque: a part cannot be seen, such as a lock or the inside of a library's client.
        is_unknown: a part that decides the result cannot be seen, such as the items of an iterator.
        is_cut: reading stopped early, so the facts depend on where it stopped.
    """

    def __init__(self, scope: Scope, moved: frozenset[str] = frozenset(), *, is_portable: bool = True) -> None:
        self.text: list[Any] = []
        self.kinds: list[Any] = []
        self.names: list[Any] = []
        self.held: list[Any] = []
        self.attributes: list[Any] = []
        self.state: list[Any] = []
        self.private: list[Any] = []
        self.hiding: list[Any] = []
        self.iterators: list[Any] = []
        self.watched: list[tuple[Any, bytes]] = []
        self.mutable: list[Any] = []
        self.objects: list[Any] = []
        self.packages: set[str] = set()
        self.legacy_groups: set[str] = set()
        self.foreign: set[str] = set()
        self.lambda_code: CodeType | None = None
        self.is_opaque = self.is_unknown = self.is_cut = self.has_bytecode = self.is_private_cut = False
        self._scope, self._moved, self._is_portable = scope, moved, is_portable
        self._seen: set[int] = set()
        self._parts_left: float = _PARTS if scope.parts_read < _PARTS_PER_PASS else _FEW_PARTS

    def add(self, function: Any, arguments: Content | None) -> None:
        """Inspect a function, and the live objects in its arguments."""
        allowed = self._parts_left
        try:
            if function is not None:
                self._value(function, None, self.held, 0)
            if arguments is not None:
                self._rest_of(arguments, self.held, 0)
        except Exception:  # noqa: BLE001 - it is too large, a thread is changing it, or its code raises
            self.is_cut, self._parts_left = True, 0
        self._scope.parts_read += allowed - self._parts_left

    def add_variables(self, variables: list[tuple[str, Any]], run_id: str) -> None:
        """Inspect the context variables that the workflow has set, except those that name its run or trace it."""
        for name, value in variables:
            cls = type(value)
            if cls.__module__ == "builtins" or kind_of(value) == "atom" or not self._is_library(cls.__module__):
                inner = CapturedState(self._scope, self._moved, is_portable=self._is_portable)
                inner.add(value, None)
                self.packages |= inner.packages
                self.legacy_groups |= {"state"} if inner.legacy_groups else set()
                facts = repr([inner.names, inner.held, inner.attributes])
                self.state += [] if run_id in facts else [(name, facts)]

    def _is_library(self, module: str) -> bool:
        package = package_of(module)
        if package != self._scope.package and not self._scope.is_infrastructure(module):
            self.packages.add(package)
        return self._scope.is_library(module) != (package in self._moved)

    def _group_of(self, facts: list[Any]) -> str:
        return next(name for name in ("text", "kinds", "held", "attributes") if getattr(self, name) is facts)

    def _value(self, value: Any, path: Path, into: list[Any], depth: int) -> None:
        kind = kind_of(value)
        name = None if kind == "atom" or type(value) is tuple else self._scope.name_of(value, self._is_library)
        if name is not None and kind != "callable":
            self.names.append((path, name))
            if kind in ("record", "object"):
                self._state_of(value, path)
        elif kind not in LIVE:
            self._data(value, path, into, depth)
        elif id(value) in self._seen or depth > _MAX_DEPTH:
            self.is_unknown |= depth > _MAX_DEPTH
        elif kind == "callable":
            self._callable(value, path, name, into, depth + 1)
        elif kind == "iterator":
            self._iterator(value, path, into)
        else:
            self._object(value, path, depth + 1)

    def _state_of(self, named: Any, path: Path) -> None:
        """Record only the settings of a named object: its identity is certain, so caches and logs do not count."""
        settings = {name: one for name, one in self._visible(named).items() if kind_of(one) == "atom"}
        self.state.append((path, as_json(Content().read(settings))))

    def _visible(self, instance: Any) -> dict[str, Any]:
        """Return the attributes that count: not the private connections, caches and counters of a library object."""
        found = remove_item_notes(attributes_of(instance))  # an error has the digest that it had in 0.5.0
        if not self._is_hidden(type(instance)):
            return found
        return {name: one for name, one in found.items() if name[0] != "_" and kind_of(one) not in LIVE}

    def _is_hidden(self, cls: type) -> bool:
        return not _is_value(cls) and self._is_library(cls.__module__)

    def _data(self, value: Any, path: Path, into: list[Any], depth: int) -> None:
        content = Content(self._parts_left - 1, is_portable=self._is_portable)
        into.append((path, text := as_json(content.read(value, path))))
        if content.has_legacy_digest:
            self.legacy_groups |= {"kinds", self._group_of(into)}
        if isinstance(value, BaseModel) and self._scope.is_infrastructure(type(value).__module__):
            self.foreign |= {"kinds", self._group_of(into)}
        if into is self.held and kind_of(value) != "atom":
            self.watched.append((value, text))
        self._parts_left = content.left
        if self._parts_left < 0:
            raise TooLargeError
        (self.kinds if into is self.held else into).extend(content.types)
        if kind_of(value) != "atom":
            self.mutable += value if type(value) is tuple else (value,)
        self._rest_of(content, into, depth + 1)

    def _rest_of(self, content: Content, into: list[Any], depth: int) -> None:
        self.is_opaque |= content.has_secret
        self.is_unknown |= content.is_cut
        for where, private in content.private:
            self._data(private, (where, "private"), self.attributes, depth)
        for where, live in content.live:
            self._value(live, where, into, depth)

    def _iterator(self, iterator: Any, path: Path, into: list[Any]) -> None:
        content = unread_content(iterator)
        if is_single_use(iterator) and type(iterator) is not count:  # a gap between ids is harmless
            self.iterators.append(iterator)
        if content is not None:
            self._data(content, path, into, 0)
            self.watched.append((iterator, _content_of(iterator)))
            self.mutable.append(iterator)
        elif is_single_use(iterator):
            self.is_unknown = True
        else:
            self.is_opaque = True

    def _callable(self, function: Any, path: Path, name: str | None, into: list[Any], depth: int) -> None:
        if isinstance(function, partial):
            parts: dict[Any, Any] = {"function": function.func, **dict(enumerate(function.args)), **function.keywords}
            for key, part in parts.items():
                self._value(part, (path, str(key)), into, depth)
            return
        owner = getattr(function, "__self__", None) if isinstance(function, MethodType | BuiltinFunctionType) else None
        if owner is not None and not isinstance(owner, ModuleType):
            if not str(type(owner).__module__).startswith("osprotocol.agents."):  # adapters name their calls
                self._value(owner, (path, "self"), into, depth)
            function = getattr(function, "__func__", function)
        if type(function) is StepMethod:
            function = function.__wrapped__
        origin, package = origin_of(function)
        kinds, module = self.kinds if into is self.held else into, getattr(function, "__module__", None)
        if isinstance(function, FunctionType) and function.__code__.co_name == "<lambda>":
            self._lambda(function.__code__, path, self.text if path is None else into)
        elif module != "builtins" and self._scope.is_library(str(module)):
            self.foreign.add(self._group_of(kinds))
        if self._is_portable and (portable := _portable_origin(origin, package)):
            origin, package = portable
            self.legacy_groups |= {self._group_of(kinds), "state"}
        kinds.append((path, origin))
        self.state.append((path, package))
        if isinstance(function, FunctionType):
            self._function(function, path, name, into, depth)

    def _lambda(self, code: CodeType, path: Path, into: list[Any]) -> None:
        source = lambdas_in(code.co_filename).get(code) if self._is_portable else None
        words, syntax = source or (bytecode_words(code), raw_bytecode(code))
        into.append((path, words))
        self.state.append((path, syntax))
        self.legacy_groups.add(self._group_of(into))
        self.has_bytecode |= source is None
        if path is None:
            self.lambda_code = code

    def _function(self, function: FunctionType, path: Path, name: str | None, into: list[Any], depth: int) -> None:
        code = function.__code__
        if not is_users(code.co_filename):  # a wrapper of `@step`, or a call that an adapter names
            portable, released = vars(function).get(TOPIC, ("", ""))
            if topic := portable if self._is_portable else released:
                self.text.append((path, topic))
                self.legacy_groups |= {"text"} if portable != released else set()
                self.is_opaque |= topic.startswith(BLURRED)
            if hasattr(function, "__wrapped__"):
                self._value(function.__wrapped__, path, into, depth)
            return
        if is_unique(function):
            return
        name = name or self._scope.name_of(function, self._is_library)
        if name is not None:
            self.names.append((path, name))
            return
        self._seen.add(id(function))
        self.mutable.append(function)
        parts = {name: cell.cell_contents for name, cell in cells_of(function) if not self._scope.has_cell(cell)}
        parts |= {str(index): one for index, one in enumerate(function.__defaults__ or ())}
        parts |= function.__kwdefaults__ or {}
        if parts:
            (self.kinds if into is self.held else into).append((path, sorted(parts)))
        for key, part in parts.items():
            self._value(part, (path, key), into, depth)

    def _object(self, instance: Any, path: Path, depth: int) -> None:
        cls, into = type(instance), self.attributes
        self._seen.add(id(instance))
        if str(cls.__module__).startswith("osprotocol._runtime."):  # the context
            return
        if issubclass(cls, ModuleType | Workflow):
            into.append((path, getattr(instance, "__name__", "")))
            return
        if cls in (attrgetter, itemgetter, methodcaller):
            self._value(instance.__reduce__()[1], path, self.held, depth)
        into.append((path, cls.__name__))
        if callable(instance) and (wrapped := attributes_of(instance).get("__wrapped__")) is not None:
            self._value(wrapped, path, self.held, depth)  # a decorator that is a class, such as `functools.cache`
        found = self._visible(instance)
        self.objects.append(instance)
        if found and self._is_library(cls.__module__):
            self.foreign.add("attributes")
        if issubclass(cls, BaseException):
            found["args"] = instance.args
        elif is_native(cls):
            self.is_opaque = True
            self.is_unknown |= _is_value(cls)
        if self._is_hidden(cls):
            self.is_opaque = True
            self.hiding.append(instance)
            inside, is_whole = _inside_of(instance)
            self.private.append((path, inside))
            self.is_private_cut |= not is_whole
            public = [one for name, one in attributes_of(instance).items() if name[0] != "_"]
            self.iterators += filter(is_single_use, public)
        if found:
            self.mutable.append(instance)
        was_opaque, self.is_opaque = self.is_opaque, False
        for name, attribute in found.items():
            self._value(attribute, (path, name), into, depth)
        self.is_unknown |= self.is_opaque and _is_value(cls)  # its content is in what cannot be seen
        self.is_opaque |= was_opaque


def has_changed(watched: Any, before: bytes) -> bool:
    """Return whether the content of a value in `CapturedState.watched` has changed."""
    try:
        return _content_of(watched) != before
    except Exception:  # noqa: BLE001 - as in `CapturedState.add`
        return False


def _content_of(value: Any) -> bytes:
    if kind_of(value) == "iterator":
        value = value.getvalue()
    return as_json(Content(_PARTS, is_portable=True).read(value))


def _inside_of(instance: Any) -> tuple[list[Any], bool]:
    """Return the data in a library object and in that library's objects within it, and whether that is all of it."""
    library = type(instance).__module__.partition(".")[0]
    found: list[Any] = []
    pending, seen = [instance], {id(instance)}
    is_whole = library not in _SERVICE_LIBRARIES
    with suppress(TooLargeError):
        content = Content(_FEW_PARTS)
        for holder in pending if library not in _SERVICE_LIBRARIES else ():
            found.append(as_json(content.read(remove_item_notes(attributes_of(holder)))))
            inner = {id(one): one for _, one in content.live if str(type(one).__module__).partition(".")[0] == library}
            pending += [one for key, one in inner.items() if key not in seen and kind_of(one) == "object"]
            seen |= inner.keys()
            is_whole &= all(id(one) in inner and kind_of(one) == "object" for _, one in content.live)
            content.live.clear()
        return found, is_whole
    return found, False


def _portable_origin(origin: str, package: str) -> tuple[str, str] | None:
    """Return a function's origin in a form that every Python gives it; None if it has that form."""
    file, _, name = origin.partition(".")
    if name.endswith("<lambda>"):  # the rest of its name says where it stands, before Python 3.12 in more detail
        return "<lambda>", f"{package}.{file}"
    if "pathlib" in (package, file):  # its methods move between modules and classes
        portable = f"pathlib.Path.{name.rpartition('.')[2]}"
        return None if portable == origin else (portable, "")
    return None


def bytecode_words(code: CodeType) -> list[Any]:
    """Return the names and constants of compiled code. They depend on the version of Python."""
    return names_and_constants(code, lambda constant: Content().read(constant))


def _is_value(cls: type) -> bool:
    return any("__eq__" in vars(base) for base in cls.__mro__[:-1]) and cls.__module__ != "unittest.mock"
