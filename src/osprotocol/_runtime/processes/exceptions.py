"""Transfers exceptions and log fields between a step process and its worker, even those that pickle rejects.

The sender calls `pack_error` or `pack_fields`, and the receiver `unpack_error` or `unpack_fields`. Unpickling can fail,
and the sender cannot know that in advance. So each value is sent in several forms (`Packed`), and the receiver uses the
first that loads. A part that cannot be pickled arrives as a `Placeholder`.

Plain pickle rebuilds an exception by calling its constructor with its `args`, which fails for many classes, and it
drops the causes. So `_LenientPickler` writes other *reductions*, pickle's recipes for rebuilding an object. They make
the receiver call `_exception_class` to find the class, `_new_exception` to allocate the object without its constructor,
and `_fill_exception` to restore its state. Only a compiled class with its own ``__reduce__`` creates its object itself.
"""

import copyreg
import importlib
import io
import pickle
import sys
from contextlib import suppress
from types import FunctionType
from typing import Any, NamedTuple

from osprotocol._definition.callables import decorator_layers_at, is_reachable_by_name
from osprotocol._runtime.failures import REMOTE_TRACEBACK, format_safely, summary_of, text_of, traceback_of
from osprotocol._runtime.processes.imports import MAIN, MAIN_ALIAS
from osprotocol._values.tagged.class_names import subclass_named
from osprotocol._values.tagged.exceptions import (
    allocate_exception,
    native_fields,
    set_exception_state,
    subclass_with_message,
)

_PLAIN_TYPES = (str, bytes, int, float, bool, type(None))
"""The types of log fields that are sent as they are, because pickling them cannot fail."""
_CHAIN_ATTRIBUTES = ("__cause__", "__context__", "__suppress_context__")
_TEXT = "__osp_text__"
"""The attribute with the original text of an exception whose class was recreated here, without its own `__str__`."""


class Placeholder:
    """Stands in for an object that could not be transferred, and has the same `str` and `repr`."""

    def __init__(self, text: str, representation: str) -> None:
        self._text, self._representation = text, representation

    def __str__(self) -> str:
        return self._text

    def __repr__(self) -> str:
        return self._representation


def _placeholder(obj: object) -> tuple[Any, ...]:
    """Return the pickle reduction that replaces an object with a `Placeholder`."""
    return Placeholder, (format_safely(str, obj), format_safely(repr, obj))


class _LenientPickler(pickle.Pickler):
    """A pickler that keeps exceptions intact, and replaces what it cannot pickle with placeholders.

    With `is_plain`, it keeps only exceptions and built-in data, so that unpickling needs none of the user's other
    classes.
    """

    def __init__(self, file: io.BytesIO, is_plain: bool) -> None:
        super().__init__(file, pickle.HIGHEST_PROTOCOL)
        self._is_plain = is_plain

    def reducer_override(self, obj: Any) -> Any:
        """Return the *reduction* of an object, which says how to rebuild it; `NotImplemented` to pickle it as usual.

        `pickle.Pickler` calls this hook for each object that is not plain data.
        """
        # These rebuild the other objects, so they must be pickled in the standard way.
        if any(obj is rebuilder for rebuilder in (Placeholder, _exception_class, _new_exception, _fill_exception)):
            return NotImplemented
        if isinstance(obj, BaseException):
            return self._reduce_exception(obj)
        if isinstance(obj, type) and issubclass(obj, BaseException):
            return _reduce_exception_class(obj)
        if self._is_plain or isinstance(getattr(type(obj), "__del__", None), FunctionType):
            # An object with a finalizer is never copied, because the copy would release what the original holds, such
            # as a temporary file.
            return _placeholder(obj)
        if isinstance(obj, type | FunctionType):
            return NotImplemented if _can_pickle(obj) else _placeholder(obj)
        try:
            reducer = copyreg.dispatch_table.get(type(obj))
            reduced = reducer(obj) if reducer else obj.__reduce_ex__(pickle.HIGHEST_PROTOCOL)
        except Exception:  # noqa: BLE001 - the user's code may raise anything
            return _placeholder(obj)
        # The receiver could not import a class that was defined inside a function.
        return _placeholder(obj) if "<locals>" in type(obj).__qualname__ else reduced

    def _reduce_exception(self, error: BaseException) -> Any:
        """Return the pickle reduction of an exception, which creates the object and then calls `_fill_exception`.

        The attributes and causes are restored in that second stage, so they may refer back to the exception.
        """
        links = {name: getattr(error, name) for name in _CHAIN_ATTRIBUTES}
        # `native_fields` has what built-in classes keep outside `vars`. `_fill_exception` unpacks this tuple.
        state = error.args, dict(vars(error)), native_fields(error), links, format_safely(str, error)
        if not self._is_plain and _reduces_itself(error):
            reduction: Any = error.__reduce__()
            create, arguments, *_ = reduction
        else:
            args = (error.message, list(error.exceptions)) if isinstance(error, BaseExceptionGroup) else error.args
            create = _new_exception
            arguments = type(error), tuple(argument for argument in args if argument is not error)
        # These two fields of pickle's six-field reduction are only for containers.
        list_items = dict_items = None
        return create, arguments, state, list_items, dict_items, _fill_exception


def _reduce_exception_class(cls: type[BaseException]) -> Any:
    """Return the pickle reduction of an exception class, which `_exception_class` finds or else creates."""
    if cls.__module__ == "builtins" and is_reachable_by_name(cls):
        return NotImplemented
    bases = tuple(base for base in cls.__bases__ if issubclass(base, BaseException))
    # This library's errors are recognized by their `code`, so a recreated class needs it too.
    code = vars(cls).get("code")
    return _exception_class, (cls.__module__, cls.__qualname__, bases, code if isinstance(code, str) else None)


def _can_pickle(obj: object) -> bool:
    try:
        pickle.dumps(obj, pickle.HIGHEST_PROTOCOL)
    except Exception:  # noqa: BLE001 - the user's code may raise anything
        return False
    return True


def _reduces_itself(error: BaseException) -> bool:
    """Return whether an exception's class is compiled and has its own ``__reduce__``.

    Only that method knows the state of such an exception. An example is pydantic's `ValidationError`.
    """
    method = type(error).__reduce__
    return not isinstance(method, FunctionType) and getattr(method, "__objclass__", object).__module__ != "builtins"


def _exception_class(module: str, name: str, bases: tuple[type, ...], code: str | None) -> type:
    """Return the exception class with this name, or else create one with the same name, bases and `code`."""
    module = MAIN if module == MAIN_ALIAS else module
    if module not in sys.modules:
        with suppress(ImportError):
            importlib.import_module(module)
    # Look in the module, and then among the subclasses of the bases, as for a class defined inside a function.
    existing = next(iter(decorator_layers_at(module, name)), None) or subclass_named(f"{module}.{name}", *bases)
    if isinstance(existing, type) and issubclass(existing, BaseException):
        return existing
    members = {"__module__": module, "__qualname__": name, "__str__": _original_text}
    return type(name.rpartition(".")[2], bases, members | ({} if code is None else {"code": code}))


def _original_text(error: BaseException) -> str:
    """Return the text that an exception had in the other process. This is the `__str__` of recreated classes."""
    return str(vars(error)[_TEXT]) if _TEXT in vars(error) else BaseException.__str__(error)


def _new_exception(cls: type[BaseException], args: tuple[Any, ...]) -> Any:
    """Create an exception without calling its constructor. If its class forbids that, use one of the same name."""
    error = allocate_exception(cls, list(args))
    if error is None:  # a compiled class that only its library can create
        builtin_bases = (
            ancestor
            for ancestor in cls.__mro__
            if ancestor.__module__ == "builtins" and not issubclass(ancestor, BaseExceptionGroup)
        )
        base = next(builtin_bases)
        error = allocate_exception(type(cls.__name__, (base,), {"__module__": cls.__module__}), list(args))
    return error


def _fill_exception(error: BaseException, state: tuple[Any, ...]) -> None:
    """Restore the state that `_reduce_exception` has saved, and make the exception print its original text."""
    args, attributes, fields, links, text = state
    set_exception_state(error, args, attributes, fields)
    for name, value in links.items():
        BaseException.__setattr__(error, name, value)
    if type(error).__str__ is _original_text:
        vars(error)[_TEXT] = text
    elif format_safely(str, error) != text:  # its `__str__` needs a part that is missing here
        with suppress(TypeError):  # a built-in class prints its arguments, which are there
            object.__setattr__(error, "__class__", subclass_with_message(type(error), text))  # type: ignore[arg-type]


class _MainAliasUnpickler(pickle.Unpickler):
    """An unpickler that maps the step process's name for the main script back to ``__main__``."""

    def find_class(self, module: str, name: str) -> Any:
        return super().find_class(MAIN if module == MAIN_ALIAS else module, name)


class Packed(NamedTuple):
    """Several pickles of one value, from the most complete to the most certain to load."""

    forms: tuple[bytes, ...]


def _pack(value: object, *fallbacks: object) -> Packed:
    """Pickle a value in full, then with only plain data, and then each fallback. Forms that fail are left out."""
    forms = []
    for candidate, is_plain in ((value, False), (value, True), *((fallback, True) for fallback in fallbacks)):
        file = io.BytesIO()
        with suppress(Exception):  # pickling calls the user's code, and the last form cannot fail
            _LenientPickler(file, is_plain).dump(candidate)
            forms.append(file.getvalue())
    return Packed(tuple(forms))


def _unpack(packed: Packed) -> Any:
    """Return the value of the first form that can be unpickled."""
    for form in packed.forms[:-1]:
        with suppress(Exception):  # unpickling calls the user's code
            return _MainAliasUnpickler(io.BytesIO(form)).load()
    return _MainAliasUnpickler(io.BytesIO(packed.forms[-1])).load()


def pack_fields(fields: dict[str, Any]) -> dict[str, Any]:
    """Return the fields of a log line in a form that can always be pickled, for `unpack_fields`."""
    # The fallback `object()` is not plain data, so it always arrives as a placeholder.
    return {name: field if type(field) in _PLAIN_TYPES else _pack(field, object()) for name, field in fields.items()}


def unpack_fields(fields: dict[str, Any]) -> dict[str, Any]:
    """Restore the fields that `pack_fields` has packed, with placeholders for what could not be transferred."""
    return {name: _unpack(field) if isinstance(field, Packed) else field for name, field in fields.items()}


class PackedError(NamedTuple):
    """A packed exception, with the formatted traceback of the user's frames if it has any."""

    error: Packed
    traceback: str | None


def pack_error(error: BaseException) -> PackedError:
    """Pack an exception for `unpack_error`.

    The fallbacks are an exception of the same class with only the text, and then a `RuntimeError` with a summary.
    """
    last_resort = RuntimeError(summary_of(error))
    return PackedError(_pack(error, _new_exception(type(error), (text_of(error),)), last_resort), traceback_of(error))


def unpack_error(packed: PackedError) -> BaseException:
    """Restore an exception with its class, attributes, causes and text, and its traceback for `traceback_of`."""
    error: BaseException = _unpack(packed.error)
    vars(error)[REMOTE_TRACEBACK] = packed.traceback
    return error
