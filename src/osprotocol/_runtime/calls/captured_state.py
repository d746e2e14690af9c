"""Inspects what a step receives besides the data in its arguments: its ``self``, its closure and live objects.

``ctx.step(lambda: send(user))`` has no arguments, so only the closure tells one call from another. `CapturedState`
walks such values without changing them, and collects *facts*, which are mostly pairs of a path and a description. Here,
the lambda's names and constants go to the group `text`, and the data in ``user`` goes to `held`. `identity.py` digests
each group, and a retry compares the digests. Journals store them, so the facts for a given value must not change.

The walk begins in `CapturedState._add_value`, which dispatches on the value's *kind* (`_values/inspection/kinds.py`).
An ``atom`` is immutable and has no parts, and a ``record`` is a model or dataclass. The *live* kinds are those that are
not data: ``callable``, ``iterator`` and ``object``, such as a client. A value is *named* if a variable outside the run
holds it; see `scope.py`. A path is a linked list of keys, ``(parent's path, key)``, with None as its root.

If the walk misses what distinguishes two calls, a retry may give one call the other's result. So whatever it cannot
read sets a flag, which can make the retry ask a person. If it includes something that changes by itself, such as a
counter, the retry asks needlessly, or executes a call again that has moved to another position.
"""

from contextlib import suppress
from functools import partial
from itertools import count
from operator import attrgetter, itemgetter, methodcaller
from types import BuiltinFunctionType, CodeType, FunctionType, MethodType, ModuleType
from typing import Any, TypeAlias

from pydantic import BaseModel

from osprotocol._definition.callables import StepMethod, is_unique, origin_of
from osprotocol._foundation.packages import package_of
from osprotocol._introspection.bytecode import raw_bytecode
from osprotocol._introspection.closures import cells_of
from osprotocol._introspection.lambdas import lambdas_in, names_and_constants
from osprotocol._introspection.user_code import is_user_code
from osprotocol._runtime.calls.scope import ModuleScope
from osprotocol._runtime.failures import remove_item_notes
from osprotocol._values.identity.content import ContentReader, Path, TooLargeError, canonical_json
from osprotocol._values.inspection.kinds import LIVE_KINDS, attributes_of, is_native, kind_of
from osprotocol._values.inspection.streams import in_memory_content, is_single_use
from osprotocol.workflow import Workflow

_MAX_PARTS = 50_000
"""How many *parts*, meaning items and attributes, one call may read."""
_PARTS_PER_PASS = 200_000
"""Once a pass has read this many parts, its calls get a lower limit. That keeps a loop over large objects fast."""
_REDUCED_MAX_PARTS = 2_000
"""That lower limit, which also applies to the private data of a library's object."""
_MAX_DEPTH = 16
"""How deeply live values may be nested. Anything deeper counts as unknown."""
TOPIC_ATTRIBUTE = "__osp_topic__"
"""The attribute in which an agent adapter puts a `Topic` on a step's function: a digest of the prompt, which the step's
arguments do not show."""
TIMELESS_TOPIC_PREFIX = "?"
"""The prefix of a topic from which dates or times were removed. Two prompts may then have the same topic, so at another
position it does not prove the same step."""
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
"""Libraries whose objects, such as locks and queues, have only changing state. Their insides are never read."""


_Group: TypeAlias = list[Any]
"""One of the seven lists of facts in a `CapturedState`. The list itself is passed around, and compared with ``is``."""


class CapturedState:
    """The facts about a step's function and its live objects, grouped by what a difference would prove.

    `Identity` creates one for each call, and calls `add` and `add_variables`. The first seven attributes are the
    groups, each a `_Group`. Their names must be those of the fields of `IdentityDigests`.

    The walk starts with `held` as its *current group*, and continues with `attributes` inside a live object. Data goes
    to the current group, and the names of functions and types go to `_kinds_for` that group.

    Args:
        scope: the variables that exist outside the workflow's runs.
        moved: the packages to treat as installed although they are not, or the reverse. `Identity.variants` uses this
            to compute what an earlier deploy has recorded.
        is_portable: leave out what depends on the version of Python or of a library.

    Attributes:
        text: the code of a lambda, or the topic of an adapter's step. A different text is a different step.
        kinds: the names of functions, and the types of data. A deploy may have renamed them.
        names: the names of the named values. Another process may have other variables.
        held: the data in a closure, or in the model or dataclass that a method is bound to.
        attributes: the classes and attributes of other objects. An attribute may be an id or just a counter.
        state: what may change although the call is the same: the attributes of named objects, context variables, and
            where code is defined.
        private: the private data of library objects, such as the headers of a mail or the pool of a client.
        library_objects: the library objects that `private` describes.
        iterators: the unnamed iterators that can be read only once.
        watched: the data and in-memory streams that the step gets without a copy, as (value, its content as JSON). The
            runtime warns if the step changes them.
        mutable: the unnamed values whose content was read, and that someone could change.
        objects: the unnamed live objects.
        packages: the packages for which the facts depend on whether they are installed.
        version_dependent_groups: the names of the groups whose facts `is_portable` changes.
        library_dependent_groups: the names of the groups with facts that an upgrade of a library may change.
        lambda_code: the code of the step's own function, if that is a lambda.
        has_bytecode: whether a lambda was described by its bytecode, and not by its source.
        is_private_cut: whether `private` omits a part of the objects that it describes.
        is_opaque: whether a part cannot be read, such as a lock or the inside of a library's client.
        is_unknown: whether a part that decides the result cannot be read, such as the items of an iterator.
        is_cut: whether reading stopped early, so that the facts depend on where it stopped.
    """

    def __init__(self, scope: ModuleScope, moved: frozenset[str] = frozenset(), *, is_portable: bool = True) -> None:
        self.text: _Group = []
        self.kinds: _Group = []
        self.names: _Group = []
        self.held: _Group = []
        self.attributes: _Group = []
        self.state: _Group = []
        self.private: _Group = []
        self.library_objects: list[Any] = []
        self.iterators: list[Any] = []
        self.watched: list[tuple[Any, bytes]] = []
        self.mutable: list[Any] = []
        self.objects: list[Any] = []
        self.packages: set[str] = set()
        self.version_dependent_groups: set[str] = set()
        self.library_dependent_groups: set[str] = set()
        self.lambda_code: CodeType | None = None
        self.is_opaque = self.is_unknown = self.is_cut = self.has_bytecode = self.is_private_cut = False
        self._scope, self._moved, self._is_portable = scope, moved, is_portable
        # The ids of the functions and objects that were read, so that each is read once and cycles end.
        self._seen: set[int] = set()
        self._parts_left: float = _MAX_PARTS if scope.parts_read < _PARTS_PER_PASS else _REDUCED_MAX_PARTS

    def add(self, function: Any, arguments: ContentReader | None) -> None:
        """Collect the facts about a function and about the live values in its arguments. Either may be None.

        An error sets `is_cut` and is not raised, because the step can run all the same.
        """
        parts_allowed = self._parts_left
        try:
            if function is not None:
                self._add_value(function, path=None, group=self.held, depth=0)
            if arguments is not None:
                self._add_omitted_parts(arguments, self.held, depth=0)
        # A value may be too large, a thread may be changing it, or its own code may raise.
        except Exception:  # noqa: BLE001
            self.is_cut, self._parts_left = True, 0
        self._scope.parts_read += parts_allowed - self._parts_left

    def add_variables(self, variables: list[tuple[str, Any]], run_id: str) -> None:
        """Add the context variables that the workflow has set to `state`.

        Two sorts are left out, because they differ in every retry: objects of libraries, such as a tracing span, and
        values that contain the run's id.
        """
        for name, value in variables:
            cls = type(value)
            is_plain = cls.__module__ == "builtins" or kind_of(value) == "atom"
            if not is_plain and self._is_library(cls.__module__):
                continue
            # Walk the value separately, so that all its facts become a single fact of `state`.
            inner = CapturedState(self._scope, self._moved, is_portable=self._is_portable)
            inner.add(value, None)
            self.packages |= inner.packages
            if inner.version_dependent_groups:
                self.version_dependent_groups.add("state")
            facts = repr([inner.names, inner.held, inner.attributes])
            if run_id not in facts:
                self.state.append((name, facts))

    def _is_library(self, module: str) -> bool:
        """Return whether to treat a module as a library, and add to `packages` if a deploy could change that."""
        package = package_of(module)
        if package != self._scope.package and not self._scope.is_infrastructure(module):
            self.packages.add(package)
        is_installed = self._scope.is_library(module)
        return not is_installed if package in self._moved else is_installed

    def _kinds_for(self, group: _Group) -> _Group:
        """Return the group for the names of functions and types. Inside a live object, they count as its attributes."""
        return self.kinds if group is self.held else group

    def _group_name(self, group: _Group) -> str:
        """Return the name of the attribute that holds a group."""
        return next(name for name in ("text", "kinds", "held", "attributes") if getattr(self, name) is group)

    def _add_value(self, value: Any, path: Path, group: _Group, depth: int) -> None:
        """Collect the facts about any value.

        Args:
            value: the value.
            path: how the value is reached from the step's function or arguments; None for the function itself.
            group: the current group, `held` or `attributes`.
            depth: how deeply the value is nested.
        """
        kind = kind_of(value)
        # Atoms and tuples are immutable, so their content identifies them, whichever variable holds them.
        name = None if kind == "atom" or type(value) is tuple else self._scope.name_of(value, self._is_library)
        if name is not None and kind != "callable":
            self.names.append((path, name))
            if kind in ("record", "object"):
                self._add_settings(value, path)
        elif kind not in LIVE_KINDS:
            self._add_data(value, path, group, depth)
        elif id(value) in self._seen or depth > _MAX_DEPTH:
            # Meeting a value again loses nothing, but stopping at the depth limit does.
            self.is_unknown |= depth > _MAX_DEPTH
        elif kind == "callable":
            self._add_callable(value, path, name, group, depth + 1)
        elif kind == "iterator":
            self._add_iterator(value, path, group)
        else:
            self._add_object(value, path, depth + 1)

    def _add_settings(self, named: Any, path: Path) -> None:
        """Add a named object's settings, meaning its atoms, to `state`.

        The name already identifies the object, so its caches and logs need not count.
        """
        settings = {name: value for name, value in self._compared_attributes(named).items() if kind_of(value) == "atom"}
        self.state.append((path, canonical_json(ContentReader().read(settings))))

    def _compared_attributes(self, instance: Any) -> dict[str, Any]:
        """Return the attributes of an object that count. For a library's object, that is only its public data.

        The private attributes of such an object are mostly connections, caches and counters.
        """
        # The runtime adds a note to an exception that names its failed item. Leave that out, so that the exception
        # has the same digest with and without it.
        attributes = remove_item_notes(attributes_of(instance))
        if not self._is_library_service(type(instance)):
            return attributes
        return {
            name: value for name, value in attributes.items() if name[0] != "_" and kind_of(value) not in LIVE_KINDS
        }

    def _is_library_service(self, cls: type) -> bool:
        """Return whether a class is a library's and is compared by identity, as a client is."""
        return not _compares_by_value(cls) and self._is_library(cls.__module__)

    def _add_data(self, value: Any, path: Path, group: _Group, depth: int) -> None:
        """Collect the content and the types of a value that is data, and the facts about live values inside it.

        Raises:
            TooLargeError: the call has read as many parts as it may.
        """
        content = ContentReader(self._parts_left - 1, is_portable=self._is_portable)
        content_json = canonical_json(content.read(value, path))
        group.append((path, content_json))
        if content.is_version_dependent:
            self.version_dependent_groups |= {"kinds", self._group_name(group)}
        # An upgrade may change the fields of a framework's model.
        if isinstance(value, BaseModel) and self._scope.is_infrastructure(type(value).__module__):
            self.library_dependent_groups |= {"kinds", self._group_name(group)}
        # The step gets this very object and not a copy, so the runtime checks afterward whether the step has changed
        # it.
        if group is self.held and kind_of(value) != "atom":
            self.watched.append((value, content_json))
        self._parts_left = content.parts_left
        if self._parts_left < 0:
            raise TooLargeError
        # `types` has what JSON omits, such as classes and time zones.
        self._kinds_for(group).extend(content.types)
        if kind_of(value) != "atom":
            # A tuple cannot change, but its items may.
            self.mutable += value if type(value) is tuple else (value,)
        self._add_omitted_parts(content, group, depth + 1)

    def _add_omitted_parts(self, content: ContentReader, group: _Group, depth: int) -> None:
        """Collect the facts about what a `ContentReader` left out of its JSON: private attributes and live values."""
        self.is_opaque |= content.has_secret
        self.is_unknown |= content.is_cut
        for path, private in content.private:
            self._add_data(private, (path, "private"), self.attributes, depth)
        for path, live in content.live:
            self._add_value(live, path, group, depth)

    def _add_iterator(self, iterator: Any, path: Path, group: _Group) -> None:
        """Collect the unread content of an in-memory stream. Any other iterator cannot be read, and sets a flag."""
        content = in_memory_content(iterator)
        # `itertools.count` usually supplies ids, so it does no harm if a replay leaves it at another number.
        if is_single_use(iterator) and type(iterator) is not count:
            self.iterators.append(iterator)
        if content is not None:
            self._add_data(content, path, group, depth=0)
            self.watched.append((iterator, _content_of(iterator)))
            self.mutable.append(iterator)
        elif is_single_use(iterator):
            self.is_unknown = True
        else:
            self.is_opaque = True

    def _add_callable(self, function: Any, path: Path, name: str | None, group: _Group, depth: int) -> None:
        """Collect a callable's name and module, and what it is bound to. `name` is its name in the scope, if any."""
        if isinstance(function, partial):
            parts: dict[Any, Any] = {"function": function.func, **dict(enumerate(function.args)), **function.keywords}
            for key, part in parts.items():
                self._add_value(part, (path, str(key)), group, depth)
            return
        owner = getattr(function, "__self__", None) if isinstance(function, MethodType | BuiltinFunctionType) else None
        if owner is not None and not isinstance(owner, ModuleType):
            # An adapter identifies its calls itself, so its objects are not read.
            if not str(type(owner).__module__).startswith("osprotocol.agents."):
                self._add_value(owner, (path, "self"), group, depth)
            function = getattr(function, "__func__", function)
        # A method with `@step`: describe the user's function inside the wrapper.
        if type(function) is StepMethod:
            function = function.__wrapped__
        # `origin` is the function's qualified name, after the name of its file.
        origin, package = origin_of(function)
        kinds = self._kinds_for(group)
        module = getattr(function, "__module__", None)
        if isinstance(function, FunctionType) and function.__code__.co_name == "<lambda>":
            # Only the step's own lambda goes to `text`. A lambda in a closure counts like the other values there.
            is_step_function = path is None
            self._add_lambda(function.__code__, path, self.text if is_step_function else group)
        elif module != "builtins" and self._scope.is_library(str(module)):
            self.library_dependent_groups.add(self._group_name(kinds))
        if self._is_portable and (portable := _portable_origin(origin, package)):
            origin, package = portable
            self.version_dependent_groups |= {self._group_name(kinds), "state"}
        kinds.append((path, origin))
        self.state.append((path, package))
        if isinstance(function, FunctionType):
            self._add_function(function, path, name, group, depth)

    def _add_lambda(self, code: CodeType, path: Path, group: _Group) -> None:
        """Collect the names and constants in a lambda, from its source if possible and otherwise from its bytecode.

        Its syntax goes to `state`, because other syntax alone does not prove another step.
        """
        source = lambdas_in(code.co_filename).get(code) if self._is_portable else None
        words, syntax = source or (bytecode_words(code), raw_bytecode(code))
        group.append((path, words))
        self.state.append((path, syntax))
        self.version_dependent_groups.add(self._group_name(group))
        self.has_bytecode |= source is None
        if path is None:
            self.lambda_code = code

    def _add_function(self, function: FunctionType, path: Path, name: str | None, group: _Group, depth: int) -> None:
        """Collect what a Python function holds: the variables in its closure, and its defaults.

        None of that is read if the function's qualified name, or a variable outside the run, identifies it.
        """
        code = function.__code__
        # Our own functions are either wrappers, such as that of `@step`, or an adapter's step with a topic.
        if not is_user_code(code.co_filename):
            portable_topic, raw_topic = vars(function).get(TOPIC_ATTRIBUTE, ("", ""))
            topic = portable_topic if self._is_portable else raw_topic
            if topic:
                self.text.append((path, topic))
                if portable_topic != raw_topic:
                    self.version_dependent_groups.add("text")
                self.is_opaque |= topic.startswith(TIMELESS_TOPIC_PREFIX)
            if hasattr(function, "__wrapped__"):
                self._add_value(function.__wrapped__, path, group, depth)
            return
        if is_unique(function):
            return
        name = name or self._scope.name_of(function, self._is_library)
        if name is not None:
            self.names.append((path, name))
            return
        self._seen.add(id(function))
        self.mutable.append(function)
        # A closure variable that belongs to the scope exists outside the run, and so says nothing about this call.
        parts = {key: cell.cell_contents for key, cell in cells_of(function) if not self._scope.has_cell(cell)}
        parts |= {str(index): default for index, default in enumerate(function.__defaults__ or ())}
        parts |= function.__kwdefaults__ or {}
        if parts:
            self._kinds_for(group).append((path, sorted(parts)))
        for key, part in parts.items():
            self._add_value(part, (path, key), group, depth)

    def _add_object(self, instance: Any, path: Path, depth: int) -> None:
        """Collect the class and the attributes of an unnamed live object, and flag whatever cannot be read."""
        cls, group = type(instance), self.attributes
        self._seen.add(id(instance))
        # The workflow's context, for example, says nothing about the call.
        if str(cls.__module__).startswith("osprotocol._runtime."):
            return
        if issubclass(cls, ModuleType | Workflow):
            group.append((path, getattr(instance, "__name__", "")))
            return
        if cls in (attrgetter, itemgetter, methodcaller):
            # These keep their constructor's arguments where only pickling reveals them.
            self._add_value(instance.__reduce__()[1], path, self.held, depth)
        group.append((path, cls.__name__))
        if callable(instance) and (wrapped := attributes_of(instance).get("__wrapped__")) is not None:
            self._add_value(wrapped, path, self.held, depth)  # a decorator that is a class, such as `functools.cache`
        attributes = self._compared_attributes(instance)
        self.objects.append(instance)
        if attributes and self._is_library(cls.__module__):
            self.library_dependent_groups.add("attributes")
        if issubclass(cls, BaseException):
            attributes["args"] = instance.args
        # A class that is written in C keeps its state where no attribute shows it.
        elif is_native(cls):
            self.is_opaque = True
            self.is_unknown |= _compares_by_value(cls)
        if self._is_library_service(cls):
            self._add_library_service(instance, path)
        if attributes:
            self.mutable.append(instance)
        # Clear the flag for a moment, to learn whether this object's own attributes set it.
        was_opaque, self.is_opaque = self.is_opaque, False
        for name, attribute in attributes.items():
            self._add_value(attribute, (path, name), group, depth)
        # An object that is compared by value may have that value in the part that cannot be read.
        self.is_unknown |= self.is_opaque and _compares_by_value(cls)
        self.is_opaque |= was_opaque

    def _add_library_service(self, instance: Any, path: Path) -> None:
        """Collect the private data of a library's object, such as a client, and the iterators that it exposes."""
        self.is_opaque = True
        self.library_objects.append(instance)
        private_data, is_complete = _private_data_of(instance)
        self.private.append((path, private_data))
        self.is_private_cut |= not is_complete
        public = [value for name, value in attributes_of(instance).items() if name[0] != "_"]
        self.iterators += filter(is_single_use, public)


def has_changed(watched: Any, before: bytes) -> bool:
    """Return whether a value in `CapturedState.watched` no longer has the content `before`; False if unreadable."""
    try:
        return _content_of(watched) != before
    except Exception:  # noqa: BLE001 - as in `CapturedState.add`
        return False


def _content_of(value: Any) -> bytes:
    if kind_of(value) == "iterator":
        value = value.getvalue()
    return canonical_json(ContentReader(_MAX_PARTS, is_portable=True).read(value))


def _private_data_of(instance: Any) -> tuple[list[Any], bool]:
    """Return all data in a library's object, private or not, and whether that is everything it holds.

    The objects of the same library inside it are read too. Any other live value makes the result incomplete.
    """
    library = type(instance).__module__.partition(".")[0]
    if library in _SERVICE_LIBRARIES:
        return [], False
    contents: list[Any] = []
    pending, seen = [instance], {id(instance)}
    is_complete = True
    with suppress(TooLargeError):
        content = ContentReader(_REDUCED_MAX_PARTS)
        for holder in pending:  # The list grows during the loop.
            contents.append(canonical_json(content.read(remove_item_notes(attributes_of(holder)))))
            own_library_by_id = {
                id(live): live for _, live in content.live if str(type(live).__module__).partition(".")[0] == library
            }
            pending += [
                live for live_id, live in own_library_by_id.items() if live_id not in seen and kind_of(live) == "object"
            ]
            seen |= own_library_by_id.keys()
            is_complete &= all(id(live) in own_library_by_id and kind_of(live) == "object" for _, live in content.live)
            content.live.clear()
        return contents, is_complete
    return contents, False


def _portable_origin(origin: str, package: str) -> tuple[str, str] | None:
    """Return a function's name and package in a form that is the same on every Python; None if they already are."""
    file, _, name = origin.partition(".")
    # The rest of a lambda's qualified name says what encloses it, and Python 3.12 changed how much it says.
    if name.endswith("<lambda>"):
        return "<lambda>", f"{package}.{file}"
    # The methods of `Path` belong to different modules and classes in different versions of Python.
    if "pathlib" in (package, file):
        portable = f"pathlib.Path.{name.rpartition('.')[2]}"
        return None if portable == origin else (portable, "")
    return None


def bytecode_words(code: CodeType) -> list[Any]:
    """Return the names and constants of compiled code. They depend on the version of Python."""
    return names_and_constants(code, lambda constant: ContentReader().read(constant))


def _compares_by_value(cls: type) -> bool:
    """Return whether a class defines equality, so that its instances are values and not services. Mocks are not."""
    return any("__eq__" in vars(base) for base in cls.__mro__[:-1]) and cls.__module__ != "unittest.mock"
