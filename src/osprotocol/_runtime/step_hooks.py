"""Runs `@around_step` hooks around one try of a step, in the worker or in a step process."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Coroutine, Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace
from functools import wraps
from typing import Any

from osprotocol._definition.callables import qualified_name
from osprotocol._values.inspection.annotations import parameters_of
from osprotocol.errors import WorkflowDefinitionError
from osprotocol.workflow import StepDefinition, running

Hook = Callable[[Any], Any]


class Hooks(ExitStack):
    """The hooks of the step that runs here.

    Attributes:
        result: the step's, for the ``yield`` of each hook.
    """

    def __init__(self, hooks: Iterable[Hook]) -> None:
        super().__init__()
        self.result: Any = None
        with ExitStack() as entered:
            for hook in hooks:
                entered.enter_context(self._entered(hook))
            self.enter_context(entered.pop_all())

    @contextmanager
    def _entered(self, hook: Hook) -> Iterator[None]:
        made = hook(running.get())
        generator: Any = getattr(made, "gen", made)  # with @contextmanager
        if next(generator, self) is not self:
            try:
                yield
            except BaseException as error:
                with suppress(StopIteration):
                    generator.throw(error)
                    generator.close()
                raise
            try:
                generator.send(self.result)
            except StopIteration:
                return
            generator.close()
        raise WorkflowDefinitionError(f"around_step hook {qualified_name(hook)}", "it must yield exactly once")


def with_hooks(definition: StepDefinition, hooks: tuple[Hook, ...]) -> StepDefinition:
    """Return a definition whose function runs within hooks, until its coroutine has ended or its generator is read."""

    async def finish(entered: Hooks, stack: ExitStack, coroutine: Coroutine[Any, Any, Any]) -> Any:
        with stack:
            entered.result = await coroutine
            return definition.result.drain(entered.result)

    def call(*args: Any, **kwargs: Any) -> Any:
        with ExitStack() as stack:
            entered = stack.enter_context(Hooks(hooks))
            value = definition.function(*args, **kwargs)
            if isinstance(value, Coroutine):
                return finish(entered, stack.pop_all(), value)
            entered.result = value
            return definition.result.drain(entered.result)

    async def call_async(*args: Any, **kwargs: Any) -> Any:
        with Hooks(hooks) as entered:
            entered.result = await definition.function(*args, **kwargs)
            return definition.result.drain(entered.result)

    return replace(definition, function=wraps(definition.function)(call_async if definition.is_async else call))


def named_arguments(function: Callable[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any]) -> dict[str, Any]:
    """Return the arguments of a call by name, with defaults. If they do not fit, positional ones are numbered."""
    try:
        bound = inspect.Signature(parameters_of(function)).bind_partial(*args, **kwargs)
    except (TypeError, ValueError):  # a decorator changes them, or the function has no signature
        return {str(number): value for number, value in enumerate(args, 1)} | kwargs
    bound.apply_defaults()
    unpack = getattr(function, "__osp_arguments__", dict)  # a Django task's step takes them as a list and a dict
    return unpack(**bound.arguments)
