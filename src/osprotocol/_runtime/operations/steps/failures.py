"""Converts between the error with which a step fails for good and the JSON record of that failure.

`record_of_failure` writes the record, and `exception_from_record` builds the exception that the workflow receives from
it. `execute.py` uses both even for a step that has just failed, so the workflow gets the same exception as on replay.
That is a `StepFailedError`, unless the step has timed out, has exceeded its budget, *declares* the error's class with
``raises=``, or has a codec that stores the error.

The record is called `info`. Besides the error's ``type``, ``message`` and ``traceback``, its main fields are:

- ``attempts``: the number of tries, despite the stored name.
- ``terminal``: true if the run must not be retried automatically.
- ``raises``: for a declared error, the names of its class and of the declared class that it matches.
- ``own``: what the step's codec returned for the error.
- `SHARED_KEY`: the step's changes to objects that it shares with an agent (`sharing_codec.py`).
"""

from contextlib import suppress
from functools import partial
from typing import Any

from osprotocol._foundation import debugger
from osprotocol._legacy import first_release
from osprotocol._runtime.core.branches import Withdrawn
from osprotocol._runtime.failures import error_info, note_items
from osprotocol._runtime.operations.matching.recorded_calls import load_or_stop
from osprotocol._runtime.operations.steps.call import StepCall
from osprotocol._runtime.operations.steps.failed_items import item_fields, item_of_step
from osprotocol._runtime.operations.steps.sharing_codec import SHARED_KEY, SharingCodec
from osprotocol._runtime.redacted_errors import FailedStep, failed_steps
from osprotocol._runtime.retry_later import RETRY_AFTER, RequestedDelays
from osprotocol._runtime.stored.events import FAILED_RUN_FIELD, IDEMPOTENCY_KEY_FIELD
from osprotocol._text.excerpts import items_in
from osprotocol._values.tagged.class_names import stored_class_name, subclass_named
from osprotocol._values.tagged.exceptions import dump_exception, load_exception
from osprotocol.errors import (
    BudgetExceededError,
    InvalidValueError,
    RecordedTraceback,
    StepFailedError,
    StepTimedOutError,
    TerminalError,
    WorkflowDefinitionError,
)
from osprotocol.protocol.retry import RetryLater

_IDLE_TIMEOUT_KEY = "idleTimeoutMs"
"""The key under which the record of a failure has the idle timeout that ended the last try, in milliseconds."""


def record_of_failure(call: StepCall, error: Exception, tries: int) -> dict[str, Any]:
    """Return the JSON data that records the error with which a step fails for good, after so many `tries`.

    If a declared exception has parts that cannot be stored, the run gets a warning. In a strict workflow, the step
    fails with an `InvalidValueError` instead.
    """
    info = _basic_fields(call, error, tries)
    if isinstance(error, Withdrawn):
        return info  # no code waits for this failure; `ctx.host` recognizes it by the name of its class
    # For people: an excerpt of the arguments, and the item of a `ctx.map` that the step was working on.
    info |= call.excerpt(tries) | item_fields(item_of_step(call))
    # A budget error comes from the engine and not from the function, so the step's codec does not apply.
    codec = None if isinstance(error, BudgetExceededError) else call.definition.options.codec
    if isinstance(codec, SharingCodec):
        with suppress(WorkflowDefinitionError):  # the attempt fails with this error anyway
            if (changes := codec.changes()) is not None:
                info[SHARED_KEY] = changes
    if codec is not None and (codec_data := codec.dump_error(error)) is not None:
        info["own"] = codec_data
        return info
    lost_parts: list[str] = []
    declared_fields = _record_of_declared(error, (*call.definition.options.raises, BudgetExceededError), lost_parts)
    if lost_parts:
        subject = f"{type(error).__name__} of step {call.name!r}"
        text = (
            f"{subject} loses {', '.join(dict.fromkeys(lost_parts))}, which cannot be stored; see StepCodec.dump_error"
        )
        if call.attempt.claim.workflow.strict and codec is None:
            return {**info, "type": InvalidValueError.__name__, "message": text, "terminal": True}
        call.attempt.claim.warn_once(text)
    return info | declared_fields


def _basic_fields(call: StepCall, error: Exception, tries: int) -> dict[str, Any]:
    """Return the fields that every failure has, for people and for the decision whether to retry the run."""
    info = {**error_info(error), "attempts": tries}
    if call.no_retry_reason is not None:
        info["message"] = f"{info['message']} ({call.no_retry_reason})"
    if call.key is not None:
        info[IDEMPOTENCY_KEY_FIELD] = call.key
    must_not_repeat = call.definition.options.at_most_once and not call.is_unstarted
    if isinstance(error, TerminalError | BudgetExceededError) or must_not_repeat or debugger.is_quit(error):
        info["terminal"] = True
    if isinstance(error, RetryLater):
        info[RETRY_AFTER] = error.after_ms
    if isinstance(error, StepTimedOutError) and error._is_idle:
        info[_IDLE_TIMEOUT_KEY] = error.timeout_ms
    return info


def exception_from_record(
    call: StepCall, info: dict[str, Any], redacted_error: BaseException | None = None
) -> Exception:
    """Return the exception that a failed step raises in the workflow, on the first pass and on replay alike.

    On replay, this also queues the changes that the step has made to shared objects.

    Args:
        call: the call of the step.
        info: the record of the failure.
        redacted_error: a redacted copy of what the step has just raised, for the worker's log; None on replay.

    Raises:
        Unwind: the record does not fit the current code, so the run is stopped.
    """
    # In order of priority, the exception is what the codec loads, the declared class, a timeout, or `StepFailedError`.
    failure: Exception | None = None
    options = call.definition.options
    # An inherited failure names the run in which it happened.
    run_id = info.get(FAILED_RUN_FIELD, call.attempt.claim.id)
    is_from_first_release = first_release.is_failure_record(info)
    if is_from_first_release:
        failure = first_release.declared_error(options.raises, info)
    elif "raises" in info:
        rebuild = partial(declared_error, (*options.raises, BudgetExceededError))
        # `load_or_stop` returns ``rebuild(info)``, and stops the run with a mismatch if the record no longer fits.
        failure = load_or_stop(call.attempt, call.position, f"error of step {call.name}", rebuild, info)
    if SHARED_KEY in info and isinstance(options.codec, SharingCodec):
        load_or_stop(call.attempt, call.position, f"change by step {call.name}", options.codec.replay, info[SHARED_KEY])
    if options.codec is not None and "own" in info:
        description = f"error of step {call.name}"
        failure = load_or_stop(call.attempt, call.position, description, options.codec.load_error, info["own"])
    if failure is None and info.get("code") == StepTimedOutError.code:
        failure = _timeout_error(call, run_id, info)
    if failure is None:
        failure = StepFailedError(run_id, call.name, info["type"], info["message"], info["attempts"], call.position)
        if is_from_first_release:
            first_release.restore_error_text(failure)
    cause = RecordedTraceback(info["traceback"]) if info.get("traceback") else None
    if cause is not None:
        # If this error fails the run, `redacted_errors.py` looks up here what the step itself has raised.
        failed_steps[cause] = FailedStep(call.name, info["type"], info["message"], redacted_error)
    BaseException.__setattr__(failure, "__cause__", cause)  # this works for a frozen dataclass too
    # Remember the delay that a `RetryLater` has asked for, in case the whole run is retried.
    call.attempt.local(RequestedDelays).note(call.position, info)
    # If the exception ends the attempt, these say which step has caused that, and whether the run may be retried.
    vars(failure).update(__osp_position__=call.position, __osp_terminal__=bool(info.get("terminal")))
    note_items(failure, items_in(info.get("details")))
    return failure


def _timeout_error(call: StepCall, run_id: str, info: dict[str, Any]) -> StepTimedOutError | None:
    """Rebuild the error of a step that has timed out. Return None if the step has no timeout of its own.

    In that case, the step has only passed on a `StepTimedOutError` from elsewhere.
    """
    if _IDLE_TIMEOUT_KEY in info:
        return StepTimedOutError._idle(run_id, call.name, info[_IDLE_TIMEOUT_KEY])
    timeout = call.definition.options.timeout
    return None if timeout is None else StepTimedOutError(run_id, call.name, timeout.ms)


def _record_of_declared(
    error: Exception, declared: tuple[type[Exception], ...], lost_parts: list[str]
) -> dict[str, Any]:
    """Return the fields that store an exception of a `declared` class; an empty dict for any other exception.

    The names of the exception's parts that cannot be stored are appended to `lost_parts`.
    """
    declared_class = next((declared_class for declared_class in declared if isinstance(error, declared_class)), None)
    if declared_class is None:
        return {}
    return {
        "raises": [stored_class_name(type(error)), stored_class_name(declared_class)],
        **dump_exception(error, lost_parts),
    }


def declared_error(declared: tuple[type[Exception], ...], info: dict[str, Any]) -> Exception | None:
    """Rebuild the declared exception that a record stores. Return None if the step no longer declares its class.

    If the exception's exact class is unknown or cannot be instantiated, the declared base class is used.
    """
    exact_class, base_class = (subclass_named(name, *declared) for name in info["raises"])
    if "fields" not in info:
        return first_release.late_declared_error(exact_class or base_class, base_class, info)
    error = None if exact_class is None else load_exception(exact_class, info)
    if error is None and base_class is not None:
        return load_exception(base_class, {**info, "text": info["message"]})
    return error
