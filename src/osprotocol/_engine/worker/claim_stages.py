"""The stages of claiming a single run that depend only on the run and its workflow, and not on the worker's state.

`Claimer.claim` in `claimer.py` calls them for each run that it has chosen, in this order: `short_journal`;
`is_other_version`, to see whether another worker should get the run; `requeue_if_limited`; and `record_claim`. If a
stage fails because the run is damaged, the claimer quarantines the run.

`workflow` is this process's definition of the run's workflow, or None if the process has none. A *version* is the one
that a workflow declares; a run keeps the version with which it started, or None.
"""

from typing import Any

from osprotocol._engine.runs import admission, new_code
from osprotocol._engine.worker import deployed_limits
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.state import Decision, Event, RunState
from osprotocol._runtime.replay.reader import read_journal
from osprotocol._store.transaction import SHORT_JOURNAL_EVENTS, Transaction
from osprotocol.workflow import Workflow


def short_journal(transaction: Transaction, run: RunState) -> list[Event]:
    """Return a run's validated journal, or an empty list if it is so long that it must be read after the commit."""
    # Both are event numbers: the run's last event, and the first event of its current chapter.
    if run.event - run.chapter >= SHORT_JOURNAL_EVENTS:
        return []
    events = transaction.journal(run.key)
    if "run.retrying" in [event.type for event in events]:
        # Parsing raises if the journal is inconsistent, which only a retry's list of forgotten steps can make it.
        read_journal(events)
    return events


def requeue_if_limited(transaction: Transaction, key: int, workflow: Workflow[..., Any] | None) -> bool:
    """Send a run back to its limit's queue if a changed limit or a rate requires it. Return whether that happened."""
    if workflow is not None and deployed_limits.requeue_if_outdated(transaction, workflow, key):
        return True
    return admission.requeue_if_over_rate(transaction, key)


def is_other_version(run: RunState, workflow: Workflow[..., Any] | None) -> bool:
    """Return whether a run has a version, and this process defines its workflow with a different one."""
    return workflow is not None and run.version not in (None, workflow.version)


def record_claim(
    transaction: Transaction, owner: int, run: RunState, workflow: Workflow[..., Any] | None, events: list[Event]
) -> Decision:
    """Apply the claim, and note in the run's log if the run moves to another version.

    `owner` is the key of this worker, and `events` are the result of `short_journal`.
    """
    if workflow is None:
        return transaction.apply(run.key, c.Claim(owner))
    decision = transaction.apply(
        run.key, c.Claim(owner, workflow.code, workflow._source_version, workflow.options.timeout)
    )
    # Even if the run started with this version, an earlier claim may have moved it to another.
    may_move_back = workflow.version and run.epoch  # The epoch is 0 before the first claim.
    if may_move_back or is_other_version(run, workflow):
        new_code.log_version_change(transaction, decision.state, workflow.version, events)
    return decision
