"""Records the failure of an attempt, with what its retry has to know of the journal."""

from __future__ import annotations

from collections.abc import Sequence

from osprotocol._engine.runs import rollbacks
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.state import Decision
from osprotocol._runtime.replay.reader import read_journal
from osprotocol._runtime.replay.retry_plan import plan_after_interruption, plan_retry
from osprotocol._store.transaction import LogRow, Transaction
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
    for note in rollbacks.calls_to_confirm(transaction, history, plan, is_automatic=True):
        transaction.apply(key, note)
    for position in plan.forgotten:
        transaction.execute("return_messages", key, position)
    return command._replace(forgotten=plan.forgotten, offered=plan.offered)


def _with_other_causes(transaction: Transaction, key: int, command: c.Fail, causes: Sequence[str]) -> c.Fail:
    """Add to a failure the causes that a retry by hand could not infer from the first."""
    follows = plan_retry(read_journal(transaction.journal(key)), causes[:1]).forgotten
    info = decode(command.error)
    info["details"]["others"] = [cause for cause in causes if cause not in follows][:_MOST_CAUSES]
    return command._replace(error=encode(info))
