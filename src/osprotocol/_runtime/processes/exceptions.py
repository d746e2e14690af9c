"""Brings exceptions and the fields of log lines from a step process to its worker, even those that pickle rejects.

No constructor of an exception is called. A part that cannot be pickled arrives as a `Placeholder`.
"""

from __future__ import annotations

import copyreg
import importlib
import io
import pickle
import sys
from contextlib import suppress
from types import FunctionType
from typing import Any, NamedTuple

from osprotocol._definition.callables import is_member, layers_at
from osprotocol._runtime.failures import REMOTE_TRACEBACK, printed, summary_of, text_of, traceback_of
from osprotocol._runtime.processes.imports import MAIN, MAIN_ALIAS
from osprotocol._values.tagged.data import subclass_named
from osprotocol._values.tagged.exceptions import allocated, native_fields, refill, with_text

_PLAIN = (str, bytes, int, float, bool, type(None))
_LINKS = ("__cause__", "__context__", "__suppress_context__")
_TEXT = "__osp_text__"
"""The attribute in which an exception has its text if its class was made here, without its own `__str__`."""


class Placeholder:
    """Stands for an object that could not leave its process, and prints as that did."""

    def __init__(self, text: str, representation: str) -> None:
        self._text, self._representation = text, representation

    def __str__(self) -> str:
        return self._text

    def __repr__(self) -> str:
        return self._representation


def _placeholder(obj: object) -> tuple[Any, ...]:
    return Placeholder, (printed(str, obj), printed(repr, obj))


class _Pickler(pickle.Pickler):
    """With `is_plain`, only exceptions and built-in data are kept, which the worker can certainly unpickle."""

    def __init__(self, file: io.BytesIO, is_plain: bool) -> None:
        super().__init__(file, pickle.HIGHEST_PROTOCOL)
        self._is_plain = is_plain

    def reducer_override(self, obj: Any) -> Any:
        if any(obj is own for own in (Placeholder, _exception_class, _new_exception, _fill_exception)):
            return NotImplemented
        if isinstance(obj, BaseException):
            return self._reduce_exception(obj)
        if isinstance(obj, type) and issubclass(obj, BaseException):
            bases = tuple(base for base in obj.__bases__ if issubclass(base, BaseException))
            code = vars(obj).get("code")
            facts = obj.__module__, obj.__qualname__, bases, code if isinstance(code, str) else None
            return NotImplemented if obj.__module__ == "builtins" and is_member(obj) else (_exception_class, facts)
        if self._is_plain or isinstance(getattr(type(obj), "__del__", None), FunctionType):
            return _placeholder(obj)  # a copy would release what the original holds, such as a temporary file
        if isinstance(obj, type | FunctionType):
            return NotImplemented if _can_pickle(obj) else _placeholder(obj)
        try:
            reducer = copyreg.dispatch_table.get(type(obj))
            reduced = reducer(obj) if reducer else obj.__reduce_ex__(pickle.HIGHEST_PROTOCOL)
        except Exception:  # noqa: BLE001 - the user's code may raise anything
            return _placeholder(obj)
        return _placeholder(obj) if "<locals>" in type(obj).__qualname__ else reduced

    def _reduce_exception(self, error: BaseException) -> Any:
        cls, links = type(error), {name: getattr(error, name) for name in _LINKS}
        state = error.args, dict(vars(error)), native_fields(error), links, printed(str, error)
        if not self._is_plain and _reduces_itself(error):
            return *error.__reduce__()[:2], state, None, None, _fill_exception
        args = (error.message, list(error.exceptions)) if isinstance(error, BaseExceptionGroup) else error.args
        return _new_exception, (cls, tuple(one for one in args if one is not error)), state, None, None, _fill_exception


def _can_pickle(obj: object) -> bool:
    try:
        pickle.dumps(obj, pickle.HIGHEST_PROTOCOL)
    except Exception:  # noqa: BLE001 - the user's code may raise anything
        return False
    return True


def _reduces_itself(error: BaseException) -> bool:
    """Whether a compiled class, such as pydantic's `ValidationError`, has state that only its own method knows."""
    method = type(error).__reduce__
    return not isinstance(method, FunctionType) and getattr(method, "__objclass__", object).__module__ != "builtins"


def _exception_class(module: str, name: str, bases: tuple[type, ...], code: str | None) -> type:
    """The class of that name, or else a new one with the same name and bases."""
    module = MAIN if module == MAIN_ALIAS else module
    if module not in sys.modules:
        with suppress(ImportError):
            importlib.import_module(module)
    found = next(iter(layers_at(module, name)), None) or subclass_named(f"{module}.{name}", *bases)
    if isinstance(found, type) and issubclass(found, BaseException):
        return found
    members = {"__module__": module, "__qualname__": name, "__str__": _original_text}
    return type(name.rpartition(".")[2], bases, members | ({} if code is None else {"code": code}))


def _original_text(error: BaseException) -> str:
    return str(vars(error)[_TEXT]) if _TEXT in vars(error) else BaseException.__str__(error)


def _new_exception(cls: type[BaseException], args: tuple[Any, ...]) -> Any:
    error = allocated(cls, list(args))
    if error is None:  # a compiled class that only its library can create
        bases = (one for one in cls.__mro__ if one.__module__ == "builtins" and not issubclass(one, BaseExceptionGroup))
        base = next(bases)
        error = allocated(type(cls.__name__, (base,), {"__module__": cls.__module__}), list(args))
    return error


def _fill_exception(error: BaseException, state: tuple[Any, ...]) -> None:
    args, attributes, fields, links, text = state
    refill(error, args, attributes, fields)
    for name, value in links.items():
        BaseException.__setattr__(error, name, value)
    if type(error).__str__ is _original_text:
        vars(error)[_TEXT] = text
    elif printed(str, error) != text:  # its `__str__` needs a part that is missing here
        with suppress(TypeError):  # a built-in class prints its arguments, which are there
            object.__setattr__(error, "__class__", with_text(type(error), text))  # type: ignore[arg-type]


class _Unpickler(pickle.Unpickler):
    def find_class(self, module: str, name: str) -> Any:
        return super().find_class(MAIN if module == MAIN_ALIAS else module, name)


class Packed(NamedTuple):
    """A value in several forms, the most complete one first."""

    forms: tuple[bytes, ...]


def _forms(value: object, *otherwise: object) -> Packed:
    forms = []
    for one, is_plain in ((value, False), (value, True), *((other, True) for other in otherwise)):
        file = io.BytesIO()
        with suppress(Exception):  # pickling calls the user's code, and the last form cannot fail
            _Pickler(file, is_plain).dump(one)
            forms.append(file.getvalue())
    return Packed(tuple(forms))


def _unpack(packed: Packed) -> Any:
    for form in packed.forms[:-1]:
        with suppress(Exception):  # unpickling calls the user's code
            return _Unpickler(io.BytesIO(form)).load()
    return _Unpickler(io.BytesIO(packed.forms[-1])).load()


def pack_fields(fields: dict[str, Any]) -> dict[str, Any]:
    """The fields of a log line, for `unpack_fields`."""
    return {name: one if type(one) in _PLAIN else _forms(one, object()) for name, one in fields.items()}


def unpack_fields(fields: dict[str, Any]) -> dict[str, Any]:
    """What `pack_fields` was given, as far as it can be restored."""
    return {name: _unpack(one) if isinstance(one, Packed) else one for name, one in fields.items()}


class PackedError(NamedTuple):
    """An exception with its traceback."""

    error: Packed
    traceback: str | None


def pack_error(error: BaseException) -> PackedError:
    """An exception, for `unpack_error`."""
    bare = RuntimeError(summary_of(error))
    return PackedError(_forms(error, _new_exception(type(error), (text_of(error),)), bare), traceback_of(error))


def unpack_error(packed: PackedError) -> BaseException:
    """The exception with its class, attributes, causes and text. `traceback_of` gives its original traceback."""
    error: BaseException = _unpack(packed.error)
    vars(error)[REMOTE_TRACEBACK] = packed.traceback
    return error
