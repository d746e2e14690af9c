"""`find_incidents`: the only code that decides what is an incident. It is pure, and does no I/O.

Each *rule* is a generator that takes a `HealthSnapshot`, the health snapshot from `health_snapshot.py`, and yields
incidents. ``docs/reference/incidents.md`` lists each kind, and why other things are not incidents.

A *lane* is the runs of one workflow in one queue, and `HealthSnapshot.queues` has a `QueueHealth` for each. A *tick* is
an instant at which a schedule should start a run. The positional arguments of `Incident` are, in order:

    kind, subject, count, since, severity, summary, remedy, path, detail, workflows
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Final, TypeVar, get_args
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

T = TypeVar("T")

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
_REPORT_BY_TALLY_KIND: Final[dict[TallyKind, tuple[str, str, int | None]]] = {
    "failed": ("{runs} of {name} failed", "see 'osp failures'", 1),
    "expired": ("{runs} of {name} expired", "add workers, or raise its limit or expires=", 3),
    "timed-out": ("{runs} of {name} timed out", "find the slow step, or raise the timeout", 3),
    "cleanup": (
        "{cleanups} of {name} did not finish",
        "find them with 'osp list --status cancelled --text cleanup', and do the rest by hand",
        1,
    ),
    "callback": ("{callbacks} of {name} failed", "see the workers' logs; a callback is not called again", 1),
    "refused": ("Receiver {name} refused {deliveries}", "correct that, and have the service send them again", 3),
    "skipped": ("Receiver {name} skipped {deliveries}", "'osp audit' says why; resend those that you need", None),
}
"""For each kind of counted failure: the summary, the remedy, and the count from which it is a warning (None: never)."""
_CAUSES_BY_EFFECT: Final[dict[IncidentKind, tuple[IncidentKind, ...]]] = {
    "backlog": ("worker", "jammed", "hung"),
    "limited": ("deadlock", "jammed", "hung"),
    "schedule": ("no-worker", "worker", "deadlock", "jammed", "hung", "retrying", "stopped"),
}
"""For each kind of incident that can be the effect of another, the kinds that can cause it."""


def find_incidents(
    survey: HealthSnapshot, workflows: Collection[str] | None = None, *, is_admin: bool = True
) -> list[Incident]:
    """Return the incidents in a health snapshot, the most urgent first.

    An incident that another one explains is not listed itself, but among the `effects` of its cause.

    Args:
        survey: the health snapshot.
        workflows: the only workflows that the viewer may see; None means all.
        is_admin: whether the viewer may see why a webhook or notification fails.
    """
    survey = survey.limited_to(workflows)
    rules = (
        _no_worker_incidents,
        _blocking_incidents,
        _hung_incidents,
        _backlog_incidents,
        _lane_incidents,
        _pause_incidents,
        _schedule_incidents,
        _failure_count_incidents,
        _unanswerable_incidents,
    )
    incidents = [incident for rule in rules for incident in rule(survey)]
    incidents += _growing_log_incidents(survey)
    if workflows is not None:
        # An error may come from a child run of a workflow that the viewer must not see.
        incidents = [
            replace(incident, detail=without_hidden_child(incident.detail, workflows.__contains__))
            for incident in incidents
        ]
    for incident in (*_webhook_incidents(survey), *_notification_incidents(survey)):
        incidents.append(incident if is_admin else replace(incident, detail="", remedy="ask an administrator", path=""))
    incidents.sort(key=lambda incident: (get_args(Severity).index(incident.severity), -incident.count, incident.key))
    causes = [
        incident for incident in incidents if incident.kind not in _CAUSES_BY_EFFECT and incident.severity != "info"
    ]
    # Group each incident under the key of its most urgent cause, or under "" if it has none.
    incidents_by_cause = _group_by(
        incidents, lambda incident: next((cause.key for cause in causes if _explains(cause, incident, survey)), "")
    )
    return [replace(incident, effects=tuple(incidents_by_cause[incident.key])) for incident in incidents_by_cause[""]]


def _explains(cause: Incident, effect: Incident, survey: HealthSnapshot) -> bool:
    """Return whether one incident is the likely cause of another.

    This is a heuristic. For example, a schedule that skips its ticks is blamed on a hung run of the same workflow. A
    wrong guess lists the effect under the wrong incident, and not on its own.
    """
    if cause.kind not in _CAUSES_BY_EFFECT.get(effect.kind, ()):
        return False
    if effect.kind == "schedule":
        # `_schedule_incidents` sets `since` only for an overdue tick, and clears `fails_doctor` only if ticks are
        # skipped because an earlier run has not ended. A blocked worker explains only the first, a missing worker both,
        # and any other cause only the second.
        is_overdue, is_skipping = effect.since is not None, not effect.fails_doctor
        if not (is_overdue if cause.kind == "worker" else is_skipping or (is_overdue and cause.kind == "no-worker")):
            return False
    if effect.kind == "backlog" and cause.kind == "worker":
        return set(cause.workflows).issuperset(effect.workflows)
    if effect.kind == "backlog":  # Jammed or hung runs explain it if they are at least half of what the queue executes.
        lanes_of_queue = [lane for lane in survey.queues if lane.queue == effect.lanes[0].queue]
        return any(lane.workflow in cause.workflows for lane in lanes_of_queue) and (
            2 * cause.count >= sum(lane.executing for lane in lanes_of_queue)
        )
    return not set(cause.workflows).isdisjoint(effect.workflows)


def _group_by(items: Iterable[T], key: Callable[[T], str]) -> defaultdict[str, list[T]]:
    groups = defaultdict[str, list[T]](list)
    for item in items:
        groups[key(item)].append(item)
    return groups


def _warning_if(is_serious: object) -> Severity:
    return "warning" if is_serious else "info"


def _instant_before(survey: HealthSnapshot, milliseconds: int) -> datetime:
    """Return the instant that is `milliseconds` before the snapshot."""
    return survey.at - timedelta(milliseconds=milliseconds)


def _waiting_runs_path(*workflows: str) -> str:
    """Return the console path that lists pending and in-progress runs, filtered by workflow if there is only one."""
    workflow_filter = f"&workflow={quote(workflows[0])}" if len(workflows) == 1 else ""
    return f"runs?status=pending&status=in-progress&children=too{workflow_filter}"


# ---------------------------------------------------------------------------- workers


def _lacks_worker(lane: QueueHealth, survey: HealthSnapshot) -> bool:
    """Return whether no live worker can execute a lane's runs."""
    if lane.unserved or lane.workers or survey.workers is None:
        return lane.unserved > 0
    # `unserved` leaves out due ticks, the due timers of awaiting runs, and the runs that a dead worker holds. So if it
    # is 0 and no worker takes the lane, check the live workers themselves.
    return not any(
        lane.workflow in (*worker.workflows, *worker.child_workflows)
        and (lane.queue in worker.queues or lane.executing)
        for worker in survey.workers
    )


def _count_ready_runs(lane: QueueHealth, survey: HealthSnapshot) -> int:
    """Return how many runs of a lane are ready, without the overdue ticks that `lane.ready` also counts."""
    overdue_ticks = sum(
        schedule.workflow == lane.workflow and schedule.overdue_since is not None for schedule in survey.schedules
    )
    return max(0, lane.ready - overdue_ticks)


def _no_worker_incidents(survey: HealthSnapshot) -> Iterator[Incident]:
    """Yield an incident for each queue that no worker serves, and for each workflow that no worker has."""

    def is_about_queue(lane: QueueHealth) -> bool:
        has_no_worker = survey.workers is not None and lane.queue not in survey.served_queues
        return lane.is_queue_unserved or has_no_worker

    def subject_of(lane: QueueHealth) -> str:
        return f"queue {lane.queue}" if is_about_queue(lane) else f"workflow {lane.workflow}"

    waiting = (lane for lane in survey.queues if not lane.pauses and (lane.unserved or lane.ready))
    for subject, lanes in _group_by((lane for lane in waiting if _lacks_worker(lane, survey)), subject_of).items():
        names, queue = tuple(dict.fromkeys(lane.workflow for lane in lanes)), lanes[0].queue
        runs = sum(max(lane.unserved, _count_ready_runs(lane, survey)) for lane in lanes)
        if not runs:
            continue  # Only ticks are waiting, and `_schedule_incidents` reports those.
        is_due = any(lane.ready for lane in lanes)
        is_queue = is_about_queue(lanes[0])
        verb = "serves" if is_queue else "has"
        yield Incident(
            "no-worker", subject, runs,
            _instant_before(survey, max(lane.oldest_wait_ms for lane in lanes)) if is_due else None,
            "critical" if is_due else "info",  # workers may scale to zero while runs sleep
            f"No running worker {verb} {subject}, so {count(runs, 'run')} cannot continue",
            f"start one with 'osp worker TARGET{'' if queue == DEFAULT_QUEUE else f' --queue {queue}'}'",
            _waiting_runs_path(*names), f"this affects {listed(names, _MAX_NAMED)}" if is_queue else "", names,
            fails_doctor=any(lane.has_backlog and lane.oldest_wait_ms > _MAX_WAIT_MS for lane in lanes),
        )  # fmt: skip


def _blocking_incidents(survey: HealthSnapshot) -> Iterator[Incident]:
    """Yield the incidents for blocked workers, deadlocks, and jammed runs.

    In a deadlock, runs wait for each other's slots under limits. Jammed runs fill a worker or a step's limit while they
    wait for other runs that need the same capacity.
    """
    for worker in survey.workers or ():
        if worker.problem is not None:
            problem, remedy = split_worker_problem(worker.problem)
            yield Incident(
                "worker",
                worker.id,
                1,
                worker.blocked_since,
                "critical",
                f"Worker {worker.name} is blocked",
                remedy.lower(),
                "workers",
                f"{worker.id} {problem}",
                (*worker.workflows, *worker.child_workflows),
                fails_doctor=True,
            )
    # A cycle may involve several limits. The first name in alphabetical order serves as its subject.
    for limit, cycles in _group_by(survey.deadlocks, lambda cycle: min(holder.limit for holder in cycle)).items():
        detail = explain_cycle(cycles[0])
        yield Incident(
            "deadlock", limit, sum(map(len, cycles)), None, "critical",
            f"Runs are waiting for each other's places in {count(len(cycles), 'deadlock')}", DEADLOCK_REMEDY,
            f"runs/{cycles[0][0].run_id}", detail, tuple({holder.workflow for cycle in cycles for holder in cycle}),
        )  # fmt: skip
    if survey.jams:
        (first_run, reason), names = survey.jams[0], tuple(sorted({run.workflow for run, _ in survey.jams}))
        detail, remedy = split_stuck(reason)
        yield Incident(
            "jammed", "workers", len(survey.jams), None, "critical", f"Runs of {listed(names)} block each other",
            remedy, f"runs/{first_run.id}", detail, names,
        )  # fmt: skip


def _remedy_for_hang(silence: SilentRun) -> str:
    """Return what an operator should do about a hung run."""
    # A cancel would roll a saga back, and does not stop an undo.
    return "cancel and retry" if silence.saga is None else "restart its worker"


def _hung_incidents(survey: HealthSnapshot) -> Iterator[Incident]:
    """Yield an incident for each workflow with runs that have been silent for unusually long.

    For example, a step that usually takes up to 2 minutes is listed after 6 minutes without progress. The incident is a
    warning only after `MIN_PROBLEM_DURATION`, and only if no timeout will end the step anyway. A step that is merely
    slow is reported too, which is why the summary says "may be hung".
    """

    def has_lasted(silence: SilentRun, without_history: timedelta, at_least: timedelta = timedelta()) -> bool:
        limit = without_history if silence.usual_us is None else timedelta(microseconds=_HANG_FACTOR * silence.usual_us)
        return survey.at - to_datetime(silence.since) >= max(limit, at_least)

    slow = (silence for silence in survey.silences if has_lasted(silence, MIN_PROBLEM_DURATION))
    for workflow, runs in _group_by(slow, lambda silence: silence.workflow).items():
        oldest = min(runs, key=lambda silence: silence.since)
        # The step's name is "" if it is unknown, and the workflow's own name for a task.
        since, step = to_datetime(oldest.since), "it" if oldest.step in ("", workflow) else f"step {oldest.step}"
        usual = "has never completed before"
        if oldest.usual_us is not None:
            usual = f"normally takes up to {duration(oldest.usual_us / US_PER_MS)}"
        remedy = f"{_remedy_for_hang(oldest)} ({_consequences.CONTINUE}); then set a timeout, or report progress"
        without_timeout = [silence for silence in runs if not silence.has_timeout]
        yield Incident(
            "hung",
            workflow,
            len(runs),
            since,
            _warning_if(
                any(has_lasted(silence, _HANG_WITHOUT_HISTORY, MIN_PROBLEM_DURATION) for silence in without_timeout)
            ),
            f"{count(len(runs), 'run')} of {workflow} may be hung, with no progress for {duration(survey.at - since)}",
            remedy if without_timeout else "wait for its timeout",
            f"runs/{oldest.run_id}",
            f"see run {oldest.run_id}; {step} {usual}",
            (workflow,),
        )


# ------------------------------------------------------------------------------- runs


def _backlog_incidents(survey: HealthSnapshot) -> Iterator[Incident]:
    """Yield an incident for each queue whose workers fall behind.

    Backlogs are reported by queue, because its workflows wait for the same workers. Lanes without a worker are left to
    `_no_worker_incidents`.
    """
    behind = (lane for lane in survey.queues if lane.has_backlog and _count_ready_runs(lane, survey))
    served = (lane for lane in behind if lane.workers or not _lacks_worker(lane, survey))
    for queue, lanes in _group_by(sorted(served, key=lambda lane: -lane.ready), lambda lane: lane.queue).items():
        names, runs = tuple(lane.workflow for lane in lanes), sum(lane.ready for lane in lanes)
        wait_ms = max(lane.oldest_wait_ms for lane in lanes)
        yield Incident(
            "backlog", f"queue {queue}", runs, _instant_before(survey, wait_ms), _warning_if(wait_ms > _MAX_WAIT_MS),
            f"{_name_with_queue(listed(names), queue)}: {count(runs, 'run')} ready, the oldest for {duration(wait_ms)}",
            "add workers", _waiting_runs_path(*names), workflows=names, lanes=tuple(lanes),
            fails_doctor=wait_ms > _MAX_WAIT_MS,
        )  # fmt: skip


def _name_with_queue(name: str, queue: str) -> str:
    return name if queue == DEFAULT_QUEUE else f"{name} in queue {queue}"


def _lane_incidents(survey: HealthSnapshot) -> Iterator[Incident]:
    for lane in survey.queues:
        yield from (
            replace(incident, workflows=(lane.workflow,), lanes=(lane,))
            for incident in _incidents_of_lane(lane, survey)
        )


def _incidents_of_lane(lane: QueueHealth, survey: HealthSnapshot) -> Iterator[Incident]:
    """Yield the incidents for a lane's runs that wait behind a limit, keep retrying, or have stopped for attention."""
    name = _name_with_queue(lane.workflow, lane.queue)
    if lane.has_limit_backlog:
        is_stalled = lane.oldest_limited_ms > _MAX_WAIT_MS and not lane.completed_last_hour
        advice = "check its rate and the runs that hold its slots" if is_stalled else "wait for their turn"
        yield Incident(
            "limited", name, lane.limited, _instant_before(survey, lane.oldest_limited_ms),
            _warning_if(is_stalled),
            f"{name}: {lane.limited:,} runs are waiting behind a limit, "
            f"the oldest for {duration(lane.oldest_limited_ms)}",
            f"{advice}, or raise the limit", _waiting_runs_path(lane.workflow), describe_limited_steps(lane),
        )  # fmt: skip
    if retries := lane.retrying:
        upcoming = f"{next_try(retries.next_at - survey.at)}; 'osp retry --now -w {lane.workflow}' skips the delay"
        if lane.limited_steps and retries.next_at <= survey.at:
            upcoming = f"next try {WHEN_LIMIT_ALLOWS}"
        yield Incident(
            "retrying", name, retries.runs, retries.since,
            _warning_if(timedelta(milliseconds=retries.longest_ms) >= MIN_PROBLEM_DURATION and not lane.pauses),
            f"{name}: {count(retries.runs, 'run')} retrying for {duration(survey.at - retries.since)}",
            "no try while it is paused" if lane.pauses else upcoming,
            f"runs?retrying=yes&workflow={quote(lane.workflow)}", failed_try(retries.last),
            fails_doctor=retries.longest_ms > _MAX_WAIT_MS,
        )  # fmt: skip
    if stopped := lane.stopped:
        yield Incident(
            "stopped", name, stopped.runs, stopped.since, "critical",
            f"{name}: {count(stopped.runs, 'run')} stopped for {duration(survey.at - stopped.since)}",
            "see 'osp inbox'", f"runs/{stopped.run_id}", f"run {stopped.run_id}: {stopped.reason}",
        )  # fmt: skip


def _pause_incidents(survey: HealthSnapshot) -> Iterator[Incident]:
    """Yield an incident for each paused queue or workflow."""
    for pause in pauses_in(survey.queues):
        lanes, subject = tuple(lane for lane in survey.queues if pause in lane.pauses), f"{pause.kind} {pause.name}"
        is_forgotten = any(max(lane.oldest_wait_ms, lane.oldest_limited_ms) > _FORGOTTEN_PAUSE_MS for lane in lanes)
        yield Incident(
            "paused", subject, sum(lane.ready + lane.limited for lane in lanes), pause.paused_at,
            _warning_if(pause.warnings or is_forgotten), f"The {subject} is paused",
            f"resume it with 'osp {pause.kind} resume {pause.name}'",
            "workflows" + (f"/{quote(pause.name)}" if pause.kind == "workflow" else ""),
            "; ".join((with_reason(f"paused by {pause.paused_by}", pause.reason), *pause.warnings)),
            lanes=lanes, fails_doctor=bool(pause.warnings),
        )  # fmt: skip


def _schedule_incidents(survey: HealthSnapshot) -> Iterator[Incident]:
    """Yield an incident for each schedule that starts no runs. `_explains` relies on its `since` and `fails_doctor`."""
    for schedule in survey.schedules:
        if schedule.warning is not None:
            if schedule.problem:
                state, detail = split_schedule_problem(schedule.problem)
            else:
                state = "keeps skipping its runs"
                detail = f"it {schedule.warning}"
            yield Incident(
                "schedule",
                schedule.name,
                max(1, schedule.skipped_in_a_row),
                schedule.overdue_since,
                "warning",
                f"Schedule {schedule.name} {state}",
                f"see 'osp schedule show {schedule.name}'",
                f"schedules/{quote(schedule.name)}",
                detail,
                (schedule.workflow,),
                fails_doctor=not schedule.is_blocked,
            )


def _failure_count_incidents(survey: HealthSnapshot) -> Iterator[Incident]:
    """Yield an incident for each kind and subject of recent failures, such as the failed runs of a workflow.

    The count is the sum of `HealthSnapshot.losses`, the runs that are still stored, and `HealthSnapshot.tallies`, the
    failures that have no row, such as deleted runs.
    """
    stored_counts = {(tally.kind, tally.subject): tally.times for tally in survey.losses}
    for tally in merge_tallies(
        [*survey.losses, *(tally for tally in survey.tallies if tally.kind in _REPORT_BY_TALLY_KIND)]
    ):
        (summary, remedy, warning_count), workflow = _REPORT_BY_TALLY_KIND[tally.kind], survey.workflow_of(tally)
        nouns = {"runs": "run", "cleanups": "cleanup", "callbacks": "callback", "deliveries": "delivery"}
        counted_nouns = {plural: count(tally.times, noun, plural) for plural, noun in nouns.items()}
        # Only the kinds that count runs can have deleted ones.
        deleted = tally.times - stored_counts.get((tally.kind, tally.subject), 0) if "{runs}" in summary else 0
        deleted_note = f"{count(deleted, 'run is', 'runs are')} already deleted" if deleted else ""
        reason = tally.reason
        if tally.kind == "expired" and not any(workflow in worker.workflows for worker in survey.workers or ()):
            reason = "no running worker serves its queue"
        if tally.kind == "failed" and deleted:
            remedy = "see the workers' logs; a longer keep= lets you retry such runs"
        path = _tally_path(tally, is_stored=(tally.kind, tally.subject) in stored_counts)
        yield Incident(
            tally.kind,
            tally.subject,
            tally.times,
            to_datetime(tally.first_at),
            _warning_if(warning_count and tally.times >= warning_count),
            summary.format(name=tally.subject, **counted_nouns),
            remedy,
            path,
            "; ".join(filter(None, (reason, deleted_note))),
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
        return f"runs?status=cancelled&children=too&{workflow}"
    return f"runs?{workflow}" if tally.kind == "callback" else ""


def _unanswerable_incidents(survey: HealthSnapshot) -> Iterator[Incident]:
    """Yield an incident for each workflow with open requests that too few users can answer."""
    for workflow, shortages in _group_by(survey.shortages, lambda shortage: shortage.workflow).items():
        # The kind "quorum" means that the request certainly cannot be decided, so those come first. With another kind,
        # people without an account could still answer.
        shortages.sort(key=lambda shortage: (shortage.problem.kind != "quorum", shortage.since))
        requests, is_certain = sum(shortage.requests for shortage in shortages), shortages[0].problem.kind == "quorum"
        yield Incident(
            "unanswerable",
            workflow,
            requests,
            to_datetime(shortages[0].since),
            _warning_if(is_certain),
            f"Too few users can answer {count(requests, 'request')} of {workflow}",
            "add approvers, or use 'osp reassign OLD NEW'",
            f"requests/{shortages[0].request_id}",
            "; ".join(f"{shortage.request_id}: {shortage.problem.text}" for shortage in shortages[:_MAX_NAMED]),
            fails_doctor=is_certain,
        )


# ------------------------------------------------------------------------- deliveries


def _webhook_incidents(survey: HealthSnapshot) -> Iterator[Incident]:
    """Yield an incident for each outgoing webhook that is off, failing or behind, or has abandoned deliveries."""
    for webhook in survey.webhooks:
        is_late = webhook.oldest_at is not None and survey.at - webhook.oldest_at > _MAX_DELIVERY_LAG
        abandoned, fails_doctor = [delivery for delivery in webhook.failed if delivery.next_at is None], True
        if webhook.off_at is not None:
            state, detail, remedy = (
                "is off",
                webhook.off_reason or "",
                f"switch it on with 'osp webhook on {webhook.name}'",
            )
        # Either the latest tries have all failed, or the webhook is late and a failed delivery is still being retried.
        elif webhook.failed and (
            webhook.failing_since is not None or (is_late and len(webhook.failed) > len(abandoned))
        ):
            state, detail, remedy = "is failing", webhook.failed[0].problem, "check its endpoint; it is tried again"
        elif is_late:
            state, detail, remedy = "is behind", "", "start 'osp serve', which sends the messages"
        elif abandoned:
            state, detail, fails_doctor = "has missed messages", abandoned[0].problem, False
            remedy = f"resend them with 'osp webhook replay {webhook.name} --since …'"
        else:
            continue
        waiting = (
            f", and messages have waited for {duration(survey.at - webhook.oldest_at)}" if webhook.oldest_at else ""
        )
        yield Incident(
            "webhook",
            webhook.name,
            webhook.waiting or len(abandoned),
            webhook.oldest_at,
            _warning_if(fails_doctor and webhook.oldest_at),
            f"Webhook {webhook.name} {state}{waiting}",
            remedy,
            "settings/webhooks",
            detail,
            fails_doctor=fails_doctor,
        )


def _notification_incidents(survey: HealthSnapshot) -> Iterator[Incident]:
    """Yield an incident for each channel whose notifications fail, or that no server sends."""
    for channel, addresses in _group_by(survey.undelivered, lambda address: address.channel).items():
        failing = [address for address in addresses if address.problem is not None]
        yield Incident(
            "notification",
            channel,
            len(addresses),
            to_datetime(min(address.since for address in addresses)),
            "warning",
            f"Notifications by {channel} do not reach {count(len(addresses), 'address', 'addresses')}",
            f"'osp reach {failing[0].owner} --test' tries again" if failing else "start 'osp serve' with this channel",
            "settings",
            "; ".join(f"{address.owner} by {channel}: {address.problem}" for address in failing[:_MAX_NAMED]),
            fails_doctor=bool(failing) and channel != PUSH,
        )


# --------------------------------------------------------------------------- database


def _growing_log_incidents(survey: HealthSnapshot) -> Iterator[Incident]:
    if survey.held_log_bytes:
        yield Incident(
            "growing-log", "database", 1, None, "warning",
            f"SQLite's write-ahead log has grown by {survey.held_log_bytes / 1e6:,.0f} MB during a long read",
            "end the read transaction, or close its program; never delete the -wal file", "",
            f"it can fill the disk; {system.OPEN_FILES_TOOL} lists who has the database open, "
            "such as a database browser or backup",
        )  # fmt: skip
