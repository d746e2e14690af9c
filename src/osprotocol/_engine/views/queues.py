"""The read model behind Today, the workflow pages, `osp queues`, `osp doctor` and the metrics. It needs no worker."""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Callable, Collection
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cache
from typing import NamedTuple

from osprotocol._definition.queues import DEFAULT_QUEUE
from osprotocol._engine.runs.step_limit_state import LimitState
from osprotocol._engine.views.durations import Ended, count_of, median_ms, read_ended
from osprotocol._engine.views.pauses import read_pauses
from osprotocol._engine.views.step_limits import QueuedSteps, sum_up
from osprotocol._engine.views.workers import unserved_queue
from osprotocol._foundation.clock import US_PER_MS, to_datetime
from osprotocol._lifecycle.labels import RunLabels
from osprotocol._lifecycle.schedules import Schedule
from osprotocol._lifecycle.snapshot import retrying_of
from osprotocol._lifecycle.state import RequestState
from osprotocol._runtime.versions import Peer, definitions_in, known_in
from osprotocol._store.interface import Reader
from osprotocol._store.reader import Need
from osprotocol._values.json import decode_or
from osprotocol.errors import CorruptDatabaseError
from osprotocol.protocol._pauses import PauseInfo
from osprotocol.protocol._queues import QueueHealth, Retries, Stopped

_RETRY_TIMES = re.compile(r"\[\d+,(\d+),(\d+),(\d+),")


class _Group(NamedTuple):
    """A row of the query ``unfinished_groups``. `key` is its newest run."""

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


class _Retry(NamedTuple):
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
    """What has been found so far about one workflow in one queue."""

    ready_by_instant: Counter[int] = field(default_factory=Counter)
    limited_by_instant: Counter[int] = field(default_factory=Counter)
    queued_steps: list[QueuedSteps] = field(default_factory=list)
    executing: int = 0
    unserved: int = 0
    is_queue_unserved: bool = False
    is_chosen: bool = False
    retries: list[_Retry] = field(default_factory=list)
    attention: list[_AttentionRequest] = field(default_factory=list)
    ended: list[Ended] = field(default_factory=list)


def read_queues(
    reader: Reader, now: int, is_alive: Callable[[int], bool], workflows: Collection[str] | None = None
) -> list[QueueHealth]:
    """Return every workflow with runs, workers, a schedule or a pause, once for each of its queues, sorted by name.

    With `workflows`, return only those.
    """
    reader.fetch(first_needs(now, workflows))
    return _QueueStatusReader(reader, now, is_alive, workflows).read()


def first_needs(now: int, workflows: Collection[str] | None) -> list[Need]:
    """Return the queries with which `read_queues` begins."""
    always = "living_workers", "code_of_workers", "pauses", "open_attention", "all_schedules"
    return [("unfinished_groups", (now,)), *((query, ()) for query in always), *_ended_needs(workflows)]


def _ended_needs(workflows: Collection[str] | None) -> list[Need]:
    if workflows is None:
        return [("ended_workflows", ())]
    return [("ended_workflow", (name,)) for name in workflows]


class _QueueStatusReader:
    def __init__(
        self, reader: Reader, now: int, is_alive: Callable[[int], bool], workflows: Collection[str] | None
    ) -> None:
        self._wanted = workflows
        self._reader, self._now, self._load = reader, now, cache(reader.load)
        self._peers = list(map(Peer._make, reader.rows_for_display("living_workers")))
        self._died_at = {peer.key: peer.seen_at for peer in self._peers if not is_alive(peer.key)}
        self._alive = [peer for peer in self._peers if peer.key not in self._died_at]
        self._lanes = defaultdict[tuple[str, str], _Lane](_Lane)
        # The newest worker knows the queue of a workflow, and a running one knows better than one that has left.
        code = [accepts for _, accepts in reader.rows_for_display("code_of_workers")]
        code += [peer.accepts for peer in self._alive]
        self._declared = {name: known[name].queue for known in map(known_in, code) for name in self._wanted_in(known)}

    def _is_wanted(self, workflow: str) -> bool:
        return self._wanted is None or workflow in self._wanted

    def _wanted_in(self, names: Collection[str]) -> Collection[str]:
        return names if self._wanted is None else [name for name in self._wanted if name in names]

    def _lane(self, workflow: str, chosen: str | None = None) -> _Lane:
        lane = self._lanes[workflow, chosen or self._declared.get(workflow, DEFAULT_QUEUE)]
        lane.is_chosen |= chosen is not None
        return lane

    def read(self) -> list[QueueHealth]:
        reader, pauses = self._reader, read_pauses(self._reader)
        self._add_unfinished()
        self._add_schedules()
        names = [name for need in _ended_needs(self._wanted) for (name,) in reader.rows_for_display(*need)]
        for run in read_ended(reader, names, self._now, 1):
            self._lane(run.workflow, run.queue).ended.append(run)
        for peer in self._peers:
            selected, _ = definitions_in(peer.workflows, peer.accepts)
            names += self._wanted_in(selected)
        for name in names:
            self._lane(name)
        self._add_paused(pauses)
        lanes = sorted((workflow, queue) for workflow, queue in self._lanes if self._is_wanted(workflow))
        return reader.map(lambda lane: self._shown(*lane, pauses), lanes)

    def _add_schedules(self) -> None:
        for schedule in map(Schedule._make, self._reader.rows("all_schedules")):
            lane = self._lane(schedule.workflow, decode_or(schedule.options, dict, {}).get("queue"))
            if schedule.next_at is not None and schedule.next_at <= self._now:
                lane.ready_by_instant[schedule.next_at] += 1

    def _add_paused(self, pauses: list[PauseInfo]) -> None:
        for name in (pause.name for pause in pauses if pause.kind == "workflow"):
            self._lane(name)
        for queue in {one.name for one in pauses if one.kind == "queue"} - {queue for _, queue in self._lanes}:
            self._lane("", queue)

    def _add_unfinished(self) -> None:
        rows = self._reader.rows_for_display
        groups = list(map(_Group._make, rows("unfinished_groups", (self._now,))))
        groups = [group for group in groups if self._is_wanted(group.workflow)]
        self._reader.prefetch("load_run", ((one.key,) for one in groups if one.owner is None))
        for group in groups:
            if group.owner is None:
                with suppress(CorruptDatabaseError):  # lists and `osp doctor` report the damage
                    self._find_workers(group)
            self._count(group)
        self._add_troubled(has_retries=any(group.retrying for group in groups))
        if any(group.step_limited for group in groups):
            self._add_queued_steps()

    def _count(self, group: _Group) -> None:
        lane = self._lane(group.workflow, group.queue)
        if group.limited_since is not None:
            lane.limited_by_instant[group.limited_since] += group.limited
        if group.step_limited_since is not None:
            lane.limited_by_instant[group.step_limited_since] += group.step_limited
        if group.ready_since is not None:
            lane.ready_by_instant[group.ready_since] += group.ready
        if group.owner in self._died_at:  # even if nobody has released its runs yet
            lane.ready_by_instant[self._died_at[group.owner]] += group.runs
        elif group.owner is not None:
            lane.executing += group.runs

    def _add_queued_steps(self) -> None:
        for workflow, queue, steps, since, *limit in self._reader.rows_for_display("limited_steps"):
            self._lane(workflow, queue).queued_steps.append(QueuedSteps(steps, since, LimitState._make(limit)))

    def _add_troubled(self, *, has_retries: bool) -> None:
        rows = self._reader.rows_for_display
        for workflow, queue, key, paused_us, text in rows("retrying_runs") if has_retries else ():
            if found := _RETRY_TIMES.match(text):
                since, failed_at, until = map(int, found.groups())
                self._lane(workflow, queue).retries.append(_Retry(failed_at, key, since, until + paused_us))
        for workflow, queue, opened_at, request_id, key in rows("open_attention"):
            if workflow is not None:
                self._lane(workflow, queue).attention.append(_AttentionRequest(opened_at, request_id, key))

    def _find_workers(self, group: _Group) -> None:
        run = self._load(group.key)
        if run is None or any(peer.definition_for(run, self._load) for peer in self._alive):
            return
        if group.queue is None:
            declared_queue = RunLabels.parse_or_empty(run.labels).declared_queue
            self._declared.setdefault(run.workflow, declared_queue or DEFAULT_QUEUE)
        lane = self._lane(group.workflow, group.queue)
        lane.unserved += group.moving
        lane.is_queue_unserved |= group.moving > 0 and unserved_queue(self._reader, run) is not None

    def _shown(self, workflow: str, queue: str, pauses: list[PauseInfo]) -> QueueHealth:
        lane, now = self._lanes[workflow, queue], self._now
        is_declared = queue == self._declared.get(workflow, DEFAULT_QUEUE)
        workers = (
            peer
            for peer in self._alive
            if (is_declared and workflow in definitions_in(peer.workflows, peer.accepts)[0])
            or (lane.is_chosen and peer.serves(workflow, queue))
        )
        return QueueHealth(
            workflow=workflow,
            queue=queue,
            ready=lane.ready_by_instant.total(),
            oldest_wait_ms=(now - min([now, *lane.ready_by_instant])) // US_PER_MS,
            limited=lane.limited_by_instant.total(),
            oldest_limited_ms=(now - min([now, *lane.limited_by_instant])) // US_PER_MS,
            limited_steps=sum_up(lane.queued_steps, now),
            executing=lane.executing,
            retrying=self._retries(lane.retries),
            stopped=self._stopped(lane.attention) if lane.attention else None,
            pauses=tuple(one for one in pauses if one.name == (queue if one.kind == "queue" else workflow)),
            workers=tuple(peer.id for peer in workers if peer.takes_runs(now)),
            unserved=lane.unserved,
            is_queue_unserved=lane.is_queue_unserved,
            completed_last_hour=count_of(lane.ended, "completed"),
            failed_last_hour=count_of(lane.ended, "failed"),
            median_ms=median_ms(one.length_us for one in lane.ended if one.status == "completed"),
        )

    def _retries(self, retries: list[_Retry]) -> Retries | None:
        for newest in sorted(retries, reverse=True):
            with suppress(CorruptDatabaseError):  # show the failure before it
                if (run := self._load(newest.key)) and (last := retrying_of(run)):
                    return Retries(
                        runs=len(retries),
                        since=to_datetime(min(one.since for one in retries)),
                        longest_ms=max(0, *(min(self._now, one.next_at) - one.since for one in retries)) // US_PER_MS,
                        next_at=to_datetime(min(one.next_at for one in retries)),
                        run_id=run.id,
                        last=last,
                    )
        return None

    def _stopped(self, attention: list[_AttentionRequest]) -> Stopped:
        since, newest = min(attention).opened_at, max(attention).id
        [request] = map(RequestState._make, self._reader.rows_for_display("request_by_id", (newest,)))
        runs = len({opened.run for opened in attention})
        return Stopped(runs=runs, since=to_datetime(since), run_id=newest.rpartition("-")[0], reason=request.prompt)
