"""Decides whether a failed try of a step is followed by another, and waits for the delay between them.

These are the step's own retries (``@step(retry=...)``), not retries of the run. Each delay is journaled as a
``step.retrying`` record, so that it survives parking and crashes. The record has ``attempt`` (the number of failed
tries), ``error``, ``until`` (when the next try is due) and ``paused`` (the run's total pause time so far). The next try
is postponed by any time that the run spends paused after that.
"""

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
from osprotocol._runtime.stored.events import IDEMPOTENCY_KEY_FIELD
from osprotocol._text.excerpts import with_items
from osprotocol._values.json import decode, encode
from osprotocol.errors import (
    InvalidValueError,
    TerminalError,
    WorkflowDefinitionError,
)
from osprotocol.protocol.retry import Retry, RetryLater

MIN_DELAY_ATTRIBUTE = "__osp_delay_us__"
"""The name of an error's attribute with the minimum delay before the next try, in microseconds.

Adapters set it from a provider's ``Retry-After`` header.
"""
_NEVER_RETRIED = (TerminalError, InvalidValueError, WorkflowDefinitionError, Withdrawn)


class PlannedRetry(NamedTuple):
    """A retry whose delay has been journaled.

    Attributes:
        failed_at: when the previous try failed.
        data: the value of the ``step.retrying`` record.
        event: the number of that record's event.
    """

    failed_at: int
    data: dict[str, Any]
    event: int


async def plan_retry(call: StepCall, error: Exception, failures: int, trace: str | None) -> PlannedRetry | None:
    """Log a failed try, and journal the delay before the next try if there is to be one.

    Args:
        call: the call of the step.
        error: what the try has raised.
        failures: how many tries have failed, including this one.
        trace: the error's traceback, for the log.

    Returns:
        The retry to pass to `wait_for_retry`; None if the step fails for good.
    """
    retry = call.definition.options.retry
    _log_failed_try(call, error, failures, trace)
    is_final = isinstance(error, _NEVER_RETRIED) or debugger.is_quit(error)
    if retry is None or failures > retry.attempts or is_final:
        return None
    delay_us = await _delay_us_after(call.attempt, retry, error, failures)
    if delay_us is None:
        return None
    if not call.rewind_iterators(error):
        call.attempt.claim.log("warning", f"step {call.name} is {call.no_retry_reason}", (call.name, call.position))
        return None
    return await _record_retry(call, retry, error, failures, delay_us)


def has_error_callbacks(call: StepCall) -> bool:
    """Return whether `plan_retry` may pass an error to a callback of the user's."""
    retry = call.definition.options.retry
    return retry is not None and (retry.should_retry is not None or retry.on_retry is not None)


async def _delay_us_after(attempt: Attempt, retry: Retry, error: Exception, failures: int) -> int | None:
    """Return the delay before the next try; None if the user's `should_retry` rejects a retry."""
    if isinstance(error, RetryLater):
        return error.after_ms * US_PER_MS
    call_back = partial(attempt.worker.call_back, attempt.claim.key)
    if retry.should_retry is not None and not await call_back("should_retry", retry.should_retry, error):
        return None
    # A run from the first release keeps that release's formula for the backoff.
    compute_backoff_us = first_release.step_backoff_of(attempt.claim.state)
    min_delay_us: int = vars(error).get(MIN_DELAY_ATTRIBUTE, 0)
    return max(compute_backoff_us(retry, failures, attempt.worker.ids.fraction()), min_delay_us)


async def _record_retry(call: StepCall, retry: Retry, error: Exception, failures: int, delay_us: int) -> PlannedRetry:
    """Journal the ``step.retrying`` record, and call the user's `on_retry`."""
    attempt = call.attempt
    until = attempt.worker.clock.now() + delay_us
    info = error_info(error) | item_fields(item_of_step(call))
    data = {"attempt": failures, "error": info, "until": until, "paused": attempt.claim.state.paused_us}
    if call.key is not None:
        data[IDEMPOTENCY_KEY_FIELD] = call.key
    with _showing_failure(call, until - delay_us, data):
        attempt.journal.record(call.entry("step.retrying", encode(data | call.excerpt(failures))))
        planned = PlannedRetry(until - delay_us, data, attempt.claim.last_seen_event + 1)
        if retry.on_retry is not None:
            await attempt.worker.call_back(attempt.claim.key, "on_retry", retry.on_retry, error, failures)
    return planned


async def wait_for_retry(call: StepCall, planned: PlannedRetry) -> None:
    """Wait until the next try is due."""
    with _showing_failure(call, planned.failed_at, planned.data):
        await _delay(call, planned.data["until"], planned.data["paused"], planned.event)


async def finish_retry_delay(call: StepCall, retrying: Event) -> None:
    """Wait for the rest of the delay that an earlier pass has recorded in the event `retrying`."""
    data = decode(retrying.value)
    with _showing_failure(call, retrying.at, data):
        await call.attempt.pass_boundary(call.branch, durable=False)
        await _delay(call, data["until"], data["paused"], retrying.number)


def _log_failed_try(call: StepCall, error: Exception, try_number: int, trace: str | None) -> None:
    step_ref = call.name, call.position
    item = item_of_step(call)
    if isinstance(error, RetryLater) and not error._is_last:
        call.attempt.claim.log("info", with_items(f"step {call.name} {error} (try {try_number})", item), step_ref)
    else:
        text = with_items(f"step {call.name} failed (try {try_number}): {summary_of(error)}", item)
        call.attempt.claim.log("warning", text, step_ref, {"traceback": trace} if trace else {})


@contextmanager
def _showing_failure(call: StepCall, failed_at: int, data: dict[str, Any]) -> Iterator[None]:
    """Show the step's failure in the run's state during the block, and after it during the next try.

    If the block raises, the step has been stopped, and the failure is no longer shown. `data` is the value of the
    ``step.retrying`` record.
    """
    attempt, summary = call.attempt, {"attempt": data["attempt"], "error": data["error"]}
    failed_try = c.FailedTry(failed_at, data["until"] - data["paused"], call.name, summary)
    attempt.write_buffer.set_retrying(call.position, failed_try)
    try:
        yield
    finally:
        attempt.write_buffer.set_retrying(call.position, None)
    now = attempt.worker.clock.now()
    attempt.write_buffer.set_retrying(call.position, failed_try._replace(until=now - attempt.claim.state.paused_us))


async def _delay(call: StepCall, until: int, paused_us: int, event: int) -> None:
    """Suspend the step's branch until its next try is due.

    Args:
        call: the call of the step.
        until: when the try is due, unless the run is paused meanwhile.
        paused_us: the run's total pause time when the delay was recorded.
        event: the number of the event that has recorded the delay.

    Raises:
        BranchStopped: another branch has failed or won a race.
    """
    attempt = call.attempt
    if call.branch.is_stopped:
        raise BranchStopped
    # In a `ctx.first`, even a delay that is over goes through the queue, which orders it among the other branches.
    if call.branch.race is None and until + attempt.claim.state.paused_us - paused_us <= attempt.worker.clock.now():
        return
    wait = Wait()
    attempt.outcome_queue.add_timer(until, paused_us, event, call.branch, wait, is_retry=True)
    if attempt.cancellation.is_cleaning_up:
        attempt.cancellation.clock.exclude_retry_delay(wait.due_at)
    # An agent's tool errors may be held back until this step ends. Let them check again, since it has to wait.
    if call.branch.group is not None:
        wake_held_errors(attempt)
    await attempt.scheduler.wait_for_outcome(call.branch, call.position, wait)
