"""Pickles a step's function and arguments in the worker, and unpickles them in a step process.

Functions and classes are pickled by name, and the step process imports them. Plain pickle is not enough for two
reasons. The name of a decorated function refers to the outermost wrapper, so a function is identified by its name and
its depth below the decorators (`Location`). And the worker may have loaded a module from a script or from a file that
is not on the path, so the file of each module is sent along.

The worker calls `dump_call`, and the step process passes the result to `load_call`. A function's *layers* are its
outermost wrapper and all that it wraps, from the outside in; see `decorator_layers_at`.
"""

import io
import os
import pickle
from types import FunctionType, MethodType
from typing import Any, NamedTuple

from osprotocol._definition.callables import decorator_layers_at, qualified_name
from osprotocol._definition.hooks import start_hooks, step_hooks
from osprotocol._runtime.failures import summary_of
from osprotocol._runtime.processes.imports import (
    MAIN,
    MAIN_GUARD_ADVICE,
    Location,
    lacks_main_guard,
    load_module,
    locate,
    source_of,
)
from osprotocol._runtime.processes.messages import ModuleSource
from osprotocol._runtime.step_hooks import Hook, named_arguments
from osprotocol._values.inspection.annotations import underlying_function
from osprotocol.codec import StepCodec
from osprotocol.errors import InvalidValueError, WorkflowDefinitionError
from osprotocol.workflow import StepDefinition


class ProcessCall(NamedTuple):
    """What a step process executes.

    Attributes:
        function: the step's function.
        codec: the step's own codec, if it has one.
        args: the positional arguments.
        kwargs: the keyword arguments.
        is_task_kept: for the step of a task, whether the task lacks ``keep=0``; None for other steps.
        hooks: the `@around_step` hooks.
        start_hooks: the hooks for starts of runs. They are sent only so that the process imports their modules, which
            registers them.
    """

    function: Any
    codec: StepCodec[Any] | None
    args: tuple[Any, ...]
    kwargs: dict[str, Any]
    is_task_kept: bool | None
    hooks: tuple[Hook, ...]
    start_hooks: list[Hook]


class _CallPickler(pickle.Pickler):
    """A pickler that can also pickle a function below its decorators, and that collects the modules it refers to.

    Attributes:
        file: the pickled bytes.
        modules: the source of each module that the step process must import, by name.
    """

    def __init__(self, definition: StepDefinition) -> None:
        self.file = io.BytesIO()
        super().__init__(self.file, pickle.HIGHEST_PROTOCOL)
        self.modules: dict[str, ModuleSource] = {}
        self._definition = definition

    def reducer_override(self, obj: Any) -> Any:
        """Return the function and arguments that rebuild `obj`, or `NotImplemented` to pickle it as usual.

        `pickle.Pickler` calls this hook for each object that is not plain data.
        """
        # These functions rebuild the other objects, so they must be pickled in the standard way.
        if obj is _function_at or obj is _codec_at or obj is _bind_method:
            return NotImplemented
        if type(obj) is MethodType:
            # Pickle the function and its object separately, so that the function goes through `locate` below.
            return _bind_method, (obj.__func__, obj.__self__)
        if obj is self._definition.options.codec and (codec_location := self._locate_codec()) is not None:
            self._add_module(codec_location.module)
            return _codec_at, tuple(codec_location)
        if isinstance(obj, type):
            self._add_module(obj.__module__)
        elif _is_function_or_wrapper(obj):
            location = locate(obj)
            if location is not None:
                self._add_module(location.module)
                return _function_at, tuple(location)
        return NotImplemented

    def _locate_codec(self) -> Location | None:
        """Return the location of the step whose decorator has the codec, or None if there is no such step.

        Importing that step creates the codec again, so the codec need not be picklable.
        """
        location = locate(underlying_function(self._definition.function))
        if location is None:
            return None
        for depth, layer in enumerate(decorator_layers_at(location.module, location.name)):
            # `@step` stores its `StepDefinition` in this attribute.
            layer_definition = getattr(layer, "__osp_step__", None)
            if layer_definition is not None and layer_definition.options.codec is self._definition.options.codec:
                return location._replace(depth=depth)
        return None

    def _add_module(self, module: str) -> None:
        """Add a module to `modules`, if it has a file.

        Raises:
            PicklingError: the module is a ``__main__`` without a file, which another process cannot import.
        """
        if module in self.modules:
            return
        source = source_of(module)
        if module == MAIN and (source is None or not os.path.isfile(source.file)):
            raise pickle.PicklingError("it is defined in a notebook or an interactive session; move it to a module")
        if source is not None:
            self.modules[module] = source


def _is_function_or_wrapper(obj: Any) -> bool:
    """Return whether an object is a function, or a callable object around one, such as `functools.cache` makes."""
    return callable(obj) and (isinstance(obj, FunctionType) or "__wrapped__" in getattr(obj, "__dict__", ()))


def dump_call(
    definition: StepDefinition, args: tuple[Any, ...], kwargs: dict[str, Any]
) -> tuple[bytes, dict[str, ModuleSource]]:
    """Return the pickled call, and the modules that a step process must import to unpickle it.

    Raises:
        WorkflowDefinitionError: another process cannot get the function, the codec or a hook, or importing the main
            script would run the program again.
        InvalidValueError: an argument cannot be pickled.
    """
    # Unlike a step hook, a start hook that cannot be located, or that is in the main script, is left out without an
    # error.
    importable_start_hooks = [
        hook for hook in start_hooks.values() if (location := locate(hook)) and location.module != MAIN
    ]
    call = ProcessCall(
        function=definition.function,
        codec=definition.options.codec,
        args=args,
        kwargs=kwargs,
        is_task_kept=definition.is_task_kept,
        hooks=tuple(step_hooks.values()),
        start_hooks=importable_start_hooks,
    )
    pickler = _CallPickler(definition)
    try:
        pickler.dump(tuple(call))  # a plain tuple, or this module would be added to `modules`
    except Exception as error:  # noqa: BLE001 - pickling calls the user's code
        raise _pickling_error(definition, args, kwargs, error) from None
    script = pickler.modules.get(MAIN)
    if script is not None and lacks_main_guard(script.file):
        problem = (
            f"with process=True, another process imports {script.file}, which would run it again; {MAIN_GUARD_ADVICE}"
        )
        raise WorkflowDefinitionError(f"step {definition.options.name!r}", problem)
    return pickler.file.getvalue(), pickler.modules


def _pickling_error(
    definition: StepDefinition, args: tuple[Any, ...], kwargs: dict[str, Any], error: Exception
) -> Exception:
    """Return the error for a call that cannot be pickled. Each part is pickled alone to find the one at fault."""
    step = f"step {definition.options.name!r}"
    function = definition.function

    def pickling_problem(part: Any) -> str | None:
        try:
            _CallPickler(definition).dump(part)
        except Exception as pickling_error:  # noqa: BLE001 - pickling calls the user's code
            return f"cannot be pickled for process=True ({summary_of(pickling_error)})"
        return None

    if isinstance(function, MethodType) and (problem := pickling_problem(function.__self__)):
        return WorkflowDefinitionError(step, f"its object {problem}; use a function with plain arguments")
    hooks = ((f"around_step hook {qualified_name(hook)}", hook) for hook in step_hooks.values())
    for part_name, part in (("function", function), ("codec", definition.options.codec), *hooks):
        if problem := pickling_problem(part):
            return WorkflowDefinitionError(step, f"its {part_name} {problem}; define it at the top level of a module")
    advice = "pass plain data, and open files and connections in the step"
    for name, value in named_arguments(function, args, kwargs).items():
        if problem := pickling_problem(value):
            # "$" is the path of the whole value.
            return InvalidValueError(f"argument {name!r} of {step}", (("$", f"{problem}; {advice}"),))
    return InvalidValueError(f"the call of {step}", (("$", f"cannot be pickled ({summary_of(error)}); {advice}"),))


class _CallUnpickler(pickle.Unpickler):
    """An unpickler that imports each module from the file that the worker has used."""

    def __init__(self, payload: bytes, modules: dict[str, ModuleSource]) -> None:
        super().__init__(io.BytesIO(payload))
        self._modules = modules

    def find_class(self, module: str, name: str) -> Any:
        """Return a class or function that the pickle names. `pickle.Unpickler` calls this hook."""
        load_module(module, self._modules.get(module))
        member = super().find_class(module, name)
        return self._importing(member) if member is _function_at or member is _codec_at else member

    def _importing(self, find: Any) -> Any:
        """Wrap `_function_at` or `_codec_at` so that it first imports the module that its arguments name."""

        def import_and_find(module: str, name: str, depth: int) -> Any:
            load_module(module, self._modules.get(module))
            return find(module, name, depth)

        return import_and_find


def load_call(payload: bytes, modules: dict[str, ModuleSource]) -> ProcessCall:
    """Unpickle the result of `dump_call`, importing the modules that it refers to."""
    return ProcessCall(*_CallUnpickler(payload, modules).load())


def _function_at(module: str, name: str, depth: int) -> Any:
    """Return the function at a `Location`, whose module must be loaded."""
    layers = decorator_layers_at(module, name)
    if depth >= len(layers):
        raise ImportError(f"importing {module} does not define {name}; define it at the top level of the module")
    return layers[depth]


def _codec_at(module: str, name: str, depth: int) -> Any:
    """Return the codec of the step at a `Location`."""
    return _function_at(module, name, depth).__osp_step__.options.codec


def _bind_method(function: Any, instance: object) -> MethodType:
    """Rebuild a bound method from its function. Plain pickle would look it up by name, and get its decorator."""
    return MethodType(function, instance)
