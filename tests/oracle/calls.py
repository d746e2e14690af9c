"""Writes the steps of a program, and notes for each what an engine may say about it."""

import itertools
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, TypeVar

from hypothesis import strategies as st

from tests.oracle.callables import FORMS, FUNCTION, Form
from tests.oracle.cases import Program
from tests.oracle.values import Kind, Storage, kinds

T = TypeVar("T")
NOTHING = Kind("None", ("None",))
_ANY, _REUSABLE, _KEPT = kinds(), kinds(iterators=False), kinds(Storage.KEPT)
_STORABLE = kinds(Storage.REJECTED_TYPE)


@dataclass(frozen=True)
class Scope:
    """What the code may do at a place.

    Attributes:
        variables: those that it can read, each as a kind with its name as the only variant.
        counters: the variables of the loops around it.
        may_wait: it may wait for messages and people.
        may_fail: the outage may make a step fail here, and nothing catches that.
        is_behind: it may come after a failure that a retry repeats.
        is_shifted: in the retry, it may stand at another position.
    """

    depth: int = 0
    variables: list[Kind] = field(default_factory=list)
    counters: tuple[str, ...] = ()
    may_wait: bool = True
    may_fail: bool = False
    is_behind: bool = False
    is_shifted: bool = False

    def inner(self, **changes: Any) -> Scope:
        """The scope of a block inside this one."""
        return replace(self, depth=self.depth + 1, variables=list(self.variables), **changes)


@dataclass(frozen=True)
class Step:
    """A step that is defined.

    Attributes:
        held: the kind of what the callable holds.
    """

    name: str
    form: Form
    held: Kind

    def callable(self, held: str) -> str:
        """An expression for the callable that holds a value."""
        return self.form.made.format(name=self.name, held=held)


class CallWriter:
    """Draws values and defines steps.

    Attributes:
        definitions: the source of each, in order.
        rejects: the program may store values that an engine can reject.
    """

    def __init__(self, draw: Callable[[st.SearchStrategy[Any]], Any]) -> None:
        self.draw = draw
        self.program = Program()
        self.definitions: list[str] = []
        self.rejects = self.chance(8)
        self._numbers = itertools.count(1)

    def name(self, prefix: str) -> str:
        return f"{prefix}{next(self._numbers)}"

    def pick(self, options: Sequence[T]) -> T:
        return options[self.draw(st.integers(0, len(options) - 1))]

    def some(self, options: Sequence[T], least: int = 1, most: int = 3) -> list[T]:
        return [self.pick(options) for _ in range(self.draw(st.integers(least, most)))]

    def chance(self, one_in: int) -> bool:
        return self.pick([False] * (one_in - 1) + [True])

    def argument(self, scope: Scope, *, iterators: bool = True) -> Kind:
        """The kind of a step's argument: a variable, or new values."""
        if scope.variables and self.chance(3):
            return self.pick(scope.variables)
        return self.draw(_ANY if iterators else _REUSABLE)

    def kept(self) -> Kind:
        """A kind that an engine has to store."""
        return self.draw(_KEPT)

    def stored(self, *, step: str | None = None, is_input: bool = False) -> Kind:
        """The kind of an input or a result. `step` names the step that returns it."""
        if step is None and not self.chance(2):
            return NOTHING
        kind: Kind = self.draw(_STORABLE if self.rejects else _KEPT)
        if kind.storage == Storage.REJECTED_TYPE and step is not None:
            self.program.unsupported.append(step)
        elif kind.storage != Storage.KEPT:
            self.program.rejectable = True
        if kind.loses is not None and not (is_input and kind.storage == Storage.REJECTED_VALUE):
            self.program.lossy.append(kind.loses)
        return kind

    def form(self, *, with_options: bool = False, typed: bool = False) -> tuple[Form, Kind]:
        """A form of callable, and the kind of what it holds."""
        forms = [one for one in FORMS.values() if (one.takes_options or not with_options) and not (typed and one.shown)]
        form = self.pick([FUNCTION, FUNCTION, *forms])
        return form, NOTHING if form is FUNCTION else self.draw(_REUSABLE)

    def define(
        self,
        name: str,
        scope: Scope,
        argument: Kind,
        *,
        form: tuple[Form, Kind] | None = None,
        returns: tuple[str, str] = ("str", "entry"),
        options: str = "",
        before: Sequence[str] = (),
        after: Sequence[str] = (),
        effect: str = "",
        varies: bool = False,
    ) -> Step:
        """Define a step that records what it is given, changes its argument, and returns.

        Args:
            name: of the step.
            scope: where it is called.
            argument: the kind of its argument.
            form: default: any.
            returns: the type and the expression of its result.
            options: of `@step`.
            before: lines before its effect.
            after: lines after its effect.
            effect: further arguments of the effect.
            varies: the retry may call it with other values.
        """
        shape, held = form or self.form(with_options=bool(options), typed=returns[1] != "entry")
        body = [*before, f"entry = effect({name!r}, at, HELD, value{effect})", "change(value)", *after]
        body += ["change(TENANT)"] * self.chance(12) + [f"return {returns[1]}"]
        is_marked = shape.is_marked or (shape.takes_options and self.chance(2))
        decorator = f"@step({options})" if options else "@step" * is_marked
        is_async = not (shape.shown or self.chance(3))  # a lambda cannot await it
        self.definitions.append(
            shape.define(name, decorator, "value, at: Label = ''", returns[0], body, is_async=is_async)
        )
        is_unknown = shape.is_object or held.is_object or argument.is_object
        differs = varies or scope.is_shifted or held.is_changing or argument.is_changing
        if scope.is_behind and (argument.is_iterator or (is_unknown and differs)):
            self.program.doubtful.append(shape.shown or name)
        return Step(name, shape, held)

    def call(self, step: Step, argument: str) -> str:
        """An expression that calls a step."""
        return f"ctx.step({step.callable(self.pick(step.held.variants))}, {self.pick(('', 'value='))}{argument}, at=at)"
