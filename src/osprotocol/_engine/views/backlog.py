"""The work that waits for a worker, and who is there to do it. It comes from the database, so it needs no worker."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from typing import NamedTuple

from osprotocol._lifecycle.schedules import Schedule
from osprotocol._runtime.versions import Peer, codes_in
from osprotocol._store.interface import Reader


class Backlog(NamedTuple):
    """The figures by which workers are scaled and watched, by workflow.

    Attributes:
        ready: the runs that a worker could take now, including those whose timer or schedule is due.
        ready_since: since when the oldest of these has waited.
        executing: the runs that a worker holds.
        workers: the workers that take runs of the workflow.
        skipping_since: by schedule, the first of its newest ticks if these were skipped.
    """

    ready: Counter[str]
    ready_since: dict[str, int]
    executing: Counter[str]
    workers: Counter[str]
    skipping_since: dict[str, int]


def read_backlog(reader: Reader, now: int, is_alive: Callable[[int], bool]) -> Backlog:
    """Return the backlog at an instant. The runs of a dead worker are ready, even if nobody has released them yet."""
    peers = list(map(Peer._make, reader.rows_for_display("living_workers")))
    died_at = {peer.id: peer.seen_at for peer in peers if not is_alive(peer.key)}
    owned = reader.rows("owned_workflows")
    schedules = list(map(Schedule._make, reader.rows("all_schedules")))
    waiting = [*reader.rows("ready_by_workflow"), *reader.rows("due_by_workflow", (now,))]
    waiting += [(one.workflow, 1, one.next_at) for one in schedules if one.next_at is not None and one.next_at <= now]
    waiting += [(workflow, 1, died_at[worker]) for worker, workflow in owned if worker in died_at]
    ready, ready_since = Counter[str](), dict[str, int]()
    for workflow, runs, since in waiting:
        ready[workflow] += runs
        ready_since[workflow] = min(since, ready_since.get(workflow, since))
    workers, chosen = Counter[str](), reader.rows("count_by_chosen_queue")
    for peer in peers:
        names = (*codes_in(peer.workflows), *(name for name, queue, _ in chosen if peer.serves(name, queue)))
        workers.update(dict.fromkeys(names, int(peer.id not in died_at and peer.takes_runs(now))))
    executing = Counter(workflow for worker, workflow in owned if worker not in died_at)
    skipping_since = {one.name: tick for one in schedules if (tick := _first_skipped(reader, one)) is not None}
    return Backlog(ready, ready_since, executing, workers, skipping_since)


def count_by_chosen_queue(reader: Reader) -> list[tuple[str, str, int, bool]]:
    """For the runs whose start chose a queue, return workflow, queue, their number, and whether they have a worker."""
    peers, rows = list(map(Peer._make, reader.rows_for_display("living_workers"))), reader.rows("count_by_chosen_queue")
    return [(name, queue, runs, any(peer.serves(name, queue) for peer in peers)) for name, queue, runs in rows]


def _first_skipped(reader: Reader, schedule: Schedule) -> int | None:
    """Return the first of a schedule's newest ticks that were all skipped."""
    if not schedule.skipped_in_a_row or schedule.paused_at is not None or schedule.error is not None:
        return None
    run = reader.find(schedule.run or "") or reader.find(schedule.skipped_for or "")
    after = schedule.since if run is None else max(schedule.since, run.created_at)
    try:
        return min(next(iter(schedule.timing.after(after))), schedule.settled_at)
    except Exception:  # noqa: BLE001 - a rule that cannot be computed here is reported as the schedule's problem
        return None
