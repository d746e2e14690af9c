"""Previews an action on a run: whether the action would be accepted, and which sagas a retry would repeat.

The console offers only the actions that would succeed. To avoid a second copy of their rules, `rejection_of` executes
the real rules in a `PreviewTransaction` (`_store/preview.py`), which reads a snapshot and stores nothing. A
`ReadBudget` bounds how much a preview may read.

`read_repeated_sagas` lets the console and the terminal say that a retry executes rolled-back sagas again.
"""

from collections.abc import Iterator
from typing import NamedTuple

from osprotocol._engine.runs import retry_fork, rollbacks
from osprotocol._engine.runs.kept_records import plan_for_retry
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.formats import SAGAS
from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.retry_plan import RetryPlan
from osprotocol._runtime.replay.saga_blocks import block_of, outermost_rolled_back
from osprotocol._store.preview import OverBudgetError, PreviewTransaction, ReadBudget
from osprotocol._store.reader import Reader
from osprotocol._text.retries import RepeatedSagas
from osprotocol.engine import Acting
from osprotocol.errors import CorruptDatabaseError, OSProtocolError, RunError, UsageError
from osprotocol.protocol.run import RunStatus

FOR_ONE_RUN = ReadBudget(queries=2_000, events=20_000)
"""The budget for a page or command about a single run."""
FOR_EACH_OF_MANY = ReadBudget(queries=100, events=500)
"""The budget for each run in a list. It is small, because a list has many rows and refreshes itself."""


class Fork(NamedTuple):
    """A fork to preview, by the person `by`. It keeps the steps up to `after_step`, or no steps if that is None."""

    by: str
    after_step: str | None = None


def rejection_of(
    preview: PreviewTransaction, run: RunState, command: c.ControlCommand | Fork, actor: Acting | None
) -> OSProtocolError | None:
    """Return the error that a command of `actor` would raise now; None if the command would be accepted.

    Raises:
        OverBudgetError: the answer needs more reads than the budget allows, so only trying the command can show it.
    """
    try:
        # A preview creates no run, so the new run needs no id. `again` allows a second retry of the same run.
        match command:
            case Fork(by, after_step):
                fork = retry_fork.NewRun(id="", kind="fork", after_step=after_step, again=False, by=by, actor=actor)
                retry_fork.check(preview, run.key, fork)
            case c.RetryRun(by, again):
                preview.prefetch_for_retry(run)
                retry = retry_fork.NewRun(id="", kind="retry", after_step=None, again=again, by=by, actor=actor)
                retry_fork.check(preview, run.key, retry)
            case _:
                preview.apply(run.key, command, actor=actor)
    except (RunError, UsageError, CorruptDatabaseError) as error:
        return error
    return None


def read_repeated_sagas(reader: Reader, now: int, run_id: str, retry_id: str | None = None) -> RepeatedSagas | None:
    """Return a summary of the rolled-back sagas that a run's retry executes again, including those of child runs.

    Returns None if the run is deleted, or its records are damaged or too many to read.

    Args:
        reader: the snapshot to read.
        now: the current time.
        run_id: the id of the failed or cancelled run.
        retry_id: the id of its retry, if that exists already.
    """
    preview = PreviewTransaction(reader, now, FOR_ONE_RUN)
    try:
        run = preview.find(run_id)
        if run is None:
            return None
        if not _may_have_sagas(preview, run):
            return RepeatedSagas()
        return _repeated_sagas(preview, run, None if retry_id is None else preview.find(retry_id))
    except CorruptDatabaseError, OverBudgetError:
        return None


def _may_have_sagas(preview: PreviewTransaction, run: RunState) -> bool:
    """Return whether the format of the run or of a descendant allows sagas. This reads no journal."""
    [(highest_format, _)] = preview.rows("family_summary", run.key)
    return bool(highest_format >= SAGAS)


def _repeated_sagas(preview: PreviewTransaction, run: RunState, retry: RunState | None) -> RepeatedSagas:
    """Count the sagas that the retry of a run repeats, in the run and recursively in the children that it continues."""
    history, plan = plan_for_retry(run, preview.journal(run.key))
    rolled_back = outermost_rolled_back(history.saga_blocks())
    # Both are positions. The retry executes the forgotten operations again.
    repeated = rolled_back.keys() & plan.forgotten
    children = [_repeated_sagas(preview, child, retry) for child in _retried_children(preview, history, plan, retry)]
    # The retry keeps work if a step or child run has succeeded outside the sagas that were rolled back.
    keeps_own_work = any(
        record.is_call
        and record.completed is not None
        and record.failure is None
        and not block_of(position, rolled_back)
        for position, record in history.recorded.items()
    )
    return RepeatedSagas(
        own=len(repeated),
        in_children=sum(child.total for child in children),
        keeps_work=keeps_own_work or any(child.keeps_work for child in children),
    )


def _retried_children(
    preview: PreviewTransaction, history: History, plan: RetryPlan, retry: RunState | None
) -> Iterator[RunState]:
    """Yield the failed and cancelled child runs that a retry continues.

    The children inside a rolled-back saga are left out, because they start anew.
    """
    rolled_back = outermost_rolled_back(history.saga_blocks())
    for record in rollbacks.children_to_repeat(history, plan):
        if record.run_id is None or block_of(record.position, rolled_back):
            continue
        child = _newest_before(preview, record.run_id, retry)
        if child is not None and child.status in (RunStatus.FAILED, RunStatus.CANCELLED):
            yield child


def _newest_before(preview: PreviewTransaction, run_id: str, retry: RunState | None) -> RunState | None:
    """Return the last run in a run's chain of retries and forks that was created before `retry`.

    That may be the run itself. With `retry` None, the whole chain counts. Returns None if the run is deleted.
    """
    newest = preview.find(run_id)
    while newest is not None and newest.successor:
        successor = preview.find(newest.successor)
        # A run that is not older than `retry` was made by that retry, or later.
        if successor is None or (retry is not None and successor.created_at >= retry.created_at):
            break
        newest = successor
    return newest
