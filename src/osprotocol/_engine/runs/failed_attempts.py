"""Records the failure of an attempt, with what its retry has to know of the journal."""

from __future__ import annotations

from collections.abc import Sequence

from osprotocol._engine.runs import rollbacks
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.state import Decision
from osprotocol._runtime.replay.finished_cleanups import finished_cleanups, warning_about
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.reader import read_journal
from osprotocol._runtime.replay.retry_plan import RetryPlan, plan_after_interruption, plan_retry
from osprotocol._store.rows import LogRow
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode, encode

_MOST_CAUSES = 100
"""A run that failed for more independent causes than this needs more than one retry."""


def record_failure(key: int, command: c.Fail, causes: Sequence[str], transaction: Transaction) -> Decision:
    """Fail or retry an attempt, given the positions of the operations whose failures have ended it."""
    state = transaction.state(key)
    takes_effect = state.is_owned(command.epoch) and state.cancel != "cancelling"
    if takes_effect and command.retry:
        command = _prepare_retry(transaction, key, command, causes)
    if not command.retry and len(causes) > 1:
        command = _with_other_causes(transaction, key, command, causes)
    return transaction.apply(key, command)


def _prepare_retry(transaction: Transaction, key: int, command: c.Fail, causes: Sequence[str]) -> c.Fail:
    """Return the failure with what its automatic retry keeps, or without a retry if an undo was skipped."""
    history = read_journal(transaction.journal(key))
    if command.is_timeout:
        plan = plan_after_interruption(history, is_automatic=True)
    else:
        plan = plan_retry(history, causes, is_automatic=True)
    if (obstacle := rollbacks.obstacle_to_retry(transaction, history, plan)) is not None:
        text = f"the run is not retried because {obstacle}"
        transaction.log(LogRow(key, transaction.now, "error", text, transaction.state(key).attempt))
        return command._replace(retry=False)
    _prepare_records(transaction, key, history, plan)
    return command._replace(forgotten=plan.forgotten, offered=plan.offered)


def _prepare_records(transaction: Transaction, key: int, history: History, plan: RetryPlan) -> None:
    """Do what has to precede the event that sets the records of a plan aside."""
    for note in rollbacks.calls_to_confirm(transaction, history, plan, is_automatic=True):
        transaction.apply(key, note)
    for position in plan.forgotten:
        transaction.execute("return_messages", key, position)
    if finished := finished_cleanups(history, plan):
        text = warning_about(finished)
        if not transaction.rows("log_with_message", key, text):
            transaction.log(LogRow(key, transaction.now, "warning", text, transaction.state(key).attempt))


def plan_again(key: int, epoch: int, causes: Sequence[str], not_before: int, transaction: Transaction) -> bool:
    """Let a retry that has ended with a failure of an earlier attempt execute that work, as the same attempt.

    Each such plan forgets a failure of an earlier attempt, so an attempt has only a limited number of them.

    Args:
        key: of the run.
        epoch: of the claim on it.
        causes: the positions of those failures.
        not_before: when the delay of a `RetryLater` among them ends.
        transaction: in which the run is released for its next pass.

    Returns:
        False, and changes nothing, if the attempt has to fail after all.
    """
    state = transaction.state(key)
    if not state.is_owned(epoch) or state.cancel == "cancelling":
        return False
    history = read_journal(transaction.journal(key))
    plan = plan_retry(history, causes, is_automatic=True)
    repeated = [history.recorded[cause] for cause in causes if cause in plan.forgotten]
    if not repeated or rollbacks.obstacle_to_retry(transaction, history, plan) is not None:
        return False
    text = f"the failure of {repeated[0].description} was only replayed, so this attempt now tries that work again"
    transaction.log(LogRow(key, transaction.now, "info", text, state.attempt))
    _prepare_records(transaction, key, history, plan)
    transaction.apply(key, c.PlanAgain(epoch, plan.forgotten, plan.offered, not_before))
    return True


def _with_other_causes(transaction: Transaction, key: int, command: c.Fail, causes: Sequence[str]) -> c.Fail:
    """Add to a failure the causes that a retry by hand could not infer from the first."""
    follows = plan_retry(read_journal(transaction.journal(key)), causes[:1]).forgotten
    info = decode(command.error)
    info["details"]["others"] = [cause for cause in causes if cause not in follows][:_MOST_CAUSES]
    return command._replace(error=encode(info))
