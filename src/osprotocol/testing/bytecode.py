"""Reads from a function's bytecode which global and closure variables it reads or changes.

`variables.py` uses this to find the state that a crash would lose, for `verify`. The result is a guess: it sees only
names that appear in the code, and not, for example, those passed to `getattr`.
"""

import dis
import itertools
from functools import lru_cache
from types import CodeType
from typing import Any, NamedTuple

from osprotocol._introspection.bytecode import codes_in
from osprotocol._values.inspection.annotations import underlying_function as _function_of

_MUTATING_METHODS = frozenset(
    ("append", "appendleft", "extend", "insert", "add", "update", "clear", "discard", "remove")
)
"""The methods that change a container. Calling one, as in ``seen.append(x)``, does not count as reading ``seen``."""
_LOADS = frozenset(("LOAD_GLOBAL", "LOAD_DEREF"))
_STORES = frozenset(("STORE_GLOBAL", "STORE_DEREF", "DELETE_GLOBAL", "DELETE_DEREF"))


class Use(NamedTuple):
    """One mention of a global or closure variable in code.

    Attributes:
        name: the name of the variable.
        is_global: False for a variable of a closure.
        place: the ``file:line`` at which the variable is read; None if this mention only changes it.
    """

    name: str
    is_global: bool
    place: str | None


@lru_cache(maxsize=4_096)
def imports_of(code: CodeType) -> tuple[str, ...]:
    """Return the names of the modules that code, or a function nested in it, imports when it runs."""
    instructions = (instruction for inner in codes_in(code) for instruction in dis.get_instructions(inner))
    return tuple(instruction.argval for instruction in instructions if instruction.opname == "IMPORT_NAME")


def uses_of(code: CodeType) -> tuple[tuple[Use, ...], frozenset[str]]:
    """Return the variables that code and its nested functions mention, and all their global and attribute names."""
    # The file is part of the cache key, because code objects of different files can be equal.
    return _read_uses(code, code.co_filename)


@lru_cache(maxsize=4_096)
def _read_uses(code: CodeType, file: str) -> tuple[tuple[Use, ...], frozenset[str]]:
    uses: list[Use] = []
    for inner in codes_in(code):
        instructions = list(dis.get_instructions(inner))
        # In `total += 1` and `seen[key] = True`, the load of the name begins at the same line and column as the store.
        # Such a load is part of a change, and does not count as a read.
        store_locations = {
            _start_of(instruction)
            for instruction in instructions
            if instruction.opname.startswith("STORE_") and "FAST" not in instruction.opname
        }
        for instruction, following in itertools.pairwise(instructions):
            if instruction.opname in _LOADS | _STORES:
                is_changing = following.opname in ("LOAD_ATTR", "LOAD_METHOD") and following.argval in _MUTATING_METHODS
                line, column = _start_of(instruction)
                is_read = instruction.opname in _LOADS and not is_changing and (line, column) not in store_locations
                place = f"{file}:{line}" if is_read else None
                uses.append(Use(instruction.argval, is_global="GLOBAL" in instruction.opname, place=place))
    return tuple(uses), frozenset(name for inner in codes_in(code) for name in inner.co_names)


def _start_of(instruction: dis.Instruction) -> tuple[int | None, int | None]:
    """Return the line and column at which the source of an instruction begins."""
    positions = instruction.positions
    return (None, None) if positions is None else (positions.lineno, positions.col_offset)


def code_of(function: Any) -> CodeType | None:
    """Return the code of a function, method or callable object, without its decorators; None if it has no code."""
    return getattr(_function_of(function), "__code__", None)


def names_in(method: Any) -> frozenset[str]:
    """Return the global and attribute names that a method or a property's getter mentions."""
    code = code_of(getattr(method, "fget", method))
    return frozenset() if code is None else uses_of(code)[1]
