"""What is known of a step function before it runs: its options, the codec of its result, and its parameters.

`@step` in `workflow.py` builds a `StepDefinition` once, and keeps it in the attribute ``__osp_step__`` of the function
that it returns. `Step` is the type of that function.
"""

import functools
import inspect
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from datetime import timedelta
from types import MethodType
from typing import (
    TYPE_CHECKING,
    Any,
    Concatenate,
    Protocol,
    overload,
)
from zlib import crc32

from osprotocol._definition.callables import is_async, is_unique, origin_of, why_not_importable
from osprotocol._definition.options import (
    StepOptions,
)
from osprotocol._definition.parameter_names import ParameterNames
from osprotocol._definition.signatures import custom_codec, step_result_codec, title_template
from osprotocol._foundation.ids import check_name
from osprotocol._values.inspection.annotations import Annotations, parameters_of
from osprotocol.errors import (
    InvalidOptionError,
    WorkflowDefinitionError,
)
from osprotocol.protocol.retry import Retry, RetryDict
from osprotocol.protocol.timeout import Timeout, TimeoutDict
lazy from osprotocol.codec import StepCodec
lazy from osprotocol.protocol.limit import Limit

if TYPE_CHECKING:  # A dataclass would resolve a lazy import at once.
    from osprotocol._text.titles import Title
    from osprotocol._values.serialization.codec import Codec


class Step[**P, R](Protocol):
    """A function decorated with `@step`. You can still call it like any function, except directly in a workflow."""

    __name__: str

    def __call__(self, *args: P.args, **kwargs: P.kwargs) -> R:
        """Call the function."""

    @overload
    def __get__(self, instance: None, owner: Any = None, /) -> Step[P, R]: ...
    @overload
    def __get__[**Q, T](self: Step[Concatenate[Any, Q], T], instance: object, owner: Any = None, /) -> Step[Q, T]: ...

    def with_options(
        self,
        *,
        name: str | None = None,
        title: str | None = None,
        retry: Retry | RetryDict | int | None = None,
        timeout: Timeout | TimeoutDict | timedelta | float | None = None,
        idle_timeout: timedelta | float | None = None,
        raises: tuple[type[Exception], ...] | None = None,
        at_most_once: bool | None = None,
        codec: StepCodec[Any] | None = None,
        process: bool | None = None,
        transaction: Callable[[], Any] | str | None = None,
        ignore_changes: tuple[str, ...] | None = None,
        limit: Limit | None = None,
    ) -> Step[P, R]:
        """Return a copy of the step with different options. Options that you omit do not change.

        Example:
            ```python
            patient_charge = charge.with_options(retry=10, timeout=120)
            payment = await ctx.step(patient_charge, 7)
            print(payment)  # payment 7
            ```

        Args:
            name: the name of the step in the journal.
            title: a template that describes each call to people, such as ``"load {path}"``.
            retry: the number of retries after the first attempt, or a `Retry`.
            timeout: the time limit of each attempt: seconds, a timedelta or a `Timeout`.
            idle_timeout: how long an attempt may go without a checkpoint or progress: seconds, or a timedelta.
            raises: a tuple of exception types that `ctx.step` raises unchanged, instead of as `StepFailedError`.
            at_most_once: whether a person decides if a step that was interrupted runs again.
            codec: a `StepCodec`, for results that pydantic cannot restore.
            process: whether the step runs in a separate process.
            transaction: a SQLAlchemy session factory or the alias of a Django database, as in `step`.
            ignore_changes: the names of the parameters whose arguments a deploy may change, as in `step`.
            limit: a `Limit` on how many attempts execute at once, or begin within a period.
        """


@dataclass(frozen=True)
class StepDefinition:
    """A step function, with everything that the runtime needs to execute it.

    Attributes:
        function: the callable to execute.
        options: the options of `@step`, or the defaults.
        is_async: whether the function is awaited on the event loop. Otherwise it runs in a thread.
        result: stores and restores the function's result.
        marked: the wrapper that `@step` returned; None if the function has no `@step`.
        title: renders the title of each call; None without `@step(title=...)`.
        around: a wrapper that only `testing.verify` sets, for a step with ``process=True``. It receives the function
            that executes the step in its process, and the arguments, and must call that function.
        is_task_kept: for the step of a task, whether the task's ended runs are kept, which is False with ``keep=0``.
            None for other steps. It is passed on to the codec of the result.
    """

    function: Callable[..., Any]
    options: StepOptions
    is_async: bool
    result: Codec[Any]
    marked: Callable[..., Any] | None = None
    title: Title | None = None
    around: Callable[..., Awaitable[tuple[bytes, Any]]] | None = None
    is_task_kept: bool | None = None

    @functools.cached_property
    def origin(self) -> tuple[str, str] | None:
        """Checksums of the function's name and package, by which a replay recognizes the function.

        None if the name does not identify the function, as for a closure. For a bound method, `of_method` sets ""
        instead, and `_runtime/operations/steps/execute.py` tells the two apart.
        """
        if not is_unique(self.function):
            return None
        name, package = origin_of(self.function)
        return f"{crc32(name.encode()):08x}", f"{crc32(package.encode()):08x}"

    @functools.cached_property
    def parameters(self) -> ParameterNames:
        """The names of the function's parameters."""
        return ParameterNames.of(parameters_of(self.function))

    def of_method(self, method: MethodType) -> StepDefinition:
        """Return a copy of the definition for a method that is bound to an object."""
        # This runs for every call, so it avoids the slower `dataclasses.replace`. It also fills in the cached
        # properties: `origin` is empty, because a name does not identify the object.
        bound = object.__new__(StepDefinition)
        vars(bound).update(vars(self), function=method, origin="", parameters=self.parameters.without_self)
        return bound


def check_step(function: Callable[..., Any], options: StepOptions) -> None:
    """Reject a function that cannot be a step with these options. `@step` calls this before `define_step`."""
    check_name(options.name, "step name")
    if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
        raise WorkflowDefinitionError(options.name, "a step cannot be a generator; return the result instead")
    # `attempts` counts the retries after the first try, so 0 is allowed.
    if options.at_most_once and options.retry is not None and options.retry.attempts:
        raise InvalidOptionError("step.at_most_once", f"{options.name!r} cannot also have retries")
    if options.process and (why := why_not_importable(function)) is not None:
        problem = f"process=True needs a function that another process can import, but {why}"
        raise WorkflowDefinitionError(f"step {options.name!r}", problem)


def define_step(function: Callable[..., Any], options: StepOptions, is_task_kept: bool | None = None) -> StepDefinition:
    """Return the definition of a function as a step with these options."""
    annotations = Annotations(function)
    subject = f"result of step {options.name!r}"
    codec = options.codec
    result = step_result_codec(annotations, subject, is_task_kept) if codec is None else custom_codec(codec, subject)
    title = None if options.title is None else title_template("step.title", options.title, function, annotations)
    return StepDefinition(function, options, is_async(function), result, title=title, is_task_kept=is_task_kept)


def define_undecorated(function: Callable[..., Any]) -> StepDefinition:
    """Return the definition of a callable that `Context.step` was given without `@step`."""
    name = getattr(function, "__name__", type(function).__name__)
    return define_step(function, StepOptions(check_name(name, "step name")))


define_undecorated_cached = functools.lru_cache(maxsize=1_024)(define_undecorated)
"""As `define_undecorated`. Use it only for global functions, because the cache keeps its arguments alive."""
