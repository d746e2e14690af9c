"""The members that `testing.watching.Placed` inherited from `Attempt` in some release. Nothing of ours uses them."""

from __future__ import annotations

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
    "executing": lambda one: one.claim.phase in ("loading", "executing"),
    "is_parked": lambda one: one.claim.phase in ("warm", "evicted"),
    "fenced": lambda one: one.claim.phase == "fenced",
    "is_paused": lambda one: "queue" in one.barrier.holds,
    "stopping": lambda one: "shutdown" in one.barrier.holds,
    "judging": lambda one: "cancel" in one.eviction.pending_verdicts,
    "timing_out": lambda one: "timeout" in one.eviction.pending_verdicts,
    "map_progress": lambda one: one.eviction.track_progress(),
    "settle_timers": lambda one: len(one.local(_find("_runtime.hosting.hosted.IdleChecks"))),
    "child_outcomes": lambda one: one.local(_find("_runtime.operations.children.outcomes._PendingLookups")) or None,
}


def add_old_members(kind: type) -> None:
    """Give a subclass of `Attempt` the old members. In the tables, ``old=path`` marks one that was renamed."""
    for name, derive in _DERIVED.items():
        setattr(kind, name, property(derive))
    for table in (_ATTRIBUTES, _METHODS, _COROUTINES):
        for name, _, path in (word.rpartition("=") for word in table.split()):
            setattr(kind, name or path.partition(".")[2], _member(table, attrgetter(path)))


def _member(table: str, find: Callable[[Any], Any]) -> object:
    def call(self: Any, *args: Any, **kwargs: Any) -> Any:
        return find(self)(*args, **kwargs)

    async def call_async(self: Any, *args: Any, **kwargs: Any) -> Any:
        return await call(self, *args, **kwargs)

    return {_ATTRIBUTES: property(find), _METHODS: call, _COROUTINES: call_async}[table]
