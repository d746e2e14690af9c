"""Finds the cleanup steps that finished after a failure and that its retry does not execute again.

Suppose that a workflow runs ``lock``, then ``ship``, which fails, and then ``unlock`` in a ``finally`` block. The retry
keeps ``lock``, repeats ``ship`` and reuses the result of ``unlock``, so it ships without the lock. Only the author
knows which calls undo something, as ``unlock`` does and an alert does not. So the retry continues, and logs a warning.

`_engine/runs/failed_attempts.py` calls `finished_cleanups` when it plans a retry. `_runtime/operations/steps/reuse.py`
calls `cleanups_in_host` later, when hosted code repeats a failed step. A *call* here is a step or a child run.
"""

from collections.abc import Iterable, Sequence

from osprotocol._lifecycle.positions import downstream_of, host_of
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.replay.retry_plan import RetryPlan
from osprotocol._runtime.stored.events import STOPPED_TURN_PREFIX

_MAX_LISTED_CALLS = 5
"""The most calls that the warning names."""


def finished_cleanups(history: History, plan: RetryPlan) -> list[Recorded]:
    """Return the steps and child runs that succeeded in reaction to a failure, and whose results the retry keeps.

    If the code ended with a failure, everything that it called after that failure was part of handling it. The cleanup
    of the branches that the failure stopped counts too. In a `ctx.host`, the journal does not say which task handled
    the failure; see `cleanups_in_host`.
    """
    # `forgotten` has the positions that the retry executes again, and `offered` those whose outcomes it may reuse. Find
    # the offered ones that the code reached after it had seen the outcome of a forgotten one.
    followers = set(downstream_of(plan.offered, plan.forgotten))
    reactions = (position for position in plan.offered if position in followers or history.markers.is_cleanup(position))
    return _successful_calls(history.recorded[position] for position in reactions)


def cleanups_in_host(history: History, failed: Recorded) -> list[Recorded]:
    """Return the successful reusable calls that began in the same `ctx.host` after the step `failed` had failed.

    They may belong to any task, so call this only if an exception handler surrounds the failed call.
    """
    host = host_of(failed.position)
    # `history.reusable` has the records that the retry has offered.
    in_host = (record for record in history.reusable.by_id.values() if host_of(record.position) == host)
    # `failed.last` is the event of the failure.
    return _successful_calls(record for record in in_host if record.started_at >= failed.last.at)


def _successful_calls(records: Iterable[Recorded]) -> list[Recorded]:
    """Return the successful steps and child runs, except the steps that only store what a cancelled agent did."""
    calls = (record for record in records if record.is_call and not (record.name or "").startswith(STOPPED_TURN_PREFIX))
    return [call for call in calls if call.completed is not None and call.failure is None]


def cleanup_warning(cleanups: Sequence[Recorded]) -> str:
    """Return the warning about finished cleanup calls for the log of the retry."""
    return (
        f"{_listed(cleanups)} already ran after the failure, and will not run again. If that cleanup has released or "
        "undone something, this retry continues without it; use ctx.saga() for work that a retry must begin again"
    )


def cleanups_in_fork_warning(history: History, offered: Iterable[str]) -> str | None:
    """Return the warning for a fork that reuses the cleanup of stopped branches; None if `offered` has no such call."""
    cleanups = _successful_calls(history.recorded[position] for position in filter(history.markers.is_cleanup, offered))
    if not cleanups:
        return None
    return (
        f"{_listed(cleanups)} already ran as cleanup after an answer that is now requested again, and will not run "
        "again. If that cleanup has released or undone something, another answer lets this run continue without it"
    )


def _listed(cleanups: Sequence[Recorded]) -> str:
    calls = list(dict.fromkeys(record.description for record in cleanups))
    listed = ", ".join(calls[:_MAX_LISTED_CALLS])
    return f"{listed} and {len(calls) - _MAX_LISTED_CALLS} more" if len(calls) > _MAX_LISTED_CALLS else listed
