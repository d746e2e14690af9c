"""`Completer`, which records how an attempt ends: a result, a failure or retry, a new chapter or a cancel.

It calls the user's functions that have a say, such as ``should_retry``, and sends the lifecycle command, which
`_lifecycle/completion.py` decides. If that commit fails, the run is released, and a later pass reaches the same end
again. `Worker` calls one of these:

- `end_with_result` or `end_with_error`, when the workflow's function has returned or raised.
- `consult_before_cancel`, when a cancel needs the consent of ``before_cancel``.
- `end_cut_off`, when a cancelled run that was *halted* has rolled back. Halted code has run out of time inside a saga:
  it starts nothing more, and only the saga's undos still execute.

If the code ends while the journal has a call that it has not made again (an *unclaimed* record), the code has changed.
`Attempt.stop_if_unclaimed` then stops the run and returns True, and no end is recorded.

The *causes* of an error are the positions of the operations whose failures led to it. An error that the workflow's own
code raised has none. `attempt.eviction.leave(None)` unwinds the code without a command, which then follows from here.
"""

import asyncio
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any

from osprotocol._engine.runs import chapters, cleanups
from osprotocol._engine.runs.failed_attempts import plan_again, record_failure
from osprotocol._engine.worker.callbacks import Callbacks
from osprotocol._engine.worker.logs import RunLogs
from osprotocol._engine.worker.replayed_failures import replayed_failures
from osprotocol._engine.worker.tasks import BackgroundTasks
from osprotocol._foundation import limits
from osprotocol._foundation.clock import US_PER_MS
from osprotocol._introspection.finished_frames import clear_finished_frames
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.completion import cut_off_problem, timeout_error
from osprotocol._lifecycle.holds import is_cancelled_by_timeout
from osprotocol._lifecycle.policy import parse_policy
from osprotocol._runtime.core.attempt import Attempt, Host
from osprotocol._runtime.core.branches import causes_of
from osprotocol._runtime.core.pools.checkpoints import delete_leftovers
from osprotocol._runtime.failures import error_info, failed_items_of, is_terminal, summary_of, text_of, traceback_of
from osprotocol._runtime.operations.conversation import end_open_calls
from osprotocol._runtime.operations.losses import report_losses
from osprotocol._runtime.operations.requests.denials import cancel_reason_for, ending_with
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.retry_later import RETRY_AFTER, RequestedDelays
from osprotocol._runtime.signals import ChapterEnded, Unwind
from osprotocol._store.decisions import note_unused
from osprotocol._store.operations import Grouped, Operation
from osprotocol._store.transaction import SHORT_JOURNAL_EVENTS, Transaction
from osprotocol._text.excerpts import item_details, with_items
from osprotocol._values.json import decode, encode
from osprotocol.errors import (
    ApprovalRejectedError,
    OSProtocolError,
    RunTimedOutError,
    StoreError,
    WorkflowDefinitionError,
)
from osprotocol.protocol.retry import RetryLater


class Completer:
    """Turns the end of an attempt or a cancel request into the command that records it.

    Attributes:
        errors_by_run: the exception of each failure that is being committed, by run key. The failure's alert reads it.
    """

    def __init__(self, host: Host, logs: RunLogs, callbacks: Callbacks, tasks: BackgroundTasks) -> None:
        self._host = host
        self._logs = logs
        self._callbacks = callbacks
        self._tasks = tasks
        self.errors_by_run: dict[int, BaseException] = {}

    def end_with_result(self, attempt: Attempt, result: Any) -> None:
        """End an attempt whose code returned.

        The run completes, unless it is cleaning up after a cancel, or its result cannot be stored, which fails the
        attempt.
        """
        if attempt.scope.is_cleaning_up:
            self._end_cancelled(attempt)
            return
        if attempt.history.recorded and attempt.stop_if_unclaimed("it returned"):
            return
        try:
            # A task returns the result of its only step, which is serialized already.
            data, step_result = attempt.task_result or (None, None)
            if data is None or step_result is not result:
                # The callback warns of whatever the stored form of the result loses.
                data, _ = attempt.claim.workflow.output.dump(result, partial(report_losses, attempt))
        except OSProtocolError as error:
            self._tasks.spawn(self.end_with_error(attempt, error))
            return
        # Delete the checkpoints of the run's steps. `storable` replaces a large result by a placeholder.
        delete_leftovers(attempt.journal)
        self._finish(attempt, c.Complete(attempt.claim.epoch, attempt.write_buffer.storable(data)))

    async def end_with_error(self, attempt: Attempt, error: BaseException) -> None:
        """End an attempt whose code raised, and then free the local variables that the traceback keeps alive."""
        try:
            await self._record_error(attempt, error)
        finally:
            clear_finished_frames(error)

    async def _record_error(self, attempt: Attempt, error: BaseException) -> None:
        """Record what an exception from the code means: a cancel, the end of a chapter, or a failure."""
        if isinstance(error, Unwind):
            return  # The store has failed, or this worker no longer owns the run.
        # Code that has received the cancel may skip recorded calls, so this comes before the check for them.
        if attempt.scope.is_cancelled:
            self._end_cancelled(attempt, error)
            return
        if attempt.stop_if_unclaimed(ending_with(attempt, error)):
            return
        if attempt.claim.state.cancel == "cancelling":  # The code has ended before the cancel reached it.
            self._end_cancelled(attempt, error)
            return
        if isinstance(error, ChapterEnded):
            self._end_chapter(attempt, error)
            return
        # A rejected approval that the code does not catch cancels the run, and is no failure.
        if isinstance(error, ApprovalRejectedError):
            # None is the actor: nobody has requested this cancel.
            self._finish(attempt, c.EndCancelled(attempt.claim.epoch, cancel_reason_for(attempt, error), None))
            return
        # After a crash, a step may have been cut off. The run may have to stop for that first, because a retry could
        # take another path and give the step another idempotency key.
        if attempt.history.crashes and attempt.stop_before_failure():
            return
        await self._fail(attempt, error)

    async def _fail(self, attempt: Attempt, error: BaseException) -> None:
        """Fail an attempt, and let the run retry if its rules allow.

        If a retry has only replayed the failure of an earlier attempt, it first gets another pass in which it executes
        that work itself; see `replayed_failures.py`. That pass does not count as another attempt.
        """
        failure, causes = _as_exception(error), causes_of(error)
        # Without `causes`, the workflow's own code raised the error, and not a step.
        # `failure` is always an `Exception`, while `error` may be a `SystemExit` or the like.
        if isinstance(error, RetryLater) and error.pause_limit and not causes:
            failure = error = _misplaced_pause_error(attempt, error)
        is_retryable = None  # It stays None unless it is needed here, because asking may call ``should_retry``.
        if replayed := replayed_failures(attempt, error):
            is_retryable = await self.is_retryable(attempt, failure)
            if is_retryable and await self._plan_again(attempt, failure, replayed):
                return
            if not is_retryable:
                first, *_ = replayed.values()
                text = f"this retry has only replayed the failure of {first.description}, which is not retryable"
                attempt.claim.warn_once(f"{text}; another retry by hand executes that work")
        command = await self.build_fail_command(attempt, failure, is_retryable)
        self.errors_by_run[attempt.claim.key] = error
        self._finish(attempt, command, causes)

    async def _plan_again(self, attempt: Attempt, error: Exception, replayed: Mapping[str, Recorded]) -> bool:
        """Release the run for another pass of the same attempt, which executes the work whose failure was replayed.

        Returns:
            Whether the run was released. If not, the caller must record the failure.
        """
        claim, committed = attempt.claim, self._host.loop.create_future()
        failed_at = max(record.last.at for record in replayed.values())
        not_before = failed_at + (_requested_delay_ms(attempt, error) or 0) * US_PER_MS
        # Readers of the run's stream and log must have all of this pass's output before they see its end.
        self._host.running.parts.store_end_markers()
        self._logs.flush()
        plan = partial(plan_again, claim.key, claim.epoch, causes_of(error), tuple(replayed), not_before)
        if claim.state.chapter_length > SHORT_JOURNAL_EVENTS:
            # `plan_again` reads the long journal, so the commit moves to the writer's thread.
            self._host.writer.expect_large()
        attempt.write_buffer.transact(plan, committed.set_result)
        operation: Operation = await asyncio.shield(committed)
        if operation.error is not None:
            claim.release()  # As in `_finish`, the run executes again after a failed commit.
            return True
        return bool(operation.result)

    def _end_cancelled(self, attempt: Attempt, error: BaseException | None = None) -> None:
        """End a run that is being cancelled, whose code has returned or has raised `error`."""
        claim, scope = attempt.claim, attempt.scope
        if attempt.history.has_open_saga and attempt.stop_if_unclaimed("it ended after the cancel"):
            return  # The run must not end while a recorded saga still has undos to execute.
        if isinstance(error, Exception):
            # This also notes an error of the cleanup for `unfinished_cleanup`, which is read below.
            is_of_cleanup = scope.note_error(error)
            subject = "the cleanup after the cancel" if is_of_cleanup else f"attempt {claim.state.attempt}"
            self.log_error(attempt, subject, error)
        # The cancel was waiting for a `finally` block or the like to finish.
        elif attempt.scope.is_cancel_held_back:
            claim.log("info", "the code reached its end while the cancel waited for a cleanup, so no handler got it")
        if is_cancelled_by_timeout(claim.state):
            self.errors_by_run[claim.key] = timeout_error(claim.state)
        self._finish(attempt, c.EndCancelled(claim.epoch, unfinished=scope.unfinished_cleanup))

    def end_cut_off(self, attempt: Attempt) -> None:
        """End a cancelled run whose code was halted, so that its only cleanup was the undos of its sagas."""
        claim = attempt.claim
        unfinished = cut_off_problem(parse_policy(claim.state.policy))
        attempt.eviction.leave(None)
        self._finish(attempt, c.EndCancelled(claim.epoch, unfinished=unfinished, is_cut_off=True))

    def _end_chapter(self, attempt: Attempt, ended: ChapterEnded) -> None:
        """End the attempt's chapter, and let the run begin the next.

        If the run's log is over half full, only its newest quarter is kept, so that an endless run can keep logging.
        """
        # Callers that still wait for the run's answer learn that the chapter has ended.
        end_open_calls(attempt)
        delete_leftovers(attempt.journal)
        should_shorten_log = self._logs.is_half_full(attempt.claim.key)
        text = attempt.write_buffer.storable(ended.data)

        def begin(transaction: Transaction) -> Any:
            decision = chapters.begin_next(
                transaction, attempt.claim.key, attempt.claim.epoch, attempt.history.chapter + 1, text, ended.unread
            )
            # These requests came from the previous chapter, and this one has not asked them again.
            for carried_request in attempt.history.carried:
                note_unused(transaction, attempt.claim.key, decode(carried_request.last.value)["requestId"])
            if should_shorten_log:
                [(line_count, _)] = transaction.rows("count_logs", attempt.claim.key)
                transaction.execute("shorten_log", attempt.claim.key, line_count // 4)
            return decision

        def done(operation: Operation) -> None:
            if isinstance(operation.error, StoreError):
                attempt.claim.release()
            elif should_shorten_log:
                self._logs.recount(attempt.claim.key)

        self._logs.flush()
        self._host.running.parts.store_end_markers()
        attempt.write_buffer.transact(begin, done)

    def _finish(self, attempt: Attempt, command: c.Command, causes: Sequence[str] = ()) -> None:
        """Send the last command of an attempt. If the store fails, the run is released and executes again.

        Args:
            attempt: the attempt that ends.
            command: the command that ends the attempt.
            causes: the positions of the operations whose failures led to this end.
        """

        def end_and_report(transaction: Transaction) -> Grouped:
            return Grouped(cleanups.report_unfinished, transaction.apply(attempt.claim.key, command).state)

        def done(operation: Operation) -> None:
            if self.errors_by_run:
                self.errors_by_run.pop(attempt.claim.key, None)
            if isinstance(operation.error, StoreError):
                attempt.claim.release()

        if self._host.running.parts.ended:
            self._host.running.parts.store_end_markers()
        self._logs.flush()  # The log goes first, so that a reader who sees the end can read all of it.
        # A failure and an unfinished cleanup need further work in their transaction. Other ends are only a command.
        if isinstance(command, c.Fail):
            if attempt.claim.state.chapter_length > SHORT_JOURNAL_EVENTS and (command.retry or len(causes) > 1):
                # `record_failure` will read the long journal, which must not block the event loop.
                self._host.writer.expect_large()
            attempt.write_buffer.transact(partial(record_failure, attempt.claim.key, command, causes), done)
        elif type(command) is c.EndCancelled and command.unfinished is not None:  # A cleanup did not finish.
            attempt.write_buffer.transact(end_and_report, done)
        else:
            attempt.write_buffer.send_last(command, done)

    def log_error(self, attempt: Attempt, subject: str, error: Exception) -> None:
        """Write an error to the run's log, even if the log is full. `subject` names what has failed."""
        text = with_items(f"{subject} failed: {summary_of(error)}", failed_items_of(error))
        trace = traceback_of(error, include_recorded=False)
        # None: the line belongs to no step.
        self._logs.add(attempt.claim, "error", text, None, {"traceback": trace} if trace else {}, always=True)

    async def is_retryable(self, attempt: Attempt, error: Exception) -> bool:
        """Return whether an error is worth another attempt, however many are left. This may call ``should_retry``.

        A ``should_retry`` that raises counts as False.
        """
        if is_terminal(error):
            return False
        if _has_requested_retry(attempt, error):
            return True
        should_retry = self._callbacks.function_of(attempt, "retry", "should_retry")
        if should_retry is None:
            return True
        claim = attempt.claim
        return bool(await self._callbacks.call_back(claim.key, "should_retry", should_retry, error, run=claim.state))

    async def build_fail_command(self, attempt: Attempt, error: Exception, is_retryable: bool | None = None) -> c.Fail:
        """Log an error, call the retry callbacks, and return the command that fails or retries the attempt.

        Pass `is_retryable` if `is_retryable` was called already, so that ``should_retry`` is not called twice.
        """
        claim = attempt.claim
        # `retry_attempts` counts the retries, and `attempt` counts from 1. So with 2 retries, attempt 3 is the last.
        has_attempts_left = parse_policy(claim.state.policy).retry_attempts >= claim.state.attempt
        if isinstance(error, RetryLater):
            # The error's text, which is logged next, says so if no retries are left.
            error._is_last = not has_attempts_left
        self.log_error(attempt, f"attempt {claim.state.attempt}", error)
        if has_attempts_left and is_retryable is None:
            is_retryable = await self.is_retryable(attempt, error)
        will_retry = has_attempts_left and bool(is_retryable)
        if will_retry and (on_retry := self._callbacks.function_of(attempt, "retry", "on_retry")) is not None:
            await self._callbacks.call_back(
                claim.key, "on_retry", on_retry, error, claim.state.attempt, run=claim.state
            )
        after_ms = _requested_delay_ms(attempt, error)
        info = encode(_stored_error_info(error, after_ms))
        # A random number from 0 to 1. `decide` is pure, and cannot draw it.
        jitter = self._host.ids.fraction()
        command = c.Fail(claim.epoch, info, will_retry, jitter, traceback=traceback_of(error))
        # A delay that the run itself requested replaces the backoff. One that a step or child run requested is only a
        # minimum.
        if _has_requested_retry(attempt, error):
            return command._replace(after_ms=after_ms)
        return command._replace(least_ms=after_ms or 0)

    async def consult_before_cancel(self, attempt: Attempt) -> None:
        """Call ``before_cancel``, and record whether the cancel goes ahead.

        Only a result of False vetoes the cancel. An exception does not, nor does a call that takes over five seconds.
        """
        is_vetoed = False
        if (before_cancel := self._callbacks.function_of(attempt, "cancel", "before_cancel")) is not None:
            verdict = self._callbacks.call_back(attempt.claim.key, "before_cancel", before_cancel)
            try:
                is_vetoed = await asyncio.wait_for(verdict, limits.BEFORE_CANCEL_MS / 1_000) is False
            except TimeoutError:
                text = encode({"callback": "before_cancel", "error": "TimeoutError", "message": "took longer than 5 s"})
                self._host.writer.execute_nowait(
                    lambda transaction: transaction.apply(attempt.claim.key, c.Note("callback.error", text))
                )
        attempt.write_buffer.send(c.ResolveCancel(attempt.claim.epoch, is_vetoed), attempt.scope.on_verdict_committed)


def _misplaced_pause_error(attempt: Attempt, request: RetryLater) -> Exception:
    """Return the error for a workflow that raised ``RetryLater(pause_limit=True)`` outside a step."""
    problem = "RetryLater(pause_limit=True) pauses the limit of a step; raise it in a step that has limit="
    error = WorkflowDefinitionError(attempt.claim.workflow.name, problem)
    error.__cause__ = request
    return error


def _as_exception(error: BaseException) -> Exception:
    """Return the error with which an attempt fails. One such as `SystemExit` is wrapped in a `RuntimeError`."""
    if isinstance(error, Exception):
        return error
    wrapper = RuntimeError(f"the workflow raised {type(error).__name__}: {text_of(error)}")
    wrapper.__cause__ = error
    return wrapper


def _has_requested_retry(attempt: Attempt, error: Exception) -> bool:
    """Return whether the run itself has raised `RetryLater`, which overrides ``should_retry`` and the backoff."""
    # A task and its only step count as one. But if a step of a workflow raises `RetryLater`, the workflow's own rules
    # for a retry still apply.
    is_own = isinstance(error, RetryLater) or attempt.claim.workflow._is_task
    return is_own and _requested_delay_ms(attempt, error) is not None


def _requested_delay_ms(attempt: Attempt, error: Exception) -> int | None:
    """Return the delay that a `RetryLater` behind an error asked for, or the longest of several; None without any."""
    if isinstance(error, RetryLater):
        return error.after_ms
    return attempt.local(RequestedDelays).longest_ms(causes_of(error))


def _stored_error_info(error: Exception, after_ms: int | None) -> dict[str, Any]:
    """Return the description of an error that the run stores, with the details that a retry needs."""
    details = item_details(failed_items_of(error))
    if isinstance(error, RunTimedOutError):
        details["timeoutMs"] = error.timeout_ms
    elif causes := causes_of(error):
        details["position"] = causes[0]
    if is_terminal(error):
        details["terminal"] = True
    if after_ms is not None:
        details[RETRY_AFTER] = after_ms
    return {**error_info(error), "details": details} if details else error_info(error)
