"""How a failed step is recorded, and which exception its workflow receives."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from typing import Any

from osprotocol._runtime.compat import first_release
from osprotocol._runtime.core.branches import Withdrawn
from osprotocol._runtime.failures import error_info
from osprotocol._runtime.operations import declared
from osprotocol._runtime.operations.matching import load
from osprotocol._runtime.operations.sharing_codec import SHARED, SharingCodec
from osprotocol._runtime.operations.step_call import StepCall
from osprotocol._runtime.redacted_errors import FailedStep, failed_steps
from osprotocol._runtime.replay import KEY, RUN
from osprotocol.errors import (
    BudgetExceededError,
    InvalidValueError,
    RecordedTraceback,
    StepFailedError,
    StepTimedOutError,
    TerminalError,
    WorkflowDefinitionError,
)


def record_of_failure(call: StepCall, error: Exception, attempts: int) -> dict[str, Any]:
    """Return the record of the error with which a step fails for good."""
    info = {**error_info(error), "attempts": attempts}
    if call.remark is not None:
        info["message"] = f"{info['message']} ({call.remark})"
    if call.key is not None:
        info[KEY] = call.key
    if isinstance(error, TerminalError | BudgetExceededError) or call.definition.options.at_most_once:
        info["terminal"] = True
    if isinstance(error, Withdrawn):
        return info  # never delivered to code: `ctx.host` recognizes it by its name
    info |= call.excerpt(attempts)
    codec = None if isinstance(error, BudgetExceededError) else call.definition.options.codec
    if isinstance(codec, SharingCodec):
        with suppress(WorkflowDefinitionError):  # the attempt fails with this error anyway
            info |= {} if (changes := codec.changes()) is None else {SHARED: changes}
    if codec is not None and (own := codec.dump_error(error)) is not None:
        info["own"] = own
        return info
    lost: list[str] = []
    kept = declared.record_of(error, (*call.definition.options.raises, BudgetExceededError), lost)
    if lost:
        what = f"{type(error).__name__} of step {call.name!r}"
        text = f"{what} loses {', '.join(dict.fromkeys(lost))}, which cannot be stored; see StepCodec.dump_error"
        if call.attempt.claim.workflow.strict and codec is None:
            return {**info, "type": InvalidValueError.__name__, "message": text, "terminal": True}
        call.attempt.claim.warn_once(text)
    return info | kept


def failure_of(call: StepCall, info: dict[str, Any], copy: BaseException | None = None) -> Exception:
    """Return the exception that a failed step raises, which is the same on the first pass and on replay.

    `copy` is what the step has just raised, redacted, for the log of the worker.
    """
    failure: Exception | None = None
    options, run_id = call.definition.options, info.get(RUN, call.attempt.claim.id)
    is_old = first_release.recorded_failure(info)  # judged by the record: a new child run may have inherited it
    if is_old:
        failure = first_release.declared_error(options.raises, info)
    elif "raises" in info:
        rebuilt = partial(declared.error_of, (*options.raises, BudgetExceededError))
        failure = load(call.attempt, call.position, f"error of step {call.name}", rebuilt, info)
    if SHARED in info and isinstance(options.codec, SharingCodec):
        load(call.attempt, call.position, f"change by step {call.name}", options.codec.replay, info[SHARED])
    if options.codec is not None and "own" in info:
        what = f"error of step {call.name}"
        failure = load(call.attempt, call.position, what, options.codec.load_error, info["own"])
    if failure is None and info.get("code") == StepTimedOutError.code and options.timeout is not None:
        failure = StepTimedOutError(run_id, call.name, options.timeout.ms)
    if failure is None:
        failure = StepFailedError(run_id, call.name, info["type"], info["message"], info["attempts"], call.position)
        if is_old:
            first_release.restore_text(failure)
    cause = RecordedTraceback(info["traceback"]) if info.get("traceback") else None
    if cause is not None:
        failed_steps[cause] = FailedStep(call.name, info["type"], info["message"], copy)
    BaseException.__setattr__(failure, "__cause__", cause)  # also for a frozen dataclass
    vars(failure).update(__osp_position__=call.position, __osp_terminal__=bool(info.get("terminal")))
    return failure
