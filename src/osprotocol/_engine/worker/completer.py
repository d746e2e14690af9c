"""`Completer`: ends attempts with a result, a failure or retry, a new chapter, a timeout or a cancel."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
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
from osprotocol._lifecycle.completion import cut_off_problem
from osprotocol._lifecycle.formats import SAGAS
from osprotocol._lifecycle.holds import is_overdue
from osprotocol._lifecycle.policy import parse_policy
from osprotocol._lifecycle.transition import timeout_at
from osprotocol._runtime.core.attempt import Attempt, Host
from osprotocol._runtime.core.branches import causes_of
from osprotocol._runtime.core.phases import Phase
from osprotocol._runtime.core.pools.checkpoints import delete_leftovers
from osprotocol._runtime.failures import error_info, failed_items_of, is_terminal, summary_of, text_of, traceback_of
from osprotocol._runtime.operations.conversation import end_open_calls
from osprotocol._runtime.operations.losses import report_losses
from osprotocol._runtime.operations.steps.abandoned_threads import report_running_steps
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.retry_later import RETRY_AFTER, RequestedDelays
from osprotocol._runtime.signals import ChapterEnded, Unwind
from osprotocol._store.decisions import note_unused
from osprotocol._store.transaction import SHORT_JOURNAL_EVENTS, Grouped, Operation, Transaction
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
    """Turns the end of an attempt, a timeout or a cancel request into the command that records it.

    Attributes:
        errors: by run, the exception of a failure that is being committed, for its alert.
    """

    def __init__(self, host: Host, logs: RunLogs, callbacks: Callbacks, tasks: BackgroundTasks) -> None:
        self._host = host
        self._logs = logs
        self._callbacks = callbacks
        self._tasks = tasks
        self.errors: dict[int, BaseException] = {}

    def end_with_result(self, attempt: Attempt, result: Any) -> None:
        """End an attempt whose code returned."""
        if attempt.cancellation.is_cleaning_up:
            self._end_cancelled(attempt)
            return
        if attempt.history.recorded and attempt.stop_if_unclaimed("it returned"):
            return
        try:
            data, value = attempt.task_result or (None, None)
            if data is None or value is not result:
                data, _ = attempt.claim.workflow.output.dump(result, partial(report_losses, attempt))
        except OSProtocolError as invalid:
            self._tasks.spawn(self.end_with_error(attempt, invalid))
            return
        delete_leftovers(attempt.journal)
        self._finish(attempt, c.Complete(attempt.claim.epoch, attempt.write_buffer.storable(data)))

    async def end_with_error(self, attempt: Attempt, error: BaseException) -> None:
        """End an attempt whose code raised, and release the variables of that code."""
        try:
            await self._record_error(attempt, error)
        finally:
            clear_finished_frames(error)

    async def _record_error(self, attempt: Attempt, error: BaseException) -> None:
        if isinstance(error, Unwind):
            return  # the store failed, or the run is no longer ours
        if attempt.cancellation.is_delivered:
            self._end_cancelled(attempt, error)
            return
        if attempt.stop_if_unclaimed(f"it raised {summary_of(error)}"):
            return
        if attempt.claim.state.cancel == "cancelling":
            self._end_cancelled(attempt, error)
            return
        if isinstance(error, ChapterEnded):
            self._end_chapter(attempt, error)
            return
        if isinstance(error, ApprovalRejectedError):
            self._finish(
                attempt, c.EndCancelled(attempt.claim.epoch, error.reason or f"approval {error.outcome}", None)
            )
        elif not (attempt.history.crashes and attempt.stop_before_failure()):
            await self._fail(attempt, error)

    async def _fail(self, attempt: Attempt, error: BaseException) -> None:
        """Fail or retry an attempt. A retry that has only replayed its failure first tries that work itself."""
        failure, causes = _as_exception(error), causes_of(error)
        if isinstance(error, RetryLater) and error.pause_limit and not causes:  # and not passed on from a step
            failure = error = _pause_outside_step(attempt, error)
        is_retryable = None
        if replayed := replayed_failures(attempt, causes):
            is_retryable = await self._is_retryable(attempt, failure)
            if is_retryable and await self._plan_again(attempt, failure, replayed):
                return
            if not is_retryable:
                text = f"this retry has only replayed the failure of {replayed[0].description}, which is not retryable"
                attempt.claim.warn_once(f"{text}; another retry by hand executes that work")
        command = await self._failure(attempt, failure, is_retryable)
        self.errors[attempt.claim.key] = error
        self._finish(attempt, command, causes)

    async def _plan_again(self, attempt: Attempt, error: Exception, replayed: Sequence[Recorded]) -> bool:
        """Release the run for another pass, which repeats the failed work. Return False if that is not possible."""
        claim, committed = attempt.claim, self._host.loop.create_future()
        failed_at = max(record.last.at for record in replayed)
        not_before = failed_at + (_requested_delay_ms(attempt, error) or 0) * US_PER_MS
        self._host.running.parts.store_endings()
        self._logs.flush()
        plan = partial(plan_again, claim.key, claim.epoch, causes_of(error), not_before)
        if claim.state.length > SHORT_JOURNAL_EVENTS:
            self._host.writer.expect_large()
        attempt.write_buffer.transact(plan, committed.set_result)
        operation: Operation = await asyncio.shield(committed)
        if operation.error is not None:
            claim.release()  # as in `_finish`, the run executes again
            return True
        return bool(operation.result)

    def _end_cancelled(self, attempt: Attempt, error: BaseException | None = None) -> None:
        """End a run that is cancelling, whose code has returned or raised."""
        claim, cancellation = attempt.claim, attempt.cancellation
        if attempt.history.has_open_saga and attempt.stop_if_unclaimed("it ended after the cancel"):
            return  # undos are still owed
        if isinstance(error, Exception):
            is_of_cleanup = cancellation.note_error(error)
            what = "the cleanup after the cancel" if is_of_cleanup else f"attempt {claim.state.attempt}"
            self._log_error(attempt, what, error)
        elif attempt.barrier.is_cancel_held_back:
            claim.log("info", "the code reached its end while the cancel waited for a cleanup, so no handler got it")
        self._finish(attempt, c.EndCancelled(claim.epoch, unfinished=cancellation.unfinished))

    def end_cut_off(self, attempt: Attempt) -> None:
        """End a cancelled run whose code was halted, so that only the undos of its sagas ran."""
        claim = attempt.claim
        policy = parse_policy(claim.state.policy)
        has_timed_out = claim.state.timed_out and policy.on_timeout == "fail"  # that runs no other cleanup anyway
        unfinished = None if has_timed_out else cut_off_problem(policy)
        attempt.eviction.leave(None)
        self._finish(attempt, c.EndCancelled(claim.epoch, unfinished=unfinished, is_cut_off=True))

    def _end_chapter(self, attempt: Attempt, ended: ChapterEnded) -> None:
        """End the attempt's chapter, and let the run begin the next."""
        end_open_calls(attempt)
        delete_leftovers(attempt.journal)
        is_full = self._logs.is_half_full(attempt.claim.key)
        text = attempt.write_buffer.storable(ended.data)

        def begin(transaction: Transaction) -> Any:
            decision = chapters.begin_next(
                transaction, attempt.claim.key, attempt.claim.epoch, attempt.history.chapter + 1, text, ended.unread
            )
            for left in attempt.history.carried:
                note_unused(transaction, attempt.claim.key, decode(left.last.value)["requestId"])
            if is_full:
                [(lines, _)] = transaction.rows("count_logs", attempt.claim.key)
                transaction.execute("shorten_log", attempt.claim.key, lines // 4)
            return decision

        def done(operation: Operation) -> None:
            if isinstance(operation.error, StoreError):
                attempt.claim.release()
            elif is_full:
                self._logs.recount(attempt.claim.key)

        self._logs.flush()
        self._host.running.parts.store_endings()
        attempt.write_buffer.transact(begin, done)

    def _finish(self, attempt: Attempt, command: c.Command, causes: Sequence[str] = ()) -> None:
        """Send the last command of an attempt. If the store fails, the run is released and executes again.

        Args:
            attempt: the attempt that ends.
            command: the command that ends it.
            causes: the positions of the operations whose failures led to this end.
        """

        def end_and_report(transaction: Transaction) -> Grouped:
            return Grouped(cleanups.report_unfinished, transaction.apply(attempt.claim.key, command).state)

        def done(operation: Operation) -> None:
            if self.errors:
                self.errors.pop(attempt.claim.key, None)
            if isinstance(operation.error, StoreError):
                attempt.claim.release()

        if self._host.running.parts.ended:
            self._host.running.parts.store_endings()
        for rejection in attempt.diagnostics.unread_rejections.values():
            attempt.claim.warn_once(rejection.warning)
        self._logs.flush()  # first, so that a reader who sees the end can read the whole log
        if isinstance(command, c.Fail):
            if attempt.claim.state.length > SHORT_JOURNAL_EVENTS and (command.retry or len(causes) > 1):
                self._host.writer.expect_large()  # so that its journal is read off the event loop
            attempt.write_buffer.transact(partial(record_failure, attempt.claim.key, command, causes), done)
        elif type(command) is c.EndCancelled and command.unfinished is not None:
            attempt.write_buffer.transact(end_and_report, done)
        else:
            attempt.write_buffer.end(command, done)

    def _log_error(self, attempt: Attempt, what: str, error: Exception) -> None:
        text = with_items(f"{what} failed: {summary_of(error)}", failed_items_of(error))
        trace = traceback_of(error, include_recorded=False)
        self._logs.add(attempt.claim, "error", text, None, {"traceback": trace} if trace else {}, always=True)

    async def _is_retryable(self, attempt: Attempt, error: Exception) -> bool:
        """Return whether an error is worth another try, however many are left. This calls ``should_retry``."""
        if is_terminal(error):
            return False
        if _is_own_request(attempt, error):
            return True
        should_retry = self._callbacks.function_of(attempt, "retry", "should_retry")
        if should_retry is None:
            return True
        claim = attempt.claim
        return bool(await self._callbacks.call_back(claim.key, "should_retry", should_retry, error, run=claim.state))

    async def _failure(self, attempt: Attempt, error: Exception, is_retryable: bool | None = None) -> c.Fail:
        """Log an error, call the retry callbacks, and return the command that fails or retries the attempt.

        `is_retryable` is the answer of `_is_retryable`, if that was asked already.
        """
        claim = attempt.claim
        has_tries = parse_policy(claim.state.policy).retry_attempts >= claim.state.attempt
        if isinstance(error, RetryLater):
            error._is_last = not has_tries
        self._log_error(attempt, f"attempt {claim.state.attempt}", error)
        if has_tries and is_retryable is None:
            is_retryable = await self._is_retryable(attempt, error)
        again = has_tries and bool(is_retryable)
        if again and (on_retry := self._callbacks.function_of(attempt, "retry", "on_retry")) is not None:
            await self._callbacks.call_back(
                claim.key, "on_retry", on_retry, error, claim.state.attempt, run=claim.state
            )
        after_ms = _requested_delay_ms(attempt, error)
        info = encode(_info_of(error, after_ms))
        command = c.Fail(claim.epoch, info, again, self._host.ids.fraction(), traceback=traceback_of(error))
        if _is_own_request(attempt, error):
            return command._replace(after_ms=after_ms)
        return command._replace(least_ms=after_ms or 0)

    async def judge_cancel(self, attempt: Attempt) -> None:
        """Call ``before_cancel``. Only False vetoes the cancel; an exception or five seconds of silence does not."""
        veto = False
        if (before_cancel := self._callbacks.function_of(attempt, "cancel", "before_cancel")) is not None:
            verdict = self._callbacks.call_back(attempt.claim.key, "before_cancel", before_cancel)
            try:
                veto = await asyncio.wait_for(verdict, limits.BEFORE_CANCEL_MS / 1_000) is False
            except TimeoutError:
                text = encode({"callback": "before_cancel", "error": "TimeoutError", "message": "took longer than 5 s"})
                self._host.writer.put_quietly(
                    lambda transaction: transaction.apply(attempt.claim.key, c.Note("callback.error", text))
                )
        attempt.write_buffer.send(c.JudgeCancel(attempt.claim.epoch, veto), attempt.cancellation.judged)

    async def judge_timeout(self, attempt: Attempt) -> None:
        """Apply the run's timeout policy if its time is up: fail, cancel, or only notify."""
        state = attempt.claim.state
        due, now = timeout_at(state), self._host.clock.now()
        is_due = is_overdue(state) or (due is not None and due <= now)
        if not is_due or attempt.claim.is_over or "timeout" in attempt.eviction.verdicts:
            return
        policy = parse_policy(state.policy)
        if policy.on_timeout == "fail" and _rolls_back_first(attempt):
            return
        attempt.eviction.set_judging("timeout", True)
        callback = self._callbacks.function_of(attempt, "timeout", "on_timeout_callback")

        def passed(operation: Operation) -> None:
            attempt.eviction.set_judging("timeout", False)
            if operation.error is not None:
                attempt.claim.lose(operation.error)
            elif callback is not None:
                self._callbacks.enqueue(attempt.claim.id, attempt.claim.key, "on_timeout_callback", callback)

        if policy.on_timeout == "fail":
            await self._fail_for_timeout(attempt, passed)
            return
        attempt.claim.log("warning", f"the run is over its timeout of {policy.timeout_ms} ms")

        def record_timeout(transaction: Transaction) -> Any:
            decision = transaction.apply(attempt.claim.key, c.PassTimeout(attempt.claim.epoch))
            if policy.on_timeout == "cancel":
                reason = f"timed out after {policy.timeout_ms} ms"
                transaction.apply(attempt.claim.key, c.Cancel("timeout", reason, None))
            return decision

        attempt.write_buffer.transact(record_timeout, passed)

    async def _fail_for_timeout(self, attempt: Attempt, passed: Callable[[Operation], None]) -> None:
        self._host.running.record_now(self._host.running.of(attempt.claim.key))
        if attempt.cancellation.threads and attempt.cancellation.has_concurrency_limit():
            for step in self._host.running.of(attempt.claim.key):
                step.stop()
            await attempt.cancellation.outlast_threads()
            if attempt.claim.state.cancel == "cancelling" or attempt.claim.is_over:
                return
        await self._host.processes.stop_steps_of([attempt.barrier])
        timeout_ms = parse_policy(attempt.claim.state.policy).timeout_ms or 0
        error = RunTimedOutError(attempt.claim.id, timeout_ms, attempt.claim.state.attempt)
        command = await self._failure(attempt, error)
        is_cleaning_up = attempt.cancellation.is_cleaning_up and not attempt.barrier.is_paused
        if not (is_cleaning_up or attempt.claim.is_over):
            self._logs.flush()
            for parts in filter(None, [step.parts for step in self._host.running.of(attempt.claim.key)]):
                self._host.running.parts.discard(parts)
            _leave_after_timeout(attempt, command._replace(is_timeout=True), passed)


def _leave_after_timeout(attempt: Attempt, command: c.Fail, done: Callable[[Operation], None]) -> None:
    """Unload the code and fail the attempt. Its retry keeps everything, unless a saga has rolled back."""
    report_running_steps(attempt)
    if attempt.sagas is None and attempt.claim.state.format < SAGAS:
        attempt.eviction.leave(command, done)
        return
    attempt.eviction.leave(None)
    attempt.write_buffer.transact(partial(record_failure, attempt.claim.key, command, ()), done)


def _rolls_back_first(attempt: Attempt) -> bool:
    """Halt an attempt that has timed out in a `ctx.saga`. Return whether its failure has to wait for `end_halted`."""
    if attempt.sagas is None and attempt.claim.state.format < SAGAS:
        return False
    if attempt.claim.phase is Phase.LOADING:
        return True  # the timeout is checked again when its journal is read
    may_reach_block = not attempt.cursor.is_caught_up and attempt.history.has_open_saga
    if not (may_reach_block or (attempt.sagas is not None and attempt.sagas.has_open_block)):
        return False
    from osprotocol._runtime.operations.sagas.supervisor import supervisor_of  # see `Worker.start_code`

    if not (attempt.barrier.is_halted or attempt.claim.state.timed_out):
        attempt.write_buffer.send(c.PassTimeout(attempt.claim.epoch))
    supervisor_of(attempt).halt("timeout")
    attempt.pump()
    return True


def _pause_outside_step(attempt: Attempt, request: RetryLater) -> Exception:
    """Return the error for a workflow whose own code has asked to pause a limit."""
    problem = "RetryLater(pause_limit=True) pauses the limit of a step; raise it in a step that has limit="
    error = WorkflowDefinitionError(attempt.claim.workflow.name, problem)
    error.__cause__ = request
    return error


def _as_exception(error: BaseException) -> Exception:
    """Return the error with which an attempt fails, also if its code raised something like `SystemExit`."""
    if isinstance(error, Exception):
        return error
    raised = RuntimeError(f"the workflow raised {type(error).__name__}: {text_of(error)}")
    raised.__cause__ = error
    return raised


def _is_own_request(attempt: Attempt, error: Exception) -> bool:
    """Return whether the run itself has raised `RetryLater`, which then overrides its rules for a retry."""
    # A task is its step. A workflow's own rules still apply to what one of its steps asks for.
    is_own = isinstance(error, RetryLater) or attempt.claim.workflow._is_task
    return is_own and _requested_delay_ms(attempt, error) is not None


def _requested_delay_ms(attempt: Attempt, error: Exception) -> int | None:
    """Return the delay of the `RetryLater` that has ended an attempt, if one has."""
    if isinstance(error, RetryLater):
        return error.after_ms
    return attempt.local(RequestedDelays).longest_ms(causes_of(error))


def _info_of(error: Exception, after_ms: int | None) -> dict[str, Any]:
    """Return what a run stores of its error, with the details that a retry needs."""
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
