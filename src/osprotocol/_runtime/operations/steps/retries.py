"""A step's own retries: whether a failed try is followed by another, and the delay between them."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any, NamedTuple

from osprotocol._foundation import debugger
from osprotocol._foundation.clock import US_PER_MS
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.state import Event
from osprotocol._runtime.compat import first_release
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Wait, Withdrawn
from osprotocol._runtime.failures import error_info, summary_of
from osprotocol._runtime.hosting.parallel_calls import wake_held_errors
from osprotocol._runtime.operations.steps.call import StepCall
from osprotocol._runtime.operations.steps.failed_items import item_fields, item_of_step
from osprotocol._runtime.signals import BranchStopped
from osprotocol._runtime.stored.events import KEY
from osprotocol._text.excerpts import with_items
from osprotocol._values.json import decode, encode
from osprotocol.errors import (
    InvalidValueError,
    TerminalError,
    WorkflowDefinitionError,
)
from osprotocol.protocol.retry import Retry, RetryLater

NOT_BEFORE = "__osp_delay_us__"
"""An attribute of an error: the minimum delay before the next try."""
_NEVER_RETRIED = (TerminalError, InvalidValueError, WorkflowDefinitionError, Withdrawn)


class PlannedRetry(NamedTuple):
    """A retry delay that the journal has.

    Attributes:
        failed_at: when the try before it failed.
        data: the value of its record.
        event: the number of its record's event.
    """

    failed_at: int
    data: dict[str, Any]
    event: int


async def plan_retry(call: StepCall, error: Exception, failures: int, trace: str | None) -> PlannedRetry | None:
    """Log a failed try. If the step is to be tried again, journal and return the delay, for `wait_for_retry`."""
    retry = call.definition.options.retry
    _log_failed_try(call, error, failures, trace)
    is_final = isinstance(error, _NEVER_RETRIED) or debugger.is_quit(error)
    if retry is None or failures > retry.attempts or is_final:
        return None
    delay_us = await _delay_us_after(call.attempt, retry, error, failures)
    if delay_us is None:
        return None
    if not call.rewind(error):
        call.attempt.claim.log("warning", f"step {call.name} is {call.remark}", (call.name, call.position))
        return None
    return await _record_retry(call, retry, error, failures, delay_us)


def has_error_callbacks(call: StepCall) -> bool:
    """Return whether `plan_retry` may show an error to the user's code."""
    retry = call.definition.options.retry
    return retry is not None and (retry.should_retry is not None or retry.on_retry is not None)


async def _delay_us_after(attempt: Attempt, retry: Retry, error: Exception, failures: int) -> int | None:
    """Return the delay before the next try; None if the user's `should_retry` wants none."""
    if isinstance(error, RetryLater):
        return error.after_ms * US_PER_MS
    call_back = partial(attempt.worker.call_back, attempt.claim.key)
    if retry.should_retry is not None and not await call_back("should_retry", retry.should_retry, error):
        return None
    backoff_us = first_release.step_backoff_of(attempt.claim.state)
    least_us: int = vars(error).get(NOT_BEFORE, 0)
    return max(backoff_us(retry, failures, attempt.worker.ids.fraction()), least_us)


async def _record_retry(call: StepCall, retry: Retry, error: Exception, failures: int, delay_us: int) -> PlannedRetry:
    attempt = call.attempt
    until = attempt.worker.clock.now() + delay_us
    info = error_info(error) | item_fields(item_of_step(call))
    data = {"attempt": failures, "error": info, "until": until, "paused": attempt.claim.state.paused_us}
    if call.key is not None:
        data[KEY] = call.key
    with _retrying(call, until - delay_us, data):
        attempt.journal.record(call.entry("step.retrying", encode(data | call.excerpt(failures))))
        planned = PlannedRetry(until - delay_us, data, attempt.claim.seen + 1)
        if retry.on_retry is not None:
            await attempt.worker.call_back(attempt.claim.key, "on_retry", retry.on_retry, error, failures)
    return planned


async def wait_for_retry(call: StepCall, planned: PlannedRetry) -> None:
    """Wait until the next try is due."""
    with _retrying(call, planned.failed_at, planned.data):
        await _delay(call, planned.data["until"], planned.data["paused"], planned.event)


async def finish_retry_delay(call: StepCall, retrying: Event) -> None:
    """Wait for the rest of a delay that an earlier pass has recorded."""
    data = decode(retrying.value)
    with _retrying(call, retrying.at, data):
        await call.attempt.pass_boundary(call.branch, durable=False)
        await _delay(call, data["until"], data["paused"], retrying.number)


def _log_failed_try(call: StepCall, error: Exception, number: int, trace: str | None) -> None:
    ref = call.name, call.position
    item = item_of_step(call)
    if isinstance(error, RetryLater) and not error._is_last:
        call.attempt.claim.log("info", with_items(f"step {call.name} {error} (try {number})", item), ref)
    else:
        text = with_items(f"step {call.name} failed (try {number}): {summary_of(error)}", item)
        call.attempt.claim.log("warning", text, ref, {"traceback": trace} if trace else {})


@contextmanager
def _retrying(call: StepCall, failed_at: int, data: dict[str, Any]) -> Iterator[None]:
    """Show a failure on the run during the delay in this block and the next try, unless the step is stopped."""
    attempt, shown = call.attempt, {"attempt": data["attempt"], "error": data["error"]}
    failed = c.FailedTry(failed_at, data["until"] - data["paused"], call.name, shown)
    attempt.write_buffer.set_retrying(call.position, failed)
    try:
        yield
    finally:
        attempt.write_buffer.set_retrying(call.position, None)
    now = attempt.worker.clock.now()
    attempt.write_buffer.set_retrying(call.position, failed._replace(until=now - attempt.claim.state.paused_us))


async def _delay(call: StepCall, until: int, paused_us: int, event: int) -> None:
    attempt = call.attempt
    if call.branch.is_stopped:
        raise BranchStopped
    if call.branch.race is None and until + attempt.claim.state.paused_us - paused_us <= attempt.worker.clock.now():
        return
    wait = Wait()
    attempt.outcome_queue.add_timer(until, paused_us, event, call.branch, wait, is_retry=True)
    if attempt.cancellation.is_cleaning_up:
        attempt.cancellation.clock.exclude_retry_delay(wait.due_at)
    if call.branch.group is not None:
        wake_held_errors(attempt)
    await attempt.scheduler.outcome(call.branch, call.position, wait)
