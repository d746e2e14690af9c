"""Records the failure of an attempt, together with the plan for its automatic retry.

`decide` sees only a run's state, but what a retry executes again depends on the journal. So the worker's completer
calls these functions, which read the journal in the same transaction and add the plan to the command.

The *causes* of a failure are the positions of the operations whose errors ended the attempt. A `RetryPlan` lists the
*forgotten* operations, which are executed again, and the *offered* operations, whose outcomes are reused if the code
makes the same call. Here, an *attempt* is one numbered try of the whole run (`RunState.attempt`).
"""

from collections.abc import Sequence

from osprotocol._engine.runs import cleanups, rollbacks
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.state import Decision
from osprotocol._runtime.replay.finished_cleanups import cleanup_warning, finished_cleanups
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.reader import read_journal
from osprotocol._runtime.replay.retry_plan import RetryPlan, plan_after_interruption, plan_retry
from osprotocol._store.rows import LogRow
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode, encode

_MAX_CAUSES = 100
"""How many further causes a run's error stores. A run with more independent causes needs more than one retry."""


def record_failure(key: int, command: c.Fail, causes: Sequence[str], transaction: Transaction) -> Decision:
    """End the attempt of the run `key` with a failure, and prepare its retry if `command.retry` is set."""
    state = transaction.state(key)
    # Preparing a retry writes to the store, so it is skipped if the claim is lost or the run is being cancelled.
    takes_effect = state.is_owned(command.epoch) and state.cancel != "cancelling"
    if takes_effect and command.retry:
        command = _prepare_retry(transaction, key, command, causes)
    # This is no ``elif``, because `_prepare_retry` may have called off the retry.
    if not command.retry and len(causes) > 1:
        command = _with_other_causes(transaction, key, command, causes)
    return transaction.apply(key, command)


def release_for_cleanup(key: int, command: c.Fail, transaction: Transaction) -> Decision:
    """Release a run that was cancelled while its timeout rolled sagas back, so that its next pass cleans up.

    That pass receives the cancel before the sagas, as it would between two attempts.
    """
    if not transaction.state(key).is_owned(command.epoch):
        return transaction.apply(key, command)
    planned = _prepare_retry(transaction, key, command, ())
    if planned.retry and planned.forgotten:
        return transaction.apply(key, planned)
    # Setting the sagas aside would hide that their rollback is incomplete.
    unfinished = c.UnfinishedCleanup("a rollback is incomplete, so no `finally` block has run")
    decision = transaction.apply(key, c.EndCancelled(command.epoch, unfinished=unfinished, is_cut_off=True))
    cleanups.report_unfinished(transaction, [decision.state])
    return decision


def _prepare_retry(transaction: Transaction, key: int, command: c.Fail, causes: Sequence[str]) -> c.Fail:
    """Return the command with the plan for an automatic retry.

    If a saga's undo has not run, log that instead, and return the command with ``retry=False``.
    """
    history = read_journal(transaction.journal(key))
    # After a timeout, no operation has failed, so there are no causes to plan from.
    if command.is_timeout:
        plan = plan_after_interruption(history, is_automatic=True)
    else:
        plan = plan_retry(history, causes, is_automatic=True)
    if (obstacle := rollbacks.obstacle_to_retry(transaction, history, plan)) is not None:
        text = f"the run is not retried because {obstacle}"
        if command.is_timeout:
            text += ". Its `finally` blocks have not run"
        transaction.log(LogRow(key, transaction.now, "error", text, transaction.state(key).attempt))
        return command._replace(retry=False)
    _prepare_records(transaction, key, history, plan)
    return command._replace(forgotten=plan.forgotten, offered=plan.offered)


def _prepare_records(transaction: Transaction, key: int, history: History, plan: RetryPlan) -> None:
    """Make the changes that must precede the event with which a plan takes effect.

    Mark the calls of discarded sagas that only a person may repeat, put back the messages that forgotten waits have
    received, and warn once about finished cleanup steps that the retry does not execute again.
    """
    for note in rollbacks.calls_to_confirm(transaction, history, plan, is_automatic=True):
        transaction.apply(key, note)
    for position in plan.forgotten:
        transaction.execute("return_messages", key, position)
    if finished := finished_cleanups(history, plan):
        text = cleanup_warning(finished)
        # An earlier retry of this run may have logged the same warning.
        if not transaction.rows("log_with_message", key, text):
            transaction.log(LogRow(key, transaction.now, "warning", text, transaction.state(key).attempt))


def plan_again(
    key: int, epoch: int, causes: Sequence[str], replayed: Sequence[str], not_before: int, transaction: Transaction
) -> bool:
    """Restart the current attempt with a new plan, because it has only replayed the failure of an earlier attempt.

    The failed work is then executed again without using up an attempt. This cannot loop, because each new plan forgets
    at least one failure of an earlier attempt.

    Args:
        key: the key of the run.
        epoch: the epoch of the worker's claim.
        causes: the positions of the replayed failures, and of the sagas that they have rolled back.
        replayed: those of the `causes` that an earlier attempt has recorded.
        not_before: when the delay that a `RetryLater` among those failures has requested ends.
        transaction: the commit that releases the run for its next pass.

    Returns:
        Whether the attempt restarts. With False, nothing has changed, and the attempt has to fail after all.
    """
    state = transaction.state(key)
    if not state.is_owned(epoch) or state.cancel == "cancelling":
        return False
    history = read_journal(transaction.journal(key))
    plan = plan_retry(history, causes, is_automatic=True)
    # Only failures that the new plan forgets are executed again. Without any, another pass would end the same way.
    to_repeat = [history.recorded[cause] for cause in replayed if cause in plan.forgotten]
    if not to_repeat or rollbacks.obstacle_to_retry(transaction, history, plan) is not None:
        return False
    text = f"the failure of {to_repeat[0].description} was only replayed, so this attempt now tries that work again"
    transaction.log(LogRow(key, transaction.now, "info", text, state.attempt))
    _prepare_records(transaction, key, history, plan)
    transaction.apply(key, c.PlanAgain(epoch, plan.forgotten, plan.offered, not_before))
    return True


def _with_other_causes(transaction: Transaction, key: int, command: c.Fail, causes: Sequence[str]) -> c.Fail:
    """Return the command with the causes that a manual retry could not infer from the first cause.

    They are added to the details of the error as ``others``, where `kept_records.py` reads them.
    """
    # A manual retry plans from the first cause, which the error names already, and so forgets these positions anyway.
    implied_by_first = plan_retry(read_journal(transaction.journal(key)), causes[:1]).forgotten
    error = decode(command.error)
    error["details"]["others"] = [cause for cause in causes if cause not in implied_by_first][:_MAX_CAUSES]
    return command._replace(error=encode(error))
