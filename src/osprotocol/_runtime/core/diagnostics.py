"""`Diagnostics`: notices code that forgets an `await` or a rejection, awaits something foreign, or swallows signals."""

from __future__ import annotations

import warnings
from typing import Any, NamedTuple, NoReturn, TypeVar

from osprotocol._introspection.call_sites import CallSite, location_of
from osprotocol._introspection.foreign_awaits import await_location, name_of_awaited
from osprotocol._runtime.core.scheduler import Scheduler
from osprotocol._runtime.signals import Unwind
from osprotocol.errors import ForeignAwaitError, NotAwaitedError, OSProtocolError

E = TypeVar("E", bound=OSProtocolError)

_SIGNALS = 64
"""How often context operations raise `Unwind` in code that swallows it, before that code is abandoned.

Nested cleanup blocks each receive the signal once without swallowing it, so the limit is generous.
"""


class UnreadRejection(NamedTuple):
    """An approval that was not granted, and that the code has dropped or taken for true.

    Attributes:
        position, description: of the approval.
        ignored_at: the position of the branch when it did that.
        warning: says so, with the line and the fix.
        stops: an operator decides before the next effect. Otherwise, the code may well be right.
        is_in_cleanup: it happened after the run's cancel.
    """

    position: str
    description: str
    ignored_at: str
    warning: str
    stops: bool
    is_in_cleanup: bool


class Diagnostics:
    """What the code of an attempt has done wrong.

    Attributes:
        error: with which the attempt fails, whatever its code does from now on.
        unawaited: operations that the code has called and not awaited yet. Each adds and removes itself.
        unread_rejections: by position, those that no effect has followed yet.
        ignores_unwind: the code swallows every `Unwind`.
    """

    warned_locations: frozenset[str] = frozenset()

    def __init__(self, scheduler: Scheduler) -> None:
        self._scheduler, self._claim = scheduler, scheduler.claim
        self.error: OSProtocolError | None = None
        self.unawaited: dict[int, CallSite] = {}
        self.unread_rejections: dict[str, UnreadRejection] = {}
        self.ignores_unwind, self._swallowed = False, 0

    def record(self, error: E) -> E:
        """Record an error, such as a misuse, and return it. Nothing new starts, and the attempt fails in any case."""
        if self.error is None:
            self.error = error
        return error

    def verdict(self, error: BaseException | None) -> BaseException | None:
        """Return the error that ends the attempt. A misuse takes precedence over what the code raised."""
        if error is None and self.error is None and self.unawaited:
            _, last_call = self.unawaited.popitem()
            self.error = not_awaited(last_call)
        return self.error or error

    def note_rejection(self, rejection: UnreadRejection) -> None:
        """Note a rejection that the code has not read."""
        self.unread_rejections[rejection.position] = rejection

    def forget_rejection(self, position: str) -> None:
        """Note that the code has read the rejection at a position after all, or has got past its next effect."""
        self.unread_rejections.pop(position, None)

    def on_never_awaited(self, operation: int) -> None:
        """Record a misuse for an operation that was garbage-collected without having started."""
        call = self.unawaited.pop(operation, None)
        branch = self._scheduler.branch_here()
        is_excused = self._claim.is_over or (branch and (branch.is_stopped or branch.is_cleaning_up))
        if call is not None and not is_excused:
            self.record(not_awaited(call))

    def reject_operation(self) -> NoReturn:
        """Raise why no operation starts any more: the attempt is over, or its code has misused the context."""
        if self.error is not None and not self._claim.is_over:
            raise type(self.error)(*self.error.args)
        self._swallowed += 1
        self.ignores_unwind = self._swallowed >= _SIGNALS
        raise Unwind

    def on_foreign_await(self, coroutine: Any, awaited: Any) -> Exception | None:
        """Warn of a foreign await, once for each location. For a strict workflow, return the error instead."""
        if self._claim.is_over:
            return None
        location = await_location(coroutine)
        error = ForeignAwaitError(self._claim.workflow.name, location, name_of_awaited(coroutine, awaited))
        if self._claim.workflow.strict:
            return error
        if location not in self.warned_locations:
            self.warned_locations |= {location}
            warnings.warn(str(error), RuntimeWarning, stacklevel=2)
            self._claim.log("warning", str(error))
        return None


def not_awaited(call: CallSite) -> NotAwaitedError:
    """Return the error for a call that was never awaited."""
    name, _, _ = call
    return NotAwaitedError(name, location_of(call))
