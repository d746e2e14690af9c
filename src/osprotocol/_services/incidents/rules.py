"""`find_incidents`: the only code that decides what is an incident. It is pure, and does no I/O.

Each *rule* is a generator that takes a `HealthSnapshot` (see `health_snapshot.py`) and yields incidents. A new rule
must be added to `find_incidents`, its kind to `IncidentKind` in `incident.py`, and a row to the table in
``docs/on-call.md``. Each cause is reported once: for example, runs without a worker are not also a backlog.

An incident's kind and `subject` identify it from one check to the next. Its severity is ``critical``, ``warning`` or
``info``, and ``info`` sends no notification. `path` is a page of the console. `fails_doctor` makes ``osp doctor`` exit
with 1; scripts rely on that, so a new kind must not set it.

A *lane* is the runs of one workflow in one queue, and `HealthSnapshot.queues` has a `QueueHealth` for each. Its runs
are `ready` if they wait only for a worker, `limited` if they wait for a slot under a limit, and `unserved` if no
running worker can execute them. A *tick* is an instant at which a schedule should start a run. A *tally* counts the
recent failures of one kind and subject.

These are not incidents, on purpose:

- The database or every server is down, or the disk is full. Alerts and probes report that.
- A worker dies. Others pick up its runs, and a run that keeps killing workers becomes ``stopped``.
- A start, an answer or an API call is rejected, or a webhook goes to an unknown receiver. The caller gets the error.
- A child run fails or expires. Its parent gets the error, and counts if it fails too.
- A person cancels, pauses or rejects a run. The audit log has that.
- ``when_full`` or ``overlap`` drops a run, or a request expires. The workflow's options ask for that.
- A run waits for a timer, a person or a message outside a cleanup, even if others queue behind it. Such a wait can have
  a timeout.
- A step waits for a thread or a process. The steps that occupy them may be reported as ``hung``.
- No run takes a message. A run may ask for it later.
- A schedule has missed runs in the past. The schedule counts them.
- A crash prevents a callback. Callbacks run at most once.
- An approver has no address, or stored data is damaged. ``osp doctor`` has its own checks for both.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Final, NamedTuple, get_args
from urllib.parse import quote

from osprotocol._definition.queues import DEFAULT_QUEUE
from osprotocol._engine.runs.deadlocks import DEADLOCK_REMEDY, explain_cycle
from osprotocol._engine.views.schedules import split_schedule_problem
from osprotocol._engine.views.workers import split_worker_problem
from osprotocol._foundation.clock import US_PER_MS, to_datetime
from osprotocol._foundation.platform import system
from osprotocol._services.incidents.health_snapshot import HealthSnapshot
from osprotocol._services.incidents.incident import MIN_PROBLEM_DURATION, Incident, IncidentKind, Severity
from osprotocol._services.incidents.silent_runs import SilentRun
from osprotocol._services.incidents.slow_cleanups import incident_of_cleanups
from osprotocol._services.notifications.recipients import PUSH
from osprotocol._store.tallies import Tally, TallyKind, merge_tallies
from osprotocol._text.format import count, duration, listed
from osprotocol._text.status import (
    WHEN_LIMIT_ALLOWS,
    describe_limited_steps,
    failed_try,
    next_try,
    split_stuck,
    with_reason,
    without_hidden_child,
)
from osprotocol.errors import _consequences
from osprotocol.protocol._queues import QueueHealth, pauses_in
from osprotocol.protocol.webhook import WebhookInfo

_MAX_WAIT_MS: Final = 900_000
"""How long runs may wait or retry before that is serious: 15 minutes."""
_FORGOTTEN_PAUSE_MS: Final = 7_200_000
"""A pause has probably been forgotten once a run has waited this long: 2 hours."""
_MAX_DELIVERY_LAG: Final = timedelta(minutes=1)
"""A webhook is behind once an event has waited this long."""
_HANG_FACTOR: Final = 3
"""A step may be hung once it has been silent for this many times its usual duration."""
_HANG_WITHOUT_HISTORY: Final = timedelta(hours=1)
"""How long a step without a usual duration may be silent before that is a warning."""
_MAX_NAMED: Final = 5
"""The most workflows, requests or addresses that an incident's detail names."""


class _TallyReport(NamedTuple):
    """How to report one kind of counted failure.

    Attributes:
        summary: a template. ``{name}`` is the subject, and the other placeholder is the count with its noun.
        warning_count: the count from which the incident is a warning; None if it never is.
    """

    summary: str
    remedy: str
    warning_count: int | None


_REPORT_BY_TALLY_KIND: Final[dict[TallyKind, _TallyReport]] = {
    "failed": _TallyReport("{runs} of {name} failed", "see 'osp failures'", warning_count=1),
    "expired": _TallyReport("{runs} of {name} expired", "add workers, or raise its limit or expires=", warning_count=3),
    "timed-out": _TallyReport(
        "{runs} of {name} timed out", "find the slow step, or raise the timeout", warning_count=3
    ),
    "cleanup": _TallyReport(
        "{cleanups} of {name} did not finish",
        "find them with 'osp list --text cleanup', and do the rest by hand",
        warning_count=1,
    ),
    "callback": _TallyReport(
        "{callbacks} of {name} failed", "see the workers' logs; a callback is not called again", warning_count=1
    ),
    "refused": _TallyReport(
        "Receiver {name} refused {deliveries}", "correct that, and have the service send them again", warning_count=3
    ),
    "skipped": _TallyReport(
        "Receiver {name} skipped {deliveries}", "'osp audit' says why; resend those that you need", warning_count=None
    ),
}
_CAUSES_BY_EFFECT: Final[dict[IncidentKind, tuple[IncidentKind, ...]]] = {
    "backlog": ("worker", "jammed", "hung"),
    "limited": ("deadlock", "jammed", "hung"),
    "schedule": ("no-worker", "worker", "deadlock", "jammed", "hung", "retrying", "stopped"),
}
"""For each kind of incident that can be the effect of another, the kinds that can cause it."""


def find_incidents(
    snapshot: HealthSnapshot, workflows: Collection[str] | None = None, *, is_admin: bool = True
) -> list[Incident]:
    """Return the incidents in a health snapshot, the most urgent first.

    An incident that another one explains is not listed itself, but among the `effects` of its cause.

    Args:
        snapshot: the health snapshot.
        workflows: the only workflows that the viewer may see; None means all.
        is_admin: whether the viewer may see why a webhook or notification fails.
    """
    snapshot = snapshot.limited_to(workflows)
    rules = (
        _no_worker_incidents,
        _blocking_incidents,
        _hung_incidents,
        _slow_cleanup_incidents,
        _backlog_incidents,
        _lane_incidents,
        _pause_incidents,
        _schedule_incidents,
        _failure_count_incidents,
        _unanswerable_incidents,
        _growing_log_incidents,
    )
    incidents = [incident for rule in rules for incident in rule(snapshot)]
    if workflows is not None:
        # An error may come from a child run of a workflow that the viewer must not see.
        incidents = [
            replace(incident, detail=without_hidden_child(incident.detail, workflows.__contains__))
            for incident in incidents
        ]
    for incident in (*_webhook_incidents(snapshot), *_notification_incidents(snapshot)):
        incidents.append(incident if is_admin else replace(incident, detail="", remedy="ask an administrator", path=""))
    # `Severity` lists its values with the most urgent first.
    incidents.sort(key=lambda incident: (get_args(Severity).index(incident.severity), -incident.count, incident.key))
    return _nest_effects(incidents, snapshot)


def _nest_effects(incidents: list[Incident], snapshot: HealthSnapshot) -> list[Incident]:
    """Move each incident that another explains into the `effects` of its most urgent cause, and return the rest.

    `incidents` are sorted with the most urgent first, and keep that order.
    """
    # A kind that can be an effect is never a cause, so incidents are nested only one level deep.
    causes = [
        incident for incident in incidents if incident.kind not in _CAUSES_BY_EFFECT and incident.severity != "info"
    ]
    no_cause = ""

    def cause_key_of(incident: Incident) -> str:
        return next((cause.key for cause in causes if _explains(cause, incident, snapshot)), no_cause)

    incidents_by_cause = _group_by(incidents, cause_key_of)
    unexplained = incidents_by_cause[no_cause]
    return [replace(incident, effects=tuple(incidents_by_cause[incident.key])) for incident in unexplained]


def _explains(cause: Incident, effect: Incident, snapshot: HealthSnapshot) -> bool:
    """Return whether one incident is the likely cause of another.

    This is a heuristic. For example, a schedule that skips its ticks is blamed on a hung run of the same workflow. A
    wrong guess lists the effect under the wrong incident, and not on its own.
    """
    if cause.kind not in _CAUSES_BY_EFFECT.get(effect.kind, ()):
        return False
    if effect.kind == "backlog":
        return _explains_backlog(cause, effect, snapshot)
    if effect.kind == "schedule" and not _can_stall_schedule(cause, effect):
        return False
    return not set(cause.workflows).isdisjoint(effect.workflows)


def _explains_backlog(cause: Incident, backlog: Incident, snapshot: HealthSnapshot) -> bool:
    """Return whether a blocked worker, or jammed or hung runs, are the likely cause of a queue's backlog."""
    if cause.kind == "worker":
        return set(cause.workflows).issuperset(backlog.workflows)
    # All lanes of a backlog are in the same queue.
    lanes_of_queue = [lane for lane in snapshot.queues if lane.queue == backlog.lanes[0].queue]
    if not any(lane.workflow in cause.workflows for lane in lanes_of_queue):
        return False
    # The jammed or hung runs must be at least half of what the queue executes.
    return 2 * cause.count >= sum(lane.executing for lane in lanes_of_queue)


def _can_stall_schedule(cause: Incident, schedule_incident: Incident) -> bool:
    """Return whether this kind of cause fits the way in which a schedule fails to start runs."""
    # `_schedule_incidents` sets `since` only for an overdue tick, and clears `fails_doctor` only if ticks are skipped
    # because an earlier run has not ended.
    is_overdue = schedule_incident.since is not None
    is_skipping = not schedule_incident.fails_doctor
    if cause.kind == "worker":
        return is_overdue
    if cause.kind == "no-worker":
        return is_overdue or is_skipping
    return is_skipping


def _group_by[T](values: Iterable[T], key: Callable[[T], str]) -> defaultdict[str, list[T]]:
    groups = defaultdict[str, list[T]](list)
    for value in values:
        groups[key(value)].append(value)
    return groups


def _warning_if(is_serious: object) -> Severity:
    return "warning" if is_serious else "info"


def _instant_before(snapshot: HealthSnapshot, milliseconds: int) -> datetime:
    """Return the instant that is `milliseconds` before the snapshot."""
    return snapshot.at - timedelta(milliseconds=milliseconds)


def _waiting_runs_path(*workflows: str) -> str:
    """Return the console path that lists pending and in-progress runs, filtered by workflow if there is only one."""
    workflow_filter = f"&workflow={quote(workflows[0])}" if len(workflows) == 1 else ""
    return f"runs?status=pending&status=in-progress&children=too{workflow_filter}"


# ---------------------------------------------------------------------------- workers


def _lacks_worker(lane: QueueHealth, snapshot: HealthSnapshot) -> bool:
    """Return whether no live worker can execute a lane's runs."""
    if lane.unserved > 0:
        return True
    # Either a worker takes the lane's runs, or the live workers are unknown.
    if lane.workers or snapshot.workers is None:
        return False
    # `unserved` leaves out due ticks, the due timers of awaiting runs, and the runs that a dead worker holds. So if it
    # is 0 and no worker takes the lane, check the live workers themselves.
    return not any(
        lane.workflow in (*worker.workflows, *worker.child_workflows)
        and (lane.queue in worker.queues or lane.executing)
        for worker in snapshot.workers
    )


def _count_ready_runs(lane: QueueHealth, snapshot: HealthSnapshot) -> int:
    """Return how many runs of a lane are ready, without the overdue ticks that `lane.ready` also counts."""
    overdue_ticks = sum(
        schedule.workflow == lane.workflow and schedule.overdue_since is not None for schedule in snapshot.schedules
    )
    return max(0, lane.ready - overdue_ticks)


def _no_worker_incidents(snapshot: HealthSnapshot) -> Iterator[Incident]:
    """Yield an incident for each queue that no worker serves, and for each workflow that no worker has."""

    def is_about_queue(lane: QueueHealth) -> bool:
        """Return whether the lane's queue has no worker at all, as opposed to none with this workflow."""
        has_no_worker = snapshot.workers is not None and lane.queue not in snapshot.served_queues
        return lane.is_queue_unserved or has_no_worker

    def subject_of(lane: QueueHealth) -> str:
        return f"queue {lane.queue}" if is_about_queue(lane) else f"workflow {lane.workflow}"

    for subject, lanes in _group_by(_lanes_without_worker(snapshot), subject_of).items():
        workflows = tuple(dict.fromkeys(lane.workflow for lane in lanes))
        run_count = sum(max(lane.unserved, _count_ready_runs(lane, snapshot)) for lane in lanes)
        if not run_count:
            continue  # Only ticks are waiting, and `_schedule_incidents` reports those.
        # Without ready runs, the unserved runs have nothing to execute yet.
        is_due = any(lane.ready for lane in lanes)
        is_queue = is_about_queue(lanes[0])
        verb = "serves" if is_queue else "has"
        queue_option = "" if lanes[0].queue == DEFAULT_QUEUE else f" --queue {lanes[0].queue}"
        yield Incident(
            kind="no-worker",
            subject=subject,
            count=run_count,
            since=_instant_before(snapshot, max(lane.oldest_wait_ms for lane in lanes)) if is_due else None,
            severity="critical" if is_due else "info",  # workers may scale to zero while runs sleep
            summary=f"No running worker {verb} {subject}, so {count(run_count, 'run')} cannot continue",
            remedy=f"start one with 'osp worker TARGET{queue_option}'",
            path=_waiting_runs_path(*workflows),
            detail=f"this affects {listed(workflows, _MAX_NAMED)}" if is_queue else "",
            workflows=workflows,
            fails_doctor=any(lane.has_backlog and lane.oldest_wait_ms > _MAX_WAIT_MS for lane in lanes),
        )


def _lanes_without_worker(snapshot: HealthSnapshot) -> Iterator[QueueHealth]:
    """Return the lanes that are not paused and have waiting work, but lack a worker."""
    waiting = (lane for lane in snapshot.queues if not lane.pauses and (lane.unserved or lane.ready))
    return (lane for lane in waiting if _lacks_worker(lane, snapshot))


def _blocking_incidents(snapshot: HealthSnapshot) -> Iterator[Incident]:
    """Yield the incidents for blocked workers, deadlocks, and jammed runs.

    In a deadlock, runs wait for each other's slots under limits. Jammed runs fill a worker or a step's limit while they
    wait for other runs that need the same capacity.
    """
    for worker in snapshot.workers or ():
        # A blocked worker reports one text, which has both the problem and its remedy.
        if worker.problem is not None:
            problem, remedy = split_worker_problem(worker.problem)
            yield Incident(
                kind="worker",
                subject=worker.id,
                count=1,
                since=worker.blocked_since,
                severity="critical",
                summary=f"Worker {worker.name} is blocked",
                remedy=remedy.lower(),
                path="workers",
                detail=f"{worker.id} {problem}",
                workflows=(*worker.workflows, *worker.child_workflows),
                fails_doctor=True,
            )
    # A cycle may involve several limits. The first name in alphabetical order serves as its subject.
    for limit, cycles in _group_by(snapshot.deadlocks, lambda cycle: min(holder.limit for holder in cycle)).items():
        detail = explain_cycle(cycles[0])
        yield Incident(
            kind="deadlock",
            subject=limit,
            count=sum(map(len, cycles)),
            since=None,
            severity="critical",
            summary=f"Runs are waiting for each other's places in {count(len(cycles), 'deadlock')}",
            remedy=DEADLOCK_REMEDY,
            path=f"runs/{cycles[0][0].run_id}",
            detail=detail,
            workflows=tuple({holder.workflow for cycle in cycles for holder in cycle}),
        )
    if snapshot.jammed_runs:
        first_run, reason = snapshot.jammed_runs[0]
        names = tuple(sorted({run.workflow for run, _ in snapshot.jammed_runs}))
        detail, remedy = split_stuck(reason)
        yield Incident(
            kind="jammed",
            subject="workers",
            count=len(snapshot.jammed_runs),
            since=None,
            severity="critical",
            summary=f"Runs of {listed(names)} block each other",
            remedy=remedy,
            path=f"runs/{first_run.id}",
            detail=detail,
            workflows=names,
        )


def _remedy_for_hang(silence: SilentRun) -> str:
    """Return what an operator should do about a hung run."""
    # A cancel would roll a saga back, and does not stop an undo.
    return "cancel and retry" if silence.saga is None else "restart its worker"


def _hung_incidents(snapshot: HealthSnapshot) -> Iterator[Incident]:
    """Yield an incident for each workflow with runs that have been silent for unusually long.

    For example, a step that usually takes up to 2 minutes is listed after 6 minutes without progress. The incident is a
    warning only after `MIN_PROBLEM_DURATION`, and only if no timeout will end the step anyway. A step that is merely
    slow is reported too, which is why the summary says "may be hung".
    """

    def is_unusually_long(silence: SilentRun, *, limit_without_history: timedelta) -> bool:
        """Return whether a silence is too long for its step. `usual_us` is None if there is nothing to compare with."""
        limit = limit_without_history
        if silence.usual_us is not None:
            limit = timedelta(microseconds=_HANG_FACTOR * silence.usual_us)
        return snapshot.at - to_datetime(silence.since) >= max(limit, timedelta())

    def is_serious(silence: SilentRun) -> bool:
        has_lasted = snapshot.at - to_datetime(silence.since) >= MIN_PROBLEM_DURATION
        return has_lasted and is_unusually_long(silence, limit_without_history=_HANG_WITHOUT_HISTORY)

    cleaning_up = {cleanup.run_id for cleanup in snapshot.slow_cleanups}
    slow = (
        silence
        for silence in snapshot.silences
        if silence.run_id not in cleaning_up and is_unusually_long(silence, limit_without_history=MIN_PROBLEM_DURATION)
    )
    for workflow, silences in _group_by(slow, lambda silence: silence.workflow).items():
        oldest = min(silences, key=lambda silence: silence.since)
        since = to_datetime(oldest.since)
        # The step's name is "" if it is unknown, and the workflow's own name for a task.
        step_text = "it" if oldest.step in ("", workflow) else f"step {oldest.step}"
        usual_text = "has never completed before"
        if oldest.usual_us is not None:
            usual_text = f"normally takes up to {duration(oldest.usual_us / US_PER_MS)}"
        silent_for = duration(snapshot.at - since)
        # `CONTINUE` is a warning that steps without a recorded result will run again.
        remedy = f"{_remedy_for_hang(oldest)} ({_consequences.CONTINUE}); then set a timeout, or report progress"
        without_timeout = [silence for silence in silences if not silence.has_timeout]
        yield Incident(
            kind="hung",
            subject=workflow,
            count=len(silences),
            since=since,
            severity=_warning_if(any(map(is_serious, without_timeout))),
            summary=f"{count(len(silences), 'run')} of {workflow} may be hung, with no progress for {silent_for}",
            remedy=remedy if without_timeout else "wait for its timeout",
            path=f"runs/{oldest.run_id}",
            detail=f"see run {oldest.run_id}; {step_text} {usual_text}",
            workflows=(workflow,),
        )


def _slow_cleanup_incidents(snapshot: HealthSnapshot) -> Iterator[Incident]:
    """Yield an incident for each workflow with runs that have been cancelling for a minute."""
    for cleanups in _group_by(snapshot.slow_cleanups, lambda cleanup: cleanup.workflow).values():
        yield incident_of_cleanups(cleanups, snapshot.at)


# ------------------------------------------------------------------------------- runs


def _backlog_incidents(snapshot: HealthSnapshot) -> Iterator[Incident]:
    """Yield an incident for each queue whose workers fall behind.

    Backlogs are reported by queue, because its workflows wait for the same workers. Lanes without a worker are left to
    `_no_worker_incidents`.
    """
    behind = (lane for lane in snapshot.queues if lane.has_backlog and _count_ready_runs(lane, snapshot))
    served = (lane for lane in behind if lane.workers or not _lacks_worker(lane, snapshot))
    fullest_first = sorted(served, key=lambda lane: -lane.ready)
    for queue, lanes in _group_by(fullest_first, lambda lane: lane.queue).items():
        workflows = tuple(lane.workflow for lane in lanes)
        run_count = sum(lane.ready for lane in lanes)
        wait_ms = max(lane.oldest_wait_ms for lane in lanes)
        name = _name_with_queue(listed(workflows), queue)
        yield Incident(
            kind="backlog",
            subject=f"queue {queue}",
            count=run_count,
            since=_instant_before(snapshot, wait_ms),
            severity=_warning_if(wait_ms > _MAX_WAIT_MS),
            summary=f"{name}: {count(run_count, 'run')} ready, the oldest for {duration(wait_ms)}",
            remedy="add workers",
            path=_waiting_runs_path(*workflows),
            workflows=workflows,
            lanes=tuple(lanes),
            fails_doctor=wait_ms > _MAX_WAIT_MS,
        )


def _name_with_queue(name: str, queue: str) -> str:
    return name if queue == DEFAULT_QUEUE else f"{name} in queue {queue}"


def _lane_incidents(snapshot: HealthSnapshot) -> Iterator[Incident]:
    """Yield the incidents of `_incidents_of_lane` for every lane, each with its workflow and lane filled in."""
    for lane in snapshot.queues:
        yield from (
            replace(incident, workflows=(lane.workflow,), lanes=(lane,))
            for incident in _incidents_of_lane(lane, snapshot)
        )


def _incidents_of_lane(lane: QueueHealth, snapshot: HealthSnapshot) -> Iterator[Incident]:
    """Yield the incidents for a lane's runs that wait behind a limit, keep retrying, or have stopped for attention."""
    name = _name_with_queue(lane.workflow, lane.queue)
    # This means that many runs are waiting for a limit. A few are normal, however long they wait.
    if lane.has_limit_backlog:
        is_stalled = lane.oldest_limited_ms > _MAX_WAIT_MS and not lane.completed_last_hour
        advice = "check its rate and the runs that hold its slots" if is_stalled else "wait for their turn"
        yield Incident(
            kind="limited",
            subject=name,
            count=lane.limited,
            since=_instant_before(snapshot, lane.oldest_limited_ms),
            severity=_warning_if(is_stalled),
            summary=f"{name}: {lane.limited:,} runs are waiting behind a limit, "
            f"the oldest for {duration(lane.oldest_limited_ms)}",
            remedy=f"{advice}, or raise the limit",
            path=_waiting_runs_path(lane.workflow),
            detail=describe_limited_steps(lane),
        )
    if retries := lane.retrying:
        next_try_text = (
            f"{next_try(retries.next_at - snapshot.at)}; 'osp retry --now -w {lane.workflow}' skips the delay"
        )
        # The try is due, so what holds it back is the step's limit, and not its delay.
        if lane.limited_steps and retries.next_at <= snapshot.at:
            next_try_text = f"next try {WHEN_LIMIT_ALLOWS}"
        has_lasted = timedelta(milliseconds=retries.longest_ms) >= MIN_PROBLEM_DURATION
        yield Incident(
            kind="retrying",
            subject=name,
            count=retries.runs,
            since=retries.since,
            severity=_warning_if(has_lasted and not lane.pauses),
            summary=f"{name}: {count(retries.runs, 'run')} retrying for {duration(snapshot.at - retries.since)}",
            remedy="no try while it is paused" if lane.pauses else next_try_text,
            path=f"runs?retrying=yes&workflow={quote(lane.workflow)}",
            detail=failed_try(retries.last),
            fails_doctor=retries.longest_ms > _MAX_WAIT_MS,
        )
    if stopped := lane.stopped:
        yield Incident(
            kind="stopped",
            subject=name,
            count=stopped.runs,
            since=stopped.since,
            severity="critical",
            summary=f"{name}: {count(stopped.runs, 'run')} stopped for {duration(snapshot.at - stopped.since)}",
            remedy="see 'osp inbox'",
            path=f"runs/{stopped.run_id}",
            detail=f"run {stopped.run_id}: {stopped.reason}",
        )


def _pause_incidents(snapshot: HealthSnapshot) -> Iterator[Incident]:
    """Yield an incident for each paused queue or workflow."""
    for pause in pauses_in(snapshot.queues):
        lanes = tuple(lane for lane in snapshot.queues if pause in lane.pauses)
        subject = f"{pause.kind} {pause.name}"
        is_forgotten = any(max(lane.oldest_wait_ms, lane.oldest_limited_ms) > _FORGOTTEN_PAUSE_MS for lane in lanes)
        yield Incident(
            kind="paused",
            subject=subject,
            count=sum(lane.ready + lane.limited for lane in lanes),
            since=pause.paused_at,
            severity=_warning_if(pause.warnings or is_forgotten),
            summary=f"The {subject} is paused",
            remedy=f"resume it with 'osp {pause.kind} resume {pause.name}'",
            path="workflows" + (f"/{quote(pause.name)}" if pause.kind == "workflow" else ""),
            detail="; ".join((with_reason(f"paused by {pause.paused_by}", pause.reason), *pause.warnings)),
            lanes=lanes,
            fails_doctor=bool(pause.warnings),
        )


def _schedule_incidents(snapshot: HealthSnapshot) -> Iterator[Incident]:
    """Yield an incident for each schedule that starts no runs.

    `_can_stall_schedule` tells from the incident's `since` and `fails_doctor` what is wrong, so change both together.
    """
    for schedule in snapshot.schedules:
        # A schedule has a warning if it has a `problem`, or if it keeps skipping ticks because an earlier run has not
        # ended (`is_blocked`).
        if schedule.warning is not None:
            if schedule.problem:
                state, detail = split_schedule_problem(schedule.problem)
            else:
                state = "keeps skipping its runs"
                detail = f"it {schedule.warning}"
            yield Incident(
                kind="schedule",
                subject=schedule.name,
                count=max(1, schedule.skipped_in_a_row),
                since=schedule.overdue_since,
                severity="warning",
                summary=f"Schedule {schedule.name} {state}",
                remedy=f"see 'osp schedule show {schedule.name}'",
                path=f"schedules/{quote(schedule.name)}",
                detail=detail,
                workflows=(schedule.workflow,),
                fails_doctor=not schedule.is_blocked,
            )


def _failure_count_incidents(snapshot: HealthSnapshot) -> Iterator[Incident]:
    """Yield an incident for each kind and subject of recent failures, such as the failed runs of a workflow.

    The count is the sum of `HealthSnapshot.losses`, the runs that are still stored, and `HealthSnapshot.tallies`, the
    failures that have no row, such as deleted runs.
    """
    stored_counts = {(tally.kind, tally.subject): tally.times for tally in snapshot.losses}
    rowless_tallies = [tally for tally in snapshot.tallies if tally.kind in _REPORT_BY_TALLY_KIND]
    for tally in merge_tallies([*snapshot.losses, *rowless_tallies]):
        summary, remedy, warning_count = _REPORT_BY_TALLY_KIND[tally.kind]
        workflow = snapshot.workflow_of(tally)
        nouns = {"runs": "run", "cleanups": "cleanup", "callbacks": "callback", "deliveries": "delivery"}
        # Offer every noun, such as ``{"runs": "3 runs"}``. The summary's template uses one of them.
        counted_nouns = {plural: count(tally.times, noun, plural) for plural, noun in nouns.items()}
        # Only the kinds that count runs can have deleted ones.
        deleted = tally.times - stored_counts.get((tally.kind, tally.subject), 0) if "{runs}" in summary else 0
        deleted_note = f"{count(deleted, 'run is', 'runs are')} already deleted" if deleted else ""
        reason = tally.reason
        if tally.kind == "expired" and not any(workflow in worker.workflows for worker in snapshot.workers or ()):
            reason = "no running worker serves its queue"
        if tally.kind == "failed" and deleted:
            remedy = "see the workers' logs; a longer keep= lets you retry such runs"
        path = _tally_path(tally, is_stored=(tally.kind, tally.subject) in stored_counts)
        yield Incident(
            kind=tally.kind,
            subject=tally.subject,
            count=tally.times,
            since=to_datetime(tally.first_at),
            severity=_warning_if(warning_count and tally.times >= warning_count),
            summary=summary.format(name=tally.subject, **counted_nouns),
            remedy=remedy,
            path=path,
            detail="; ".join(filter(None, (reason, deleted_note))),
            deleted=deleted,
        )


def _tally_path(tally: Tally, *, is_stored: bool) -> str:
    """Return the console path that lists a tally's runs; "" if there is none.

    `is_stored` means that some of those runs have not been deleted.
    """
    workflow = f"workflow={quote(tally.subject)}"
    if is_stored:
        return f"runs?status={'failed' if tally.kind == 'failed' else 'cancelled'}&{workflow}"
    if tally.kind == "cleanup":
        return f"runs?status=cancelled&status=failed&children=too&{workflow}"
    return f"runs?{workflow}" if tally.kind == "callback" else ""


def _unanswerable_incidents(snapshot: HealthSnapshot) -> Iterator[Incident]:
    """Yield an incident for each workflow with open requests that too few users can answer."""
    for workflow, shortages in _group_by(snapshot.shortages, lambda shortage: shortage.workflow).items():
        # The kind "quorum" means that the request certainly cannot be decided, so those come first. With another kind,
        # people without an account could still answer.
        shortages.sort(key=lambda shortage: (shortage.problem.kind != "quorum", shortage.since))
        request_count = sum(shortage.requests for shortage in shortages)
        is_certain = shortages[0].problem.kind == "quorum"
        yield Incident(
            kind="unanswerable",
            subject=workflow,
            count=request_count,
            since=to_datetime(shortages[0].since),
            severity=_warning_if(is_certain),
            summary=f"Too few users can answer {count(request_count, 'request')} of {workflow}",
            remedy="add approvers, or use 'osp reassign OLD NEW'",
            path=f"requests/{shortages[0].request_id}",
            detail="; ".join(f"{shortage.request_id}: {shortage.problem.text}" for shortage in shortages[:_MAX_NAMED]),
            fails_doctor=is_certain,
        )


# ------------------------------------------------------------------------- deliveries


def _webhook_incidents(snapshot: HealthSnapshot) -> Iterator[Incident]:
    """Yield an incident for each outgoing webhook that is off, failing or behind, or has abandoned deliveries."""
    for webhook in snapshot.webhooks:
        # `oldest_at` is the time of the oldest undelivered event; None if nothing is waiting.
        is_late = webhook.oldest_at is not None and snapshot.at - webhook.oldest_at > _MAX_DELIVERY_LAG
        # A failed delivery without a next try has been abandoned.
        abandoned = [delivery for delivery in webhook.failed if delivery.next_at is None]
        fails_doctor = True
        if webhook.off_at is not None:
            state = "is off"
            detail = webhook.off_reason or ""
            remedy = f"switch it on with 'osp webhook on {webhook.name}'"
        elif _is_failing(webhook, abandoned_count=len(abandoned), is_late=is_late):
            state = "is failing"
            detail = webhook.failed[0].problem
            remedy = "check its endpoint; it is tried again"
        elif is_late:
            state = "is behind"
            detail = ""
            remedy = "start 'osp serve', which sends the messages"
        elif abandoned:
            state = "has missed messages"
            detail = abandoned[0].problem
            remedy = f"resend them with 'osp webhook replay {webhook.name} --since …'"
            fails_doctor = False
        else:
            continue
        waiting = (
            f", and messages have waited for {duration(snapshot.at - webhook.oldest_at)}" if webhook.oldest_at else ""
        )
        yield Incident(
            kind="webhook",
            subject=webhook.name,
            count=webhook.waiting or len(abandoned),
            since=webhook.oldest_at,
            severity=_warning_if(fails_doctor and webhook.oldest_at),
            summary=f"Webhook {webhook.name} {state}{waiting}",
            remedy=remedy,
            path="settings/webhooks",
            detail=detail,
            fails_doctor=fails_doctor,
        )


def _is_failing(webhook: WebhookInfo, *, abandoned_count: int, is_late: bool) -> bool:
    """Return whether a webhook has failed deliveries, and either its latest tries failed or its retries are late."""
    if not webhook.failed:
        return False
    is_retrying = len(webhook.failed) > abandoned_count
    have_latest_tries_failed = webhook.failing_since is not None
    return have_latest_tries_failed or (is_late and is_retrying)


def _notification_incidents(snapshot: HealthSnapshot) -> Iterator[Incident]:
    """Yield an incident for each channel whose notifications fail, or that no server sends."""
    for channel, addresses in _group_by(snapshot.undelivered, lambda address: address.channel).items():
        # An address without a `problem` has had no failure: no server is sending its notifications.
        failing = [address for address in addresses if address.problem is not None]
        remedy = "start 'osp serve' with this channel"
        if failing:
            remedy = f"'osp reach {failing[0].owner} --test' tries again"
        yield Incident(
            kind="notification",
            subject=channel,
            count=len(addresses),
            since=to_datetime(min(address.since for address in addresses)),
            severity="warning",
            summary=f"Notifications by {channel} do not reach {count(len(addresses), 'address', 'addresses')}",
            remedy=remedy,
            path="settings",
            detail="; ".join(f"{address.owner} by {channel}: {address.problem}" for address in failing[:_MAX_NAMED]),
            fails_doctor=bool(failing) and channel != PUSH,
        )


# --------------------------------------------------------------------------- database


def _growing_log_incidents(snapshot: HealthSnapshot) -> Iterator[Incident]:
    """Yield an incident if a long read keeps SQLite from reusing much of its write-ahead log."""
    if snapshot.held_log_bytes:
        yield Incident(
            kind="growing-log",
            subject="database",
            count=1,
            since=None,
            severity="warning",
            summary=f"SQLite's write-ahead log has grown by {snapshot.held_log_bytes / 1e6:,.0f} MB during a long read",
            remedy="end the read transaction, or close its program; never delete the -wal file",
            path="",
            detail=f"it can fill the disk; {system.OPEN_FILES_TOOL} lists who has the database open, "
            "such as a database browser or backup",
        )
