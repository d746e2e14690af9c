"""The awaitables that `ctx.step(...)` and other context operations return. An operation starts when it is awaited.

Code that forgets the `await` would continue as if a request had been answered. So an operation knows its name and its
line, and the attempt fails with them if it never starts.
"""

from __future__ import annotations

import inspect
import sys
from collections.abc import Callable, Coroutine, Generator, Iterable
from typing import Any, NoReturn

from osprotocol._introspection.call_sites import location_of
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import hosted_code
from osprotocol._runtime.core.diagnostics import not_awaited
from osprotocol._runtime.core.driver import Abandoned
from osprotocol._runtime.core.groups import cancellable


class ContextOperation(Coroutine[Any, Any, Any]):
    """A context operation that was called. Await it once, at once or later, or pass it to `ctx.gather`.

    Args:
        attempt: whose code called it.
        name: of the call, as the code writes it.
        body: performs it, in the branch that awaits it.
        arguments: passed to the body after the attempt and the branch.
    """

    __slots__ = ("_arguments", "_attempt", "_body", "_call", "_running")

    def __init__(
        self, attempt: Attempt, name: str, body: Callable[..., Coroutine[Any, Any, Any]], *arguments: Any
    ) -> None:
        self._attempt = attempt
        self._body: Callable[..., Coroutine[Any, Any, Any]] | None = body
        self._arguments = arguments
        self._running: Any = None
        frame = sys._getframe(2)
        self._call = attempt.diagnostics.unawaited[hash(self)] = name, frame.f_code, frame.f_lasti

    def __await__(self) -> Generator[Any, Any, Any]:
        body, self._body = self._body, None
        if body is None:
            raise RuntimeError(f"{self!r} was already awaited or closed; call {self.call_name} again")
        attempt = self._attempt
        attempt.diagnostics.unawaited.pop(hash(self), None)
        hosted = hosted_code.get()
        if hosted is not None and hosted.claim is attempt.claim and attempt.scheduler.branch_here() is None:
            return hosted.perform(self._call, body, self._arguments).__await__()
        if attempt.diagnostics.ignores_unwind:
            return Abandoned().__await__()
        try:
            branch = attempt.enter(self._call)
        except BaseException:
            discard(self._arguments)
            raise
        if branch.code is not None and not branch.cancelled_at:
            name, _, _ = self._call  # not the property: the steps of every gather and map get here
            return cancellable(attempt, branch, name, body(attempt, branch, *self._arguments)).__await__()
        return body(attempt, branch, *self._arguments).__await__()

    @property
    def call_name(self) -> str:
        """The name of the call, such as ``ctx.step``."""
        name, _, _ = self._call
        return name

    @property
    def call_arguments(self) -> tuple[Any, ...]:
        """The arguments that its body gets after the attempt and the branch."""
        return self._arguments

    # A task that the context did not create drives the operation through these methods.

    def send(self, value: Any) -> Any:
        if self._running is None:
            self._running = self.__await__()
        return self._running.send(value)

    def throw(self, *error: Any) -> Any:
        if self._running is None:
            self._running = self.__await__()
        return self._running.throw(*error)

    def close(self) -> None:
        if self._running is not None:
            self._running.close()
        self.discard()

    def discard(self) -> None:
        """Drop the operation without starting it, and without an error for the missing `await`."""
        if self._body is not None:
            self._body = None
            self._attempt.diagnostics.unawaited.pop(hash(self), None)
            discard(self._arguments)

    def __del__(self) -> None:
        if self._body is not None:
            self._attempt.diagnostics.on_never_awaited(hash(self))
            discard(self._arguments)

    # These fail code that mistakes the operation for its result.

    def __repr__(self) -> str:
        return f"<{self.call_name} at {location_of(self._call)}>"

    def _not_awaited(self) -> NoReturn:
        raise self._attempt.diagnostics.record(not_awaited(self._call))

    __bool__ = __str__ = _not_awaited

    def __eq__(self, other: object) -> bool:
        return self is other or (not isinstance(other, ContextOperation) and self._not_awaited())

    __hash__ = object.__hash__  # as unique as `id`, which would call every audit hook of the process

    def __getattr__(self, name: str) -> Any:
        raise AttributeError(f"{self!r} has no {name!r}; await it to get its result")


def discard(operations: Iterable[object]) -> None:
    """Silently close unstarted operations, and the user's unstarted coroutines, of which Python would warn."""
    for operation in operations:
        if isinstance(operation, ContextOperation):
            operation.discard()
        elif inspect.iscoroutine(operation) and inspect.getcoroutinestate(operation) == inspect.CORO_CREATED:
            operation.close()
