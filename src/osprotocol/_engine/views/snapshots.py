"""Updates and snapshots of runs, built only when they are read."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from osprotocol._engine.runs import admission, deadlocks
from osprotocol._engine.views.events import shown_event, waiting_below
from osprotocol._engine.views.holds import describe_held_slots, describe_queue_pause
from osprotocol._engine.views.step_limits import describe_outlasting_threads, limit_waits_of, wire_wait
from osprotocol._engine.views.workers import describe_unserved, has_worker, unserved_queue
from osprotocol._foundation.clock import to_datetime
from osprotocol._lifecycle.formats import FIRST_FORMAT
from osprotocol._lifecycle.holds import hold_on
from osprotocol._lifecycle.snapshot import damaged_request, damaged_run, request_of, snapshot_of
from osprotocol._lifecycle.state import Event, RequestState, RunState
from osprotocol._runtime.versions import Peer, starved_runs_in
from osprotocol._store.interface import Reader
from osprotocol._store.queries import scalar
from osprotocol._store.reader_pool import ReaderPool
from osprotocol._values.json import decode
from osprotocol.engine import Update
from osprotocol.errors import CorruptDatabaseError, _prices
from osprotocol.protocol import events as wire
from osprotocol.protocol._previews import Holder, whole_bytes, with_damage, with_value
from osprotocol.protocol.request import Request
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.snapshot import RunSnapshot, Waiting

_COUNTED_AHEAD = 1_000
"""A run's position in its queue is counted up to here: the cost grows with the length of the queue."""


class StoredUpdate(Update):
    """A change of a run, as its listeners receive it.

    Attributes:
        is_damaged: the record of its result is damaged; the rest of the run can still be read.
        records: the `events` as they are stored.
    """

    __slots__ = ("_kept", "_reader", "is_damaged", "records", "state")

    def __init__(self, reader: Reader, state: RunState, events: Sequence[Event] = (), reply: Any = None) -> None:
        self._reader, self.state, self.records = reader, state, events
        self.run_id, self.status, self.event, self.reply = state.id, state.status, state.event, reply
        self.result = None
        self.is_damaged = self.may_rewind = False
        self._kept: RunSnapshot | None = None
        if state.status is RunStatus.COMPLETED:
            for event in reversed(events):
                if event.type == "run.completed":
                    self.result = event.value
                    break

    def keep(self, reader: Reader) -> None:
        """Read and cache the snapshot now, and use another reader for all later reads."""
        self._kept, self._reader = self.read(), reader

    async def preload(self, readers: ReaderPool) -> None:
        """Read and cache the snapshot off the event loop, which a server that hangs would block."""
        if self._kept is None and not self.is_damaged:
            self._kept = await readers.read_small(lambda reader: StoredUpdate(reader, self.state).read(), needs=())

    def read(self) -> RunSnapshot:
        if self._kept is not None:
            return self._kept
        if self.is_damaged:
            return damaged_run(self.state)
        return snapshot_in(self._reader, self.state.but(error=self._reader.error_of(self.state)))

    def requests(self) -> list[Request]:
        to_people = [one for one in self.state.requests if one.is_open and one.topic is None]  # programs send messages
        found = [wire_request(one, self.run_id, self.state.workflow) for one in to_people]
        # An open request has an answer only after a worker rejected it, so this rarely reads anything.
        return [with_whole_value(self._reader, one) if whole_bytes(one) else one for one in found]

    def attention_below(self) -> list[tuple[str, str, str]]:
        # Searched upward from the few such requests: the run may have thousands of children, and an update for each.
        return (
            self._reader.rows_for_display("attention_below", (self.state.key,)) if self.state.children_waiting else []
        )

    def events(self) -> list[wire.Event]:
        return [shown_event(self.run_id, 0, event) for event in self.records]


def whole_update(reader: Reader, state: RunState) -> StoredUpdate:
    """Return the current state of a run, with its result if it has one."""
    update = StoredUpdate(reader, state)
    if state.status is RunStatus.COMPLETED:
        try:
            update.result = reader.result_of(state)
        except CorruptDatabaseError:  # awaiting the result raises the error
            update.is_damaged = True
    return update


def with_whole_value(reader: Reader, holder: Holder) -> Holder:
    """Return an event, step or request with its large value instead of the preview."""
    assert holder.large is not None, "only for holders of a large value"
    try:
        return with_value(holder, decode(data := reader.value(holder.large.digest)))._with_annex_of(data)
    except CorruptDatabaseError as damage:
        return with_damage(holder, damage)


def snapshot_in(reader: Reader, state: RunState) -> RunSnapshot:
    """Return the snapshot of a run, with its worker and why it may be stuck; of a damaged run, what is readable."""
    if admission.is_queued(state):
        holders = ("places", (state.line, 1)), ("holder_without_children", (state.line,))
        reader.fetch([*holders, ("count_before", _place_of(state)), ("pauses", ())])
    try:
        limit_waits = limit_waits_of(reader, state)
        return snapshot_of(
            state,
            worker=_worker_name(reader, state.owner),
            stuck=_stuck(reader, state) or describe_outlasting_threads(reader, limit_waits),
            child_waits=(*waiting_below(reader, state), *waiting_for_slot(reader, state), *map(wire_wait, limit_waits)),
        )
    except CorruptDatabaseError:
        return damaged_run(state)


def _place_of(state: RunState) -> tuple[object, ...]:
    return state.line, *admission.queue_order(state), _COUNTED_AHEAD + 1


def waiting_for_slot(reader: Reader, state: RunState) -> tuple[Waiting, ...]:
    """Return the wait of a queued run: which run holds a slot, and how many runs are ahead of it."""
    if not admission.is_queued(state):
        return ()
    holders = reader.rows_for_display("places", (state.line, 1))
    [(before,)] = reader.rows_for_display("count_before", _place_of(state))
    ahead = before if before <= _COUNTED_AHEAD else f"over {_COUNTED_AHEAD}"
    prompt = f"{ahead} ahead in line" if before else "next in line"
    holder = next((run_id for _, run_id in holders), None)
    return (Waiting(kind="place", since=to_datetime(state.created_at), run_id=holder, prompt=prompt),)


def _worker_name(reader: Reader, key: int | None) -> str | None:
    rows = reader.rows_for_display("worker_name", (key,)) if key is not None else []
    return str(scalar(rows)) if rows else None


def _stuck(reader: Reader, state: RunState) -> str | None:
    """Return why a run cannot continue by itself: a hung thread, a pause, a deadlock, or no worker for it."""
    if state.abandoned_step is not None and state.owner is not None:
        return _describe_abandoned_thread(state)
    if state.ready_at is not None or state.executing:
        for peer in map(Peer._make, reader.rows_for_display("living_workers")):
            if jam := starved_runs_in(peer.accepts).get(state.id):
                return jam
    if state.ready_at is None:
        if cycle := deadlocks.blocking_cycle(reader, state):
            return deadlocks.describe_cycle(cycle)
        if not admission.is_queued(state) or hold_on(state):
            return None
        return describe_queue_pause(reader, state) or describe_held_slots(reader, state)
    if pause := describe_queue_pause(reader, state):
        return pause
    if has_worker(reader, state):
        return None
    if state.format > FIRST_FORMAT and has_worker(reader, state.but(format=FIRST_FORMAT)):
        return (
            f"the running workers of workflow {state.workflow!r} are too old for this run, which has records of a "
            f"newer osprotocol; upgrade one of them"
        )
    name, queue = state.workflow, unserved_queue(reader, state)
    if queue is not None:
        return describe_unserved(queue, name)
    return (
        f"no running worker has workflow {name!r}; start one with 'osp worker TARGET'. If you renamed the function, "
        f"write @workflow(name={name!r}) or @task(name={name!r})"
    )


def _describe_abandoned_thread(state: RunState) -> str:
    price = "" if state.saga is None else f" ({_prices.FORCE_IN_SAGA})"
    return (
        f"step {state.abandoned_step!r} was given up, but its thread still executes and keeps the run's slot under "
        f"its limit; wait, restart its worker, or free the slot with 'osp cancel {state.id} --force'{price}"
    )


def wire_request(state: RequestState, run_id: str, workflow: str) -> Request:
    """Return a request in its wire form; of a damaged one, what is readable."""
    try:
        return request_of(state, run_id, workflow)
    except CorruptDatabaseError:
        return damaged_request(state, run_id, workflow)
