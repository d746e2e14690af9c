"""Computes the health of each workflow and queue: waiting runs, workers, retries and recent throughput.

This is the read model behind the console's Today and workflow pages, `osp queues`, `osp doctor` and the metrics. It
reads only the database, so it works when no worker is running. `_QueueHealthReader.read` collects counts in lanes, and
`_health_of` turns each lane into a `QueueHealth`.

A *lane* is one workflow in one queue of workers. A run is in the queue that its workflow *declares*, unless its start
*chose* another. A run is *ready* if it waits only for a worker, *limited* if it waits for a slot under a limit, and
*unserved* if no live worker can execute it.

A `Peer` (`_runtime/peers.py`) is the row of a worker. Its column ``accepts`` lists all workflows that the worker has
imported. Among those, it has *selected* the ones that it was started for and whose declared queue it works on.

The reader's `rows_for_display` is `rows` that tolerates damaged text. Its `fetch`, `prefetch` and `read_all` only save
round trips.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cache
from typing import NamedTuple

from osprotocol._definition.queues import DEFAULT_QUEUE
from osprotocol._engine.runs.step_limit_state import LimitState
from osprotocol._engine.views.durations import EndedRun, median_ms, sample_ended_runs, weighted_count
from osprotocol._engine.views.pauses import read_pauses
from osprotocol._engine.views.step_limits import QueuedSteps, summarize_queued_steps
from osprotocol._engine.views.workers import unserved_queue
from osprotocol._foundation.clock import US_PER_MS, to_datetime
from osprotocol._lifecycle.labels import RunLabels
from osprotocol._lifecycle.schedules import Schedule
from osprotocol._lifecycle.snapshot import retrying_of
from osprotocol._lifecycle.state import RequestState
from osprotocol._runtime.peers import Peer, definitions_in, imported_definitions_in
from osprotocol._store.interface import Reader
from osprotocol._store.reader import Need
from osprotocol._values.json import decode_or
from osprotocol.errors import CorruptDatabaseError
from osprotocol.protocol._pauses import PauseInfo
from osprotocol.protocol._queues import QueueHealth, Retries, Stopped

_RETRY_TIMES = re.compile(r"\[\d+,(\d+),(\d+),(\d+),")
"""Matches the start of the column ``retrying``, which is ``[epoch, since, at, until, ...``, and captures the instants.

They become `since`, `failed_at` and `next_at` of a `_RetryingRun`. The query returns only the start, which is no valid
JSON, because the error that follows may be long.
"""


class _RunGroup(NamedTuple):
    """A row of the query ``unfinished_groups``: unfinished runs with the same owner that the same workers can execute.

    Attributes:
        queue: the queue that their start chose; None for the declared queue.
        owner: the key of the worker that has claimed them, if any.
        key: the key of the newest run, which represents the group.
        runs: how many runs the group has.
        ready, ready_since: how many wait only for a worker, and since when the oldest of those has waited.
        limited, limited_since: the same for the runs that wait for a slot under their own limit.
        moving: how many are neither awaiting nor paused, and so will need a worker.
        retrying: how many are retrying after a failure.
        step_limited, step_limited_since: how many have a step that waits for a limit, and since when.
    """

    workflow: str
    queue: str | None
    owner: int | None
    key: int
    runs: int
    ready: int
    ready_since: int | None
    limited: int
    limited_since: int | None
    moving: int
    retrying: int
    step_limited: int
    step_limited_since: int | None


class _RetryingRun(NamedTuple):
    """A run that is retrying. Tuples sort by the time of the latest failure.

    Attributes:
        failed_at: when its latest try failed.
        key: the key of the run.
        since: when the first try of this series failed.
        next_at: when its next try is due.
    """

    failed_at: int
    key: int
    since: int
    next_at: int


class _AttentionRequest(NamedTuple):
    """An open request for attention. The oldest sorts first."""

    opened_at: int
    id: str
    run: int  # the key of its run


@dataclass(slots=True)
class _Lane:
    """The counts that have been collected so far for one workflow in one queue.

    Attributes:
        ready_by_instant: the numbers of ready runs, by when the oldest run of their group began to wait.
        limited_by_instant: the same for the runs that wait for their own limit or that of a step.
        queued_steps: the steps that wait for limits.
        executing: how many runs live workers own.
        unserved: how many runs need a worker, but have none that can execute them.
        is_queue_unserved: the reason for that is the queue, and not an unknown workflow.
        is_chosen: a start or a schedule has chosen this queue explicitly.
        ended: a weighted sample of the runs that ended in the last hour.
    """

    ready_by_instant: Counter[int] = field(default_factory=Counter)
    limited_by_instant: Counter[int] = field(default_factory=Counter)
    queued_steps: list[QueuedSteps] = field(default_factory=list)
    executing: int = 0
    unserved: int = 0
    is_queue_unserved: bool = False
    is_chosen: bool = False
    retries: list[_RetryingRun] = field(default_factory=list)
    attention: list[_AttentionRequest] = field(default_factory=list)
    ended: list[EndedRun] = field(default_factory=list)


def read_queues(
    reader: Reader, now: int, is_alive: Callable[[int], bool], workflows: Collection[str] | None = None
) -> list[QueueHealth]:
    """Return the health of each lane, sorted by workflow and queue.

    A workflow is included if it has runs, workers, a schedule or a pause.

    Args:
        reader: the snapshot to read.
        now: the current instant.
        is_alive: returns whether the process of the worker with a key is alive.
        workflows: the workflows to include; None for all.
    """
    reader.fetch(initial_queries(now, workflows))
    return _QueueHealthReader(reader, now, is_alive, workflows).read()


def initial_queries(now: int, workflows: Collection[str] | None) -> list[Need]:
    """Return the queries with which `read_queues` begins, so that a caller can fetch them together with its own."""
    fixed_queries = "living_workers", "code_of_workers", "pauses", "open_attention", "all_schedules"
    return [
        ("unfinished_groups", (now,)),
        *((query, ()) for query in fixed_queries),
        *_ended_workflow_queries(workflows),
    ]


def _ended_workflow_queries(workflows: Collection[str] | None) -> list[Need]:
    """Return the queries for the names of those workflows that have ended runs."""
    if workflows is None:
        return [("ended_workflows", ())]
    return [("ended_workflow", (name,)) for name in workflows]


def _selected_by(peer: Peer) -> Collection[str]:
    """Return the workflows that a worker has selected, without those that it executes only as children."""
    selected, _ = definitions_in(peer.workflows, peer.accepts)
    return selected


class _QueueHealthReader:
    """Collects the lanes for one call of `read_queues`.

    Attributes:
        _wanted_workflows: the workflows to include; None for all.
        _peers: the workers whose rows say that they are alive.
        _died_at_by_worker: by key, the last heartbeat of each of those workers whose process is in fact dead.
        _live_peers: the other workers in `_peers`.
        _lanes: the lanes by workflow and queue.
        _declared_queue_by_workflow: the declared queue of each workflow.
    """

    def __init__(
        self, reader: Reader, now: int, is_alive: Callable[[int], bool], workflows: Collection[str] | None
    ) -> None:
        self._wanted_workflows = workflows
        self._reader = reader
        self._now = now
        self._load = cache(reader.load)
        self._peers = list(map(Peer._make, reader.rows_for_display("living_workers")))
        self._died_at_by_worker = {peer.key: peer.seen_at for peer in self._peers if not is_alive(peer.key)}
        self._live_peers = [peer for peer in self._peers if peer.key not in self._died_at_by_worker]
        self._lanes = defaultdict[tuple[str, str], _Lane](_Lane)
        # Later entries override earlier ones. So the newest worker decides which queue a workflow declares, and a live
        # worker takes precedence over one that has left.
        # The query returns all workers, including those that have left, oldest first.
        accepts_columns = [accepts for _, accepts in reader.rows_for_display("code_of_workers")]
        accepts_columns += [peer.accepts for peer in self._live_peers]
        self._declared_queue_by_workflow = {
            name: definitions[name].queue
            for definitions in map(imported_definitions_in, accepts_columns)
            for name in self._wanted_in(definitions)
        }

    def _is_wanted(self, workflow: str) -> bool:
        return self._wanted_workflows is None or workflow in self._wanted_workflows

    def _wanted_in(self, names: Collection[str]) -> Collection[str]:
        return names if self._wanted_workflows is None else [name for name in self._wanted_workflows if name in names]

    def _lane(self, workflow: str, chosen_queue: str | None = None) -> _Lane:
        """Get or create a workflow's lane in the chosen queue, or for None in its declared queue.

        A chosen queue also sets the lane's `is_chosen`, so that `_workers_of` lists the workers of that queue.
        """
        lane = self._lanes[workflow, chosen_queue or self._declared_queue_by_workflow.get(workflow, DEFAULT_QUEUE)]
        lane.is_chosen |= chosen_queue is not None
        return lane

    def read(self) -> list[QueueHealth]:
        """Fill the lanes from each source in turn, and return their health. Call this once."""
        reader = self._reader
        pauses = read_pauses(reader)
        # This comes first, because it may add to `_declared_queue_by_workflow`, from which `_lane` takes its keys.
        self._add_unfinished()
        self._add_schedules()
        listed_workflows = [
            workflow
            for need in _ended_workflow_queries(self._wanted_workflows)
            for (workflow,) in reader.rows_for_display(*need)
        ]
        for run in sample_ended_runs(reader, listed_workflows, self._now, hours=1):
            self._lane(run.workflow, run.queue).ended.append(run)
        # A worker whose process has died counts here too.
        for peer in self._peers:
            listed_workflows += self._wanted_in(_selected_by(peer))
        # A workflow with ended runs or with a worker is listed even if it has nothing to do.
        for workflow in listed_workflows:
            self._lane(workflow)
        self._add_paused(pauses)
        lanes = sorted((workflow, queue) for workflow, queue in self._lanes if self._is_wanted(workflow))
        return reader.read_all(lambda lane: self._health_of(*lane, pauses), lanes)

    def _add_schedules(self) -> None:
        """Create a lane for each schedule, and count a tick that is due as a ready run."""
        for schedule in map(Schedule._make, self._reader.rows("all_schedules")):
            lane = self._lane(schedule.workflow, decode_or(schedule.options, dict, {}).get("queue"))
            if schedule.next_at is not None and schedule.next_at <= self._now:
                lane.ready_by_instant[schedule.next_at] += 1

    def _add_paused(self, pauses: list[PauseInfo]) -> None:
        """Give each pause a lane. A paused queue without workflows gets a lane with an empty workflow name."""
        for name in (pause.name for pause in pauses if pause.kind == "workflow"):
            self._lane(name)
        paused_queues = {pause.name for pause in pauses if pause.kind == "queue"}
        queues_with_lanes = {queue for _, queue in self._lanes}
        for queue in paused_queues - queues_with_lanes:
            self._lane("", queue)

    def _add_unfinished(self) -> None:
        """Add the unfinished runs to their lanes: counts, retries, attention requests and queued steps."""
        read_rows = self._reader.rows_for_display
        groups = list(map(_RunGroup._make, read_rows("unfinished_groups", (self._now,))))
        groups = [group for group in groups if self._is_wanted(group.workflow)]
        self._reader.prefetch("load_run", ((group.key,) for group in groups if group.owner is None))
        for group in groups:
            if group.owner is None:
                with suppress(CorruptDatabaseError):  # lists and `osp doctor` report the damage
                    self._count_unserved(group)
            self._count(group)
        self._add_retries_and_attention(has_retries=any(group.retrying for group in groups))
        if any(group.step_limited for group in groups):
            self._add_queued_steps()

    def _count(self, group: _RunGroup) -> None:
        """Add the waiting and executing runs of a group to their lane."""
        lane = self._lane(group.workflow, group.queue)
        if group.limited_since is not None:
            lane.limited_by_instant[group.limited_since] += group.limited
        if group.step_limited_since is not None:
            lane.limited_by_instant[group.step_limited_since] += group.step_limited
        if group.ready_since is not None:
            lane.ready_by_instant[group.ready_since] += group.ready
        if group.owner in self._died_at_by_worker:  # a dead worker's runs count as ready, even before they are released
            lane.ready_by_instant[self._died_at_by_worker[group.owner]] += group.runs
        elif group.owner is not None:
            lane.executing += group.runs

    def _add_queued_steps(self) -> None:
        for workflow, queue, steps, since, *limit in self._reader.rows_for_display("limited_steps"):
            self._lane(workflow, queue).queued_steps.append(QueuedSteps(steps, since, LimitState._make(limit)))

    def _add_retries_and_attention(self, *, has_retries: bool) -> None:
        """Add the runs that are retrying, and the open attention requests, to their lanes."""
        read_rows = self._reader.rows_for_display
        retrying_rows = read_rows("retrying_runs") if has_retries else []
        for workflow, queue, key, paused_us, retrying_json in retrying_rows:
            if match := _RETRY_TIMES.match(retrying_json):
                # `until` is stored without the time that the run has been paused, which is added back.
                since, failed_at, until = map(int, match.groups())
                self._lane(workflow, queue).retries.append(_RetryingRun(failed_at, key, since, until + paused_us))
        for workflow, queue, opened_at, request_id, key in read_rows("open_attention"):
            if workflow is not None:  # None if the request's run has no row
                self._lane(workflow, queue).attention.append(_AttentionRequest(opened_at, request_id, key))

    def _count_unserved(self, group: _RunGroup) -> None:
        """Count the moving runs of an unclaimed group as unserved if no live worker can execute its newest run.

        If no worker's row has the workflow, this also records its declared queue, so call it before `_count`. A group
        of that workflow that was counted earlier stays in the lane of the default queue.
        """
        run = self._load(group.key)
        if run is None or any(peer.definition_for(run, self._load) for peer in self._live_peers):
            return
        if group.queue is None:
            # If no worker has ever had the workflow, use the queue that it declared when the run started.
            declared_queue = RunLabels.parse_or_empty(run.labels).declared_queue
            self._declared_queue_by_workflow.setdefault(run.workflow, declared_queue or DEFAULT_QUEUE)
        lane = self._lane(group.workflow, group.queue)
        lane.unserved += group.moving
        lane.is_queue_unserved |= group.moving > 0 and unserved_queue(self._reader, run) is not None

    def _health_of(self, workflow: str, queue: str, pauses: list[PauseInfo]) -> QueueHealth:
        """Return the wire form of a lane."""
        lane, now = self._lanes[workflow, queue], self._now
        return QueueHealth(
            workflow=workflow,
            queue=queue,
            ready=lane.ready_by_instant.total(),
            # With `now` in the list, the result is 0 if no run waits.
            oldest_wait_ms=(now - min([now, *lane.ready_by_instant])) // US_PER_MS,
            limited=lane.limited_by_instant.total(),
            oldest_limited_ms=(now - min([now, *lane.limited_by_instant])) // US_PER_MS,
            limited_steps=summarize_queued_steps(lane.queued_steps, now),
            executing=lane.executing,
            retrying=self._summarize_retries(lane.retries),
            # On the wire, the runs that need attention are called "stopped".
            stopped=self._summarize_attention(lane.attention) if lane.attention else None,
            pauses=tuple(pause for pause in pauses if pause.name == (queue if pause.kind == "queue" else workflow)),
            workers=tuple(peer.id for peer in self._workers_of(workflow, queue) if peer.takes_runs(now)),
            unserved=lane.unserved,
            is_queue_unserved=lane.is_queue_unserved,
            completed_last_hour=weighted_count(lane.ended, "completed"),
            failed_last_hour=weighted_count(lane.ended, "failed"),
            median_ms=median_ms(run.duration_us for run in lane.ended if run.status == "completed"),
        )

    def _workers_of(self, workflow: str, queue: str) -> Iterator[Peer]:
        """Yield the live workers that execute the runs of a lane, including those that are stopping or unresponsive.

        In the declared queue, a worker must have selected the workflow. In a chosen queue, it must have imported the
        workflow and work on that queue (`Peer.serves`).
        """
        is_declared = queue == self._declared_queue_by_workflow.get(workflow, DEFAULT_QUEUE)
        is_chosen = self._lanes[workflow, queue].is_chosen
        for peer in self._live_peers:
            if (is_declared and workflow in _selected_by(peer)) or (is_chosen and peer.serves(workflow, queue)):
                yield peer

    def _summarize_retries(self, retries: list[_RetryingRun]) -> Retries | None:
        """Summarize a lane's retrying runs, with the latest failure as an example; None if no failure can be read."""
        for newest in sorted(retries, reverse=True):
            with suppress(CorruptDatabaseError):  # fall back to the next most recent failure
                if (run := self._load(newest.key)) and (last_failure := retrying_of(run)):
                    # How long each run has been retrying. Time after its next try was due does not count.
                    durations_us = (min(self._now, retry.next_at) - retry.since for retry in retries)
                    return Retries(
                        runs=len(retries),
                        since=to_datetime(min(retry.since for retry in retries)),
                        longest_ms=max(0, *durations_us) // US_PER_MS,
                        next_at=to_datetime(min(retry.next_at for retry in retries)),
                        run_id=run.id,
                        last=last_failure,
                    )
        return None

    def _summarize_attention(self, attention: list[_AttentionRequest]) -> Stopped:
        """Summarize a lane's open attention requests, with the newest as an example."""
        since, newest_id = min(attention).opened_at, max(attention).id
        [request] = map(RequestState._make, self._reader.rows_for_display("request_by_id", (newest_id,)))
        run_count = len({opened.run for opened in attention})
        run_id, _, _ = newest_id.rpartition("-")  # a request's id is its run's id, a hyphen and a number
        return Stopped(runs=run_count, since=to_datetime(since), run_id=run_id, reason=request.prompt)
