"""Reads the instructions, names and constants of compiled code, in the same way on every supported Python.

An *offset* is the position of an instruction in the bytecode, as in a frame's ``f_lasti``.

This module makes no guesses itself. The other modules of the folder use it for theirs, which README.md lists.
"""

import dis
from collections.abc import Container, Iterator
from functools import lru_cache
from types import CodeType
from typing import Any

_NO_EFFECT = ("NOP", "EXTENDED_ARG", "NOT_TAKEN")
_JUMP_OPCODES = frozenset((*dis.hasjrel, *dis.hasjabs))
_UNCONDITIONAL_JUMPS = ("JUMP_FORWARD", "JUMP_BACKWARD", "JUMP_BACKWARD_NO_INTERRUPT")
_EXITS = ("RETURN_VALUE", "RETURN_CONST", "RAISE_VARARGS", "RERAISE")


def codes_in(code: CodeType) -> Iterator[CodeType]:
    """Yield a code object, and those of the functions, classes and comprehensions in it, at any depth."""
    yield code
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from codes_in(constant)


def first_name_in(code: CodeType) -> str | None:
    """Return the first global or attribute that some code uses; None if it uses none.

    For ``lambda: ctx.step(...)`` that is ``"step"`` if ``ctx`` is a closure variable, and ``"ctx"`` if it is a global.
    """
    return code.co_names[0] if code.co_names else None


def has_string(code: CodeType, text: str) -> bool:
    """Return whether a string is a constant of some code, of the code in it, or in one of their tuples and sets."""
    constants: list[object] = [code]
    # The list grows during the loop, so the loop reaches nested constants too.
    for constant in constants:
        if constant == text:
            return True
        if isinstance(constant, CodeType):
            constants += constant.co_consts
        elif isinstance(constant, tuple | frozenset):
            constants += constant
    return False


def raw_bytecode(code: CodeType) -> bytes:
    """Return the instructions of a function as bytes. They depend on the version of Python."""
    return code.co_code


@lru_cache(maxsize=256)
def instructions_of(code: CodeType) -> tuple[dis.Instruction, ...]:
    """Return the instructions of a function, without those that have no effect."""
    return tuple(instruction for instruction in dis.Bytecode(code) if instruction.opname not in _NO_EFFECT)


def instructions_from(code: CodeType, offset: int) -> list[dis.Instruction]:
    """Return the instruction at an offset, and those that stand after it."""
    return [instruction for instruction in instructions_of(code) if instruction.offset >= offset]


def last_before(code: CodeType, offset: int, opname: str) -> dis.Instruction | None:
    """Return the last instruction of a kind that stands at or before an offset; None if there is none."""
    earlier = (instruction for instruction in reversed(instructions_of(code)) if instruction.offset <= offset)
    return next((instruction for instruction in earlier if instruction.opname == opname), None)


def line_of(instruction: dis.Instruction) -> int | None:
    """Return the source line of an instruction; None if the compiler has added the instruction."""
    return instruction.positions.lineno if instruction.positions else None


def falls_through(instruction: dis.Instruction) -> bool:
    """Return whether the next instruction in the bytecode can be executed after this one."""
    return instruction.opname not in _UNCONDITIONAL_JUMPS and instruction.opname not in _EXITS


def exception_table_of(code: CodeType) -> list[Any]:
    """Return the rows of a function's exception table, each with the offsets `start`, `end` and `target`."""
    table: list[Any] = dis.Bytecode(code).exception_entries  # type: ignore[attr-defined]
    return table


def reachable_after(code: CodeType, offset: int, within: Container[int]) -> Iterator[dis.Instruction]:
    """Yield the instructions that can be executed after the one at an offset, if nothing raises.

    Args:
        code: the function's code.
        offset: the instruction after which the paths begin.
        within: the offsets that a path may visit. A path ends at any other offset.
    """
    # `pending` has the offsets at which paths begin. `instructions_from` rounds `offset + 1` up to the next
    # instruction.
    pending, visited = [offset + 1], set[int]()
    while pending:
        for instruction in instructions_from(code, pending.pop()):
            if instruction.offset in visited or instruction.offset not in within:
                break
            visited.add(instruction.offset)
            yield instruction
            if instruction.opcode in _JUMP_OPCODES:
                # The `argval` of a jump is the offset of its target.
                pending.append(instruction.argval)
            if not falls_through(instruction):
                break
