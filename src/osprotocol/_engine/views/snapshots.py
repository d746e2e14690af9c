"""Builds the snapshots of runs, and the updates that listeners receive when a run changes.

A `RunSnapshot` is the public view of a run. Besides the run's own row, it says which worker has the run, what the run
and its descendants wait for, and why the run is *stuck*, which means that it cannot continue until someone intervenes.
That takes several queries (`read_snapshot`), so a `StoredUpdate` builds its snapshot only when a listener reads it.

A run is *queued* while it waits for a slot under its ``limit=``, and *ready* while it waits for a worker. The name of a
limit's queue is `RunState.line`, and a slot is stored as a "place". The *wire form* of a value is its public model.
"""

from collections.abc import Sequence
from typing import Any

from osprotocol._engine.runs import admission, deadlocks
from osprotocol._engine.views.events import waits_of_descendants, wire_event_or_damage
from osprotocol._engine.views.holds import describe_held_slots, describe_queue_pause
from osprotocol._engine.views.slow_cleanups import describe_slow_cleanup
from osprotocol._engine.views.step_limits import describe_abandoned_threads, limit_waits_of, wire_wait
from osprotocol._engine.views.workers import describe_unserved, has_worker, unserved_queue
from osprotocol._foundation.clock import to_datetime
from osprotocol._lifecycle.formats import FIRST_FORMAT
from osprotocol._lifecycle.holds import hold_reason_of
from osprotocol._lifecycle.snapshot import damaged_request, damaged_run, request_of, snapshot_of
from osprotocol._lifecycle.state import Event, RequestState, RunState
from osprotocol._runtime.peers import Peer, starved_runs_in
from osprotocol._store.interface import Reader
from osprotocol._store.queries import scalar
from osprotocol._store.reader_pool import ReaderPool
from osprotocol._values.json import decode
from osprotocol.engine import Update
from osprotocol.errors import CorruptDatabaseError, _consequences
from osprotocol.protocol import events as wire
from osprotocol.protocol._previews import Holder, bytes_to_inline, with_damage, with_value
from osprotocol.protocol.request import Request
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.snapshot import RunSnapshot, Waiting

_MAX_COUNTED_AHEAD = 1_000
"""Up to how many runs ahead of a queued run are counted. The cost of counting grows with the length of the queue."""


class StoredUpdate(Update):
    """The embedded engine's `Update`: the new state of a run, and the events that led to it.

    `Update` in `osprotocol.engine` documents the other attributes, and the methods that have no docstring here.

    Attributes:
        state: the run's stored state after the change.
        records: the events of the change as they are stored; `events` returns their wire form.
        is_damaged: the record of the run's result is damaged. The rest of the run can still be read.
        _cached_snapshot: the snapshot, if `switch_reader` or `preload` has read it in advance.
    """

    __slots__ = ("_cached_snapshot", "_reader", "is_damaged", "records", "state")

    def __init__(self, reader: Reader, state: RunState, events: Sequence[Event] = (), reply: Any = None) -> None:
        self._reader, self.state, self.records = reader, state, events
        self.run_id, self.status, self.event = state.id, state.status, state.event
        self.reply = reply
        self.result = None
        self.is_damaged = self.may_rewind = False
        self._cached_snapshot: RunSnapshot | None = None
        if state.status is RunStatus.COMPLETED:
            for event in reversed(events):
                if event.type == "run.completed":
                    self.result = event.value
                    break

    def switch_reader(self, reader: Reader) -> None:
        """Read and cache the snapshot with the current reader, and use `reader` for all later reads.

        Call this on an update that was made with a pooled reader, before that reader returns to its pool.
        """
        self._cached_snapshot, self._reader = self.read(), reader

    async def preload(self, readers: ReaderPool) -> None:
        """Read and cache the snapshot through the pool, so that a hanging database cannot block the event loop."""
        if self._cached_snapshot is None and not self.is_damaged:
            self._cached_snapshot = await readers.read_small(
                # A second update reads with the pool's reader. Empty `needs` let the read share a snapshot with others.
                lambda reader: StoredUpdate(reader, self.state).read(),
                needs=(),
            )

    def read(self) -> RunSnapshot:
        if self._cached_snapshot is not None:
            return self._cached_snapshot
        if self.is_damaged:
            return damaged_run(self.state)
        # `error_of` returns the error with its traceback, which the run's row lacks.
        return read_snapshot(self._reader, self.state.replace(error=self._reader.error_of(self.state)))

    def requests(self) -> list[Request]:
        # A request with a topic waits for a message from a program, and is not shown to people.
        requests_to_people = [request for request in self.state.requests if request.is_open and request.topic is None]
        wire_requests = [wire_request(request, self.run_id, self.state.workflow) for request in requests_to_people]
        # Only an answer can be a large value. An open request has an answer only after a worker has rejected it, so
        # this rarely reads anything.
        return [
            with_whole_value(self._reader, request) if bytes_to_inline(request) else request
            for request in wire_requests
        ]

    def attention_below(self) -> list[tuple[str, str, str]]:
        # The query searches upward from the few open attention requests, and not downward from this run. The run may
        # have thousands of children, and get an update for each.
        return (
            self._reader.rows_for_display("attention_below", (self.state.key,)) if self.state.children_waiting else []
        )

    def events(self) -> list[wire.Event]:
        # 0 fills the event's cursor, which is not known here.
        return [wire_event_or_damage(self.run_id, 0, event) for event in self.records]


def read_update(reader: Reader, state: RunState) -> StoredUpdate:
    """Return an update that describes a run's current state, including its result if it has completed."""
    update = StoredUpdate(reader, state)
    if state.status is RunStatus.COMPLETED:
        try:
            update.result = reader.result_of(state)
        except CorruptDatabaseError:  # awaiting the result raises the error
            update.is_damaged = True
    return update


def with_whole_value[H: Holder](reader: Reader, holder: H) -> H:
    """Return a copy of an event, step or request (the `holder`) with its full large value instead of the preview.

    If the value is damaged, the copy reports the damage instead.
    """
    assert holder.large is not None, "only for holders of a large value"
    try:
        data = reader.large_value(holder.large.digest)
        whole = with_value(holder, decode(data))
        whole._with_type_metadata_of(data)
        return whole
    except CorruptDatabaseError as damage:
        return with_damage(holder, damage)


def read_snapshot(reader: Reader, state: RunState, *, reports_slow_cleanup: bool = True) -> RunSnapshot:
    """Return the full snapshot of a run, including its worker, its waits and why it is stuck.

    For a damaged run, return a snapshot of what is readable.
    """
    if admission.is_queued(state):
        # Fetch in one round trip what `waiting_for_slot` and `_why_stuck` read for a queued run. A query that is
        # missing here, or has other arguments, only costs a round trip.
        holder_queries = ("places", (state.line, 1)), ("holder_without_children", (state.line,))
        reader.fetch([*holder_queries, ("count_before", _count_before_arguments(state)), ("pauses", ())])
    try:
        # These are the waits of the run's steps for their own limits.
        limit_waits = limit_waits_of(reader, state)
        stuck = _why_stuck(reader, state) or describe_abandoned_threads(reader, limit_waits)
        if stuck is None and state.cancel == "cancelling" and reports_slow_cleanup:
            stuck = describe_slow_cleanup(reader, state, reader.clock.now())
        return snapshot_of(
            state,
            worker=_worker_name(reader, state.owner),
            stuck=stuck,
            child_waits=(
                *waits_of_descendants(reader, state),
                *waiting_for_slot(reader, state),
                *map(wire_wait, limit_waits),
            ),
        )
    except CorruptDatabaseError:
        return damaged_run(state)


def _count_before_arguments(state: RunState) -> tuple[object, ...]:
    """Return the arguments of the query ``count_before``, which counts the runs ahead of a queued run."""
    # Counting one more than the maximum shows whether the maximum is exceeded.
    return state.line, *admission.queue_order(state), _MAX_COUNTED_AHEAD + 1


def waiting_for_slot(reader: Reader, state: RunState) -> tuple[Waiting, ...]:
    """Return the wait of a run that is queued under a limit; an empty tuple for any other run.

    The wait names a run that has a slot, and says how many runs are ahead in the queue.
    """
    if not admission.is_queued(state):
        return ()
    # The key and id of at most one run that has a slot.
    holders = reader.rows_for_display("places", (state.line, 1))
    [(runs_ahead,)] = reader.rows_for_display("count_before", _count_before_arguments(state))
    count_text = runs_ahead if runs_ahead <= _MAX_COUNTED_AHEAD else f"over {_MAX_COUNTED_AHEAD}"
    prompt = f"{count_text} ahead in line" if runs_ahead else "next in line"
    holder_id = next((run_id for _, run_id in holders), None)
    return (Waiting(kind="place", since=to_datetime(state.created_at), run_id=holder_id, prompt=prompt),)


def _worker_name(reader: Reader, worker_key: int | None) -> str | None:
    rows = reader.rows_for_display("worker_name", (worker_key,)) if worker_key is not None else []
    return str(scalar(rows)) if rows else None


def _why_stuck(reader: Reader, state: RunState) -> str | None:
    """Explain why a run cannot continue by itself, with advice for the user; None if the run is not stuck.

    The causes are a thread that outlives its step, starvation that a worker has reported, a deadlock on limits, a
    paused queue or workflow, slots that only held runs have, and the lack of a suitable worker.

    If a text names another run, `runs_named_in` in `holds.py` must find its id, or restricted viewers will see it.
    """
    waits_for_thread = state.abandoned_step is not None and state.owner is not None
    if waits_for_thread and (state.cancel != "cancelling" or _keeps_slot(reader, state)):
        return _describe_abandoned_thread(state)
    if state.ready_at is not None or state.executing:
        # Each worker lists its starved runs in its row; see `_engine/worker/starvation.py`.
        for peer in map(Peer._make, reader.rows_for_display("living_workers")):
            if starvation_reason := starved_runs_in(peer.accepts).get(state.id):
                return starvation_reason
    # The run cannot be claimed at present, so only its limits can make it stuck.
    if state.ready_at is None:
        if cycle := deadlocks.blocking_cycle(reader, state):
            return deadlocks.describe_cycle(cycle)
        # A run that is itself held, as by a pause or an open request, already shows that, and is not called stuck.
        if not admission.is_queued(state) or hold_reason_of(state):
            return None
        return describe_queue_pause(reader, state) or describe_held_slots(reader, state)
    return _why_unclaimed(reader, state)


def _why_unclaimed(reader: Reader, state: RunState) -> str | None:
    """Explain why no worker will claim a run that is ready; None if a worker may."""
    if pause := describe_queue_pause(reader, state):
        return pause
    if has_worker(reader, state):
        return None
    # If a worker would take the same run in the oldest format, then only the run's format is in the way.
    if state.format > FIRST_FORMAT and has_worker(reader, state.replace(format=FIRST_FORMAT)):
        return (
            f"the running workers of workflow {state.workflow!r} are too old for this run, which has records of a "
            f"newer osprotocol; upgrade one of them"
        )
    name = state.workflow
    queue = unserved_queue(reader, state)
    if queue is not None:
        return describe_unserved(queue, name)
    return (
        f"no running worker has workflow {name!r}; start one with 'osp worker TARGET'. If you renamed the function, "
        f"write @workflow(name={name!r}) or @task(name={name!r})"
    )


def _keeps_slot(reader: Reader, state: RunState) -> bool:
    """Return whether a run or one of its ancestors has a slot under a concurrency limit."""
    if state.line is not None and admission.Quotas(reader.rows_for_display).of(state).runs is not None:
        return True
    parent = None if state.parent is None else reader.load(state.parent)
    return parent is not None and _keeps_slot(reader, parent)


def _describe_abandoned_thread(state: RunState) -> str:
    consequence = "" if state.saga is None else f" ({_consequences.FORCE_IN_SAGA})"
    return (
        f"step {state.abandoned_step!r} was given up, but its thread still executes and keeps the run's slot under "
        f"its limit; wait, restart its worker, or free the slot with 'osp cancel {state.id} --force'{consequence}"
    )


def wire_request(state: RequestState, run_id: str, workflow: str) -> Request:
    """Return a request in its wire form. For a damaged request, return what is readable."""
    try:
        return request_of(state, run_id, workflow)
    except CorruptDatabaseError:
        return damaged_request(state, run_id, workflow)
