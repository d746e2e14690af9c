"""Tells which exceptions the `except` clauses of a `try` statement catch, without running the user's code.

Python evaluates a clause only when an exception arrives, and we have to know earlier. So its names and plain attributes
are looked up in the suspended frame: ``except ABORTED:`` catches whatever that tuple holds. A clause that needs more,
such as a property, is judged by its spelling. If that is wrong, a stopped branch gets its step's result before its
cancel, or the other way around.

README.md in this folder has a row for each guess, with its safe default and what happens if it is wrong.
"""

from __future__ import annotations

import dis
import inspect
from collections.abc import Iterable, Iterator, Sequence
from itertools import takewhile
from types import FrameType, MemberDescriptorType
from typing import Any, NamedTuple, TypeAlias

_PLAIN_TESTS = ("LOAD_", "BUILD_TUPLE")
"""What ``errors.Timeout`` and ``(KeyError, OSError)`` are made of."""
_JOINS = ("BUILD_LIST", "LIST_EXTEND", "LIST_APPEND", "LIST_TO_TUPLE", "CALL_INTRINSIC_1", "BINARY_OP")
"""What else ``(*ERRORS, OSError)`` and ``ERRORS + (OSError,)`` are made of."""

Test: TypeAlias = tuple[dis.Instruction, ...]
"""The instructions that compute the classes of one clause."""


class Clauses(NamedTuple):
    """The `except` clauses of a `try` statement, or its `finally` block.

    The methods take the frame in which to look up names. With None, only the spelling of a clause counts.

    Attributes:
        tests: of the clauses that may be resolved.
        has_other: it is a `finally` block, or has another clause: a bare one, an ``except*`` or one with a call.
    """

    tests: tuple[Test, ...]
    has_other: bool

    def catch(self, kind: type[BaseException], frame: FrameType | None) -> bool:
        """Return whether an exception of a class would enter the handler."""
        return self.has_other or any(_catches(test, kind, frame) for test in self.tests)

    def count_as_finally(self, frame: FrameType | None) -> bool:
        """Return whether the handler runs after any exception, or may, for all that we can tell."""
        return self.has_other or any(_is_joined(test) and _resolve(test, frame) is None for test in self.tests)


def clauses_in(handler: Sequence[dis.Instruction]) -> Clauses:
    """Return the clauses of the handler that begins with these instructions.

    Each clause compiles to its test, ``CHECK_EXC_MATCH``, and a jump to the next clause for an exception that does not
    match. Anything else counts as `has_other`.
    """
    tests: list[Test] = []
    while True:
        test = tuple(takewhile(_may_be_resolved, handler))
        rest = handler[len(test) :]
        if rest[0].opname != "CHECK_EXC_MATCH":
            return Clauses(tuple(tests), has_other=True)
        tests.append(test)
        next_clause = next(instruction.argval for instruction in rest if instruction.opname.startswith("POP_JUMP"))
        handler = [instruction for instruction in handler if instruction.offset >= next_clause]
        if handler[0].opname == "RERAISE":  # no clause has matched
            return Clauses(tuple(tests), has_other=False)


def _may_be_resolved(instruction: dis.Instruction) -> bool:
    if instruction.opname == "BINARY_OP":
        return instruction.argrepr == "+"
    return instruction.opname.startswith((*_PLAIN_TESTS, *_JOINS))


def _is_joined(test: Test) -> bool:
    return any(instruction.opname in _JOINS for instruction in test)


def _catches(test: Test, kind: type[BaseException], frame: FrameType | None) -> bool:
    bases = kind.__mro__[:-1]  # without `object`
    classes = _resolve(test, frame)
    if classes is None:
        is_spelled = any(instruction.argval == base.__name__ for instruction in test for base in bases)
        return is_spelled or _is_joined(test)  # tuples that are joined may hold anything
    return any(caught is base for caught in classes for base in bases)


def _resolve(test: Test, frame: FrameType | None) -> list[object] | None:
    """Return the classes that a clause names; None if only running code could tell."""
    if frame is None:
        return None
    values: list[object] = []
    try:
        for instruction in test:  # whatever joins values is skipped, since all of them count anyway
            if instruction.opname == "LOAD_ATTR":
                values.append(_plain_attribute(values.pop(), instruction.argval))
            elif instruction.opname.startswith("LOAD_"):
                values += _variables(instruction, frame)
    except (AttributeError, LookupError):
        return None
    classes = list(_flattened(values))
    return classes if all(issubclass(type(caught), type) for caught in classes) else None


def _variables(load: dis.Instruction, frame: FrameType) -> list[object]:
    """Return the values that an instruction loads. Since Python 3.13, that can be two local variables."""
    if load.opname == "LOAD_GLOBAL":
        namespace = frame.f_globals if load.argval in frame.f_globals else frame.f_builtins
        return [namespace[load.argval]]
    if not load.opname.startswith(("LOAD_FAST", "LOAD_DEREF")):
        raise LookupError(load.opname)
    names = load.argval if isinstance(load.argval, tuple) else (load.argval,)
    return [frame.f_locals[name] for name in names]


def _plain_attribute(owner: object, name: str) -> object:
    """Return a stored attribute. For a property, return the descriptor, which no clause can catch."""
    value = inspect.getattr_static(owner, name)
    is_slot = type(value) is MemberDescriptorType and not issubclass(type(owner), type)
    return value.__get__(owner) if is_slot else value


def _flattened(values: Iterable[Any]) -> Iterator[object]:
    for value in values:
        if type(value) is tuple or type(value) is list:  # a subclass or a proxy could run code
            yield from _flattened(value)
        else:
            yield value
