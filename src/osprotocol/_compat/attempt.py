"""Keeps the old members of `testing.watching.Placed`, which inherited them from `Attempt` in earlier releases.

`Attempt` has since been split into parts, such as `claim` and `scheduler`. Nothing in osprotocol uses the old members,
but they were released, so `add_old_members` forwards each to its current location.

`_ATTRIBUTES`, `_METHODS` and `_COROUTINES` list the old members by kind, separated by whitespace. A path begins at the
attempt:

    seen=claim.last_seen_event    ``placed.seen`` is ``placed.claim.last_seen_event``
    claim.epoch                   short for ``epoch=claim.epoch``

When you rename a member of a part, update its path here and keep the old name before the ``=``.
"""

from collections.abc import Callable
from operator import attrgetter
from typing import Any

from osprotocol._compat import _find

_ATTRIBUTES = """claim.id claim.key claim.epoch claim.state claim.workflow seen=claim.last_seen_event
unwinding=claim.is_over worker.stall answers=scheduler.answer_handlers scheduler.branches scheduler.busy
moved=scheduler.suspended_code_by_branch scheduler.pacer scheduler.root scheduler.pending_lookups scheduler.runnable
scheduler.waits is_held=barrier.is_paused spreading_cancels=barrier._spreading scheduler.awaited_requests
pending_work.is_idle journal.has_new_outcome last=journal.last_event unread=journal.unread_events
draws=caller.generated_values agenda=outcome_queue gate=barrier out=write_buffer residence=eviction
cancel_delivered=cancellation.is_delivered cancellation.draining cancellation.stragglers cancellation.threads
misuse=diagnostics.error diagnostics.ignores_unwind diagnostics.unawaited diagnostics.warned_locations matcher.replaced
worker.loop replay=history"""
_METHODS = """reclaim=claim.renew branch_here=scheduler.current_branch scheduler.cancel_branch
scheduler.on_branch_suspended scheduler.pace scheduler.resolve scheduler.set_awaits_foreign scheduler.throw
barrier.is_blocked eviction.activate on_write_rejected=claim.lose eviction.fence eviction.leave eviction.park
eviction.park_now journal.has_outcome journal.is_new journal.on_read_failed journal.read replayed=journal.try_replay
queue=journal.deliver judged=cancellation.on_verdict_committed misused=diagnostics.record diagnostics.on_never_awaited
verdict=diagnostics.final_error"""
_COROUTINES = "outcome=scheduler.wait_for_outcome scheduler.wait_on conclude=journal.record_outcome"
_DERIVED: dict[str, Callable[[Any], object]] = {
    "executing": lambda attempt: attempt.claim.phase in ("loading", "executing"),
    "is_parked": lambda attempt: attempt.claim.phase in ("warm", "evicted"),
    "fenced": lambda attempt: attempt.claim.phase == "fenced",
    "is_paused": lambda attempt: "queue" in attempt.barrier.holds,
    "stopping": lambda attempt: "shutdown" in attempt.barrier.holds,
    "judging": lambda attempt: "cancel" in attempt.eviction.pending_verdicts,
    "timing_out": lambda attempt: "timeout" in attempt.eviction.pending_verdicts,
    "map_progress": lambda attempt: attempt.eviction.track_progress(),
    "settle_timers": lambda attempt: len(attempt.local(_find("_runtime.hosting.hosted.IdleChecks"))),
    "child_outcomes": lambda attempt: (
        attempt.local(_find("_runtime.operations.children.outcomes._PendingLookups")) or None
    ),
}
"""The old properties that have no direct equivalent, each with a function that computes it from the attempt."""


def add_old_members(cls: type) -> None:
    """Add the old members to a subclass of `Attempt`."""
    for old_name, derive in _DERIVED.items():
        setattr(cls, old_name, property(derive))
    for table in (_ATTRIBUTES, _METHODS, _COROUTINES):
        for old_name, _, path in (entry.rpartition("=") for entry in table.split()):
            # Without "=", `name` is empty, and the old name is the path without the part.
            setattr(cls, old_name or path.partition(".")[2], _member(table, attrgetter(path)))


def _member(table: str, get_target: Callable[[Any], Any]) -> object:
    """Return a property, method or async method, depending on `table`, that forwards to what `get_target` returns."""

    def call(self: Any, *args: Any, **kwargs: Any) -> Any:
        return get_target(self)(*args, **kwargs)

    async def call_async(self: Any, *args: Any, **kwargs: Any) -> Any:
        return await call(self, *args, **kwargs)

    return {_ATTRIBUTES: property(get_target), _METHODS: call, _COROUTINES: call_async}[table]
