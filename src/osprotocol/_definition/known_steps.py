"""The registry of the steps that this process has defined with `@step` or `@task`.

The references are weak, so a step that nothing else refers to drops out.
"""

import weakref
from collections.abc import Iterator
from typing import Any, Protocol

from osprotocol._definition.options import StepOptions
lazy from osprotocol._values.serialization.codec import Codec


class KnownStep(Protocol):
    """The part of a `StepDefinition` that is needed here. That class is in a higher layer, and cannot be imported."""

    @property
    def options(self) -> StepOptions: ...
    @property
    def result(self) -> Codec[Any]: ...


_steps: weakref.WeakValueDictionary[int, KnownStep] = weakref.WeakValueDictionary()


def add_step(definition: KnownStep) -> None:
    """Register a step."""
    _steps[id(definition)] = definition


def _known_steps() -> Iterator[KnownStep]:
    """Yield the registered steps from a snapshot, since another thread may define a step meanwhile."""
    yield from filter(None, (reference() for reference in _steps.valuerefs()))


def options_of_steps() -> Iterator[StepOptions]:
    """Return the options of all steps."""
    return (step.options for step in _known_steps())


def results_of_steps(name: str | None) -> list[Codec[Any]]:
    """Return the result codecs of all steps that have this name."""
    return [step.result for step in _known_steps() if step.options.name == name]


def has_process_steps() -> bool:
    """Return whether any step has ``process=True``."""
    return any(options.process for options in options_of_steps())
