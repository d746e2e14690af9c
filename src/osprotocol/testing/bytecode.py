"""Which names the code of a function reads and changes."""

from __future__ import annotations

import dis
import itertools
from functools import lru_cache
from types import CodeType
from typing import Any, NamedTuple

from osprotocol._introspection.bytecode import codes_in
from osprotocol._values.inspection.annotations import underlying_function as _function_of

_CHANGING = frozenset(("append", "appendleft", "extend", "insert", "add", "update", "clear", "discard", "remove"))
_LOADS = frozenset(("LOAD_GLOBAL", "LOAD_DEREF"))
_STORES = frozenset(("STORE_GLOBAL", "STORE_DEREF", "DELETE_GLOBAL", "DELETE_DEREF"))


class Use(NamedTuple):
    """A name in code. `place` is where it is read; None if it is only changed."""

    name: str
    is_global: bool
    place: str | None


@lru_cache(maxsize=4_096)
def imports_of(code: CodeType) -> tuple[str, ...]:
    """The modules that code imports when it runs."""
    instructions = (one for inner in codes_in(code) for one in dis.get_instructions(inner))
    return tuple(one.argval for one in instructions if one.opname == "IMPORT_NAME")


def uses_of(code: CodeType) -> tuple[tuple[Use, ...], frozenset[str]]:
    """The variables that code and the functions in it mention, and all of its names."""
    return _read_uses(code, code.co_filename)  # code objects of different files can be equal


@lru_cache(maxsize=4_096)
def _read_uses(code: CodeType, file: str) -> tuple[tuple[Use, ...], frozenset[str]]:
    uses: list[Use] = []
    for inner in codes_in(code):
        found = list(dis.get_instructions(inner))
        # `total += 1` and `seen[key] = True` begin where they store.
        targets = {_start_of(one) for one in found if one.opname.startswith("STORE_") and "FAST" not in one.opname}
        for one, following in itertools.pairwise(found):
            if one.opname in _LOADS | _STORES:
                is_changing = following.opname in ("LOAD_ATTR", "LOAD_METHOD") and following.argval in _CHANGING
                is_read = one.opname in _LOADS and not is_changing and _start_of(one) not in targets
                uses.append(Use(one.argval, "GLOBAL" in one.opname, f"{file}:{_start_of(one)[0]}" if is_read else None))
    return tuple(uses), frozenset(name for inner in codes_in(code) for name in inner.co_names)


def _start_of(instruction: dis.Instruction) -> tuple[int | None, int | None]:
    at = instruction.positions
    return (None, None) if at is None else (at.lineno, at.col_offset)


def code_of(function: Any) -> CodeType | None:
    """The code of a function, method or callable object, below its decorators."""
    return getattr(_function_of(function), "__code__", None)


def names_in(method: Any) -> frozenset[str]:
    """The names that a method or property mentions."""
    code = code_of(getattr(method, "fget", method))
    return frozenset() if code is None else uses_of(code)[1]
