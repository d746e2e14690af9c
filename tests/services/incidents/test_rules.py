"""The rules of incidents, on surveys that are written by hand."""

import re
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import get_args

import pytest

from osprotocol._foundation.clock import from_datetime
from osprotocol._lifecycle.state import RunState
from osprotocol._services.incidents import alerts
from osprotocol._services.incidents.health_snapshot import HealthSnapshot
from osprotocol._services.incidents.incident import IncidentKind
from osprotocol._services.incidents.rules import find_incidents
from osprotocol._services.incidents.silent_runs import SilentRun
from osprotocol.protocol._pauses import PauseInfo
from osprotocol.protocol._queues import QueueHealth
from osprotocol.protocol.events import WorkerInfo
from osprotocol.protocol.schedule import ScheduleInfo
from osprotocol.protocol.webhook import FailedDelivery, WebhookInfo

NOW = datetime(2026, 12, 17, 6, 0, tzinfo=UTC)
EARLIER, HOUR_MS = NOW - timedelta(hours=1), 3_600_000
WORKER = WorkerInfo(
    id="w", name="host", status="alive", started_at=NOW, seen_at=NOW, workflows=("pay",), queues=("default",), runs=0
)
HUNG = SilentRun("r", "pay", "pay", from_datetime(EARLIER), 1_000_000)
OVERDUE = ScheduleInfo(
    name="nightly", workflow="pay", rule="@daily", created_at=NOW, overdue_since=EARLIER, problem="is overdue: why"
)


def survey(figures=None, *, has_worker=True, at=NOW, **facts):
    lane = QueueHealth(workflow="pay", queue="default", workers=("w",) * has_worker, **(figures or {}))
    return HealthSnapshot(at, [lane], [WORKER] * has_worker, ["default"] * has_worker, **facts)


def kinds(found):
    return [(one.kind, one.severity, *(effect.kind for effect in one.effects)) for one in find_incidents(found)]


def messages(surveys):
    known, sent = {}, []
    for one in surveys:
        incidents, now = find_incidents(one), from_datetime(one.at)
        news = alerts.due_notifications(known := alerts.evaluate(known, incidents, now), incidents, now)
        known, sent = alerts.mark_notified(known, news), [*sent, *(item.incident for item in news)]
    return sent


def minutes(first, last):
    return [NOW + timedelta(minutes=one) for one in range(first, last)]


def test_the_manual_lists_each_kind():
    text = (Path(__file__).parents[3] / "docs" / "on-call.md").read_text(encoding="utf-8")
    assert sorted(re.findall(r"^\| `([a-z-]+)` \|", text, re.MULTILINE)) == sorted(get_args(IncidentKind))


def test_a_busy_day_sends_nothing():
    busy = {"ready": 5_000, "oldest_wait_ms": 90_000, "limited": 900, "oldest_limited_ms": HOUR_MS}
    assert messages(survey(busy | {"completed_last_hour": 60}, at=at) for at in minutes(0, 30)) == []


def test_a_deploy_sends_nothing_although_its_runs_have_waited_before():
    waiting = {"ready": 9, "unserved": 9, "oldest_wait_ms": 600_000}
    assert messages(survey(waiting, has_worker=False, at=at) for at in minutes(0, 4)) == []


def test_workers_that_scale_to_zero_get_five_minutes_to_return():
    asleep = [survey({"unserved": 1}, has_worker=False, at=at) for at in minutes(0, 30)]
    due = survey({"unserved": 1, "ready": 1, "oldest_wait_ms": 40_000}, has_worker=False, at=minutes(30, 31)[0])
    assert messages([*asleep, due]) == []


def test_the_runs_of_a_dead_worker_are_no_backlog():
    assert kinds(survey({"ready": 300, "oldest_wait_ms": HOUR_MS}, has_worker=False)) == [("no-worker", "critical")]


@pytest.mark.parametrize(
    ("executing", "found"), [(1, [("hung", "warning", "backlog")]), (9, [("backlog", "warning"), ("hung", "warning")])]
)
def test_a_backlog_follows_from_hung_steps_only_if_they_hold_most_slots(executing, found):
    assert kinds(survey({"ready": 5, "oldest_wait_ms": HOUR_MS, "executing": executing}, silences=[HUNG])) == found


def backlog_of(*lanes, at=NOW, worker=WORKER):
    figures = {"workers": ("w",), "ready": 5, "oldest_wait_ms": HOUR_MS}
    return HealthSnapshot(at, [QueueHealth(workflow=name, queue=queue, **figures) for name, queue in lanes], [worker])


def test_each_slow_queue_is_one_incident():
    found = find_incidents(backlog_of(("pay", "default"), ("ship", "default"), ("pay", "bulk")))
    assert [one.summary.partition(",")[0] for one in found] == [
        "pay and ship: 10 runs ready",
        "pay in queue bulk: 5 runs ready",
    ]


def test_a_slow_queue_is_told_once_while_its_workflows_change():
    surveys = (backlog_of((f"task{at.minute // 10}", "default"), at=at) for at in minutes(0, 40))
    assert messages(surveys) == ["backlog queue default"]


def test_a_limited_user_sees_only_their_part_of_a_backlog():
    [found] = find_incidents(backlog_of(("pay", "default"), ("ship", "default")), ["pay"])
    assert (found.count, "ship" in repr(found)) == (5, False)


@pytest.mark.parametrize(("names", "incidents"), [(["pay"], 1), (["pay", "ship"], 2)])
def test_a_blocked_worker_explains_only_the_backlog_of_its_own_workflows(names, incidents):
    blocked = WORKER.model_copy(update={"blocked_since": EARLIER, "problem": "is blocked. Restart it"})
    assert len(find_incidents(backlog_of(*((name, "default") for name in names), worker=blocked))) == incidents


def test_a_jam_explains_the_backlog_behind_it():
    jammed_runs = [(RunState(id="r", workflow="pay"), "they fill the worker; use another queue")]
    behind = {"ready": 5, "oldest_wait_ms": HOUR_MS, "executing": 1}
    assert kinds(survey(behind, jammed_runs=jammed_runs)) == [("jammed", "critical", "backlog")]


def test_an_incident_is_not_resolved_by_finding_its_cause():
    behind = {"ready": 5, "oldest_wait_ms": HOUR_MS, "executing": 1}
    before = [survey(behind, at=at) for at in minutes(0, 6)]
    after = [survey(behind, silences=[HUNG], at=at) for at in minutes(6, 20)]
    assert messages(before + after) == ["backlog queue default", "hung pay"]


@pytest.mark.parametrize(("runs", "found"), [(0, ("schedule", "warning")), (2, ("no-worker", "critical", "schedule"))])
def test_an_overdue_schedule_without_a_worker_is_one_incident(runs, found):
    figures = {"ready": runs + 1, "unserved": runs, "oldest_wait_ms": HOUR_MS}
    assert kinds(survey(figures, has_worker=False, schedules=[OVERDUE])) == [found]


@pytest.mark.parametrize(("hours", "severity"), [(1, "info"), (3, "warning")])
def test_a_pause_is_a_warning_once_it_may_be_forgotten(hours, severity):
    pause = PauseInfo(kind="workflow", name="pay", paused_at=EARLIER, paused_by="ann")
    assert kinds(survey({"ready": 1, "oldest_wait_ms": hours * HOUR_MS, "pauses": (pause,)})) == [("paused", severity)]


@pytest.mark.parametrize(
    ("state", "text", "severity"),
    [
        ({"oldest_at": EARLIER, "failing_since": EARLIER}, "is failing", "warning"),
        ({"oldest_at": EARLIER}, "is behind", "warning"),
        ({"off_at": EARLIER}, "is off", "info"),
        ({}, "has missed messages", "info"),
    ],
)
def test_a_webhook_is_a_warning_while_messages_wait(state, text, severity):
    failed = (FailedDelivery(id="m", at=EARLIER, tries=9, problem="it answered 500", next_at=None),)
    webhook = WebhookInfo(name="crm", url="", events=(), private=False, created_at=NOW, failed=failed, **state)
    [found] = find_incidents(survey(webhooks=[webhook]))
    assert (text in found.summary, found.severity) == (True, severity)


def test_a_queue_without_a_worker_explains_the_schedules_of_all_its_workflows():
    lanes = [QueueHealth(workflow=name, queue="default", ready=1) for name in ("mail", "pay")]
    assert kinds(HealthSnapshot(NOW, lanes, [], schedules=[OVERDUE])) == [("no-worker", "critical", "schedule")]


def test_a_hang_is_not_resolved_by_a_retry_that_hangs_too():
    first, cancelled, again = minutes(0, 6), minutes(6, 9), minutes(9, 20)
    retry = HUNG._replace(since=from_datetime(cancelled[-1]))
    stages = (first, [HUNG]), (cancelled, []), (again, [retry])
    assert messages(survey(silences=runs, at=at) for times, runs in stages for at in times) == ["hung pay"]
