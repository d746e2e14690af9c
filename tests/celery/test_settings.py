"""What the bridge cannot honour is named at the worker's start, or raises."""

import pytest

from tests.celery.conftest import sqlite_only
from tests.celery.site import SenderError

pytestmark = sqlite_only

CHECK = """
from celery import bootsteps
from kombu import Queue
from kombu.common import Broadcast
from osprotocol.celery._settings import errors_of, warnings_of

other = Celery("other", set_as_current=False, broker_transport="osprotocol.celery:Transport")
conf = other.conf
{}
found = " ".join(errors_of(other)), " ".join(warnings_of(other))
other.close()
found
"""


def test_the_default_settings_need_no_word(site):
    assert site.evaluate(CHECK.format("")) == ("", "")


@pytest.mark.parametrize(
    ("change", "named"),
    [
        ("conf.broker_transport = None", "broker_transport"),
        ("conf.broker_url = 'redis+socket:///missing.sock'", "broker_url"),
        ("conf.broker_write_url = 'redis+socket:///missing.sock'", "overrides"),
        ("conf.task_protocol = 1", "task_protocol"),
        ("conf.worker_pool = 'gevent'", "gevent"),
        ("conf.worker_pool = 'eventlet'", "eventlet"),
        ("conf.result_backend = 'rpc://'", "rpc://"),
        ("conf.task_queues = [Broadcast('all')]", "'all'"),
        ("other.steps['consumer'].add(type('Reader', (bootsteps.ConsumerStep,), {'__module__': 'x'}))", "Reader"),
        ("other.task(name='batch', Strategy='x:y', shared=False)(stored)", "batch"),
    ],
)
def test_a_setting_is_refused(site, change, named):
    assert named in site.evaluate(CHECK.format(change))[0]


@pytest.mark.parametrize(
    ("change", "named"),
    [
        ("conf.broker_url = 'memory://'", "broker_url"),
        ("conf.broker_transport_options = {'visibility_timeout': 1}", "visibility_timeout"),
        ("conf.broker_transport_options = {'atomic': True}", "without Django"),
        ("conf.worker_send_task_events = True", "worker_send_task_events"),
        ("conf.task_default_priority = 5", "task_default_priority"),
        ("conf.task_queues = [Queue('short', message_ttl=5)]", "'short'"),
        ("conf.beat_scheduler = 'redbeat.RedBeatScheduler'", "beat_scheduler"),
        ("other.steps['worker'].add(type('Probe', (bootsteps.Step,), {'__module__': 'x'}))", "Probe"),
    ],
)
def test_a_setting_is_named(site, change, named):
    errors, warnings = site.evaluate(CHECK.format(change))
    assert (errors, named in warnings) == ("", True)


def test_a_refused_setting_ends_the_command_without_a_traceback(new_site):
    worker = new_site(environment={"CELERY_BROKER_URL": "redis+socket://:hunter2@/missing.sock"}).launch()
    assert (worker.wait(), "broker_url" in worker.log) == (2, True)
    assert "Traceback" not in worker.log
    assert "hunter2" not in worker.log


def test_the_worker_names_a_setting_without_effect_and_works(new_site):
    site = new_site(task_send_sent_event=True, worker_send_task_events=True)
    site.start()
    assert site.call("add", 1, 2) == 3
    assert "task_send_sent_event has no effect" in site.worker.log


def test_celerys_own_worker_says_what_to_run(site):
    worker = site.celery("worker", "-c", "1")
    assert worker.wait() != 0
    assert "osp worker --celery" in worker.log


@pytest.mark.parametrize(
    ("call", "named"),
    [
        ("app.control.inspect().stats()", "'stats'"),
        ("app.control.inspect().registered('queue')", "arguments of registered"),
        ("app.control.rate_limit('shop.add', '1/s')", "'rate_limit'"),
        ("app.control.shutdown()", "'shutdown'"),
        ("app.control.purge()", "support purge"),
        ("app.connection().channel().client.llen('celery')", "no Redis client"),
        ("app.connection().SimpleQueue('raw').put('text')", "other than tasks"),
        ("echo.apply_async(exchange='nowhere', routing_key='x')", "no queue is bound"),
    ],
)
def test_a_call_raises(site, call, named):
    with pytest.raises(SenderError, match=named):
        site.evaluate(call)


@pytest.mark.parametrize(
    ("target", "value", "named"),
    [("celery.VERSION", (5, 8, 0), "does not work with Celery"), ("celery.worker.request.Request", object, "missing")],
)
def test_another_celery_is_refused(site, target, value, named):
    code = """
        from unittest.mock import patch
        from osprotocol.celery._requirements import WORKER_INTERNALS, check_celery

        check_celery(WORKER_INTERNALS)
        with patch(target, value):
            check_celery(WORKER_INTERNALS)
    """
    with pytest.raises(SenderError, match=f"ImportError: .*{named}"):
        site.evaluate(code, target=target, value=value)


@pytest.mark.parametrize(
    "fields",
    [
        {"minute": "*/7"},
        {"minute": "5,10,15", "hour": "*/5"},
        {"minute": 0, "hour": 3, "day_of_week": "*/2"},
        {"minute": 0, "hour": 3, "day_of_week": "sat-sun"},
        {"minute": 0, "hour": 0, "day_of_month": "*/10", "month_of_year": "*/3"},
        {"minute": "1-59", "hour": "1-23", "day_of_month": "2-31"},
    ],
    ids=str,
)
def test_the_rule_for_a_crontab_is_due_when_celery_says(site, fields):
    code = """
        from datetime import UTC, datetime
        from itertools import islice
        from celery.schedules import crontab
        from cronsim import CronSim
        from osprotocol import task
        from osprotocol.celery._beat import rule_of

        rule, _ = task(name="checked", schedule=rule_of(crontab(**fields)))(lambda: None).schedule
        times = [datetime(2027, 1, 1, tzinfo=UTC)]
        for _ in range(40):
            times.append(times[-1] + crontab(**fields, nowfun=lambda: times[-1]).remaining_estimate(times[-1]))
        list(islice(CronSim(rule, times[0]), 40)), times[1:]
    """
    ours, celerys = site.evaluate(code, fields=fields)
    assert ours == celerys
