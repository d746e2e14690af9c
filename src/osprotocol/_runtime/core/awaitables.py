"""The awaitables that `ctx.step(...)` and the other context operations return.

An operation starts only when it is awaited. Code that forgets the `await` would continue as if a step had run or a
request had been approved, and for a plain coroutine Python would only warn. So a `ContextOperation` remembers its name
and line, and the attempt fails with `NotAwaitedError` if the operation never starts or is used in place of its result.

The methods in `operations/context.py` create the operation, which registers itself in `Diagnostics.unawaited`
(`diagnostics.py`). Awaiting or discarding the operation removes that entry. If neither happens, `__del__` reports it.
"""

import inspect
import sys
from collections.abc import Callable, Coroutine, Generator, Iterable
from typing import Any, NoReturn

from osprotocol._introspection.call_sites import location_of
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import hosted_code
from osprotocol._runtime.core.diagnostics import not_awaited_error
from osprotocol._runtime.core.driver import Abandoned
from osprotocol._runtime.core.groups import cancellable


class ContextOperation(Coroutine[Any, Any, Any]):
    """A context operation that the code has called. Await it once, now or later, or pass it to `ctx.gather`.

    Args:
        attempt: the attempt whose code has called the operation.
        name: the name of the call as the code writes it, such as ``ctx.step``.
        body: the coroutine function that performs the operation, in the branch that awaits it.
        arguments: passed to `body` after the attempt and the branch.
    """

    __slots__ = ("_arguments", "_attempt", "_body", "_call_site", "_generator")

    def __init__(
        self, attempt: Attempt, name: str, body: Callable[..., Coroutine[Any, Any, Any]], *arguments: Any
    ) -> None:
        self._attempt = attempt
        # `_body` becomes None once the operation has started or was discarded.
        self._body: Callable[..., Coroutine[Any, Any, Any]] | None = body
        self._arguments = arguments
        self._generator: Any = None  # Set only if asyncio drives the operation through `send` or `throw`.
        # Frame 1 is the method of the context, and frame 2 is the code that has called it.
        frame = sys._getframe(2)
        # The operation counts as unawaited until it starts or is discarded. A `CallSite` is a plain tuple for speed.
        self._call_site = attempt.diagnostics.unawaited[hash(self)] = name, frame.f_code, frame.f_lasti

    def __await__(self) -> Generator[Any, Any, Any]:
        body, self._body = self._body, None
        if body is None:
            raise RuntimeError(f"{self!r} was already awaited or closed; call {self.call_name} again")
        attempt = self._attempt
        attempt.diagnostics.unawaited.pop(hash(self), None)
        # None outside `ctx.host`. Comparing the claims below makes sure that the host belongs to this attempt.
        hosted = hosted_code.get()
        # A task inside `ctx.host` is not a branch, so the hosted code performs the operation in a new branch.
        if hosted is not None and hosted.claim is attempt.claim and attempt.scheduler.current_branch() is None:
            return hosted.perform(self._call_site, body, self._arguments).__await__()
        # Code that keeps swallowing `Unwind` can only be stopped by never resuming it; see `driver.py`.
        if attempt.diagnostics.ignores_unwind:
            return Abandoned().__await__()
        try:
            # This raises if the calling code may not start an operation, for example inside a step.
            branch = attempt.enter(self._call_site)
        except BaseException:
            discard(self._arguments)
            raise
        # A branch with `code` runs the user's coroutine in a gather, map or race. If that group is stopped,
        # `cancellable` (`groups.py`) raises one cancel in the code. `cancelled_at` is set once that has happened.
        if branch.code is not None and not branch.cancelled_at:
            # Avoid the `call_name` property for speed, because the steps of every gather and map get here.
            name, _, _ = self._call_site
            return cancellable(attempt, branch, name, body(attempt, branch, *self._arguments)).__await__()
        return body(attempt, branch, *self._arguments).__await__()

    @property
    def call_name(self) -> str:
        """The name of the call, such as ``ctx.step``."""
        name, _, _ = self._call_site
        return name

    @property
    def call_arguments(self) -> tuple[Any, ...]:
        """The arguments that the operation's body receives after the attempt and the branch."""
        return self._arguments

    # These methods complete the coroutine protocol. asyncio calls them if the operation itself is wrapped in a task.

    def send(self, value: Any) -> Any:
        if self._generator is None:
            self._generator = self.__await__()
        return self._generator.send(value)

    def throw(self, *error: Any) -> Any:
        if self._generator is None:
            self._generator = self.__await__()
        return self._generator.throw(*error)

    def close(self) -> None:
        if self._generator is not None:
            self._generator.close()
        self.discard()

    def discard(self) -> None:
        """Drop the operation without starting it, and without an error for the missing `await`.

        The operations among its arguments, such as those of a gather, are dropped too.
        """
        if self._body is not None:
            self._body = None
            self._attempt.diagnostics.unawaited.pop(hash(self), None)
            discard(self._arguments)

    def __del__(self) -> None:
        if self._body is not None:
            self._attempt.diagnostics.on_never_awaited(hash(self))
            discard(self._arguments)

    # These methods raise an error in code that mistakes the operation for its result, as in `if ctx.step(...):`.

    def __repr__(self) -> str:
        return f"<{self.call_name} at {location_of(self._call_site)}>"

    def _raise_not_awaited(self) -> NoReturn:
        raise self._attempt.diagnostics.record(not_awaited_error(self._call_site))

    __bool__ = __str__ = _raise_not_awaited

    def __eq__(self, other: object) -> bool:
        if isinstance(other, ContextOperation):
            return self is other
        self._raise_not_awaited()

    # This hash is the key in `Diagnostics.unawaited`. It is as unique as `id`, which would call every audit hook of the
    # process.
    __hash__ = object.__hash__

    def __getattr__(self, name: str) -> Any:
        raise AttributeError(f"{self!r} has no {name!r}; await it to get its result")


def discard(operations: Iterable[object]) -> None:
    """Close the unstarted operations and coroutines among some values, so that none is reported as never awaited."""
    for operation in operations:
        if isinstance(operation, ContextOperation):
            operation.discard()
        elif inspect.iscoroutine(operation) and inspect.getcoroutinestate(operation) == inspect.CORO_CREATED:
            operation.close()
