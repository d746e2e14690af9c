"""What a step, task or workflow loses when a wrapper, such as a lambda, calls it as a plain function."""

from __future__ import annotations

from collections.abc import Awaitable
from contextlib import suppress
from contextvars import ContextVar
from typing import Any, Final

from osprotocol._definition.queues import DEFAULT_QUEUE

_OPTIONS: Final = (
    "limit", "retry", "timeout", "idle_timeout", "at_most_once", "transaction", "process", "raises", "queue", "budget"
)  # fmt: skip
"""The options that govern how a call executes."""
_EARLIER_RUNS: Final = "If earlier runs may continue or be retried, keep the old call for them with ctx.patched"


class DirectCall:
    """A step or task that the code of a step calls as a plain function. Within ``with``, it is the `direct_call`."""

    def __init__(self, name: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> None:
        self.name, self.args, self.kwargs = name, args, kwargs

    # Not with `contextmanager`, which would assign to the block's exception, and that may be frozen.
    def __enter__(self) -> None:
        self._token = direct_call.set(self)

    def __exit__(self, *error: object) -> None:
        with suppress(ValueError):  # the garbage collector closes an abandoned coroutine in any context
            direct_call.reset(self._token)

    async def awaiting(self, result: Awaitable[Any]) -> Any:
        """Make it the `direct_call` while its coroutine executes."""
        __tracebackhide__ = True
        with self:
            return await result


direct_call: ContextVar[DirectCall | None] = ContextVar("osprotocol_direct_call", default=None)
"""The innermost that executes here. It has no checkpoint of its own, and must not use that of the step."""


def options_in_force(*sources: object, queue: str = DEFAULT_QUEUE) -> list[str]:
    """Return the names of those that are set in any of these options of steps or runs, or by a workflow's queue."""
    names = [name for name in _OPTIONS if any(getattr(source, name, None) for source in sources)]
    has_own_queue = queue != DEFAULT_QUEUE
    return [*names, "queue"] if has_own_queue and "queue" not in names else names


def warning_of_direct_call(wrapper: str, called: str, lost: list[str]) -> str:
    """Return the warning for an undecorated step that calls a function without these of its options."""
    if wrapper == called:
        return (
            f"a decorator calls {called} as a plain function, so these options do not apply: {', '.join(lost)}. "
            f"Put @task, @step or @workflow above the other decorators. {_EARLIER_RUNS}"
        )
    is_lambda = wrapper == "<lambda>"
    warning = (
        f"{'a lambda' if is_lambda else wrapper} calls {called} as a plain function, so these options of {called} do "
        f"not apply: {', '.join(lost)}. Bind its arguments with functools.partial instead, as in "
        f"ctx.map(partial({called}, argument), items). {_EARLIER_RUNS}"
    )
    return warning if is_lambda else f"{warning}. If the plain call is intended, decorate {wrapper} with @step"


def warning_of_lost_limit(step: str, called: str) -> str:
    """Return the warning for a decorated step that calls a limited one as a plain function."""
    return (
        f"step {step} calls {called} as a plain function, so the limit of {called} does not apply. Call it from the "
        f"workflow with ctx.step, or give {step} a limit with the same name"
    )
