"""Runs the `@around_step` hooks around one try of a step, in the worker or in a step process.

A hook is a generator function that gets the current step and yields once. Its ``yield`` returns the step's result or
raises the step's exception. `contextlib.contextmanager` cannot send a result into a generator, so `HookStack` drives
the hooks. The worker wraps the step's function in it with `with_hooks`, and a step process uses it directly.

This module also has `named_arguments`, which provides `current_step().arguments`.
"""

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
_DID_NOT_YIELD = sentinel("_DID_NOT_YIELD")


class HookStack(ExitStack):
    """A context manager that runs hooks around the current step. The first hook is the outermost.

    The constructor already runs each hook up to its ``yield``, and leaving the block runs the rest.

    Attributes:
        result: the step's result. Set it before leaving the block, because each hook's ``yield`` returns it.
    """

    def __init__(self, hooks: Iterable[Hook]) -> None:
        super().__init__()
        self.result: Any = None
        # If a hook raises, this temporary stack passes the error to the hooks that were already entered.
        with ExitStack() as entered:
            for hook in hooks:
                entered.enter_context(self._run_hook(hook))
            self.enter_context(entered.pop_all())

    @contextmanager
    def _run_hook(self, hook: Hook) -> Iterator[None]:
        """Run one hook around the block. The hook cannot suppress an exception of the block.

        Raises:
            WorkflowDefinitionError: the hook does not yield exactly once.
        """
        # `running` holds the current step.
        returned = hook(running.get())
        # A hook that has `@contextmanager` returns an object whose attribute `gen` is the generator.
        generator: Any = getattr(returned, "gen", returned)
        if next(generator, _DID_NOT_YIELD) is not _DID_NOT_YIELD:
            try:
                yield
            except BaseException as error:
                # Raise the error at the hook's `yield`. If the hook swallows it or yields again, it still counts.
                with suppress(StopIteration):
                    generator.throw(error)
                    generator.close()
                raise
            try:
                generator.send(self.result)
            except StopIteration:
                return  # The hook has ended after its only `yield`.
            generator.close()  # The hook has yielded a second time.
        # The hook has not yielded at all, or twice.
        raise WorkflowDefinitionError(f"around_step hook {qualified_name(hook)}", "it must yield exactly once")


def with_hooks(definition: StepDefinition, hooks: tuple[Hook, ...]) -> StepDefinition:
    """Return a copy of a step's definition whose function runs inside the hooks.

    The hooks end only after a returned coroutine has finished and any iterators in the result have been read, because
    both still run the step's code. `definition.result.drain` reads those iterators.
    """

    async def finish(hook_stack: HookStack, stack: ExitStack, coroutine: Coroutine[Any, Any, Any]) -> Any:
        with stack:
            hook_stack.result = await coroutine
            return definition.result.drain(hook_stack.result)

    def call(*args: Any, **kwargs: Any) -> Any:
        with ExitStack() as stack:
            hook_stack = stack.enter_context(HookStack(hooks))
            value = definition.function(*args, **kwargs)
            if isinstance(value, Coroutine):
                # A sync function has returned a coroutine, so `finish` takes over the open hooks.
                return finish(hook_stack, stack.pop_all(), value)
            hook_stack.result = value
            return definition.result.drain(hook_stack.result)

    async def call_async(*args: Any, **kwargs: Any) -> Any:
        with HookStack(hooks) as hook_stack:
            hook_stack.result = await definition.function(*args, **kwargs)
            return definition.result.drain(hook_stack.result)

    return replace(definition, function=wraps(definition.function)(call_async if definition.is_async else call))


def named_arguments(function: Callable[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any]) -> dict[str, Any]:
    """Return the arguments of a call by parameter name, including defaults.

    If the arguments do not fit the function's signature, the positional ones get the keys "1", "2" and so on.
    """
    try:
        bound = inspect.Signature(parameters_of(function)).bind_partial(*args, **kwargs)
    except TypeError, ValueError:  # a decorator changes them, or the function has no signature
        return {str(number): value for number, value in enumerate(args, 1)} | kwargs
    bound.apply_defaults()
    # The step of a Django task takes the task's arguments as a list and a dict, and has a function that names them.
    unpack = getattr(function, "__osp_arguments__", dict)
    return unpack(**bound.arguments)
