"""Tells from a function's bytecode whether it can learn the verdict of an approval that one of its awaits yields.

`use_of_result` follows the awaited value along every route through the function: on the stack, through variables, and
into and out of tuples, lists and dicts. Whatever it does not understand, such as a call with the value, counts as
reading the verdict. So the answer "discarded" is certain, and the answer "read" is not.

README.md in this folder has a row for this guess, with what happens if it is wrong.
"""

import dis
from collections.abc import Iterator, Sequence
from functools import lru_cache
from types import CodeType, FrameType
from typing import NamedTuple

from osprotocol._introspection.bytecode import codes_in, last_before
from osprotocol._introspection.control_flow import Operation, operations_of

type Path = tuple[int | None, ...]
"""Where an approval is inside a value: its index at each level, or None for any item. Empty for the approval itself."""

_WHO_AND_WHEN = frozenset(("approved_by", "people", "run_id", "timestamp"))
"""The attributes of an approval that say nothing about its verdict."""
_LOGGERS = frozenset(("log", "print", "debug", "info", "warning", "error"))
_READERS_OF_ALL_VARIABLES = frozenset(("locals", "vars", "eval", "exec"))
_BLIND_CONSUMERS = frozenset(("POP_TOP", "POP_JUMP_IF_NONE", "POP_JUMP_IF_NOT_NONE", "IS_OP"))
_CONTINUING_IN_A_HANDLER = frozenset(("GET_ANEXT", "RAISE_VARARGS"))
"""After these, a value on the stack may live on in a handler, where it is not followed. So ends an ``async for``."""
_MAX_NESTING = 8


class _MayRead(Exception):
    """The code may learn the verdict."""


class _Held(NamedTuple):
    """A value with the approval in it, just before the operation with the number `at`.

    `place` is the name of its variable, or its depth below the top of the stack.
    """

    at: int
    place: str | int
    path: Path


def use_of_result(frame: FrameType, path: Path) -> frozenset[Path] | None:
    """Return where in its result a waiting function passes on the approval that is at `path` in what it awaits.

    The set is empty if the function discards the approval. None means that it may read the verdict, tests the approval
    itself, or assigns it to a plain ``_``.
    """
    send = last_before(frame.f_code, frame.f_lasti, "SEND")
    # An `await` is a loop around ``SEND``, which jumps to its argument with the result.
    is_awaiting = send is not None and frame.f_lasti < send.argval
    return _use_from(frame.f_code, send.offset, path) if send and is_awaiting else None


@lru_cache(maxsize=256)
def _use_from(code: CodeType, send_offset: int, path: Path) -> frozenset[Path] | None:
    operations = operations_of(code)
    sends = [at for at, operation in enumerate(operations) if operation.name == "SEND"]
    own = next(at for at in sends if operations[at].offset == send_offset)
    # The compiler copies a `finally` block for each way of entering it. Any of the copies may read the verdict.
    copies = (at for at in sends if _source_of_await(operations, at) == _source_of_await(operations, own))
    starts = [operations[at].following[-1] + 1 for at in copies]  # ``SEND`` jumps to ``END_SEND``
    if any(_is_plain_underscore(operations, at) for at in starts):
        return None
    try:
        return _Flow(code).returned_from({_Held(at, 0, path) for at in starts})
    except _MayRead:
        return None


def _source_of_await(operations: Sequence[Operation], send: int) -> tuple[dis.Positions, object]:
    """Identify an `await` in the source. The two of an ``async with`` differ in the argument of ``GET_AWAITABLE``."""
    return operations[send].span, operations[send - 3].argument


def _is_plain_underscore(operations: Sequence[Operation], at: int) -> bool:
    while operations[at].name == "JUMP_FORWARD":  # one arm of a conditional expression
        [at] = operations[at].following
    return operations[at].name.startswith("STORE") and operations[at].argument == "_"


class _Flow:
    """Follows a value through one function. The methods raise `_MayRead`, or yield where the value is next."""

    def __init__(self, code: CodeType) -> None:
        self._code = code
        self._operations = operations_of(code)
        self._returned: set[Path] = set()

    def returned_from(self, starts: set[_Held]) -> frozenset[Path]:
        pending, seen = list(starts), set(starts)
        while pending:
            held = pending.pop()
            if len(held.path) > _MAX_NESTING:
                raise _MayRead
            operation = self._operations[held.at]
            if isinstance(held.place, str):
                moves = self._of_variable(operation, held.place, held.path)
            else:
                moves = self._on_stack(held.at, held.place, held.path)
            pending += (new := set(moves) - seen)
            seen |= new
        return frozenset(self._returned)

    def _of_variable(self, operation: Operation, variable: str, path: Path) -> Iterator[_Held]:
        if operation.handler is not None:
            yield _Held(operation.handler, variable, path)
        if operation.name == "LOAD_GLOBAL" and operation.argument in _READERS_OF_ALL_VARIABLES:
            raise _MayRead
        # An inner function gets the cell of a variable by ``LOAD_FAST``, which does not read the value.
        is_in_cell = variable in (*self._code.co_cellvars, *self._code.co_freevars)
        if ("DEREF" if is_in_cell else "FAST") in operation.name and operation.argument == variable:
            if operation.name.startswith(("STORE", "DELETE")):
                return
            if operation.name not in ("LOAD_FAST", "LOAD_DEREF"):
                raise _MayRead
            yield from _after(operation, 0, path)
        yield from _after(operation, variable, path)

    def _on_stack(self, at: int, depth: int, path: Path) -> Iterator[_Held]:
        operation = self._operations[at]
        if operation.name in _CONTINUING_IN_A_HANDLER:
            raise _MayRead
        if operation.name == "SWAP":
            other = operation.argument - 1
            yield from _after(operation, {0: other, other: 0}.get(depth, depth), path)
        elif operation.name == "COPY":
            yield from _after(operation, depth + 1, path)
            if depth == operation.argument - 1:
                yield from _after(operation, 0, path)
        elif depth >= operation.pops:
            yield from _after(operation, depth + operation.stack_effect, path)
        elif operation.name not in _BLIND_CONSUMERS:
            yield from self._consumed(at, depth, path)

    def _consumed(self, at: int, depth: int, path: Path) -> Iterator[_Held]:
        operation = self._operations[at]
        match operation.name, depth:
            case "RETURN_VALUE", _:
                self._returned.add(path)
            case "STORE_FAST", _:
                yield from _after(operation, operation.argument, path)
            case "STORE_DEREF", _:
                self._check_inner_functions(operation.argument, path)
                yield from _after(operation, operation.argument, path)
            case "BUILD_TUPLE" | "BUILD_LIST", _:
                yield from _after(operation, 0, (operation.argument - 1 - depth, *path))
            case "BUILD_MAP", _ if depth % 2 == 0:  # a value, and not a key
                yield from _after(operation, 0, (None, *path))
            case "LIST_APPEND" | "MAP_ADD", 0:  # in a comprehension
                yield from _after(operation, operation.argument - 1, (None, *path))
            case _ if path:
                yield from self._taken_apart(at, depth, path[0], path[1:])
            case _:
                if not (self._is_blind_attribute(operation) or self._is_comparison_with_constant(at, depth)):
                    raise _MayRead

    def _taken_apart(self, at: int, depth: int, index: int | None, rest: Path) -> Iterator[_Held]:
        """Follow the item at `index` out of a container that the operation consumes."""
        operation = self._operations[at]
        match operation.name, depth:
            case "TO_BOOL", _:
                return
            case "CALL" | "CALL_KW", _:
                yield from self._passed_to_call(at, depth, (index, *rest))
            case "UNPACK_SEQUENCE", _:
                for place in range(operation.argument) if index is None else (index,):
                    yield from _after(operation, place, rest)
            case "UNPACK_EX", _:
                after, before = divmod(operation.argument, 256)
                places = range(before + 1 + after) if index is None or index >= before else (index,)
                for place in places:
                    yield from _after(operation, place, (None, *rest) if place == before else rest)
            case "GET_ITER", _:
                yield _Held(self._loop_after(at) + 1, 0, rest)
            case "BINARY_SUBSCR", 1:
                key = self._operations[at - 1]
                is_key_known = key.name == "LOAD_SMALL_INT" and not operation.is_jump_target
                if rest and not is_key_known:  # a slice would keep the level that an index removes
                    raise _MayRead
                if not is_key_known or index in (None, key.argument):
                    yield from _after(operation, 0, rest)
            case _:
                raise _MayRead

    def _loop_after(self, at: int) -> int:
        """Return the loop of the iterator that an operation makes. A generator expression suspends between the two."""
        at += 1
        while self._operations[at].name in ("RETURN_GENERATOR", "POP_TOP", "RESUME"):
            at += 1
        if self._operations[at].name != "FOR_ITER":
            raise _MayRead
        return at

    def _passed_to_call(self, at: int, depth: int, path: Path) -> Iterator[_Held]:
        """Follow a container into a generator expression, or through a built-in that leaves its items alone."""
        call = self._operations[at]
        place = call.argument - 1 - depth + (call.name == "CALL_KW")  # the keywords' names are on top
        match _callee_of(self._operations, call):
            case CodeType() as generator:
                _Flow(generator).returned_from({_Held(0, ".0", path)})
            case "len":
                return
            case "zip":
                yield from _after(call, 0, (None, place, *path[1:]))
            case "enumerate":
                yield from _after(call, 0, (None, 1, *path[1:]))
            case _:
                raise _MayRead

    def _check_inner_functions(self, variable: str, path: Path) -> None:
        if variable in self._code.co_freevars:  # an outer function has the variable
            raise _MayRead
        for inner in codes_in(self._code):
            if variable in inner.co_freevars and _Flow(inner).returned_from({_Held(0, variable, path)}):
                raise _MayRead

    def _is_comparison_with_constant(self, at: int, depth: int) -> bool:
        """Return whether the code is like ``approval == "rejected"``, which never holds."""
        operation, other = self._operations[at], self._operations[at - 1]
        is_other_constant = other.name in ("LOAD_CONST", "LOAD_COMMON_CONSTANT") and not operation.is_jump_target
        return operation.name == "COMPARE_OP" and depth == 1 and is_other_constant

    def _is_blind_attribute(self, operation: Operation) -> bool:
        """Return whether an operation reads an attribute of the approval from which the code cannot learn the verdict.

        People may write their verdict in `reason`, so that counts unless it only goes into a log line.
        """
        if operation.name != "LOAD_ATTR":
            return False
        is_logged_reason = operation.argument == "reason" and _is_in_log_call(self._operations, operation.span)
        return is_logged_reason or operation.argument in _WHO_AND_WHEN


def _after(operation: Operation, place: str | int, path: Path) -> Iterator[_Held]:
    return (_Held(at, place, path) for at in operation.following)


def _callee_of(operations: Sequence[Operation], call: Operation) -> str | CodeType | None:
    """Return the code of the generator expression that a call creates, or the name of the global that it calls."""
    if None in call.span:
        return None
    parts = [part for part in operations if part.offset < call.offset and _start_of(part.span) == _start_of(call.span)]
    for part in parts:
        if isinstance(part.argument, CodeType) and part.span == call.span:
            return part.argument
    # Any further part that begins there, such as an attribute, makes the callee something else.
    names = {
        part.argument if part.name == "LOAD_GLOBAL" else None for part in parts if _is_before_arguments(part, call)
    }
    return names.pop() if len(names) == 1 else None


def _is_before_arguments(part: Operation, call: Operation) -> bool:
    return _end_of(part.span) < _end_of(call.span)


def _is_in_log_call(operations: Sequence[Operation], span: dis.Positions) -> bool:
    """Return whether the source at `span` is part of a call such as ``ctx.log(...)`` or ``print(...)``."""
    if None in span:
        return False
    logger_starts = {_start_of(named.span) for named in operations if _names_logger(named)}
    calls = (call.span for call in operations if call.name.startswith("CALL") and None not in call.span)
    return any(_start_of(call) in logger_starts and _start_of(call) < _start_of(span) < _end_of(call) for call in calls)


def _names_logger(operation: Operation) -> bool:
    return operation.name in ("LOAD_ATTR", "LOAD_GLOBAL") and operation.argument in _LOGGERS


def _start_of(span: dis.Positions) -> tuple[int, int]:
    return span.lineno or 0, span.col_offset or 0


def _end_of(span: dis.Positions) -> tuple[int, int]:
    return span.end_lineno or 0, span.end_col_offset or 0
