"""Warns in the log of a retried run that it repeats a step whose result was discarded.

If a step returns after it has seen its stop signal (`current_step().cancelled`), its result may cover only part of the
work. `Try` in `step_try.py` then discards the value, and journals only that fact, which `History.discarded_results`
lists. A retry of the run executes the step again, although the step may have done all of its work, so the user should
know.

There is one function for each moment at which this can become known:

- `warn_before_repeating`, from `reuse.py`, when the step begins again.
- `warnings_for_retry`, from `_engine/runs/inheritance.py`, when a person retries the run.
- `warn_started_retry`, from `step_try.py`, when a slow thread returns after the retry has begun.

All three use the same text, so that the warning appears only once.
"""

from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.operations.steps.call import StepCall
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.reader import read_journal
from osprotocol._store.rows import LogRow
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode


def _warning(name: str | None, position: str) -> str:
    return (
        f"the result of step {name} at position {position} is discarded, because the step returned after it had seen "
        "its stop signal, so the step runs again; to have a person decide instead, set at_most_once=True"
    )


def warn_before_repeating(call: StepCall) -> None:
    """Add a warning to the run's log if an earlier attempt has discarded a result of the step that begins now."""
    for discarded in call.attempt.history.discarded_results:
        is_same_call = discarded.position == call.position or discarded.digest == call.digest
        if discarded.name == call.name and is_same_call:
            call.attempt.claim.warn_once(_warning(discarded.name, discarded.position))


def warnings_for_retry(kept: History) -> list[str]:
    """Return the warnings for a manual retry, one for each discarded result whose step will be executed again.

    `kept` is the history that the new run inherits.
    """
    if not kept.discarded_results:
        return []
    records = (*kept.recorded.values(), *kept.reusable)
    steps_with_outcome = {(record.name, record.position) for record in records if record.completed is not None}
    discarded = ((step.name, step.position) for step in kept.discarded_results)
    return [_warning(name, position) for name, position in discarded if (name, position) not in steps_with_outcome]


def warn_started_retry(call: StepCall) -> None:
    """Add the warning to a retry that had already begun when the result was discarded, as after a slow thread."""
    stopped_run = call.attempt.claim.state
    text = _warning(call.name, call.position)

    def write(transaction: Transaction) -> None:
        retry_run = _retry_of(transaction, stopped_run)
        # The query finds out whether that run's log already has the warning.
        if retry_run is None or transaction.rows("log_with_message", retry_run.key, text):
            return
        record = read_journal(transaction.journal(retry_run.key)).recorded.get(call.position)
        # A retry that keeps the step's failure does not execute the step again.
        has_kept_failure = record is not None and record.failure is not None
        if not has_kept_failure:
            transaction.log(LogRow(retry_run.key, transaction.now, "warning", text, retry_run.attempt))

    call.attempt.worker.writer.execute_nowait(write)


def _retry_of(transaction: Transaction, stopped_run: RunState) -> RunState | None:
    """Return the run in which the next attempt after `stopped_run` has begun; None if no such attempt has begun.

    That is the same run after an automatic retry, and its successor after a manual retry.
    """
    state = transaction.state(stopped_run.key)
    if state.attempt > stopped_run.attempt:
        return state
    successor = transaction.find(state.successor) if state.successor else None
    return successor if successor is not None and is_retry(successor) else None


def is_retry(run: RunState) -> bool:
    """Return whether a run that continues another run is a retry. A fork is not, and is meant to repeat steps."""
    return bool(decode(run.origin)["kind"] == "retry")
