"""The steps that this process has defined with `@step` or `@task`, for as long as anything refers to them."""

from __future__ import annotations

import weakref
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any, Protocol

from osprotocol._definition.options import StepOptions

if TYPE_CHECKING:
    from osprotocol._values.serialization.codec import Codec


class KnownStep(Protocol):
    """A `StepDefinition`."""

    @property
    def options(self) -> StepOptions: ...
    @property
    def result(self) -> Codec[Any]: ...


_steps: weakref.WeakValueDictionary[int, KnownStep] = weakref.WeakValueDictionary()


def add_step(definition: KnownStep) -> None:
    """Make a step known to the process."""
    _steps[id(definition)] = definition


def _known_steps() -> Iterator[KnownStep]:
    """Yield them from a copy, since another thread may define one meanwhile."""
    yield from filter(None, (reference() for reference in _steps.valuerefs()))


def options_of_steps() -> Iterator[StepOptions]:
    """Return the options of all steps."""
    return (step.options for step in _known_steps())


def results_of_steps(name: str | None) -> list[Codec[Any]]:
    """Return the result types of the steps with a name."""
    return [step.result for step in _known_steps() if step.options.name == name]


def has_process_steps() -> bool:
    """Return whether any step has ``process=True``."""
    return any(options.process for options in options_of_steps())
