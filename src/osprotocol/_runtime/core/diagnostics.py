"""Detects workflow code that misuses its context, and remembers the first misuse.

Raising an error is not enough, because the code could catch it. So an error that is passed to `Diagnostics.record` also
blocks all further operations (`reject_operation`), and fails the attempt whatever the code returns (`final_error`). Not
every mistake is recorded in that way:

    the code                      the consequence
    forgets an `await`            a recorded `NotAwaitedError`
    makes a foreign await         a warning; in a strict workflow, an error that the code may catch
    keeps swallowing `Unwind`     `driver.py` *abandons* the code, that is never resumes it

A *foreign await* awaits something other than a context operation, and so cannot be replayed. `Unwind`
(`_runtime/signals.py`) is the `BaseException` that makes the code of a parked or lost run leave memory.
"""

import warnings
from typing import Any, NoReturn

from osprotocol._introspection.call_sites import CallSite, location_of
from osprotocol._introspection.foreign_awaits import await_location, name_of_awaited
from osprotocol._runtime.core.scheduler import Scheduler
from osprotocol._runtime.signals import Unwind
from osprotocol.errors import ForeignAwaitError, NotAwaitedError, OSProtocolError

_MAX_SWALLOWED_UNWINDS = 64
"""How often context operations raise `Unwind` in code that swallows it, before that code is abandoned.

Nested cleanup blocks each receive the signal once without swallowing it, so the limit is generous.
"""


class Diagnostics:
    """The mistakes that an attempt's code has made.

    Attributes:
        error: the first misuse, with which the attempt fails whatever its code does afterward; None if there is none.
        unawaited: the call site of each operation that the code has called and not awaited yet, by the operation's
            hash. Each `ContextOperation` adds and removes itself.
        ignores_unwind: the code has swallowed `Unwind` too often, and is abandoned at its next operation.
        warned_locations: the locations of the foreign awaits that were already reported.
    """

    warned_locations: frozenset[str] = frozenset()

    def __init__(self, scheduler: Scheduler) -> None:
        self._scheduler, self._claim = scheduler, scheduler.claim
        self.error: OSProtocolError | None = None
        self.unawaited: dict[int, CallSite] = {}
        self.ignores_unwind = False
        self._unwinds_raised = 0

    def record[E: OSProtocolError](self, error: E) -> E:
        """Remember an error unless there is an earlier one, and return it so that the caller can raise it.

        From then on nothing new starts, and the attempt fails even if the code catches the error.
        """
        if self.error is None:
            self.error = error
        return error

    def final_error(self, error: BaseException | None) -> BaseException | None:
        """Return the error with which the attempt ends, given what its code raised; None if the attempt succeeded.

        A misuse takes precedence over `error`. Returning with an operation that was never awaited is a misuse too.
        """
        if error is None and self.error is None and self.unawaited:
            _, last_call = self.unawaited.popitem()
            self.error = not_awaited_error(last_call)
        return self.error or error

    def on_never_awaited(self, operation_hash: int) -> None:
        """Record a misuse for an operation that was garbage-collected without having started.

        Code that is being unwound or was stopped is excused, because it had no chance to await the operation.
        """
        call_site = self.unawaited.pop(operation_hash, None)
        branch = self._scheduler.current_branch()
        # A branch `is_stopped` until it has received its cancel, and `is_cleaning_up` from then on.
        is_excused = self._claim.is_over or (branch and (branch.is_stopped or branch.is_cleaning_up))
        if call_site is not None and not is_excused:
            self.record(not_awaited_error(call_site))

    def reject_operation(self) -> NoReturn:
        """Reject a new operation: raise `Unwind` if the attempt is over, or else a copy of the recorded misuse.

        `Attempt` calls this only in one of those two cases. Each `Unwind` counts toward `ignores_unwind`.
        """
        if self.error is not None and not self._claim.is_over:
            raise type(self.error)(*self.error.args)
        self._unwinds_raised += 1
        self.ignores_unwind = self._unwinds_raised >= _MAX_SWALLOWED_UNWINDS
        raise Unwind

    def on_foreign_await(self, coroutine: Any, awaited: Any) -> Exception | None:
        """Return the error to raise in the code for a foreign await; None if the await may proceed.

        Only a strict workflow gets an error. Any other gets a warning, once for each location. `driver.py` calls this
        with the branch's coroutine, and with the object that the coroutine has yielded.
        """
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


def not_awaited_error(call: CallSite) -> NotAwaitedError:
    """Return the error for a call that was never awaited."""
    name, _, _ = call
    return NotAwaitedError(name, location_of(call))
