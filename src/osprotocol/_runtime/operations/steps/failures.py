"""How a failed step is recorded, and which exception its workflow receives."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from typing import Any

from osprotocol._foundation import debugger
from osprotocol._runtime.compat import first_release
from osprotocol._runtime.core.branches import Withdrawn
from osprotocol._runtime.failures import error_info, note_items
from osprotocol._runtime.operations.matching.recorded_calls import load
from osprotocol._runtime.operations.steps.call import StepCall
from osprotocol._runtime.operations.steps.failed_items import item_fields, item_of_step
from osprotocol._runtime.operations.steps.sharing_codec import SHARED, SharingCodec
from osprotocol._runtime.redacted_errors import FailedStep, failed_steps
from osprotocol._runtime.retry_later import RETRY_AFTER, RequestedDelays
from osprotocol._runtime.stored.events import KEY, RUN
from osprotocol._text.excerpts import items_in
from osprotocol._values.tagged.data import name_of, subclass_named
from osprotocol._values.tagged.exceptions import dump_exception, load_exception, with_text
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

_IDLE_MS = "idleTimeoutMs"
"""The field in which the failure of a step has the idle timeout that ended its last try."""


def record_of_failure(call: StepCall, error: Exception, attempts: int) -> dict[str, Any]:
    """Return the record of the error with which a step fails for good."""
    info = _facts_of(call, error, attempts)
    if isinstance(error, Withdrawn):
        return info  # never delivered to code: `ctx.host` recognizes it by its name
    info |= call.excerpt(attempts) | item_fields(item_of_step(call))
    codec = None if isinstance(error, BudgetExceededError) else call.definition.options.codec
    if isinstance(codec, SharingCodec):
        with suppress(WorkflowDefinitionError):  # the attempt fails with this error anyway
            info |= {} if (changes := codec.changes()) is None else {SHARED: changes}
    if codec is not None and (own := codec.dump_error(error)) is not None:
        info["own"] = own
        return info
    lost: list[str] = []
    kept = _record_of_declared(error, (*call.definition.options.raises, BudgetExceededError), lost)
    if lost:
        what = f"{type(error).__name__} of step {call.name!r}"
        text = f"{what} loses {', '.join(dict.fromkeys(lost))}, which cannot be stored; see StepCodec.dump_error"
        if call.attempt.claim.workflow.strict and codec is None:
            return {**info, "type": InvalidValueError.__name__, "message": text, "terminal": True}
        call.attempt.claim.warn_once(text)
    return info | kept


def _facts_of(call: StepCall, error: Exception, attempts: int) -> dict[str, Any]:
    """Return what people and retries need to know about a failure."""
    info = {**error_info(error), "attempts": attempts}
    if call.remark is not None:
        info["message"] = f"{info['message']} ({call.remark})"
    if call.key is not None:
        info[KEY] = call.key
    is_used_up = call.definition.options.at_most_once and not call.is_unstarted
    if isinstance(error, TerminalError | BudgetExceededError) or is_used_up or debugger.is_quit(error):
        info["terminal"] = True
    if isinstance(error, RetryLater):
        info[RETRY_AFTER] = error.after_ms
    if isinstance(error, StepTimedOutError) and error._is_idle:
        info[_IDLE_MS] = error.timeout_ms
    return info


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
        rebuilt = partial(declared_error, (*options.raises, BudgetExceededError))
        failure = load(call.attempt, call.position, f"error of step {call.name}", rebuilt, info)
    if SHARED in info and isinstance(options.codec, SharingCodec):
        load(call.attempt, call.position, f"change by step {call.name}", options.codec.replay, info[SHARED])
    if options.codec is not None and "own" in info:
        what = f"error of step {call.name}"
        failure = load(call.attempt, call.position, what, options.codec.load_error, info["own"])
    if failure is None and info.get("code") == StepTimedOutError.code:
        failure = _timeout_error(call, run_id, info)
    if failure is None:
        failure = StepFailedError(run_id, call.name, info["type"], info["message"], info["attempts"], call.position)
        if is_old:
            first_release.restore_text(failure)
    cause = RecordedTraceback(info["traceback"]) if info.get("traceback") else None
    if cause is not None:
        failed_steps[cause] = FailedStep(call.name, info["type"], info["message"], copy)
    BaseException.__setattr__(failure, "__cause__", cause)  # also for a frozen dataclass
    call.attempt.local(RequestedDelays).note(call.position, info)
    vars(failure).update(__osp_position__=call.position, __osp_terminal__=bool(info.get("terminal")))
    note_items(failure, items_in(info.get("details")))
    return failure


def _timeout_error(call: StepCall, run_id: str, info: dict[str, Any]) -> StepTimedOutError | None:
    """Return the error of a step that has timed out; None if it has no timeout, and only passed such an error on."""
    if _IDLE_MS in info:
        return StepTimedOutError._idle(run_id, call.name, info[_IDLE_MS])
    timeout = call.definition.options.timeout
    return None if timeout is None else StepTimedOutError(run_id, call.name, timeout.ms)


def _record_of_declared(error: Exception, declared: tuple[type[Exception], ...], lost: list[str]) -> dict[str, Any]:
    """Return the fields to add to the failure record for an exception; none unless `raises=` declares it.

    The names of its parts that cannot be stored are added to `lost`.
    """
    kind = next((kind for kind in declared if isinstance(error, kind)), None)
    if kind is None:
        return {}
    return {"raises": [name_of(type(error)), name_of(kind)], **dump_exception(error, lost)}


def declared_error(declared: tuple[type[Exception], ...], info: dict[str, Any]) -> Exception | None:
    """Rebuild the exception of a record. Return None if the step no longer declares it.

    If its own class is unknown or cannot be instantiated, the declared class is used.
    """
    own, base = (subclass_named(name, *declared) for name in info["raises"])
    if "fields" not in info:
        return _of_second_release(own or base, base, info)
    error = None if own is None else load_exception(own, info)
    return load_exception(base, {**info, "text": info["message"]}) if error is None and base is not None else error


def _of_second_release(kind: Any, base: Any, info: dict[str, Any]) -> Exception | None:
    """Rebuild it as release 62416b8 did, since its text may have been passed to a step.

    If it cannot be instantiated or printed that way, use a class that has the recorded message.
    """
    if kind is None:
        return None
    try:
        error: Exception = kind.__new__(kind, *info["args"])
    except TypeError:
        return None if base in (None, kind) else _of_second_release(with_text(base, info["message"]), None, info)
    error.__dict__.update(info.get("attributes", {}))
    try:
        str(error)
    except Exception:  # noqa: BLE001 - the user's code may raise anything
        return _of_second_release(with_text(kind, info["message"]), None, info)
    return error
