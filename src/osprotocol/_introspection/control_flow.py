"""A function's bytecode as a graph of simple operations, through which `approval_uses.py` follows a value."""

import dis
from bisect import bisect_left
from collections.abc import Iterator
from functools import lru_cache
from types import CodeType
from typing import Any, NamedTuple

from osprotocol._introspection.bytecode import exception_table_of, falls_through, instructions_of

_ONLY_PUSHING = ("LOAD_", "PUSH_NULL", "JUMP_", "RESUME", "FOR_ITER", "GET_LEN", "MATCH_SEQUENCE")
_LOADING_FROM_AN_OBJECT = ("LOAD_ATTR", "LOAD_SUPER_ATTR", "LOAD_SPECIAL", "LOAD_FROM_")
_ONLY_POPPING = ("STORE_", "POP_", "END_FOR", "LIST_APPEND", "MAP_ADD")
_LOAD, _STORE = ("LOAD_FAST", 1), ("STORE_FAST", -1)
_PARTS_BY_OPNAME = {
    "LOAD_FAST_BORROW": (_LOAD,),
    "LOAD_FAST_CHECK": (_LOAD,),
    "LOAD_FAST_LOAD_FAST": (_LOAD, _LOAD),
    "LOAD_FAST_BORROW_LOAD_FAST_BORROW": (_LOAD, _LOAD),
    "STORE_FAST_LOAD_FAST": (_STORE, _LOAD),
    "STORE_FAST_STORE_FAST": (_STORE, _STORE),
}
"""The instructions that the compiler has specialized or fused, as plain ones with their effect on the stack."""


class Operation(NamedTuple):
    """An instruction, or one half of a fused one. Operations refer to each other by their index in the function.

    Attributes:
        following: the operations that can come next if this one does not raise.
        handler: the operation that comes next if it does; None if the exception leaves the function.
        span: its place in the source.
    """

    name: str
    argument: Any
    stack_effect: int
    offset: int
    following: tuple[int, ...]
    handler: int | None
    is_jump_target: bool
    span: dis.Positions

    @property
    def pops(self) -> int:
        """How many values the operation takes from the stack. For a rare one, the number may be too high."""
        if self.name.startswith(_ONLY_PUSHING) and not self.name.startswith(_LOADING_FROM_AN_OBJECT):
            return 0
        if self.name.startswith("BUILD_"):
            return 1 - self.stack_effect
        return -self.stack_effect if self.name.startswith(_ONLY_POPPING) else max(1, 1 - self.stack_effect)


@lru_cache(maxsize=256)
def operations_of(code: CodeType) -> tuple[Operation, ...]:
    """Return the operations of a function, in the order of its bytecode."""
    parts = [(instruction, *part) for instruction in instructions_of(code) for part in _parts_of(instruction)]
    offsets = [instruction.offset for instruction, *_ in parts]
    handler_by_index = {
        index: bisect_left(offsets, row.target)
        for row in exception_table_of(code)
        for index in range(bisect_left(offsets, row.start), bisect_left(offsets, row.end))
    }
    target_by_index = {
        index: bisect_left(offsets, instruction.argval)
        for index, (instruction, *_) in enumerate(parts)
        if instruction.opcode in dis.hasjump
    }
    targets = set(target_by_index.values())
    operations = []
    for index, (instruction, name, argument, stack_effect) in enumerate(parts):
        following = [index + 1] if falls_through(instruction) else []
        if index in target_by_index:
            following.append(target_by_index[index])
        operation = Operation(
            name=name,
            argument=argument,
            stack_effect=stack_effect,
            offset=instruction.offset,
            following=tuple(following),
            handler=handler_by_index.get(index),
            is_jump_target=index in targets,
            span=instruction.positions or dis.Positions(),
        )
        operations.append(operation)
    return tuple(operations)


def _parts_of(instruction: dis.Instruction) -> Iterator[tuple[str, Any, int]]:
    """Yield the name, argument and stack effect of each operation of an instruction."""
    if parts := _PARTS_BY_OPNAME.get(instruction.opname):
        variables = instruction.argval if len(parts) > 1 else (instruction.argval,)
        yield from ((name, variable, effect) for (name, effect), variable in zip(parts, variables, strict=True))
        return
    name = "BINARY_SUBSCR" if (instruction.opname, instruction.argrepr) == ("BINARY_OP", "[]") else instruction.opname
    yield name, instruction.argval, dis.stack_effect(instruction.opcode, instruction.arg)
