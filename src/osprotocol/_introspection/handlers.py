"""Finds the exception handlers of a function in its bytecode: `finally` blocks, `except` clauses and `with` exits.

`cleanup.py` builds its guesses on two functions. `unwinding_at` says what an exception passes on its way out from one
instruction, and `handlers_in` says which lines are inside each handler, and which lead to it.

An *offset* is the position of an instruction. The *exception table* of a function maps ranges of offsets to the
*target* to which an exception jumps. A handler in the source begins with ``PUSH_EXC_INFO``. The compiler protects its
body with a second handler, the *protector*, which only restores the previous exception and raises again.

Following the table from target to target thus tells where an instruction is. In ``try: await a()`` with ``finally:
await b()``, an exception from ``a()`` jumps to the handler's first instruction, and from there to the protector: that
line is *guarded*. An exception from ``b()`` jumps straight to the protector: that line is *inside* the handler.

README.md in this folder lists the guesses that rely on these handlers, and what happens if they are wrong.
"""

import dis
from collections.abc import Iterator, Sequence
from functools import lru_cache
from types import CodeType
from typing import NamedTuple

from osprotocol._introspection.bytecode import exception_table_of, instructions_from, instructions_of, line_of
from osprotocol._introspection.except_clauses import Clauses, clauses_in

_OPERATIONS = ("step", "run", "gather", "map", "first", "sleep", "log")
"""Methods of `ctx`. They fail during unwinding, so a `finally` block that begins with one does nothing else."""


class Unwinding(NamedTuple):
    """What an exception passes on its way out of one frame, if no `except` clause catches it.

    Attributes:
        managers: how many context managers are exited.
        async_managers: how many of them are exited with an await.
        ctx_variables: the names of the variables whose operation begins a handler: ``ctx`` in ``await ctx.step(...)``.
        with_operation: the handlers that begin with such an operation.
        without_operation: the other handlers.
    """

    managers: int
    async_managers: int
    ctx_variables: tuple[str, ...]
    with_operation: tuple[Clauses, ...]
    without_operation: tuple[Clauses, ...]


class Handler(NamedTuple):
    """A `finally` block, or all `except` clauses of a statement.

    Attributes:
        offset: the offset of its first instruction.
        clauses: which exceptions it catches; see `except_clauses.py`.
        is_finally: it may run after any exception, as a `finally` block or a bare `except` does. No names are resolved
            for this.
        offsets: the offsets of the instructions inside it.
        lines: the line numbers of those instructions; None for one that the compiler has added.
        awaits: the line numbers inside it that await or yield.
        guarded: the line numbers from which an exception leads to it.
    """

    offset: int
    clauses: Clauses
    is_finally: bool
    offsets: set[int]
    lines: set[int | None]
    awaits: set[int | None]
    guarded: set[int | None]


class _Jump(NamedTuple):
    """The way of an exception from the instruction at the offset `source` to the handler at `target`."""

    source: int
    target: int


@lru_cache(maxsize=1_024)
def unwinding_at(code: CodeType, offset: int) -> Unwinding:
    """Return the handlers that an exception passes if the instruction at an offset raises it."""
    table = exception_table_of(code)
    managers = async_managers = 0
    ctx_variables: list[str] = []
    with_operation: list[Clauses] = []
    without_operation: list[Clauses] = []
    visited = set[int]()
    while offset not in visited:
        entry = next((row for row in table if row.start <= offset < row.end), None)
        if entry is None:  # the exception leaves the frame
            break
        visited.add(offset)
        first, *handler = instructions_from(code, entry.target)
        if first.opname != "PUSH_EXC_INFO":  # a handler that the compiler added, which re-raises
            offset = first.offset
            continue
        offset = handler[0].offset  # continue as if the handler raised in turn
        # This is the exit of a `with` block, and of an `async with` block if an await follows.
        if handler[0].opname == "WITH_EXCEPT_START":
            managers += 1
            async_managers += handler[1].opname == "GET_AWAITABLE"
        elif _begins_with_operation(handler):
            # The bytecode cannot show that the variable holds a context, so the caller checks that by its name.
            ctx_variables.append(handler[0].argval)
            with_operation.append(clauses_in(handler))
        else:
            without_operation.append(clauses_in(handler))
    return Unwinding(managers, async_managers, tuple(ctx_variables), tuple(with_operation), tuple(without_operation))


def _begins_with_operation(handler: Sequence[dis.Instruction]) -> bool:
    """Return whether a handler first loads a variable, and then an attribute that has the name of an operation."""
    loads_variable = handler[0].opname.startswith(("LOAD_FAST", "LOAD_DEREF"))
    return loads_variable and handler[1].argval in _OPERATIONS


def finally_blocks(code: CodeType) -> list[Handler]:
    """Return the handlers of a function that run after any exception."""
    return [handler for handler in handlers_in(code) if handler.is_finally]


@lru_cache(maxsize=1_024)
def handlers_in(code: CodeType) -> list[Handler]:
    """Return the `finally` blocks of a function, and the `except` clauses of each `try` statement."""
    instructions = instructions_of(code)
    target_by_offset = {offset: row.target for row in exception_table_of(code) for offset in range(row.start, row.end)}
    # The protector of a handler is the target of the handler's own first instruction.
    handler_by_protector = {target_by_offset[handler.offset]: handler for handler in _empty_handlers(instructions)}
    # An exception from the `try` block jumps to the handler's first instruction, and from there to the protector. An
    # exception from the handler's body reaches the protector from elsewhere.
    for instruction in instructions:
        line = line_of(instruction)
        for jump in _jumps_of_exception(instruction.offset, target_by_offset):
            handler = handler_by_protector.get(jump.target)
            if handler is None:
                continue
            if jump.source == handler.offset:  # the exception has only just entered it
                handler.guarded.add(line)
                continue
            handler.offsets.add(instruction.offset)
            handler.lines.add(line)
            # An `await` suspends with this instruction.
            if instruction.opname == "YIELD_VALUE":
                handler.awaits.add(line)
    return list(handler_by_protector.values())


def _jumps_of_exception(offset: int, target_by_offset: dict[int, int]) -> Iterator[_Jump]:
    """Yield the jumps from an instruction through the exception table, if every handler raised at once."""
    visited = set[int]()
    while offset in target_by_offset and offset not in visited:
        visited.add(offset)
        yield _Jump(offset, target_by_offset[offset])
        offset = target_by_offset[offset]


def _empty_handlers(instructions: Sequence[dis.Instruction]) -> Iterator[Handler]:
    """Yield the handlers that are not the exits of `with` blocks, with empty sets for `handlers_in` to fill."""
    for body_index, first in enumerate(instructions, 1):
        if first.opname == "PUSH_EXC_INFO" and instructions[body_index].opname != "WITH_EXCEPT_START":
            clauses = clauses_in(instructions[body_index:])
            # None: there is no frame in which to look up names.
            is_finally = clauses.count_as_finally(None)
            yield Handler(first.offset, clauses, is_finally, offsets=set(), lines=set(), awaits=set(), guarded=set())
