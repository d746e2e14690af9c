"""The annotations and parameters of a function. Each annotation is resolved by itself, when it is needed.

So one that only a type checker can resolve does not affect the others.
"""

from __future__ import annotations

import ast
import inspect
import linecache
import sys
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import cache, partial
from importlib import import_module
from importlib.util import resolve_name
from types import FunctionType, SimpleNamespace
from typing import Any, ForwardRef, TypeVar, cast, get_type_hints

from osprotocol.errors import WorkflowDefinitionError

T = TypeVar("T")

if sys.version_info >= (3, 14):
    from annotationlib import Format, get_annotations

    _signature = partial(inspect.signature, annotation_format=Format.STRING)

    def _written(function: Any) -> dict[str, Any]:
        try:
            return get_annotations(function)
        except NameError:
            return get_annotations(function, format=Format.STRING)

else:
    _signature, _written = inspect.signature, inspect.get_annotations


def parameters_of(function: Callable[..., Any]) -> list[inspect.Parameter]:
    """The parameters of a function; none if it has no signature, as some of Python's own."""
    try:
        return list(_signature(function).parameters.values())
    except (TypeError, ValueError):
        return []


def code_of(function: Any) -> Any:
    """The function whose code a call executes, below decorators, partials, methods and callable objects."""
    while True:
        function = inspect.unwrap(function)
        if isinstance(function, partial):
            function = function.func
        elif inspect.ismethod(function):
            function = function.__func__
        elif not inspect.isroutine(function) and isinstance(vars_call := _call_of(function), FunctionType):
            function = vars_call
        else:
            return function


def _call_of(instance: Any) -> Any:
    is_mock = type(instance).__module__ == "unittest.mock"
    return None if isinstance(instance, type) or is_mock else inspect.getattr_static(type(instance), "__call__", None)


class Annotations:
    """The annotations of a function."""

    def __init__(self, function: Callable[..., Any]) -> None:
        function = code_of(function)
        is_function = isinstance(function, FunctionType)
        self._written: dict[str, Any] = _written(function) if is_function else {}
        self._globals: dict[str, Any] = function.__globals__ if is_function else {}
        self._locals: dict[str, Any] = {one.__name__: one for one in getattr(function, "__type_params__", ())}
        if isinstance(function, FunctionType) and "<locals>" in function.__code__.co_qualname:
            self._locals |= self._locals_around(function)

    def _locals_around(self, function: FunctionType) -> dict[str, Any]:
        """The local names that the annotations use, from the closure and from the functions that define this one."""
        text = " ".join(str(one) for one in self._written.values() if not isinstance(one, type))
        found: dict[str, Any] = {}
        for name, cell in zip(function.__code__.co_freevars, function.__closure__ or (), strict=True):
            with suppress(ValueError):  # not assigned yet
                found[name] = cell.cell_contents
        frame: Any = sys._getframe()
        while text and (frame := frame.f_back) is not None:
            if function.__code__.co_qualname.startswith(f"{frame.f_code.co_qualname}.<locals>."):
                found = {**frame.f_locals, **found}
        words = set("".join(one if one.isalnum() or one == "_" else " " for one in text).split())
        return {name: value for name, value in found.items() if name in words and _can_be_in_a_type(value)}

    def at_hand(self, *names: str) -> dict[str, Any]:
        """Those of the named annotations that resolve without an import. What has none is `Any`."""
        found = {}
        for name in names:
            with suppress(NameError, AttributeError, TypeError, SyntaxError):
                found[name] = self._evaluate(name)
        return found

    def resolve(self, name: str, what: str) -> Any:
        """One annotation, with whatever the module imports for it under ``if TYPE_CHECKING``.

        Raises:
            WorkflowDefinitionError: it names something that does not exist.
        """
        while True:
            try:
                return self._evaluate(name)
            except NameError as error:
                if error.name is None or error.name in self._locals or not self._import(error.name, what):
                    problem = f"its annotation names {error.name!r}, which is not defined; import it in the module"
                    raise WorkflowDefinitionError(what, problem) from None
            except (AttributeError, TypeError, SyntaxError) as error:
                raise WorkflowDefinitionError(
                    what, f"its annotation {self._written[name]!r} is invalid: {error}"
                ) from None

    def _evaluate(self, name: str) -> Any:
        holder: Any = SimpleNamespace(__annotations__={name: self._written.get(name, Any)})
        return get_type_hints(holder, self._globals, self._locals, include_extras=True)[name]

    def _import(self, name: str, what: str) -> bool:
        """Do what the module does for type checkers to define a name; False if it does not define it."""
        for statement in _for_type_checkers(self._globals):
            try:
                self._locals |= self._defined_by(statement, name)
            except ImportError as error:
                problem = f"its annotation names {name!r}, which cannot be imported: {error}"
                raise WorkflowDefinitionError(what, problem) from None
        return name in self._locals

    def _defined_by(self, statement: ast.AST, name: str) -> dict[str, Any]:
        match statement:
            case ast.Import(names):
                for one in names:
                    if (one.asname or one.name.partition(".")[0]) == name:
                        module = import_module(one.name)
                        return {name: module if one.asname else sys.modules[name]}
            case ast.ImportFrom(source, names, level):
                for one in names:
                    if (one.asname or one.name) == name:
                        path = resolve_name("." * level + (source or ""), self._globals.get("__package__"))
                        module = import_module(path)
                        is_member = hasattr(module, one.name)
                        return {name: getattr(module, one.name) if is_member else import_module(f"{path}.{one.name}")}
            case ast.Assign([ast.Name(target)], value) | ast.AnnAssign(ast.Name(target), _, ast.expr() as value):
                if target == name:
                    return {name: ForwardRef(ast.unparse(value))}
            case _:
                pass
        return {}


class _Deferred:
    def __init__(self, make: Callable[[], Any]) -> None:
        self._make = cache(make)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._make(), name)


def deferred(make: Callable[[], T]) -> T:
    """Stands for an object that needs an annotation which is not at hand. It is made when it is first used."""
    return cast(T, _Deferred(make))


def _can_be_in_a_type(value: Any) -> bool:
    return callable(value) or inspect.ismodule(value) or type(value).__module__ in ("types", "typing")


def _for_type_checkers(namespace: dict[str, Any]) -> Iterator[ast.AST]:
    """The statements under ``if TYPE_CHECKING`` in the module with these globals."""
    source = "".join(linecache.getlines(namespace.get("__file__") or "", namespace))
    with suppress(SyntaxError):  # the file has changed since it was imported
        for node in ast.walk(ast.parse(source)):
            if isinstance(node, ast.If) and ast.unparse(node.test).endswith("TYPE_CHECKING"):
                for statement in node.body:
                    yield from ast.walk(statement)
