"""`HealthSnapshot`: all the facts about an installation in which `rules.py` finds incidents.

The facts are read from one snapshot of the database, so they agree with each other, and the rules need no I/O. The
console, the metrics and `watch.py` read them often, so the cost must not grow with the number of old runs.
`take_health_snapshot` is the entry point.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Any, Final, NamedTuple, Protocol

from osprotocol._engine.runs.deadlocks import SlotHolder, all_cycles
from osprotocol._engine.views.queues import initial_queries, read_queues
from osprotocol._engine.views.schedules import all_schedules
from osprotocol._engine.views.workers import worker_info
from osprotocol._foundation import limits
from osprotocol._foundation.clock import to_datetime
from osprotocol._lifecycle.state import RequestState, RunState
from osprotocol._runtime.peers import Peer, starved_runs_in
from osprotocol._services.incidents.silent_runs import SILENT_US, SilentRun, read_silent_runs
from osprotocol._services.incidents.slow_cleanups import SlowCleanup, read_slow_cleanups, slow_cleanups_query
from osprotocol._services.notifications.outbox import Pace, pace_by_address
from osprotocol._services.notifications.recipients import CHANNELS_SETTING, Recipients
from osprotocol._services.webhooks.endpoints import read_all_webhooks
from osprotocol._services.webhooks.receivers import Receiver
from osprotocol._store import tallies
from osprotocol._store.database import Database
from osprotocol._store.interface import Reader
from osprotocol._store.queries import ALL_ROWS
from osprotocol._store.quorum import ApproverProblem, Roster
from osprotocol._store.tallies import KIND_BY_CANCELLER, QUIET_US, Tally
from osprotocol._tracing.error_log import ErrorLog
from osprotocol.errors import CorruptDatabaseError
from osprotocol.protocol._queues import QueueHealth
from osprotocol.protocol.events import WorkerInfo
from osprotocol.protocol.schedule import ScheduleInfo
from osprotocol.protocol.webhook import WebhookInfo

_MAX_REQUEST_GROUPS: Final = 100
"""How many groups of open requests are normally checked. A group has the same workflow, approvers, rules and votes."""
_NOTABLE_LOG_BYTES: Final = 64 << 20
"""Sixteen times the usual size of SQLite's write-ahead log."""
_SMALL_QUERIES: Final = (
    "holders_with_children", "unsuccessful_workflows", "duration_buckets", "all_webhooks", "all_receivers",
    "all_addresses", "next_notifications",
)  # fmt: skip
"""The cheap queries without arguments that `read_health_snapshot` prefetches."""
_errors: Final = ErrorLog("osprotocol.server")


class Shortage(NamedTuple):
    """A group of alike open requests that too few people can answer.

    Attributes:
        request_id: one of the requests, as an example.
        requests: how many requests the group has.
        since: when the oldest request was opened.
    """

    request_id: str
    workflow: str
    requests: int
    since: int
    problem: ApproverProblem


class UndeliveredAddress(NamedTuple):
    """An address that notifications do not reach.

    Attributes:
        owner: the name of the user or group.
        since: when the failures began, or when the notifications became due.
        problem: why the last try failed; None if notifications are overdue and no server has tried to send them.
    """

    channel: str
    owner: str
    since: int
    problem: str | None


@dataclass(frozen=True, slots=True)
class HealthSnapshot:
    """The health of an installation at one instant.

    Attributes:
        queues: the statistics of each workflow in each queue.
        workers: the live workers; None if they are unknown.
        served_queues: the queues that a live worker serves.
        deadlocks: the cycles of runs that wait for each other's slots under limits.
        jammed_runs: the runs that a worker has reported as blocking each other, each with the worker's explanation.
        silences: the runs whose steps have recorded nothing for a while.
        slow_cleanups: the runs that have been cancelling for a minute, for a cause that no other fact shows.
        shortages: the open requests that too few people can answer.
        losses: counts of the stored runs that failed, expired or timed out in the last hour and were not retried.
        tallies: counts of the recent failures that have no row of their own; see `_store/tallies.py`.
        receivers: by name, the workflow that each receiver of incoming webhooks starts; None if it starts none.
        webhooks: the outgoing webhooks.
        undelivered: the addresses that notifications do not reach.
        held_log_bytes: how much of SQLite's write-ahead log a reader keeps from being reused; 0 if it is little.
    """

    at: datetime
    queues: Sequence[QueueHealth] = ()
    workers: Sequence[WorkerInfo] | None = None
    served_queues: Collection[str] = ()
    schedules: Sequence[ScheduleInfo] = ()
    deadlocks: Sequence[tuple[SlotHolder, ...]] = ()
    jammed_runs: Sequence[tuple[RunState, str]] = ()
    silences: Sequence[SilentRun] = ()
    slow_cleanups: Sequence[SlowCleanup] = ()
    shortages: Sequence[Shortage] = ()
    losses: Sequence[Tally] = ()
    tallies: Sequence[Tally] = ()
    receivers: Mapping[str, str | None] = field(default_factory=dict)
    webhooks: Sequence[WebhookInfo] = ()
    undelivered: Sequence[UndeliveredAddress] = ()
    held_log_bytes: int = 0

    def limited_to(self, workflows: Collection[str] | None) -> HealthSnapshot:
        """Return a copy with only the facts about `workflows`; with None, the snapshot itself.

        The copy has no webhooks, undelivered notifications or log size, because those belong to no workflow.
        """
        if workflows is None:
            return self
        visible = set(workflows)
        return HealthSnapshot(
            self.at,
            queues=_facts_about(visible, self.queues),
            workers=[worker for worker in self.workers or () if visible & {*worker.workflows, *worker.child_workflows}],
            served_queues=self.served_queues,
            schedules=_facts_about(visible, self.schedules),
            deadlocks=[cycle for cycle in self.deadlocks if all(holder.workflow in visible for holder in cycle)],
            jammed_runs=[(run, reason) for run, reason in self.jammed_runs if run.workflow in visible],
            silences=_facts_about(visible, self.silences),
            slow_cleanups=_facts_about(visible, self.slow_cleanups),
            shortages=_facts_about(visible, self.shortages),
            losses=[tally for tally in self.losses if tally.subject in visible],
            tallies=[tally for tally in self.tallies if self.workflow_of(tally) in visible],
            receivers=self.receivers,
        )

    def workflow_of(self, tally: Tally) -> str | None:
        """Return the workflow that a tally concerns; None if its subject is a receiver that starts no workflow."""
        return self.receivers.get(tally.subject) if tally.kind in ("refused", "skipped") else tally.subject


class _WorkflowFact(Protocol):
    """A part of a snapshot that is about a single workflow."""

    @property
    def workflow(self) -> str | None: ...


def _facts_about[Fact: _WorkflowFact](workflows: Collection[str], facts: Iterable[Fact]) -> list[Fact]:
    """Return the facts that are about any of `workflows`."""
    return [fact for fact in facts if fact.workflow in workflows]


async def take_health_snapshot(
    database: Database, *, is_thorough: bool = False, workflows: Collection[str] | None = None
) -> HealthSnapshot:
    """Return a current health snapshot of `workflows`; None means the whole installation.

    Unless `is_thorough` is set, only the `_MAX_REQUEST_GROUPS` largest groups of open requests are checked.
    """
    is_alive, max_groups = database.observe_workers(), ALL_ROWS if is_thorough else _MAX_REQUEST_GROUPS
    snapshot = await database.read(
        lambda reader: read_health_snapshot(reader, database.clock.now(), is_alive, max_groups, workflows)
    )
    if workflows is not None:
        return snapshot.limited_to(workflows)
    # Measure after the read above has ended, because that read would itself hold the log.
    return replace(snapshot, held_log_bytes=await database.held_log_bytes(_NOTABLE_LOG_BYTES))


def read_health_snapshot(
    reader: Reader,
    now: int,
    is_alive: Callable[[int], bool],
    max_groups: int = ALL_ROWS,
    workflows: Collection[str] | None = None,
) -> HealthSnapshot:
    """Return the health snapshot as of `now`, without `held_log_bytes`.

    Args:
        reader: reads the database.
        now: the current instant.
        is_alive: returns whether the worker with a key is alive.
        max_groups: how many groups of open requests to check.
        workflows: limits only `queues`. The caller filters the rest with `HealthSnapshot.limited_to`.
    """
    rows = reader.rows_for_display
    workers_query, requests_query = ("all_workers", (limits.PAGE_SIZE,)), ("alike_requests", (max_groups,))
    # Prefetch, in one round trip, what the code below is known to read. A query that is missing here is only slower.
    reader.fetch(
        [
            *initial_queries(now, workflows),
            workers_query,
            requests_query,
            ("silent_runs", (now - SILENT_US,)),
            slow_cleanups_query(now),
            ("find_setting", (tallies.SETTING,)),
            ("any_user", ('%"approver"%',)),
            *((query, ()) for query in _SMALL_QUERIES),
        ]
    )
    # Each live worker appears twice: a `Peer` has what it tells other workers, and a `WorkerInfo` what people see.
    peers = [peer for peer in map(Peer._make, rows("living_workers")) if is_alive(peer.key)]
    workers = [worker for row in rows(*workers_query) if (worker := worker_info(row, now, is_alive)).status == "alive"]
    jam_reason_by_run_id = _jam_reasons(peers)
    # The runs of a blocked worker, like jammed runs, have their own incident and must not also count as silent.
    responsive_ids = {peer.id for peer in peers} - {worker.id for worker in workers if worker.blocked_since}
    responsive_keys = {peer.key for peer in peers if peer.id in responsive_ids}
    roster = Roster(reader.query, now)
    # The keys are fields of `HealthSnapshot`. The values are functions, so that `read_all` can share their round trips.
    read_by_field: dict[str, Callable[[], Any]] = {
        "queues": lambda: read_queues(reader, now, is_alive, workflows),
        "schedules": lambda: all_schedules(reader, now),
        "deadlocks": lambda: all_cycles(reader),
        "jammed_runs": lambda: _read_jammed_runs(reader, jam_reason_by_run_id),
        "silences": lambda: _without_runs(jam_reason_by_run_id, read_silent_runs(reader, now, responsive_ids)),
        "slow_cleanups": lambda: _without_runs(jam_reason_by_run_id, read_slow_cleanups(reader, now, responsive_keys)),
        "shortages": lambda: [
            *filter(None, reader.read_all(lambda row: _read_shortage(reader, roster, *row), rows(*requests_query)))
        ],
        "losses": lambda: list(_read_losses(reader, now)),
        "webhooks": lambda: read_all_webhooks(reader),
        "undelivered": lambda: list(_read_undelivered(reader, now)),
    }
    return HealthSnapshot(
        at=to_datetime(now),
        workers=workers,
        served_queues={queue for worker in workers for queue in worker.queues},
        tallies=tallies.read_tallies(reader.query, now),
        receivers={receiver.name: receiver.workflow for receiver in map(Receiver._make, rows("all_receivers"))},
        **dict(zip(read_by_field, reader.read_all(lambda read: read(), list(read_by_field.values())), strict=True)),
    )


def _without_runs[Fact: (SilentRun, SlowCleanup)](run_ids: Collection[str], facts: Iterable[Fact]) -> list[Fact]:
    return [fact for fact in facts if fact.run_id not in run_ids]


def _jam_reasons(peers: Iterable[Peer]) -> dict[str, str]:
    """Return why each jammed run cannot continue, by run id."""
    # Each worker publishes its jammed runs in the column `accepts` of its row.
    return {run_id: reason for peer in peers for run_id, reason in starved_runs_in(peer.accepts).items()}


def _read_jammed_runs(reader: Reader, reason_by_run_id: Mapping[str, str]) -> list[tuple[RunState, str]]:
    """Return each jammed run that still exists, with the reason that its worker has published."""
    return [
        (run, reason_by_run_id[run.id])
        for run in reader.read_all(reader.find, list(reason_by_run_id))
        if run is not None
    ]


def _read_losses(reader: Reader, now: int) -> Iterator[Tally]:
    """Yield the counts of stored top-level runs that recently failed, expired or timed out, and were not retried."""
    spans = [
        (workflow, status, now - QUIET_US) for workflow, status in reader.rows_for_display("unsuccessful_workflows")
    ]
    reader.prefetch("recent_losses", spans)
    for workflow, *span in spans:
        for cancelled_by, *instants_and_count in reader.rows_for_display("recent_losses", (workflow, *span)):
            yield Tally(KIND_BY_CANCELLER.get(cancelled_by, "failed"), workflow, *instants_and_count)


def _read_shortage(
    reader: Reader, roster: Roster, request_id: str, workflow: str, requests: int, since: int
) -> Shortage | None:
    """Return the shortage of a group of requests, judged by the one with `request_id`; None if it has none."""
    [request] = map(RequestState._make, reader.rows_for_display("request_by_id", (request_id,)))
    with suppress(CorruptDatabaseError):  # A damaged request must not hide the others.
        if problem := roster.shortage(request, workflow):
            return Shortage(request_id, workflow, requests, since, problem)
    return None


def _read_undelivered(reader: Reader, now: int) -> Iterator[UndeliveredAddress]:
    """Yield the addresses that are failing, or whose notifications have been sendable for over `SILENT_US`."""
    # A `Pace` has a destination's failures, and the instant before which nothing may be sent there.
    paces = pace_by_address(reader.query)
    sendable_at_by_id = {
        destination_id: max(at, paces.get(destination_id, Pace()).next_at)
        for destination_id, at in reader.rows("next_notifications")
    }
    since_by_id = {destination_id: at for destination_id, at in sendable_at_by_id.items() if at < now - SILENT_US}
    since_by_id |= {
        destination_id: pace.failing_since for destination_id, pace in paces.items() if pace.failing_since is not None
    }
    if since_by_id:
        reader.fetch([("all_users", ()), ("all_reach", ()), ("all_devices", ()), ("find_setting", (CHANNELS_SETTING,))])
        recipients = Recipients(reader, now, errors=_errors)
        for destination in recipients.all_destinations():
            if destination.id in since_by_id:
                owner = recipients.name_of(destination.owner) or destination.owner
                yield UndeliveredAddress(
                    destination.channel, owner, since_by_id[destination.id], paces.get(destination.id, Pace()).problem
                )
