"""`find_incidents`: the only code that decides what an incident is. Pure.

``docs/reference/incidents.md`` lists each kind, and why other things are none.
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
from osprotocol._services.incidents.incident import LASTING, Incident, Kind, Severity
from osprotocol._services.incidents.silences import Silence
from osprotocol._services.incidents.survey import Survey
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
from osprotocol.errors import _prices
from osprotocol.protocol._queues import QueueHealth, pauses_in

T = TypeVar("T")

_TOO_LONG_MS: Final = 900_000
_FORGOTTEN_PAUSE_MS: Final = 7_200_000
_MAX_DELIVERY_LAG: Final = timedelta(minutes=1)
_HANG_FACTOR: Final = 3
_HANG_WITHOUT_HISTORY: Final = timedelta(hours=1)
_NAMED: Final = 5
_COUNTED: Final[dict[TallyKind, tuple[str, str, int | None]]] = {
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
"""The summary, the remedy, and the count from which it is a warning."""
_CAUSES: Final[dict[Kind, tuple[Kind, ...]]] = {
    "backlog": ("worker", "jammed", "hung"),
    "limited": ("deadlock", "jammed", "hung"),
    "schedule": ("no-worker", "worker", "deadlock", "jammed", "hung", "retrying", "stopped"),
}


def find_incidents(
    survey: Survey, workflows: Collection[str] | None = None, *, is_admin: bool = True
) -> list[Incident]:
    """Return the incidents that someone may see who is limited to `workflows`, the most urgent first."""
    survey = survey.limited_to(workflows)
    rules = _without_worker, _blocked, _hung, _backlogs, _of_lanes, _paused, _of_schedules, _counted, _unanswerable
    found = [one for rule in rules for one in rule(survey)]
    found += _growing_log(survey)
    if workflows is not None:
        found = [replace(one, detail=without_hidden_child(one.detail, workflows.__contains__)) for one in found]
    for one in (*_of_webhooks(survey), *_of_notifications(survey)):
        found.append(one if is_admin else replace(one, detail="", remedy="ask an administrator", path=""))
    found.sort(key=lambda one: (get_args(Severity).index(one.severity), -one.count, one.key))
    causes = [one for one in found if one.kind not in _CAUSES and one.severity != "info"]
    by_cause = _grouped(found, lambda one: next((cause.key for cause in causes if _explains(cause, one, survey)), ""))
    return [replace(one, effects=tuple(by_cause[one.key])) for one in by_cause[""]]


def _explains(cause: Incident, effect: Incident, survey: Survey) -> bool:
    if cause.kind not in _CAUSES.get(effect.kind, ()):
        return False
    if effect.kind == "schedule":
        is_overdue, is_skipping = effect.since is not None, not effect.fails_doctor
        if not (is_overdue if cause.kind == "worker" else is_skipping or (is_overdue and cause.kind == "no-worker")):
            return False
    if effect.kind == "backlog" and cause.kind == "worker":
        return set(cause.workflows).issuperset(effect.workflows)
    if effect.kind == "backlog":  # they hold most of the slots of its queue
        beside = [one for one in survey.queues if one.queue == effect.lanes[0].queue]
        return any(one.workflow in cause.workflows for one in beside) and (
            2 * cause.count >= sum(one.executing for one in beside)
        )
    return not set(cause.workflows).isdisjoint(effect.workflows)


def _grouped(items: Iterable[T], key: Callable[[T], str]) -> defaultdict[str, list[T]]:
    groups = defaultdict[str, list[T]](list)
    for one in items:
        groups[key(one)].append(one)
    return groups


def _warning_if(is_serious: object) -> Severity:
    return "warning" if is_serious else "info"


def _before(survey: Survey, milliseconds: int) -> datetime:
    return survey.at - timedelta(milliseconds=milliseconds)


def _waiting_runs(*workflows: str) -> str:
    only = f"&workflow={quote(workflows[0])}" if len(workflows) == 1 else ""
    return f"runs?status=pending&status=in-progress&children=too{only}"


# ---------------------------------------------------------------------------- workers


def _lacks_worker(lane: QueueHealth, survey: Survey) -> bool:
    """`unserved` leaves out due ticks, the due timers of awaiting runs, and the runs that a dead worker holds."""
    if lane.unserved or lane.workers or survey.workers is None:
        return lane.unserved > 0
    return not any(
        lane.workflow in (*one.workflows, *one.child_workflows) and (lane.queue in one.queues or lane.executing)
        for one in survey.workers
    )


def _ready_runs(lane: QueueHealth, survey: Survey) -> int:
    ticks = sum(one.workflow == lane.workflow and one.overdue_since is not None for one in survey.schedules)
    return max(0, lane.ready - ticks)


def _without_worker(survey: Survey) -> Iterator[Incident]:
    def is_about_queue(lane: QueueHealth) -> bool:
        is_empty = survey.workers is not None and lane.queue not in survey.served_queues
        return lane.is_queue_unserved or is_empty

    def subject_of(lane: QueueHealth) -> str:
        return f"queue {lane.queue}" if is_about_queue(lane) else f"workflow {lane.workflow}"

    waiting = (one for one in survey.queues if not one.pauses and (one.unserved or one.ready))
    for subject, lanes in _grouped((one for one in waiting if _lacks_worker(one, survey)), subject_of).items():
        names, queue = tuple(dict.fromkeys(one.workflow for one in lanes)), lanes[0].queue
        runs = sum(max(one.unserved, _ready_runs(one, survey)) for one in lanes)
        if not runs:
            continue  # only ticks, which their schedules report
        is_due = any(lane.ready for lane in lanes)
        is_queue = is_about_queue(lanes[0])
        verb = "serves" if is_queue else "has"
        yield Incident(
            "no-worker", subject, runs, _before(survey, max(one.oldest_wait_ms for one in lanes)) if is_due else None,
            "critical" if is_due else "info",  # workers may scale to zero while runs sleep
            f"No running worker {verb} {subject}, so {count(runs, 'run')} cannot continue",
            f"start one with 'osp worker TARGET{'' if queue == DEFAULT_QUEUE else f' --queue {queue}'}'",
            _waiting_runs(*names), f"this affects {listed(names, _NAMED)}" if is_queue else "", names,
            fails_doctor=any(one.has_backlog and one.oldest_wait_ms > _TOO_LONG_MS for one in lanes),
        )  # fmt: skip


def _blocked(survey: Survey) -> Iterator[Incident]:
    for one in survey.workers or ():
        if one.problem is not None:
            problem, remedy = split_worker_problem(one.problem)
            yield Incident(
                "worker", one.id, 1, one.blocked_since, "critical", f"Worker {one.name} is blocked", remedy.lower(),
                "workers", f"{one.id} {problem}", (*one.workflows, *one.child_workflows), fails_doctor=True,
            )  # fmt: skip
    for limit, cycles in _grouped(survey.deadlocks, lambda cycle: min(one.limit for one in cycle)).items():
        detail = explain_cycle(cycles[0])
        yield Incident(
            "deadlock", limit, sum(map(len, cycles)), None, "critical",
            f"Runs are waiting for each other's places in {count(len(cycles), 'deadlock')}", DEADLOCK_REMEDY,
            f"runs/{cycles[0][0].run_id}", detail, tuple({one.workflow for cycle in cycles for one in cycle}),
        )  # fmt: skip
    if survey.jams:
        (first, reason), names = survey.jams[0], tuple(sorted({run.workflow for run, _ in survey.jams}))
        detail, remedy = split_stuck(reason)
        yield Incident(
            "jammed", "workers", len(survey.jams), None, "critical", f"Runs of {listed(names)} block each other",
            remedy, f"runs/{first.id}", detail, names,
        )  # fmt: skip


def _way_out_of(silence: Silence) -> str:
    # A cancel would roll a saga back, and does not stop an undo.
    return "cancel and retry" if silence.saga is None else "restart its worker"


def _hung(survey: Survey) -> Iterator[Incident]:
    def has_lasted(one: Silence, unless_known: timedelta, at_least: timedelta = timedelta()) -> bool:
        limit = unless_known if one.usual_us is None else timedelta(microseconds=_HANG_FACTOR * one.usual_us)
        return survey.at - to_datetime(one.since) >= max(limit, at_least)

    slow = (one for one in survey.silences if has_lasted(one, LASTING))
    for name, runs in _grouped(slow, lambda one: one.workflow).items():
        oldest = min(runs, key=lambda one: one.since)
        since, step = to_datetime(oldest.since), "it" if oldest.step in ("", name) else f"step {oldest.step}"
        usual = "has never completed before"
        if oldest.usual_us is not None:
            usual = f"normally takes up to {duration(oldest.usual_us / US_PER_MS)}"
        remedy = f"{_way_out_of(oldest)} ({_prices.CONTINUE}); then set a timeout, or report progress"
        unbounded = [one for one in runs if not one.has_timeout]
        yield Incident(
            "hung", name, len(runs), since,
            _warning_if(any(has_lasted(one, _HANG_WITHOUT_HISTORY, LASTING) for one in unbounded)),
            f"{count(len(runs), 'run')} of {name} may be hung, with no progress for {duration(survey.at - since)}",
            remedy if unbounded else "wait for its timeout",
            f"runs/{oldest.run_id}", f"see run {oldest.run_id}; {step} {usual}", (name,),
        )  # fmt: skip


# ------------------------------------------------------------------------------- runs


def _backlogs(survey: Survey) -> Iterator[Incident]:
    """The workflows of a queue wait for the same slots."""
    behind = (one for one in survey.queues if one.has_backlog and _ready_runs(one, survey))
    served = (one for one in behind if one.workers or not _lacks_worker(one, survey))
    for queue, lanes in _grouped(sorted(served, key=lambda one: -one.ready), lambda one: one.queue).items():
        names, runs = tuple(one.workflow for one in lanes), sum(one.ready for one in lanes)
        wait_ms = max(one.oldest_wait_ms for one in lanes)
        yield Incident(
            "backlog", f"queue {queue}", runs, _before(survey, wait_ms), _warning_if(wait_ms > _TOO_LONG_MS),
            f"{_in_queue(listed(names), queue)}: {count(runs, 'run')} ready, the oldest for {duration(wait_ms)}",
            "add workers", _waiting_runs(*names), workflows=names, lanes=tuple(lanes),
            fails_doctor=wait_ms > _TOO_LONG_MS,
        )  # fmt: skip


def _in_queue(name: str, queue: str) -> str:
    return name if queue == DEFAULT_QUEUE else f"{name} in queue {queue}"


def _of_lanes(survey: Survey) -> Iterator[Incident]:
    for lane in survey.queues:
        yield from (replace(one, workflows=(lane.workflow,), lanes=(lane,)) for one in _of_lane(lane, survey))


def _of_lane(lane: QueueHealth, survey: Survey) -> Iterator[Incident]:
    name = _in_queue(lane.workflow, lane.queue)
    if lane.has_limit_backlog:
        is_stalled = lane.oldest_limited_ms > _TOO_LONG_MS and not lane.completed_last_hour
        advice = "check its rate and the runs that hold its slots" if is_stalled else "wait for their turn"
        yield Incident(
            "limited", name, lane.limited, _before(survey, lane.oldest_limited_ms),
            _warning_if(is_stalled),
            f"{name}: {lane.limited:,} runs are waiting behind a limit, "
            f"the oldest for {duration(lane.oldest_limited_ms)}",
            f"{advice}, or raise the limit", _waiting_runs(lane.workflow), describe_limited_steps(lane),
        )  # fmt: skip
    if retries := lane.retrying:
        upcoming = f"{next_try(retries.next_at - survey.at)}; 'osp retry --now -w {lane.workflow}' skips the delay"
        if lane.limited_steps and retries.next_at <= survey.at:
            upcoming = f"next try {WHEN_LIMIT_ALLOWS}"
        yield Incident(
            "retrying", name, retries.runs, retries.since,
            _warning_if(timedelta(milliseconds=retries.longest_ms) >= LASTING and not lane.pauses),
            f"{name}: {count(retries.runs, 'run')} retrying for {duration(survey.at - retries.since)}",
            "no try while it is paused" if lane.pauses else upcoming,
            f"runs?retrying=yes&workflow={quote(lane.workflow)}", failed_try(retries.last),
            fails_doctor=retries.longest_ms > _TOO_LONG_MS,
        )  # fmt: skip
    if stopped := lane.stopped:
        yield Incident(
            "stopped", name, stopped.runs, stopped.since, "critical",
            f"{name}: {count(stopped.runs, 'run')} stopped for {duration(survey.at - stopped.since)}",
            "see 'osp inbox'", f"runs/{stopped.run_id}", f"run {stopped.run_id}: {stopped.reason}",
        )  # fmt: skip


def _paused(survey: Survey) -> Iterator[Incident]:
    for pause in pauses_in(survey.queues):
        lanes, subject = tuple(one for one in survey.queues if pause in one.pauses), f"{pause.kind} {pause.name}"
        is_forgotten = any(max(one.oldest_wait_ms, one.oldest_limited_ms) > _FORGOTTEN_PAUSE_MS for one in lanes)
        yield Incident(
            "paused", subject, sum(one.ready + one.limited for one in lanes), pause.paused_at,
            _warning_if(pause.warnings or is_forgotten), f"The {subject} is paused",
            f"resume it with 'osp {pause.kind} resume {pause.name}'",
            "workflows" + (f"/{quote(pause.name)}" if pause.kind == "workflow" else ""),
            "; ".join((with_reason(f"paused by {pause.paused_by}", pause.reason), *pause.warnings)),
            lanes=lanes, fails_doctor=bool(pause.warnings),
        )  # fmt: skip


def _of_schedules(survey: Survey) -> Iterator[Incident]:
    for one in survey.schedules:
        if one.warning is not None:
            if one.problem:
                state, detail = split_schedule_problem(one.problem)
            else:
                state = "keeps skipping its runs"
                detail = f"it {one.warning}"
            yield Incident(
                "schedule", one.name, max(1, one.skipped_in_a_row), one.overdue_since, "warning",
                f"Schedule {one.name} {state}", f"see 'osp schedule show {one.name}'", f"schedules/{quote(one.name)}",
                detail, (one.workflow,), fails_doctor=not one.is_blocked,
            )  # fmt: skip


def _counted(survey: Survey) -> Iterator[Incident]:
    stored = {(one.kind, one.subject): one.times for one in survey.losses}
    for one in merge_tallies([*survey.losses, *(one for one in survey.tallies if one.kind in _COUNTED)]):
        (summary, remedy, enough), workflow = _COUNTED[one.kind], survey.workflow_of(one)
        nouns = {"runs": "run", "cleanups": "cleanup", "callbacks": "callback", "deliveries": "delivery"}
        words = {plural: count(one.times, noun, plural) for plural, noun in nouns.items()}
        deleted = one.times - stored.get((one.kind, one.subject), 0) if "{runs}" in summary else 0
        gone = f"{count(deleted, 'run is', 'runs are')} already deleted" if deleted else ""
        reason = one.reason
        if one.kind == "expired" and not any(workflow in worker.workflows for worker in survey.workers or ()):
            reason = "no running worker serves its queue"
        if one.kind == "failed" and deleted:
            remedy = "see the workers' logs; a longer keep= lets you retry such runs"
        path = _path_of(one, is_stored=(one.kind, one.subject) in stored)
        yield Incident(
            one.kind, one.subject, one.times, to_datetime(one.first_at), _warning_if(enough and one.times >= enough),
            summary.format(name=one.subject, **words), remedy, path, "; ".join(filter(None, (reason, gone))),
            deleted=deleted,
        )  # fmt: skip


def _path_of(tally: Tally, *, is_stored: bool) -> str:
    """Return the list that has the runs of a tally; "" if there is none."""
    workflow = f"workflow={quote(tally.subject)}"
    if is_stored:
        return f"runs?status={'failed' if tally.kind == 'failed' else 'cancelled'}&{workflow}"
    if tally.kind == "cleanup":
        return f"runs?status=cancelled&children=too&{workflow}"
    return f"runs?{workflow}" if tally.kind == "callback" else ""


def _unanswerable(survey: Survey) -> Iterator[Incident]:
    for name, own in _grouped(survey.shortages, lambda one: one.workflow).items():
        own.sort(key=lambda one: (one.problem.kind != "quorum", one.since))
        requests, is_certain = sum(one.requests for one in own), own[0].problem.kind == "quorum"
        yield Incident(
            "unanswerable", name, requests, to_datetime(own[0].since), _warning_if(is_certain),
            f"Too few users can answer {count(requests, 'request')} of {name}",
            "add approvers, or use 'osp reassign OLD NEW'", f"requests/{own[0].request_id}",
            "; ".join(f"{one.request_id}: {one.problem.text}" for one in own[:_NAMED]), fails_doctor=is_certain,
        )  # fmt: skip


# ------------------------------------------------------------------------- deliveries


def _of_webhooks(survey: Survey) -> Iterator[Incident]:
    for one in survey.webhooks:
        is_late = one.oldest_at is not None and survey.at - one.oldest_at > _MAX_DELIVERY_LAG
        given_up, fails = [delivery for delivery in one.failed if delivery.next_at is None], True
        if one.off_at is not None:
            state, detail, remedy = "is off", one.off_reason or "", f"switch it on with 'osp webhook on {one.name}'"
        elif one.failed and (one.failing_since is not None or (is_late and len(one.failed) > len(given_up))):
            state, detail, remedy = "is failing", one.failed[0].problem, "check its endpoint; it is tried again"
        elif is_late:
            state, detail, remedy = "is behind", "", "start 'osp serve', which sends the messages"
        elif given_up:
            state, detail, fails = "has missed messages", given_up[0].problem, False
            remedy = f"resend them with 'osp webhook replay {one.name} --since …'"
        else:
            continue
        waiting = f", and messages have waited for {duration(survey.at - one.oldest_at)}" if one.oldest_at else ""
        yield Incident(
            "webhook", one.name, one.waiting or len(given_up), one.oldest_at, _warning_if(fails and one.oldest_at),
            f"Webhook {one.name} {state}{waiting}", remedy, "settings/webhooks", detail, fails_doctor=fails,
        )  # fmt: skip


def _of_notifications(survey: Survey) -> Iterator[Incident]:
    for channel, own in _grouped(survey.undelivered, lambda one: one.channel).items():
        failing = [one for one in own if one.problem is not None]
        yield Incident(
            "notification", channel, len(own), to_datetime(min(one.since for one in own)), "warning",
            f"Notifications by {channel} do not reach {count(len(own), 'address', 'addresses')}",
            f"'osp reach {failing[0].owner} --test' tries again" if failing else "start 'osp serve' with this channel",
            "settings", "; ".join(f"{one.owner} by {channel}: {one.problem}" for one in failing[:_NAMED]),
            fails_doctor=bool(failing) and channel != PUSH,
        )  # fmt: skip


# --------------------------------------------------------------------------- database


def _growing_log(survey: Survey) -> Iterator[Incident]:
    if survey.held_log_bytes:
        yield Incident(
            "growing-log", "database", 1, None, "warning",
            f"SQLite's write-ahead log has grown by {survey.held_log_bytes / 1e6:,.0f} MB during a long read",
            "end the read transaction, or close its program; never delete the -wal file", "",
            f"it can fill the disk; {system.OPEN_FILES_TOOL} lists who has the database open, "
            "such as a database browser or backup",
        )  # fmt: skip
