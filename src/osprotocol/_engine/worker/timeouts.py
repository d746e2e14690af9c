"""`Timeouts`, which acts on the timeout of a run that this worker has claimed.

With ``on_timeout="fail"``, the timeout takes one of two paths:

- If it ends the run and the code may have a cleanup, it cancels the code. The run fails after that cleanup.
- Otherwise the code is unwound where it stands, so that a retry continues there. Open sagas roll back first, for which
  the attempt is *halted*.
"""

from collections.abc import Callable
from functools import partial

from osprotocol._engine.runs.failed_attempts import record_failure, release_for_cleanup
from osprotocol._engine.worker.callbacks import Callbacks
from osprotocol._engine.worker.completer import Completer
from osprotocol._engine.worker.logs import RunLogs
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.completion import timeout_error
from osprotocol._lifecycle.formats import SAGAS, TIMEOUT_CLEANUP
from osprotocol._lifecycle.holds import TIMEOUT_ACTOR, is_overdue
from osprotocol._lifecycle.policy import cleanup_limit_us, parse_policy
from osprotocol._lifecycle.transition import timeout_at
from osprotocol._runtime.core.attempt import Attempt, Host
from osprotocol._runtime.core.phases import Phase
from osprotocol._runtime.core.scopes import Reason
from osprotocol._runtime.core.shield import has_cleanup_code
from osprotocol._runtime.operations.steps.abandoned_threads import report_running_steps
from osprotocol._store.operations import Operation
from osprotocol._store.transaction import Transaction
lazy from osprotocol._runtime.operations.sagas.supervisor import supervisor_of


class _Verdict:
    """Whether an attempt's timeout is retried. It is kept, so that ``should_retry`` is asked only once."""

    is_retried: bool | None = None


class Timeouts:
    """Applies ``on_timeout`` to attempts, and stops the steps of the child runs that a retry waits for again."""

    def __init__(self, host: Host, logs: RunLogs, callbacks: Callbacks, completer: Completer) -> None:
        self._host = host
        self._logs = logs
        self._callbacks = callbacks
        self._completer = completer

    async def apply(self, attempt: Attempt) -> None:
        """Apply the run's timeout policy if its time is up: fail the attempt, cancel the run, or only notify.

        ``on_timeout_callback`` is queued once the timeout is committed.
        """
        state = attempt.claim.state
        due_at, now = timeout_at(state), self._host.clock.now()
        # An overdue attempt has recorded its timeout earlier, and has yet to fail for it.
        is_due = is_overdue(state) or (due_at is not None and due_at <= now)
        if not is_due or attempt.claim.is_over or "timeout" in attempt.eviction.pending_verdicts:
            return
        # Until `on_recorded`, the test above keeps the timeout from being applied twice.
        attempt.eviction.set_verdict_pending("timeout", True)
        callback = self._callbacks.function_of(attempt, "timeout", "on_timeout_callback")

        def on_recorded(operation: Operation) -> None:
            attempt.eviction.set_verdict_pending("timeout", False)
            if operation.error is not None:
                attempt.claim.lose(operation.error)
            elif callback is not None:
                self._callbacks.enqueue(attempt.claim.id, attempt.claim.key, "on_timeout_callback", callback)

        policy = parse_policy(state.policy)
        if policy.on_timeout == "fail":
            await self._end_attempt(attempt, on_recorded)
        else:
            attempt.claim.log("warning", f"the run is over its timeout of {policy.timeout_ms} ms")
            attempt.write_buffer.transact(partial(_record_timeout, attempt.claim.key, attempt.claim.epoch), on_recorded)

    async def _end_attempt(self, attempt: Attempt, on_recorded: Callable[[Operation], None]) -> None:
        claim = attempt.claim
        attempt.barrier.update()
        is_retried = await self._is_retried(attempt)
        if claim.is_over or claim.state.cancel == "cancelling":
            attempt.eviction.set_verdict_pending("timeout", False)
        elif not is_retried and _may_have_cleanup(attempt):
            self._completer.log_error(attempt, f"attempt {claim.state.attempt}", timeout_error(claim.state))
            attempt.write_buffer.transact(partial(_record_timeout, claim.key, claim.epoch), on_recorded)
        elif _must_roll_back(attempt):
            attempt.eviction.set_verdict_pending("timeout", False)
            _halt(attempt)
        else:
            await self._fail(attempt, is_retried, on_recorded)

    async def _is_retried(self, attempt: Attempt) -> bool:
        verdict, state = attempt.local(_Verdict), attempt.claim.state
        if verdict.is_retried is None:
            has_attempts_left = parse_policy(state.policy).retry_attempts >= state.attempt
            verdict.is_retried = has_attempts_left and await self._completer.is_retryable(attempt, timeout_error(state))
        return verdict.is_retried

    async def _fail(self, attempt: Attempt, is_retried: bool, on_recorded: Callable[[Operation], None]) -> None:
        """Stop the steps of an attempt, and fail it. `on_recorded` gets the outcome.

        The run may be cancelled or lost during each wait here, and the attempt is then not failed.
        """
        # Put the running steps in the journal at once, because they are about to be cut off.
        self._host.running.record_now(self._host.running.of_run(attempt.claim.key))
        if attempt.scope.threads_keep_slot():
            for step in self._host.running.of_run(attempt.claim.key):
                step.stop()
            await attempt.scope.wait_for_threads_after_timeout()
            if attempt.claim.state.cancel == "cancelling" or attempt.claim.is_over:
                return
        # The process pool knows an attempt by its barrier.
        await self._host.processes.stop_steps_of([attempt.barrier])
        command = await self._completer.build_fail_command(attempt, timeout_error(attempt.claim.state), is_retried)
        is_cleaning_up = attempt.scope.is_cleaning_up and not attempt.barrier.is_paused
        if is_cleaning_up or attempt.claim.is_over:
            return
        self._give_up_steps(attempt)
        command = command._replace(is_timeout=True)
        if _uses_sagas(attempt):
            attempt.eviction.leave(None)
            # A timeout has no causes. `record_failure` plans the retry, which a rolled-back saga needs.
            attempt.write_buffer.transact(partial(record_failure, attempt.claim.key, command, ()), on_recorded)
        else:
            attempt.eviction.leave(command, on_recorded)

    def _give_up_steps(self, attempt: Attempt) -> None:
        self._logs.flush()
        # Readers of the stream must drop the output of the steps that are cut off.
        for parts in [step.parts for step in self._host.running.of_run(attempt.claim.key) if step.parts]:
            self._host.running.parts.discard(parts)
        report_running_steps(attempt)

    def release_for_cleanup(self, attempt: Attempt) -> None:
        """Release a run that was cancelled while it was halted, because halted code cannot clean up."""
        claim = attempt.claim
        command = c.Fail(claim.epoch, "null", retry=True, is_timeout=True)

        def on_released(operation: Operation) -> None:
            if operation.error is not None:
                claim.lose(operation.error)

        self._give_up_steps(attempt)
        attempt.eviction.leave(None)
        attempt.write_buffer.transact(partial(release_for_cleanup, claim.key, command), on_released)

    async def restart_steps(self, attempt: Attempt) -> None:
        """Release a child run whose parent has timed out and is retried, so that its executing steps begin again."""
        steps = list(self._host.running.of_run(attempt.claim.key))
        is_ending = attempt.eviction.is_ending or attempt.claim.state.saga == "undoing"
        if not steps or attempt.claim.is_over or is_ending or attempt.scope.threads_keep_slot():
            return
        attempt.claim.log("warning", "a run above this one has timed out, so the steps of this run begin again")
        self._host.running.record_now(steps)
        self._give_up_steps(attempt)
        attempt.eviction.park_now()


def _record_timeout(key: int, epoch: int, transaction: Transaction) -> None:
    """Record a run's timeout, and cancel its code unless the run is to continue."""
    state = transaction.state(key)
    policy = parse_policy(state.policy)
    if not state.timed_out:
        transaction.apply(key, c.RecordTimeout(epoch))
    cancel = c.Cancel(TIMEOUT_ACTOR, f"timed out after {policy.timeout_ms} ms")
    if policy.on_timeout == "cancel":
        transaction.apply(key, cancel)
    elif policy.on_timeout == "fail":
        # A worker of 0.6.0 would end the run as cancelled.
        transaction.apply(key, c.RequireFormat(epoch, TIMEOUT_CLEANUP))
        transaction.apply(key, cancel._replace(graceful=True, following=True))  # This bypasses ``before_cancel``.


def _may_have_cleanup(attempt: Attempt) -> bool:
    """Return whether a cancel may let the code clean up. Only code that has seen all its outcomes can show that not."""
    claim = attempt.claim
    if claim.workflow._is_task or not parse_policy(claim.state.policy).graceful or cleanup_limit_us(claim.state) == 0:
        return False
    if claim.state.children_moving and attempt.scope.has_concurrency_limit():
        return True  # Only a cancel waits for the child runs, whose threads need the slot too.
    is_settled = attempt.pending_work.has_seen_outcomes and not attempt.pending_work.is_code_running
    return attempt.scheduler.root is None or not is_settled or has_cleanup_code(attempt.scheduler)


def _uses_sagas(attempt: Attempt) -> bool:
    """Return whether this pass has entered a saga, or an earlier one may have, which raises the run's format."""
    return attempt.sagas is not None or attempt.claim.state.format >= SAGAS


def _must_roll_back(attempt: Attempt) -> bool:
    """Return whether the attempt is inside `ctx.saga`, or may be once its journal is replayed."""
    if not _uses_sagas(attempt):
        return False
    may_reach_saga = not attempt.cursor.is_caught_up and attempt.history.has_open_saga
    is_in_saga = attempt.sagas is not None and attempt.sagas.has_open_block
    return attempt.claim.phase is Phase.LOADING or may_reach_saga or is_in_saga


def _halt(attempt: Attempt) -> None:
    """Have the attempt's sagas roll back. `Worker.end_halted` checks the timeout again afterward."""
    if attempt.claim.phase is Phase.LOADING:
        return  # The timeout is checked again once the journal has been read.
    if not (attempt.scope.is_stopped or attempt.claim.state.timed_out):
        attempt.write_buffer.send(c.RecordTimeout(attempt.claim.epoch))
    supervisor_of(attempt).halt(Reason.TIMEOUT)
    attempt.pump()
