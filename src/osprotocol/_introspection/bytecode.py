"""Follows the control flow of a function through its bytecode, in the same way on every supported Python."""

from __future__ import annotations

import dis
from collections.abc import Container, Iterator
from functools import lru_cache
from types import CodeType

_SKIPPED_OPCODES = ("NOP", "EXTENDED_ARG", "NOT_TAKEN")
_JUMPS = frozenset((*dis.hasjrel, *dis.hasjabs))
_ALWAYS_JUMPS = ("JUMP_FORWARD", "JUMP_BACKWARD", "JUMP_BACKWARD_NO_INTERRUPT")
_LEAVES = ("RETURN_VALUE", "RETURN_CONST", "RAISE_VARARGS", "RERAISE")


@lru_cache(maxsize=256)
def instructions_of(code: CodeType) -> tuple[dis.Instruction, ...]:
    """Return the instructions of a function, without those that have no effect."""
    return tuple(instruction for instruction in dis.Bytecode(code) if instruction.opname not in _SKIPPED_OPCODES)


def codes_in(code: CodeType) -> Iterator[CodeType]:
    """Yield a code object and all that are nested in it."""
    yield code
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from codes_in(constant)


def instructions_from(code: CodeType, offset: int) -> list[dis.Instruction]:
    """Return the instruction at an offset, and those that stand after it."""
    return [instruction for instruction in instructions_of(code) if instruction.offset >= offset]


def last_before(code: CodeType, offset: int, opname: str) -> dis.Instruction | None:
    """Return the last instruction of a kind that stands at or before an offset, if there is one."""
    earlier = (instruction for instruction in reversed(instructions_of(code)) if instruction.offset <= offset)
    return next((instruction for instruction in earlier if instruction.opname == opname), None)


def line_of(instruction: dis.Instruction) -> int | None:
    """Return the source line of an instruction; None if the compiler has added the instruction."""
    return instruction.positions.lineno if instruction.positions else None


def reachable_after(code: CodeType, offset: int, within: Container[int]) -> Iterator[dis.Instruction]:
    """Yield the instructions that can follow the one at an offset if nothing raises, and stay `within` some offsets."""
    pending, visited = [offset + 1], set[int]()
    while pending:
        for instruction in instructions_from(code, pending.pop()):
            if instruction.offset in visited or instruction.offset not in within:
                break
            visited.add(instruction.offset)
            yield instruction
            if instruction.opcode in _JUMPS:
                pending.append(instruction.argval)
            if instruction.opname in _ALWAYS_JUMPS or instruction.opname in _LEAVES:
                break
