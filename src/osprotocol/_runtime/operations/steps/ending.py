"""Decides how a try of a step has ended, from a record of what was observed.

A try is *cut off* if something interrupted its function, so that nobody knows how much of the work is done. The hard
case is a function that returns after it was told to stop: its result may cover only half of the work. The engine tells
a function to stop in two ways: it sets the *stop signal*, `current_step().cancelled`, and it cancels the asyncio task
of the step's branch. `TryObservation` lists the reasons.

`step_try.py` observes, this module decides, and `step_try.py` and `execute.py` act on the decision::

    the function returns ─────► ending_of ─► FINISHED
                                          └► DISCARDED ─► the try raises `StoppedEarly` ─┐
    the wait for the function                                                            │
    is cancelled ─────────────► cancel_cause_of ─► the try raises the matching error ────┤
                                                                                         ▼
    the function raises ─────────────────────────────────────────────────────────► ending_of ─► any other `Ending`

An `Unwind` or the run's own `CancelledError` passes through the step, and gets no `Ending`. Nor does a result from a
step's process: `_runtime/core/pools/session.py` ignores it if the function was told to stop, and otherwise it is kept.
"""

from enum import Enum, auto
from typing import NamedTuple


class FunctionExit(Enum):
    """How control came back from a step's function."""

    NOT_CALLED = auto()  # the try raised before the call, for example because its result type cannot be stored
    RETURNED = auto()
    RETURNED_LATE = auto()  # in a thread that the try had abandoned
    RAISED = auto()  # any error other than the following two
    RAISED_TIMEOUT = auto()  # `StepTimedOutError`
    CRASHED = auto()  # `StepCrashedError`: the step's process died


class TryObservation(NamedTuple):
    """What had happened to a try at one moment. The defaults describe a try that nothing has disturbed.

    The last two fields say what has reached the function. The others say what has happened to the step, its run or its
    worker. An *undo* is a step that compensates in a saga.

    Attributes:
        is_cancelled: the workflow's code has received the run's cancel since the try began. Never true of an undo.
        is_cleanup: the workflow's code had received the run's cancel before the try began. Never true of an undo.
        is_claim_over: the run has ended or left this worker.
        is_stopped: the run is about to time out or be cancelled, and has stopped its steps first. The code has not
            received that timeout or cancel yet.
        is_withdrawn: `Branch.withdraw_step` was called, because the code in a `ctx.host` no longer waits for the step,
            or because the step is an undo whose time is up. Losing a `ctx.first` does not set this by itself.
        has_timed_out: the step's own timeout or idle timeout has expired.
        is_worker_stopping: the worker shuts down, and the same signal may have ended the step's subprocesses.
        has_seen_stop: the function has found the stop signal set, for whichever reason.
        has_pending_cancel: asyncio still counts a cancel of the branch's task (`Task.cancelling`). If the function has
            returned all the same, it has caught the `CancelledError`.
    """

    is_cancelled: bool = False
    is_cleanup: bool = False
    is_claim_over: bool = False
    is_stopped: bool = False
    is_withdrawn: bool = False
    has_timed_out: bool = False
    is_worker_stopping: bool = False
    has_seen_stop: bool = False
    has_pending_cancel: bool = False

    @property
    def is_unwanted(self) -> bool:
        """Whether the run's code has no more use for the try's result."""
        return self.is_cancelled or self.is_claim_over or self.is_stopped or self.is_withdrawn

    @property
    def has_run_cancel(self) -> bool:
        """Whether the code that called the step has received the run's cancel, before or during the try."""
        return self.is_cancelled or self.is_cleanup


class Ending(Enum):
    """How a try ended. Every ending but `FINISHED` and `FAILED` means that the try was cut off."""

    # The function returned.
    FINISHED = auto()  # the result is recorded
    DISCARDED = auto()  # the result may be partial, so it is never stored

    # The try raised, and counts as a failure of the step.
    FAILED = auto()
    CUT_OFF_ALONE = auto()  # by its own timeout, a crash or a withdrawal, and not together with its run

    # The try raised because of its run or its worker, and does not count.
    RUN_CANCELLED = auto()
    CLAIM_OVER = auto()
    STOPPED = auto()
    WORKER_STOPPING = auto()


class CancelCause(Enum):
    """Why an `asyncio.CancelledError` has ended the wait for a step's function."""

    CLAIM_OVER = auto()
    TIMED_OUT = auto()
    RUN_CANCELLED = auto()
    WITHDRAWN = auto()
    STOPPED = auto()
    SELF_CANCELLED = auto()  # the engine cancelled nothing, so the error comes from the function's own code


def ending_of(exit: FunctionExit, observed: TryObservation) -> Ending:
    """Return how a try has ended."""
    if exit is FunctionExit.NOT_CALLED:
        return Ending.FAILED  # no work has begun, so none was cut off
    if exit is FunctionExit.RETURNED:
        return _ending_of_result(observed)
    if exit is FunctionExit.RETURNED_LATE:
        # No exception reaches a thread, so only the stop signal can have made the function return early.
        return Ending.DISCARDED if observed.has_seen_stop else Ending.FINISHED
    return _ending_of_error(exit, observed)


def _ending_of_result(observed: TryObservation) -> Ending:
    """Return whether a result is kept. It is discarded only if it is unwanted and the function knew that."""
    if not observed.is_unwanted:
        # Also if the function has caught its own timeout and chosen this result, or has set its own stop signal.
        # `Try._accept` relies on this rule to skip the observation for an undisturbed try.
        return Ending.FINISHED
    # A withdrawal always cancels the task, so a function that returns after a withdrawal has caught that cancel.
    has_caught_cancel = observed.is_withdrawn or observed.has_pending_cancel
    return Ending.DISCARDED if observed.has_seen_stop or has_caught_cancel else Ending.FINISHED


def _ending_of_error(exit: FunctionExit, observed: TryObservation) -> Ending:
    """Return the ending of a try that raised. Several causes can apply at once, and the first wins.

    What happened to the run or the worker comes first, because it may have caused the error, which must then not count
    against the step. `is_cleanup` is not tested: a cleanup step fails and is retried like any other step.
    `test_ending.py` pins this order, and that of `cancel_cause_of`.
    """
    if observed.is_cancelled:
        return Ending.RUN_CANCELLED
    if observed.is_claim_over:
        return Ending.CLAIM_OVER
    if observed.is_stopped:
        return Ending.STOPPED
    if observed.is_worker_stopping:
        # A shutdown can cause any error but a timeout.
        return Ending.CUT_OFF_ALONE if exit is FunctionExit.RAISED_TIMEOUT else Ending.WORKER_STOPPING
    if observed.is_withdrawn or observed.has_timed_out or exit is FunctionExit.CRASHED:
        return Ending.CUT_OFF_ALONE
    return Ending.FAILED  # also for a `StepTimedOutError` that the function only passes on


def cancel_cause_of(observed: TryObservation) -> CancelCause:
    """Return why the wait for a step's function was cancelled. Several causes can apply at once, and the first wins.

    This only chooses the exception that the try raises, and `ending_of` then judges that exception. For example, a try
    that has timed out in a run that was then cancelled raises its timeout, but ends as `RUN_CANCELLED`.
    """
    if observed.is_claim_over:
        return CancelCause.CLAIM_OVER
    if observed.has_timed_out:
        return CancelCause.TIMED_OUT
    if observed.has_run_cancel:
        return CancelCause.RUN_CANCELLED
    if observed.is_withdrawn:
        return CancelCause.WITHDRAWN
    if observed.is_stopped:
        return CancelCause.STOPPED
    return CancelCause.SELF_CANCELLED
