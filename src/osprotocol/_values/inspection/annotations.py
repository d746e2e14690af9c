"""Reads the parameters of a function, and resolves its annotations one at a time, on demand.

The types of a workflow or step decide how its values are stored. `typing.get_type_hints` fails as a whole if one
annotation cannot be resolved, for example because a name is imported only under ``if TYPE_CHECKING``. Here such an
annotation does not affect the others. `_definition/signatures.py` works in two stages:

1. When a function is decorated, `Annotations.resolvable` returns the annotations that can be evaluated already.
2. For any other annotation, `deferred` postpones the work until first use. `Annotations.resolve` then finds the missing
   import in the module's source, and executes it.

`type_checking_names_in` does the same search for the fields of classes, on behalf of pydantic.
"""

import ast
import builtins
import inspect
import linecache
import re
import sys
from annotationlib import Format, get_annotations
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import cache, lru_cache, partial
from importlib import import_module
from importlib.util import resolve_name
from types import FunctionType, SimpleNamespace
from typing import Any, ForwardRef, Self, cast, get_args, get_origin, get_type_hints

from osprotocol._introspection.closures import enclosing_variables
from osprotocol.errors import WorkflowDefinitionError

# Annotations are evaluated on first access, which raises for an undefined name. Strings avoid that.
_signature = partial(inspect.signature, annotation_format=Format.STRING)


def _raw_annotations(function: Any) -> dict[str, Any]:
    try:
        return get_annotations(function)
    except NameError:
        return get_annotations(function, format=Format.STRING)


def parameters_of(function: Callable[..., Any]) -> list[inspect.Parameter]:
    """Return the parameters of a function, or an empty list if it has no signature, like some built-ins."""
    try:
        return list(_signature(function).parameters.values())
    except TypeError, ValueError:
        return []


def underlying_function(function: Any) -> Any:
    """Return the function whose code a call executes, unwrapping decorators, partials, methods and callable objects."""
    while True:
        function = inspect.unwrap(function)
        if isinstance(function, partial):
            function = function.func
        elif inspect.ismethod(function):
            function = function.__func__
        elif not inspect.isroutine(function) and isinstance(call_method := _call_method_of(function), FunctionType):
            function = call_method
        else:
            return function


def _call_method_of(instance: Any) -> Any:
    """Return the ``__call__`` of an object's class; None if it has none, or the object is a class or a mock."""
    is_mock = type(instance).__module__ == "unittest.mock"
    return None if isinstance(instance, type) or is_mock else inspect.getattr_static(type(instance), "__call__", None)


class Annotations:
    """Resolves the annotations of a function by parameter name, or by "return" for its result.

    Attributes:
        _raw: the annotations as written, which may be strings.
        _globals: the globals of the function's module.
        _owner: the qualified name of a method's class, which replaces `Self`; empty for other functions.
        _locals: further names for the annotations: type parameters, variables of enclosing functions, and names that
            `resolve` has imported.
    """

    def __init__(self, function: Callable[..., Any]) -> None:
        function = underlying_function(function)
        is_function = isinstance(function, FunctionType)
        self._raw: dict[str, Any] = _raw_annotations(function) if is_function else {}
        self._globals: dict[str, Any] = function.__globals__ if is_function else {}
        # "make.<locals>.Order.total" has the owner "Order".
        qualified_owner = function.__qualname__.rpartition(".")[0] if is_function else ""
        self._owner: str = qualified_owner.rpartition("<locals>")[2].lstrip(".")
        self._locals: dict[str, Any] = {
            type_param.__name__: type_param for type_param in getattr(function, "__type_params__", ())
        }
        if isinstance(function, FunctionType) and "<locals>" in function.__code__.co_qualname:
            self._locals |= self._enclosing_locals(function)

    def _enclosing_locals(self, function: FunctionType) -> dict[str, Any]:
        """Return the local names that the annotations use, from the closure and the enclosing functions."""
        # An annotation that is a string may name a class that is local to an enclosing function.
        words = _words_in(self._raw.values())
        variables = enclosing_variables(function) if words else {}
        return {name: value for name, value in variables.items() if name in words and _can_be_in_a_type(value)}

    def resolvable(self, *names: str) -> dict[str, Any]:
        """Return the named annotations that resolve without an import, by name. A missing annotation is `Any`."""
        annotation_by_name = {}
        for name in names:
            with suppress(NameError, AttributeError, TypeError, SyntaxError):
                annotation_by_name[name] = self._evaluate(name)
        return annotation_by_name

    def resolve(self, name: str, what: str) -> Any:
        """Return one resolved annotation, importing what the module imports for it under ``if TYPE_CHECKING``.

        Args:
            name: the name of a parameter, or "return". A missing annotation is `Any`.
            what: describes the annotated value in error messages.

        Raises:
            WorkflowDefinitionError: the annotation is invalid, or names something that is undefined or cannot be
                imported.
        """
        # Each round imports one missing name. A name that was already imported is an error, so the loop ends.
        while True:
            try:
                return self._evaluate(name)
            except NameError as error:
                if error.name is None or error.name in self._locals or not self._import(error.name, what):
                    problem = f"its annotation names {error.name!r}, which is not defined; import it in the module"
                    raise WorkflowDefinitionError(what, problem) from None
            except (AttributeError, TypeError, SyntaxError) as error:
                raise WorkflowDefinitionError(what, f"its annotation {self._raw[name]!r} is invalid: {error}") from None

    def _evaluate(self, name: str) -> Any:
        """Evaluate one annotation with the names that are available so far."""
        # `get_type_hints` evaluates all annotations of its argument, so it gets an object with only this one.
        holder: Any = SimpleNamespace(__annotations__={name: self._raw.get(name, Any)})
        annotation = get_type_hints(holder, self._globals, self._locals, include_extras=True)[name]
        if annotation is Self and self._owner:
            holder.__annotations__[name] = self._owner
            return get_type_hints(holder, self._globals, self._locals)[name]
        return annotation

    def _import(self, name: str, what: str) -> bool:
        """Add a name that the module binds under ``if TYPE_CHECKING`` to `_locals`. Return whether it exists."""
        try:
            self._locals |= _type_checking_binding(self._globals, name)
        except ImportError as error:
            problem = f"its annotation names {name!r}, which cannot be imported: {error}"
            raise WorkflowDefinitionError(what, problem) from None
        return name in self._locals


def field_types_of(cls: type) -> dict[str, Any]:
    """Return the types of a class's fields, with the names that its module binds under ``if TYPE_CHECKING``.

    A name that is undefined even so stays a `ForwardRef`.
    """
    names = {**type_checking_names_in(cls), cls.__name__: cls}
    return get_type_hints(cls, localns=names, include_extras=True, format=Format.FORWARDREF)


def type_checking_names_in(annotation: Any) -> dict[str, Any]:
    """Return the namespace that is missing to resolve the fields of all classes in a type, including nested classes.

    It has the names that those fields use and that their modules bind only under ``if TYPE_CHECKING``. The imports that
    bind these names are executed.
    """
    value_by_name: dict[str, Any] = {}
    pending, seen = [annotation], set()
    while pending:
        type_part = pending.pop()
        # For ``Page[Item]``, this queues both the argument ``Item`` and the origin ``Page``.
        pending += [*get_args(type_part), *filter(None, [get_origin(type_part)])]
        if not isinstance(type_part, type):
            continue
        for cls in type_part.__mro__:
            module_globals = getattr(sys.modules.get(cls.__module__), "__dict__", {})
            is_skipped = cls in seen or cls.__module__.startswith("pydantic.")
            field_annotations = () if is_skipped else _raw_annotations(cls).values()
            seen.add(cls)
            for name in _words_in(field_annotations):
                if name not in module_globals and name not in value_by_name and not hasattr(builtins, name):
                    with suppress(ImportError):  # code that needs the name reports it as undefined
                        value_by_name |= _type_checking_binding(module_globals, name)
                # The name may be a class with fields of its own. A word that names nothing queues None, which is
                # skipped.
                pending.append(module_globals.get(name, value_by_name.get(name)))
            pending += field_annotations
    return value_by_name


def _words_in(annotations: Iterable[Any]) -> set[str]:
    """Return every word in the text of the annotations, which includes all the names that they need."""
    return set(
        re.findall(r"\w+", " ".join(str(annotation) for annotation in annotations if not isinstance(annotation, type)))
    )


def _type_checking_binding(namespace: dict[str, Any], name: str) -> dict[str, Any]:
    """Return ``{name: value}`` for a name that a module binds under ``if TYPE_CHECKING``, or else an empty dict.

    `namespace` is the module's globals. If the name is bound by an import, that import is executed.
    """
    source = "".join(linecache.getlines(namespace.get("__file__") or "", namespace))
    for statement in _type_checking_nodes(source):
        if binding := _defined_by(statement, name, namespace.get("__package__")):
            return binding
    return {}


@lru_cache(maxsize=16)
def _type_checking_nodes(source: str) -> list[ast.AST]:
    """Return all syntax nodes inside the ``if TYPE_CHECKING`` blocks of a module's source."""
    try:
        nodes = ast.walk(ast.parse(source))
    except SyntaxError:  # the file has changed since it was imported
        return []
    guards = [node for node in nodes if isinstance(node, ast.If) and ast.unparse(node.test).endswith("TYPE_CHECKING")]
    return [node for guard in guards for statement in guard.body for node in ast.walk(statement)]


def _defined_by(statement: ast.AST, name: str, package: str | None) -> dict[str, Any]:
    """Return ``{name: value}`` if a statement imports or assigns the name, or else an empty dict.

    An import is executed, relative to `package`. An assignment is not: its expression becomes a `ForwardRef`.
    """
    match statement:
        case ast.Import(names):
            for alias in names:
                if (alias.asname or alias.name.partition(".")[0]) == name:
                    module = import_module(alias.name)
                    # Without `as`, `import a.b` binds the top-level package.
                    return {name: module if alias.asname else sys.modules[name]}
        # `level` is the number of leading dots, and the module's name is None in ``from . import x``.
        case ast.ImportFrom(module_name, names, level):
            for alias in names:
                if (alias.asname or alias.name) == name:
                    absolute_name = resolve_name("." * level + (module_name or ""), package)
                    module = import_module(absolute_name)
                    # In ``from a import b``, b may be a submodule that is not imported yet.
                    is_member = hasattr(module, alias.name)
                    return {
                        name: getattr(module, alias.name)
                        if is_member
                        else import_module(f"{absolute_name}.{alias.name}")
                    }
        case ast.Assign([ast.Name(target)], value) | ast.AnnAssign(ast.Name(target), _, ast.expr() as value):
            if target == name:
                return {name: ForwardRef(ast.unparse(value))}
        case _:
            pass
    return {}


class _Deferred:
    """A proxy that creates its target on the first access to an attribute."""

    def __init__(self, make: Callable[[], Any]) -> None:
        self._make = cache(make)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._make(), name)


def deferred[T](make: Callable[[], T]) -> T:
    """Return a proxy that calls `make` on first use, for an object whose annotation cannot be resolved yet."""
    return cast(T, _Deferred(make))


def _can_be_in_a_type(value: Any) -> bool:
    """Return whether an annotation could refer to a value: a class, a function, a module or a typing construct."""
    return callable(value) or inspect.ismodule(value) or type(value).__module__ in ("types", "typing")
