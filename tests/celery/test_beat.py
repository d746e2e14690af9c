"""Periodic tasks."""

import time
from datetime import datetime, timedelta
from zoneinfo import ZoneInfo

import pytest

from tests.celery.conftest import once_in_ci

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
WITHOUT_CUSTOM = """
    del app.conf.beat_schedule["custom"]
"""
QUEUES = {name: {"routing_key": name} for name in ("celery", "reports")}
DATABASE = "db+sqlite:///results.db?timeout=200"

ZONE = ZoneInfo("Asia/Kathmandu")
NIGHTLY = """
    from celery.schedules import crontab

    app.conf.beat_schedule = {"nightly": {"task": "shop.mark", "args": ["nightly"], "schedule": crontab(0, 4)}}
"""
# For Celery's beat, it is just before four until the test says otherwise.
CLOCK = """
    from datetime import datetime, timedelta

    def now():
        night = datetime(2200, 1, 1, 3, 59, 59, tzinfo=app.timezone)
        return night + timedelta(seconds=2 if (FOLDER / "four").exists() else 0)

    app.now = now
    signals.beat_init.connect(note_signal)
"""
# The bridge's schedules follow the real clock, so they catch up on a minute. That needs a stand-in for their task.
BACKFILL = """
    import osprotocol

    for schedule in osprotocol.blocking().schedules():
        @osprotocol.task(name=schedule.name, queue="celery.bridge")
        async def send(is_due: bool = True) -> None: ...

        schedule.backfill(start, end)
"""


@pytest.fixture
def site(shared_site, broker):
    # In Celery's own beat before 5.7, a custom schedule that is not due holds up all other entries.
    return with_two_workers(shared_site, CODE + WITHOUT_CUSTOM * (broker == "reference"))


def with_two_workers(shared_site, code):
    site = shared_site(code=code, task_queues=QUEUES)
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


def test_a_schedule_of_the_applications_own_class_decides_when_it_is_due(shared_site):
    site = with_two_workers(shared_site, CODE)
    site.noted("asked", times=2)
    assert not site.notes("mark", "custom")
    (site.folder / "work").touch()
    site.noted("mark", "custom")


def test_two_workers_do_not_double_a_schedule(site):
    began_at, before = time.time(), len(site.notes("sending", "interval"))
    assert site.noted("sending", "interval", times=before + 5).at - began_at > 3


def test_both_workers_answer_a_ping(site):
    assert len(site.ping(workers=2)) == 2


def strike_four(site):
    if not site.url:
        site.noted("beat_init")
        (site.folder / "four").touch()
        return
    yesterday = datetime.now(ZONE).replace(hour=4, minute=0) - timedelta(days=1)
    site.until(lambda: site.evaluate("import osprotocol; len(osprotocol.blocking().schedules())") == 2)
    site.evaluate(BACKFILL, start=yesterday - timedelta(minutes=1), end=yesterday)


@once_in_ci
def test_crontabs_fire_in_the_applications_zone_and_old_results_are_removed(new_site, broker):
    site = new_site(code=NIGHTLY + CLOCK * (broker == "reference"), result_backend=DATABASE, timezone=ZONE.key)
    site.evaluate("""
        app.backend.store_result("old", 1, "SUCCESS")
        with app.backend.ResultSession() as session:
            result = session.query(app.backend.task_cls).one()
            result.date_done = result.date_done.replace(year=2020)
            session.commit()
    """)
    site.start_beat()
    site.start()
    strike_four(site)
    site.noted("mark", "nightly")
    site.noted("task_postrun", sender="celery.backend_cleanup", state="SUCCESS")
    assert site.stored("old").state == "PENDING"
