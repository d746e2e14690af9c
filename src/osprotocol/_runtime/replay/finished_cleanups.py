"""Finds the cleanup that a retry continues behind: it keeps `lock`, repeats `ship`, and reuses the result of `unlock`.

Which calls have undone something, as `unlock` has and an alert has not, only their author knows. So the retry warns.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from osprotocol._lifecycle.positions import behind, host_of
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.replay.retry_plan import RetryPlan
from osprotocol._runtime.stored.events import STOPPED_TURN

_LISTED = 5


def finished_cleanups(history: History, plan: RetryPlan) -> list[Recorded]:
    """Return the steps and child runs that finished in reaction to a failure, and whose results its retry keeps.

    Code that has ended with a failure was handling it in all that it called afterward. In `ctx.host`, the journal does
    not say which task that was; see `cleanups_in_host`.
    """
    followers = set(behind(plan.offered, plan.forgotten))
    reactions = (position for position in plan.offered if position in followers or history.markers.is_cleanup(position))
    return _finished(map(history.recorded.__getitem__, reactions))


def cleanups_in_host(history: History, failed: Recorded) -> list[Recorded]:
    """Return the reusable calls that hosted code began after a failure. Ask only if a handler surrounds that call."""
    host = host_of(failed.position)
    in_host = (record for record in history.reusable.by_id.values() if host_of(record.position) == host)
    return _finished(record for record in in_host if record.started_at >= failed.last.at)


def _finished(records: Iterable[Recorded]) -> list[Recorded]:
    calls = (record for record in records if record.is_call and not (record.name or "").startswith(STOPPED_TURN))
    return [call for call in calls if call.completed is not None and call.failure is None]


def warning_about(cleanups: Sequence[Recorded]) -> str:
    """Return what the log of the retry says."""
    calls = list(dict.fromkeys(record.description for record in cleanups))
    listed = ", ".join(calls[:_LISTED]) + (f" and {len(calls) - _LISTED} more" if len(calls) > _LISTED else "")
    return (
        f"{listed} already ran after the failure, and will not run again. If that cleanup has released or undone "
        "something, this retry continues without it; use ctx.saga() for work that a retry must begin again"
    )
