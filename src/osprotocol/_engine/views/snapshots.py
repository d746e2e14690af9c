"""Runs as they look from outside the engine: updates and snapshots, made only when somebody reads them."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from osprotocol._clock import to_datetime
from osprotocol._engine.runs import admission, deadlocks
from osprotocol._engine.views import events as listing
from osprotocol._engine.views.workers import has_worker
from osprotocol._lifecycle.snapshot import damaged_request, damaged_run, request_of, snapshot_of
from osprotocol._lifecycle.state import Event, RequestState, RunState
from osprotocol._store.interface import Reading
from osprotocol._values.json import decode
from osprotocol.engine import Update
from osprotocol.errors import CorruptDatabaseError
from osprotocol.protocol import events as wire
from osprotocol.protocol._previews import Holder, whole_bytes, with_damage, with_value
from osprotocol.protocol.request import Request
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.snapshot import RunSnapshot, Waiting

_COUNTED_AHEAD = 1_000
"""A run is told its position in a line up to this one; to count them all would cost as much as the line is long."""


class StoredUpdate(Update):
    """What a change means for those who watch the run.

    Attributes:
        is_damaged: the record of its result is; the run can be looked at all the same.
    """

    __slots__ = ("_events", "_kept", "_reading", "_state", "is_damaged")

    def __init__(self, reading: Reading, state: RunState, events: Sequence[Event] = (), reply: Any = None) -> None:
        self._reading, self._state, self._events = reading, state, events
        self.run_id, self.status, self.event, self.reply = state.id, state.status, state.event, reply
        self.result = None
        self.is_damaged = False
        self._kept: RunSnapshot | None = None
        if state.status is RunStatus.COMPLETED:
            for event in reversed(events):
                if event.type == "run.completed":
                    self.result = event.value
                    break

    def keep(self, reading: Reading) -> None:
        """Read the whole run now; what is asked for later is asked of another `reading`."""
        self._kept, self._reading = self.read(), reading

    def read(self) -> RunSnapshot:
        if self._kept is not None:
            return self._kept
        if self.is_damaged:
            return damaged_run(self._state)
        return snapshot_in(self._reading, self._state.but(error=self._reading.error_of(self._state)))

    def requests(self) -> list[Request]:
        # An open request has an answer only after a worker rejected it, so this rarely reads anything.
        found = _open_requests(self._state)
        return [with_whole_value(self._reading, one) if whole_bytes(one) else one for one in found]

    def attention_below(self) -> list[tuple[str, str, str]]:
        # From the few such requests upward: the run may have thousands of children, and is told of each of them.
        return self._reading.shown("attention_below", (self._state.key,)) if self._state.children_waiting else []

    def events(self) -> list[wire.Event]:
        return [listing.shown_event(self.run_id, 0, event) for event in self._events]


def whole_update(reading: Reading, state: RunState) -> StoredUpdate:
    """Where a run stands, with its result if it has one."""
    update = StoredUpdate(reading, state)
    if state.status is RunStatus.COMPLETED:
        try:
            update.result = reading.result_of(state)
        except CorruptDatabaseError:  # who awaits its result is told
            update.is_damaged = True
    return update


def with_whole_value(reading: Reading, holder: Holder) -> Holder:
    """An event, step or request with its large value in place of the preview."""
    assert holder.large is not None, "only for holders of a large value"
    try:
        return with_value(holder, decode(reading.value(holder.large.digest)))
    except CorruptDatabaseError as damage:
        return with_damage(holder, damage)


def snapshot_in(reading: Reading, state: RunState) -> RunSnapshot:
    """The run, with who holds it and why it may be stuck; what there is to see of it where it is damaged."""
    try:
        return snapshot_of(
            state,
            worker=_worker_name(reading, state.owner),
            stuck=_stuck(reading, state),
            below=(*listing.waiting_below(reading, state), *waiting_for_slot(reading, state)),
        )
    except CorruptDatabaseError:
        return damaged_run(state)


def waiting_for_slot(reading: Reading, state: RunState) -> tuple[Waiting, ...]:
    """What there is to say of a run that waits for a place: who has one, and how many stand before it."""
    if not admission.is_queued(state):
        return ()
    holders = reading.shown("places", (state.line, 1))
    [(before,)] = reading.rows("count_before", (state.line, *admission.queue_order(state), _COUNTED_AHEAD + 1))
    ahead = before if before <= _COUNTED_AHEAD else f"over {_COUNTED_AHEAD}"
    told = f"{ahead} ahead in line" if before else "next in line"
    return (
        Waiting(
            kind="place",
            since=to_datetime(state.created_at),
            run_id=next((run_id for _, run_id in holders), None),
            prompt=told,
        ),
    )


def _worker_name(reading: Reading, key: int | None) -> str | None:
    rows = reading.shown("worker_name", (key,)) if key is not None else []
    return str(rows[0][0]) if rows else None


def _stuck(reading: Reading, state: RunState) -> str | None:
    """Why a run will not go on by itself: it is in a deadlock, or nobody living knows its workflow."""
    if state.ready_at is None:
        cycle = deadlocks.cycle_behind(reading, state)
        return deadlocks.described(cycle) if cycle else None
    if has_worker(reading, state):
        return None
    name = state.workflow
    return (
        f"no running worker has workflow {name!r}; start one with 'osp worker'. If you renamed the function, "
        f"add @workflow(name={name!r})"
    )


def _open_requests(state: RunState) -> list[Request]:
    """What people are asked; a message is for programs to send."""
    asked = [request for request in state.requests if request.is_open and request.topic is None]
    return [shown_request(request, state.id, state.workflow) for request in asked]


def shown_request(state: RequestState, run_id: str, workflow: str) -> Request:
    """The request; what there is to see of it where it is damaged."""
    try:
        return request_of(state, run_id, workflow)
    except CorruptDatabaseError:
        return damaged_request(state, run_id, workflow)
