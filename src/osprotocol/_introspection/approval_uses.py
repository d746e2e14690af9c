"""Guesses from the bytecode of a function what it does with the result of `ctx.wait_for_approval`.

An `Approval` is always true, so code must read its *verdict*: ``.approved``, ``.outcome`` or ``.require()``. Code that
does not would continue after a rejection. `_runtime/operations/requests/unread_rejections.py` asks three questions, and
then stops the run for an operator or only warns:

- `use_of_result`: is the result dropped, or only tested, as in ``if approval:``? If that is missed, the run may
  continue after a rejection.
- `is_dropped_by`: do helpers return the result to a caller that drops it? This decides only a warning.
- `reads_verdict_below`: is the verdict read after such a test? A wrong True gives a warning instead of a stop.

An `await` compiles to ``GET_AWAITABLE`` and a loop around ``SEND``, which jumps to its argument when the result is
there. The instruction at that place is the result's *consumer*: ``POP_TOP`` drops it, and ``STORE_FAST`` assigns it. An
*offset* is the position of an instruction in the bytecode.
"""

import dis
from collections.abc import Sequence
from enum import Enum, auto
from types import CodeType, FrameType

from osprotocol._introspection.bytecode import (
    codes_in,
    instructions_from,
    instructions_of,
    last_before,
    line_of,
    reachable_after,
)
from osprotocol._introspection.call_sites import CallSite

_VERDICTS = frozenset(("approved", "outcome", "require"))
_TESTS = ("TO_BOOL", "UNARY_NOT", "POP_JUMP")
"""The prefixes of the instructions that test whether a value is true."""
_INLINE_CODE = ("<listcomp>", "<setcomp>", "<dictcomp>", "<genexpr>", "<lambda>")
"""The names of code that has a frame of its own, although it reads like a part of the function around it."""


class Use(Enum):
    """What becomes of the result of an operation."""

    DROPPED = auto()
    """The `await` is a statement of its own."""
    ONLY_TESTED = auto()
    """It goes to an `if` or a `not`, directly or through a local variable that has no other use."""
    KEPT = auto()
    """Any other use, and any that cannot be told."""


def use_of_result(site: CallSite) -> Use:
    """Return what the calling function does with the result of a call; `KEPT` if it awaits the call only later."""
    # `offset` is that of the call, so `offset + 1` begins with the next instruction.
    _, code, offset = site
    following = instructions_from(code, offset + 1)
    if following[0].opname != "GET_AWAITABLE":
        return Use.KEPT
    send = next(instruction for instruction in following if instruction.opname == "SEND")
    consumer = _consumer_at(code, send.argval)
    if consumer.opname == "POP_TOP":
        return Use.DROPPED
    if consumer.opname.startswith(_TESTS):
        return Use.ONLY_TESTED
    is_stored_locally = consumer.opname in ("STORE_FAST", "STORE_FAST_LOAD_FAST")
    return Use.ONLY_TESTED if is_stored_locally and _is_only_tested(code, consumer) else Use.KEPT


def is_dropped_by(stack: Sequence[FrameType]) -> bool:
    """Return whether the frames that await an operation only return its result, up to an `await` that drops it.

    Args:
        stack: those frames, from the outermost.
    """
    for frame in reversed(stack):
        send = last_before(frame.f_code, frame.f_lasti, "SEND")
        consumer = "" if send is None else _consumer_at(frame.f_code, send.argval).opname
        if consumer != "RETURN_VALUE":
            return consumer == "POP_TOP"
    return False


def _consumer_at(code: CodeType, offset: int) -> dis.Instruction:
    """Return the instruction that takes the result of the `await` which ends at an offset."""
    consumer = next(instruction for instruction in instructions_from(code, offset) if instruction.opname != "END_SEND")
    # A jump follows the `await` in one arm of a conditional expression, for example. The consumer is at its target.
    return _consumer_at(code, consumer.argval) if consumer.opname == "JUMP_FORWARD" else consumer


def _is_only_tested(code: CodeType, store: dis.Instruction) -> bool:
    """Return whether the value that an instruction stores is only tested, until its variable gets another value."""
    # The search below ends a path at an instruction that is not in `offsets_keeping_value`: a new assignment.
    variable = _variables_of(store)[0]
    offsets_keeping_value = {
        instruction.offset
        for instruction in instructions_of(code)
        if not (instruction.opname == "STORE_FAST" and instruction.argval == variable)
    }
    # `store` is included, because ``STORE_FAST_LOAD_FAST`` may also load the variable.
    for instruction in (store, *reachable_after(code, store.offset, offsets_keeping_value)):
        loaded = _loaded_by(instruction)
        if variable in loaded[:-1]:  # the next instruction can test only the value that was loaded last
            return False
        if variable in loaded and not instructions_from(code, instruction.offset + 1)[0].opname.startswith(_TESTS):
            return False
    return True


def _loaded_by(instruction: dis.Instruction) -> Sequence[str]:
    """Return the local variables that an instruction loads. ``STORE_FAST_LOAD_FAST`` stores the first that it names."""
    if "LOAD_FAST" not in instruction.opname:
        return ()
    variables = _variables_of(instruction)
    return variables[1:] if instruction.opname.startswith("STORE_FAST") else variables


def _variables_of(instruction: dis.Instruction) -> Sequence[str]:
    """Return the variables that an instruction names. Since Python 3.13, that can be two."""
    return instruction.argval if isinstance(instruction.argval, tuple) else (instruction.argval,)


def reads_verdict_below(frame: FrameType) -> bool:
    """Return whether a frame's function has ``.approved``, ``.outcome`` or ``.require`` from its current line on.

    This goes by lines, and not by control flow. The attribute may be that of any object.
    """
    while frame.f_code.co_name in _INLINE_CODE and frame.f_back is not None:
        frame = frame.f_back
    instructions = (instruction for code in codes_in(frame.f_code) for instruction in instructions_of(code))
    return any((line_of(read) or 0) >= frame.f_lineno for read in filter(_names_verdict, instructions))


def _names_verdict(instruction: dis.Instruction) -> bool:
    """Return whether an instruction names a verdict, as an attribute or in a pattern."""
    if instruction.opname in ("LOAD_ATTR", "LOAD_METHOD"):
        return instruction.argval in _VERDICTS
    # The attributes of a pattern, as in `case Approval(approved=True)`.
    is_tuple = instruction.opname == "LOAD_CONST" and isinstance(instruction.argval, tuple)
    return is_tuple and not _VERDICTS.isdisjoint(instruction.argval)
