"""Tells which exceptions the `except` clauses of a `try` statement catch, without running the user's code.

Python evaluates a clause only when an exception arrives, and we have to know earlier. `clauses_in` takes each clause's
*test*, the expression after `except`, from the bytecode. To *resolve* a test is to look up its names and stored
attributes in a suspended frame. Where that is impossible, its *spelling* counts: the names that it contains.

- ``except ABORTED:`` and ``except (KeyError, errors.Timeout):`` are resolved, and catch what the names hold.
- ``except self.errors:`` with a property cannot be resolved. It catches a class only if it spells its name or a base's.
- ``except (*ERRORS, OSError):`` is *joined*. It is resolved if possible, and otherwise counts as catching everything.
- A bare `except`, an ``except*``, a test with a call, and a `finally` block always count as catching everything.

`cleanup.py` asks whether the code around a waiting branch would handle a cancel. That decides whether a branch that is
being stopped first gets the result of its running step, or gets the cancel at once. A replay must decide the same way,
so a change of the answers needs a switch that keeps the old ones for old journals, like `by_spelling` there.
"""

import dis
import inspect
from collections.abc import Iterable, Iterator, Sequence
from itertools import takewhile
from types import FrameType, MemberDescriptorType
from typing import Any, NamedTuple, TypeAlias

_PLAIN_TESTS = ("LOAD_", "BUILD_TUPLE")
"""The prefixes of the instructions that make up ``errors.Timeout`` and ``(KeyError, OSError)``."""
_JOINS = ("BUILD_LIST", "LIST_EXTEND", "LIST_APPEND", "CALL_INTRINSIC_1", "BINARY_OP")
"""The further instructions that make up ``(*ERRORS, OSError)`` and ``ERRORS + (OSError,)``."""

Test: TypeAlias = tuple[dis.Instruction, ...]
"""The instructions that compute the classes of one clause."""


class Clauses(NamedTuple):
    """The `except` clauses of a `try` statement, or its `finally` block.

    The methods take the frame in which to look up names. With None, only the spelling of a clause counts.

    Attributes:
        tests: the test of each clause that may be resolved.
        has_other: the handler counts as catching everything: it is a `finally` block, or has a bare clause, an
            ``except*`` or a test with a call.
    """

    tests: tuple[Test, ...]
    has_other: bool

    def catch(self, kind: type[BaseException], frame: FrameType | None) -> bool:
        """Return whether an exception of the class `kind` would enter the handler. Nothing is raised or caught."""
        return self.has_other or any(_catches(test, kind, frame) for test in self.tests)

    def count_as_finally(self, frame: FrameType | None) -> bool:
        """Return whether the handler may run after any exception.

        That is so with `has_other`, or if a joined test cannot be resolved.
        """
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
    """Return whether an instruction can be part of a test that `_resolve` understands."""
    if instruction.opname == "BINARY_OP":
        return instruction.argrepr == "+"
    return instruction.opname.startswith((*_PLAIN_TESTS, *_JOINS))


def _is_joined(test: Test) -> bool:
    return any(instruction.opname in _JOINS for instruction in test)


def _catches(test: Test, kind: type[BaseException], frame: FrameType | None) -> bool:
    """Return whether a clause catches the class `kind`, by its resolved classes or else by its spelling."""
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
    except AttributeError, LookupError:
        return None
    classes = list(_flattened(values))
    # Anything but a class, such as a property, leaves the test unresolved. `isinstance` could run the user's code.
    return classes if all(issubclass(type(caught), type) for caught in classes) else None


def _variables(load: dis.Instruction, frame: FrameType) -> list[object]:
    """Return the values that an instruction loads. Since Python 3.13, that can be two local variables."""
    if load.opname == "LOAD_GLOBAL":
        namespace = frame.f_globals if load.argval in frame.f_globals else frame.f_builtins
        return [namespace[load.argval]]
    if not load.opname.startswith(("LOAD_FAST", "LOAD_DEREF")):
        # `_resolve` catches this, and leaves the test unresolved.
        raise LookupError(load.opname)
    names = load.argval if isinstance(load.argval, tuple) else (load.argval,)
    return [frame.f_locals[name] for name in names]


def _plain_attribute(owner: object, name: str) -> object:
    """Return a stored attribute. For a property, return the descriptor itself, without calling it."""
    value = inspect.getattr_static(owner, name)
    # For an attribute in ``__slots__``, `getattr_static` returns the descriptor, whose `__get__` runs no user code.
    is_slot = type(value) is MemberDescriptorType and not issubclass(type(owner), type)
    return value.__get__(owner) if is_slot else value


def _flattened(values: Iterable[Any]) -> Iterator[object]:
    for value in values:
        if type(value) is tuple or type(value) is list:  # a subclass or a proxy could run code
            yield from _flattened(value)
        else:
            yield value
