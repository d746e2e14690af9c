"""Tracks direct calls, and words the warnings about them.

A *direct call* is a call of a step, task or workflow as a plain function from inside a step, as in ``ctx.step(lambda:
charge(order))``. The function runs, but its options, such as ``retry=`` and ``limit=``, do not apply.
`_runtime/core/pools/running_steps.py` decides when to warn of that. A *wrapper* is an undecorated step, like that
lambda, which makes such a call.
"""

from collections.abc import Awaitable
from contextlib import suppress
from contextvars import ContextVar
from typing import Any, Final

from osprotocol._definition.queues import DEFAULT_QUEUE

_OPTIONS: Final = (
    "limit", "retry", "timeout", "idle_timeout", "at_most_once", "transaction", "process", "raises", "queue", "budget"
)  # fmt: skip
"""The options that govern how a call executes."""
_EARLIER_RUNS_ADVICE: Final = "If earlier runs may continue or be retried, keep the old call for them with ctx.patched"


class DirectCall:
    """A direct call of a step or task. As a context manager, it sets `direct_call` for the duration of the call."""

    def __init__(self, name: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> None:
        self.name, self.args, self.kwargs = name, args, kwargs

    # `contextmanager` would assign to `__traceback__` of the block's exception, which fails for a frozen dataclass.
    def __enter__(self) -> None:
        self._token = direct_call.set(self)

    def __exit__(self, *error: object) -> None:
        with suppress(ValueError):  # the garbage collector closes an abandoned coroutine in any context
            direct_call.reset(self._token)

    async def awaiting(self, result: Awaitable[Any]) -> Any:
        """Await the coroutine that the call returned, with `direct_call` set while it executes."""
        __tracebackhide__ = True
        with self:
            return await result


direct_call: ContextVar[DirectCall | None] = ContextVar("osprotocol_direct_call", default=None)
"""The innermost direct call in progress, or None. Such a call has no checkpoint of its own, and
`_runtime/checkpoint_checks.py` keeps it from using that of the enclosing step."""


def options_in_force(*sources: object, queue: str = DEFAULT_QUEUE) -> list[str]:
    """Return the names of the options that a direct call would lose.

    `sources` are the called function's `StepOptions` or `RunOptions`. A workflow's `queue` is passed separately.
    """
    names = [name for name in _OPTIONS if any(getattr(source, name, None) for source in sources)]
    has_own_queue = queue != DEFAULT_QUEUE
    return [*names, "queue"] if has_own_queue and "queue" not in names else names


def warning_of_direct_call(wrapper: str, called: str, lost: list[str]) -> str:
    """Return the warning that `wrapper` calls `called` directly, so that the `lost` options do not apply."""
    # A decorator that uses `functools.wraps` has the name of the function that it wraps.
    if wrapper == called:
        return (
            f"a decorator calls {called} as a plain function, so these options do not apply: {', '.join(lost)}. "
            f"Put @task, @step or @workflow above the other decorators. {_EARLIER_RUNS_ADVICE}"
        )
    is_lambda = wrapper == "<lambda>"
    warning = (
        f"{'a lambda' if is_lambda else wrapper} calls {called} as a plain function, so these options of {called} do "
        f"not apply: {', '.join(lost)}. Bind its arguments with functools.partial instead, as in "
        f"ctx.map(partial({called}, argument), items). {_EARLIER_RUNS_ADVICE}"
    )
    return warning if is_lambda else f"{warning}. If the plain call is intended, decorate {wrapper} with @step"


def warning_of_lost_limit(step: str, called: str) -> str:
    """Return the warning for a decorated step that calls a limited one as a plain function."""
    return (
        f"step {step} calls {called} as a plain function, so the limit of {called} does not apply. Call it from the "
        f"workflow with ctx.step, or give {step} a limit with the same name"
    )
