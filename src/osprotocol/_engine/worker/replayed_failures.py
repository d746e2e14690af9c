"""Recognizes a retry that has ended with a failure that it only replayed, without executing the failed work.

Suppose that one outage fails a step, and then also the step in its `finally` block. The retry is planned from the
second failure. It repeats the cleanup, and then the recorded error of the first step escapes again. `Completer` uses
this module to give such a retry another pass instead of counting it as failed. Sagas in parallel branches wait for that
pass; see `_runtime/core/escaping_failures.py`.
"""

from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import StoppedBranchFailures, causes_of
from osprotocol._runtime.operations.matching.recorded_calls import ReusedRecords
from osprotocol._runtime.operations.steps.discarded_results import is_retry
from osprotocol._runtime.replay.records import Recorded


def replayed_failures(attempt: Attempt, error: BaseException) -> dict[str, Recorded]:
    """Return the records that earlier attempts have of the causes of an error, by position.

    The result is empty if the run is not a retry, or if this attempt has executed any of the failed operations itself.
    A saga that the error has rolled back in this attempt is a cause too, but no failed operation.

    `attempt` is the run in memory, whereas `state.attempt` and `record.attempt` number the tries of the whole run.
    """
    state = attempt.claim.state
    # An automatic retry raises `state.attempt`. A manual retry or a fork is a new run, which has an `origin`.
    if state.attempt == 1 and (state.origin is None or not is_retry(state)):
        return {}  # This is a first attempt or a fork. A fork keeps the failures that it was asked to keep.
    # A retry may reuse an outcome at another position than the recorded one. `reused` has those records by new
    # position.
    reused = attempt.local(ReusedRecords)
    records = {cause: reused.get(cause) or attempt.history.recorded.get(cause) for cause in causes_of(error)}
    # `completed` is the event of the outcome, even if that is a failure.
    earlier_records = {
        cause: record
        for cause, record in records.items()
        if record and record.completed and record.attempt < state.attempt
    }
    failures = {*causes_of(error, with_related=False), *attempt.local(StoppedBranchFailures).intersection(records)}
    return earlier_records if failures <= earlier_records.keys() else {}
