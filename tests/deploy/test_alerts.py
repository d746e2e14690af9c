"""deploy/alerts.yml, judged by Prometheus's promtool."""

import re
import subprocess
from datetime import timedelta

import httpx2
import pytest
import yaml

from osprotocol import Context, testing, workflow
from tests.deploy.programs import DEPLOY, program
from tests.served import Served

RULES = {rule["alert"]: rule for rule in yaml.safe_load((DEPLOY / "alerts.yml").read_text())["groups"][0]["rules"]}
MINUTES = 30
LANE = '{workflow="pay",queue="default"}'
HEALTHY = {
    'osp_incidents{kind="backlog",subject="queue default",severity="info"}': "500",
    f"osp_queue_limited{LANE}": "5",
    f"osp_queue_paused{LANE}": "0",
    f"osp_queue_oldest_seconds{LANE}": "2",
    'osp_runs_retrying{workflow="pay"}': "2",
    'osp_retrying_oldest_seconds{workflow="pay"}': "20",
    'osp_runs_stopped{workflow="pay"}': "0",
    "up{}": "1",
    "osp_database_up{}": "1",
    "osp_problems{}": "0",
    'osp_ready_oldest_seconds{workflow="pay"}': "2",
    'osp_workers{workflow="pay"}': "1",
    'osp_worker_blocked_seconds{worker="w",name="host"}': "0",
    'osp_worker_abandoned_threads{worker="w",name="host"}': "3",
    'osp_schedule_failing{schedule="nightly"}': "0",
    'osp_schedule_skipped_in_a_row{schedule="nightly"}': "1",
    "osp_runs_failed_last_day{}": "0",
    "osp_requests_late{}": "0",
    'osp_webhook_oldest_wait_seconds{webhook="crm"}': "5",
    'osp_notification_tries_total{channel="mail",outcome="failed"}': "1",
}
WAITING = {'osp_ready_oldest_seconds{workflow="pay"}': "0+60", f"osp_queue_oldest_seconds{LANE}": "0+60"}
RETRYING = {'osp_retrying_oldest_seconds{workflow="pay"}': "0+60"}
PAUSED = {f"osp_queue_paused{LANE}": "1"}
WORKER = {"worker": "w", "name": "host"}
# What differs from a healthy system, and the labels of the one alert that must fire.
TROUBLE = {
    "OspServerDown": ({"up{}": "0"}, {}),
    "OspDatabaseDown": ({"osp_database_up{}": "0"}, {}),
    "OspDatabaseRejectsChanges": ({"osp_problems{}": "1"}, {}),
    "OspIncident": (
        {'osp_incidents{kind="hung",subject="pay",severity="warning"}': "3"},
        {"kind": "hung", "subject": "pay", "severity": "warning"},
    ),
    "OspNoWorker": (WAITING | {'osp_workers{workflow="pay"}': "0"}, {"workflow": "pay"}),
    "OspBacklog": (WAITING, {"workflow": "pay"}),
    "OspLimitBacklog": ({f"osp_queue_limited{LANE}": "700"}, {"workflow": "pay"}),
    "OspRunsRetrying": (RETRYING, {"workflow": "pay"}),
    "OspRunsStopped": ({'osp_runs_stopped{workflow="pay"}': "1"}, {"workflow": "pay"}),
    "OspStillPaused": (
        PAUSED | {f"osp_queue_oldest_seconds{LANE}": "7200+60"},
        {"workflow": "pay", "queue": "default"},
    ),
    "OspWorkerBlocked": ({'osp_worker_blocked_seconds{worker="w",name="host"}': "0+60"}, WORKER),
    "OspAbandonedThreads": ({'osp_worker_abandoned_threads{worker="w",name="host"}': "100+1"}, WORKER),
    "OspScheduleFailing": ({'osp_schedule_failing{schedule="nightly"}': "1"}, {"schedule": "nightly"}),
    "OspScheduleSkipping": ({'osp_schedule_skipped_in_a_row{schedule="nightly"}': "2"}, {"schedule": "nightly"}),
    "OspRunsFailed": ({"osp_runs_failed_last_day{}": "1"}, {}),
    "OspRequestsLate": ({"osp_requests_late{}": "1"}, {}),
    "OspWebhookBehind": ({'osp_webhook_oldest_wait_seconds{webhook="crm"}': "0+60"}, {"webhook": "crm"}),
    "OspNotificationsFailing": (
        {'osp_notification_tries_total{channel="mail",outcome="failed"}': "1+1"},
        {"channel": "mail"},
    ),
}


def promtool(*words, stdin=None):
    done = subprocess.run([program("promtool", "prometheus"), *words], input=stdin, capture_output=True, check=False)
    assert done.returncode == 0, (done.stdout + done.stderr).decode()


def expect(tmp_path, changed, firing, labels):
    """Two servers report the same series, and only that alert may fire, once."""
    series = [
        {"series": name.replace("{", f'{{job="osp",instance="{server}",'), "values": f"{values}x{MINUTES}"}
        for name, values in (HEALTHY | changed).items()
        for server in ("a", "b")
    ]
    checks = [{"alertname": name, "eval_time": f"{MINUTES}m", "exp_alerts": []} for name in RULES if name != firing]
    if firing is not None:
        rule = RULES[firing]
        summary = re.sub(r"{{ \$labels\.(\w+) }}", lambda found: labels[found[1]], rule["annotations"]["summary"])
        alert = {
            "exp_labels": {"job": "osp", **labels, **rule.get("labels", {})},
            "exp_annotations": {"summary": summary},
        }
        checks.append({"alertname": firing, "eval_time": f"{MINUTES}m", "exp_alerts": [alert]})
    test = {"interval": "1m", "input_series": series, "alert_rule_test": checks}
    (tmp_path / "test.yml").write_text(yaml.safe_dump({"rule_files": [str(DEPLOY / "alerts.yml")], "tests": [test]}))
    promtool("test", "rules", str(tmp_path / "test.yml"))


def test_a_healthy_system_raises_no_alert(tmp_path):
    expect(tmp_path, {}, None, {})


def test_no_worker_is_no_alert_while_nothing_waits(tmp_path):
    scaled_to_zero = {'osp_workers{workflow="pay"}': "0", 'osp_ready_oldest_seconds{workflow="pay"}': "0"}
    expect(tmp_path, scaled_to_zero, None, {})


def test_a_pause_silences_the_alerts_about_its_runs(tmp_path):
    expect(tmp_path, WAITING | RETRYING | PAUSED, None, {})


def test_a_pause_does_not_hide_the_backlog_of_another_queue(tmp_path):
    other = {name.replace("default", "big"): values for name, values in (WAITING | PAUSED).items()}
    expect(tmp_path, WAITING | other, "OspBacklog", {"workflow": "pay"})


def test_many_runs_that_each_retry_briefly_raise_the_alert(tmp_path):
    expect(tmp_path, {'osp_runs_retrying{workflow="pay"}': "200"}, "OspRunsRetrying", {"workflow": "pay"})


@pytest.mark.parametrize("alert", RULES)
def test_each_trouble_raises_its_alert_once_and_no_other(tmp_path, alert):
    changed, labels = TROUBLE[alert]
    expect(tmp_path, changed, alert, labels)


async def scrape():
    @workflow(name="alerted")
    async def alerted(ctx: Context) -> None: ...

    async with testing.connect(autojump=False) as client, Served(client) as served:
        await client.schedule("nightly", timedelta(hours=1), alerted.create_run())
        await served.services.webhooks.set("crm", "https://crm.example.org/hook", [], by="tests")
        await client.pause_queue("unused")
        served.app.state.metrics.record_notification_try("mail", False)
        await served.token_of("prometheus")
        _, secret = await served.services.tokens.add("prometheus", "scrape", ("viewer",), by="tests")
        async with httpx2.AsyncClient(trust_env=False) as http:
            return (await http.get(f"{served.url}/metrics", headers={"Authorization": f"Bearer {secret}"})).text


async def test_promtool_accepts_the_metrics_of_a_server():
    promtool("check", "metrics", stdin=(await scrape()).encode())


async def test_a_server_has_each_series_that_the_rules_were_tested_with():
    def shape(line):
        return line.split("{")[0].split()[0], frozenset(re.findall(r'(\w+)="', line))

    served = {shape(line) for line in (await scrape()).splitlines()}
    assert {shape(name) for name in HEALTHY if name != "up{}"} <= served
