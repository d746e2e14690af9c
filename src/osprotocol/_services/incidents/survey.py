"""`Survey`: the facts in which incidents are found, from one snapshot. Its cost does not grow with history."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Any, Final, NamedTuple

from osprotocol._engine.runs.deadlocks import SlotHolder, all_cycles
from osprotocol._engine.views.queues import initial_queries, read_queues
from osprotocol._engine.views.schedules import all_schedules
from osprotocol._engine.views.workers import worker_info
from osprotocol._foundation import limits
from osprotocol._foundation.clock import to_datetime
from osprotocol._lifecycle.state import RequestState, RunState
from osprotocol._runtime.peers import Peer, starved_runs_in
from osprotocol._services.incidents.silences import SILENT_US, Silence, read_silences
from osprotocol._services.notifications.outbox import Pace, pace_by_address
from osprotocol._services.notifications.recipients import CHANNELS_SETTING, Recipients
from osprotocol._services.webhooks.endpoints import all_info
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

_REQUEST_GROUPS: Final = 100
_NOTABLE_LOG_BYTES: Final = 64 << 20
"""Sixteen times the usual size of SQLite's write-ahead log."""
_SMALL_TABLES: Final = (
    "holders_with_children", "unsuccessful_workflows", "duration_buckets", "all_webhooks", "all_receivers",
    "all_addresses", "next_notifications",
)  # fmt: skip
_errors: Final = ErrorLog("osprotocol.server")


class Shortage(NamedTuple):
    """Open requests that too few people can answer."""

    request_id: str
    workflow: str
    requests: int
    since: int
    problem: ApproverProblem


class Undelivered(NamedTuple):
    """An address whose notifications fail. Without a `problem`, they are due and no server has tried them."""

    channel: str
    owner: str
    since: int
    problem: str | None


@dataclass(frozen=True, slots=True)
class Survey:
    """The state of an installation.

    Attributes:
        workers: those that are alive; None if that is unknown.
        jams: the runs that a worker has reported as stuck, with its reason.
        losses: the stored runs of the last hour that failed, expired or timed out.
        tallies: see `_store/tallies.py`.
        receivers: the workflow that each starts, if any.
        held_log_bytes: how much of SQLite's write-ahead log a reader keeps from being reused; 0 if it is little.
    """

    at: datetime
    queues: Sequence[QueueHealth] = ()
    workers: Sequence[WorkerInfo] | None = None
    served_queues: Collection[str] = ()
    schedules: Sequence[ScheduleInfo] = ()
    deadlocks: Sequence[tuple[SlotHolder, ...]] = ()
    jams: Sequence[tuple[RunState, str]] = ()
    silences: Sequence[Silence] = ()
    shortages: Sequence[Shortage] = ()
    losses: Sequence[Tally] = ()
    tallies: Sequence[Tally] = ()
    receivers: Mapping[str, str | None] = field(default_factory=dict)
    webhooks: Sequence[WebhookInfo] = ()
    undelivered: Sequence[Undelivered] = ()
    held_log_bytes: int = 0

    def limited_to(self, workflows: Collection[str] | None) -> Survey:
        """Return only what concerns some workflows; with None, everything."""
        if workflows is None:
            return self
        own = set(workflows)
        return Survey(
            self.at,
            queues=[one for one in self.queues if one.workflow in own],
            workers=[one for one in self.workers or () if own & {*one.workflows, *one.child_workflows}],
            served_queues=self.served_queues,
            schedules=[one for one in self.schedules if one.workflow in own],
            deadlocks=[cycle for cycle in self.deadlocks if all(one.workflow in own for one in cycle)],
            jams=[(run, reason) for run, reason in self.jams if run.workflow in own],
            silences=[one for one in self.silences if one.workflow in own],
            shortages=[one for one in self.shortages if one.workflow in own],
            losses=[one for one in self.losses if one.subject in own],
            tallies=[one for one in self.tallies if self.workflow_of(one) in own],
            receivers=self.receivers,
        )

    def workflow_of(self, tally: Tally) -> str | None:
        """Return the workflow that a tally concerns, if any."""
        return self.receivers.get(tally.subject) if tally.kind in ("refused", "skipped") else tally.subject


async def take_survey(
    database: Database, *, is_thorough: bool = False, workflows: Collection[str] | None = None
) -> Survey:
    """Read a survey of some workflows, or of everything.

    Unless it `is_thorough`, it checks only the largest groups of open requests.
    """
    is_alive, groups = database.observe_workers(), ALL_ROWS if is_thorough else _REQUEST_GROUPS
    survey = await database.read(lambda reader: read_survey(reader, database.clock.now(), is_alive, groups, workflows))
    if workflows is not None:
        return survey.limited_to(workflows)
    # After the snapshot, which would itself hold the log.
    return replace(survey, held_log_bytes=await database.held_log_bytes(_NOTABLE_LOG_BYTES))


def read_survey(
    reader: Reader,
    now: int,
    is_alive: Callable[[int], bool],
    groups: int = ALL_ROWS,
    workflows: Collection[str] | None = None,
) -> Survey:
    """Return the survey at an instant, with at most so many `groups` of open requests and the queues of `workflows`."""
    rows = reader.rows_for_display
    of_workers, of_requests = ("all_workers", (limits.PAGE_SIZE,)), ("alike_requests", (groups,))
    needs = of_workers, of_requests, ("silent_runs", (now - SILENT_US,)), ("find_setting", (tallies.SETTING,))
    reader.fetch(
        [
            *initial_queries(now, workflows),
            *needs,
            ("any_user", ('%"approver"%',)),
            *((one, ()) for one in _SMALL_TABLES),
        ]
    )
    peers = [one for one in map(Peer._make, rows("living_workers")) if is_alive(one.key)]
    workers = [one for row in rows(*of_workers) if (one := worker_info(row, now, is_alive)).status == "alive"]
    jammed = {run_id: reason for peer in peers for run_id, reason in starved_runs_in(peer.accepts).items()}
    responsive = {peer.id for peer in peers} - {one.id for one in workers if one.blocked_since}
    roster = Roster(reader.query, now)
    parts: dict[str, Callable[[], Any]] = {  # they share their round trips
        "queues": lambda: read_queues(reader, now, is_alive, workflows),
        "schedules": lambda: all_schedules(reader, now),
        "deadlocks": lambda: all_cycles(reader),
        "jams": lambda: [
            (run, jammed[run.id]) for run in reader.read_all(reader.find, list(jammed)) if run is not None
        ],
        "silences": lambda: [one for one in read_silences(reader, now, responsive) if one.run_id not in jammed],
        "shortages": lambda: [
            *filter(None, reader.read_all(lambda row: _shortage(reader, roster, *row), rows(*of_requests)))
        ],
        "losses": lambda: list(_losses(reader, now)),
        "webhooks": lambda: all_info(reader),
        "undelivered": lambda: list(_undelivered(reader, now)),
    }
    return Survey(
        to_datetime(now),
        workers=workers,
        served_queues={queue for one in workers for queue in one.queues},
        tallies=tallies.read_tallies(reader.query, now),
        receivers={one.name: one.workflow for one in map(Receiver._make, rows("all_receivers"))},
        **dict(zip(parts, reader.read_all(lambda read: read(), list(parts.values())), strict=True)),
    )


def _losses(reader: Reader, now: int) -> Iterator[Tally]:
    spans = [(name, status, now - QUIET_US) for name, status in reader.rows_for_display("unsuccessful_workflows")]
    reader.prefetch("recent_losses", spans)
    for name, *span in spans:
        for by, *numbers in reader.rows_for_display("recent_losses", (name, *span)):
            yield Tally(KIND_BY_CANCELLER.get(by, "failed"), name, *numbers)


def _shortage(reader: Reader, roster: Roster, id: str, workflow: str, requests: int, since: int) -> Shortage | None:
    [request] = map(RequestState._make, reader.rows_for_display("request_by_id", (id,)))
    with suppress(CorruptDatabaseError):  # lists show it as damaged, and it must not hide the others
        if problem := roster.shortage(request, workflow):
            return Shortage(id, workflow, requests, since, problem)
    return None


def _undelivered(reader: Reader, now: int) -> Iterator[Undelivered]:
    paces = pace_by_address(reader.query)
    due = {address: max(at, paces.get(address, Pace()).next_at) for address, at in reader.rows("next_notifications")}
    since = {address: at for address, at in due.items() if at < now - SILENT_US}
    since |= {address: pace.failing_since for address, pace in paces.items() if pace.failing_since is not None}
    if since:
        reader.fetch([("all_users", ()), ("all_reach", ()), ("all_devices", ()), ("find_setting", (CHANNELS_SETTING,))])
        recipients = Recipients(reader, now, errors=_errors)
        for one in recipients.all_destinations():
            if one.id in since:
                owner = recipients.name_of(one.owner) or one.owner
                yield Undelivered(one.channel, owner, since[one.id], paces.get(one.id, Pace()).problem)
