"""Periodic tasks."""

import time

import pytest

CODE = """
    from datetime import timedelta
    from celery import schedules

    class WhileThereIsWork(schedules.BaseSchedule):
        def is_due(self, last_run_at):
            try:
                (FOLDER / "work").unlink()
            except FileNotFoundError:
                note("asked")
                return schedules.schedstate(False, 0.3)
            return schedules.schedstate(True, 0.3)

    def marking(label, schedule, **entry):
        return {label: {"task": "shop.mark", "args": [label], "schedule": schedule, **entry}}

    app.conf.beat_schedule = {
        **marking("interval", timedelta(seconds=1), kwargs={"size": 3}, options={"queue": "reports"}),
        **marking("daily", timedelta(days=1)),
        **marking("custom", WhileThereIsWork()),
    }

    @signals.before_task_publish.connect(sender="shop.mark")
    def note_sending(body, **_):
        note("sending", body[0][0])

    @app.on_after_finalize.connect
    def add_schedules(sender, **_):
        sender.add_periodic_task(1.0, mark.s("added"), name="Added: every second")
"""
QUEUES = {name: {"routing_key": name} for name in ("celery", "reports")}
DATABASE = "db+sqlite:///results.db?timeout=200"

# The application's clock says 03:59 until the test lets it say 04:00, when Celery cleans up.
NIGHT = """
    from datetime import datetime, timedelta
    from celery.schedules import crontab

    def now():
        day = datetime.fromtimestamp(Path(__file__).stat().st_mtime, app.timezone) + timedelta(days=2)
        night = day.replace(hour=3, minute=59, second=59, microsecond=0)
        return night + timedelta(seconds=2 if (FOLDER / "four").exists() else 0)

    class Nightly(crontab):
        def is_due(self, last_run_at):
            due = super().is_due(last_run_at)
            note("asked")
            return due

    app.now = now
    app.conf.beat_schedule = {
        "four": {"task": "shop.mark", "args": ["four"], "schedule": Nightly(minute=0, hour=4)},
        "five": {"task": "shop.mark", "args": ["five"], "schedule": crontab(minute=0, hour=5)},
    }
"""


@pytest.fixture
def site(shared_site):
    site = shared_site(code=CODE, task_queues=QUEUES)
    if len(site.notes("worker_ready")) == 1:
        site.start_beat()
        site.start()
    return site


def test_an_interval_sends_its_arguments_and_options(site):
    mark = site.noted("mark", "interval", times=2)
    assert (mark.size, mark.routing_key) == (3, "reports")


def test_an_interval_does_not_fire_at_the_start(site):
    site.noted("mark", "interval", times=2)
    assert not site.notes("mark", "daily")


def test_a_periodic_task_is_added_by_a_call(site):
    site.noted("mark", "added", times=2)


def test_a_schedule_of_the_applications_own_class_decides_when_it_is_due(site):
    site.noted("asked", times=2)
    assert not site.notes("mark", "custom")
    (site.folder / "work").touch()
    site.noted("mark", "custom")


def test_two_workers_do_not_double_a_schedule(site):
    began_at, before = time.time(), len(site.notes("sending", "interval"))
    assert site.noted("sending", "interval", times=before + 5).at - began_at > 3


def test_both_workers_answer_a_ping(site):
    assert len(site.ping(workers=2)) == 2


def test_crontabs_fire_in_the_applications_zone_and_old_results_are_removed(new_site):
    site = new_site(code=NIGHT, result_backend=DATABASE, timezone="Asia/Kathmandu", result_expires=0.1)
    site.evaluate("app.backend.store_result('old', 1, 'SUCCESS')")
    site.start_beat()
    site.start()
    site.noted("asked")
    assert not site.notes("mark")
    (site.folder / "four").touch()
    site.noted("mark", "four")
    site.noted("task_postrun", sender="celery.backend_cleanup", state="SUCCESS")
    assert (site.stored("old").state, len(site.notes("mark"))) == ("PENDING", 1)
