"""`celery beat` beside the workers of the bridge, and the switch between them."""

import pytest

from tests.celery.conftest import sqlite_only

pytestmark = sqlite_only

CODE = """
    import sys
    from datetime import timedelta
    from celery import schedules

    def marking(label, schedule=1, **entry):
        return {label: {"task": "shop.mark", "args": (label,), "schedule": schedule, **entry}}

    @signals.before_task_publish.connect(sender="shop.mark")
    def note_sending(body, **_):
        note("sent", body[0][0], by="beat" if "beat" in sys.argv else "worker")

    def stored_schedules():
        import osprotocol
        return {found.name.removeprefix("beat.shop."): found.info for found in osprotocol.blocking().schedules()}
"""
DJANGO = """
    import django
    from django.conf import settings
    from django.core.management import call_command

    options = {"timeout": 200, "transaction_mode": "IMMEDIATE"}
    database = {"ENGINE": "django.db.backends.sqlite3", "NAME": "shop.db", "OPTIONS": options}
    settings.configure(INSTALLED_APPS=["django_celery_beat"], DATABASES={"default": database}, TIME_ZONE="UTC")
    django.setup()
    from django_celery_beat.models import ClockedSchedule, PeriodicTask

    app.conf.beat_max_loop_interval = 0.2

    def edit(name, **fields):
        PeriodicTask.objects.update_or_create(name=name, defaults=fields)

    def add_one_off(name, label):
        clocked = ClockedSchedule.objects.create(clocked_time=app.now())
        edit(name, task="shop.mark", args=json.dumps([label]), clocked=clocked, one_off=True)
"""
MIGRATE = "call_command('migrate', verbosity=0)"


def start_beat(site, *arguments):
    beat = site.celery(*arguments)
    beat.must_live = True
    return beat


def wait_for_schedule(site, name, paused_by=None):
    code = "name in (stored := stored_schedules()) and stored[name].paused_by == paused_by"
    site.until(lambda: site.evaluate(code, name=name, paused_by=paused_by), f"{name}, paused by {paused_by}")


def wait_for_more(site, label, by, count=2):
    site.noted("sent", label, by=by, times=len(site.notes("sent", label, by=by)) + count)


# A forgotten beat

FORGOTTEN = """
    app.conf.beat_schedule = marking("declared", 0.2)

    @signals.beat_init.connect
    def add_in_beat(sender, **_):
        sender.scheduler.update_from_dict(marking("added", 0.5))
"""


@pytest.mark.parametrize("options", [(), ("--quiet",)], ids=["banner", "quiet"])
def test_a_forgotten_beat_sends_only_what_workers_lack(new_site, options):
    site = new_site(code=CODE + FORGOTTEN)
    beat = start_beat(site, *options, "beat")
    site.noted("sent", "added")
    site.until(lambda: "'declared' is not sent from here" in beat.log)
    assert not site.notes("sent", "declared")


# django-celery-beat, named only by -S

ENTRIES = """
    app.conf.beat_schedule = {
        **marking("copied", kwargs={"size": (1, 2)}, options={"expires": 600, "headers": {"team": "a"}}),
        **marking("edited"),
        **marking("disabled"),
        **marking("deleted"),
        **marking("described", description="Celery's own scheduler rejects this field."),
        **marking("unreadable", schedules.crontab(0, [3, 5])),
        **marking("yearly", schedules.crontab(0, "3,5", day_of_month=1, month_of_year=1)),
    }
"""


@pytest.fixture
def site(shared_site):
    site = shared_site(code=CODE + DJANGO + ENTRIES, timezone="Asia/Kathmandu")
    if not site.notes("sent", by="beat"):
        site.evaluate(MIGRATE)
        site.noted("mark", "copied")
        start_beat(site, "beat", "-S", "django")
        site.noted("sent", by="beat")
    return site


def test_only_workers_send_a_copied_entry(site):
    wait_for_more(site, "described", "beat")
    assert not site.notes("sent", "copied", by="beat")


def test_the_copy_of_a_crontab_is_no_edit(site):
    assert site.evaluate("stored_schedules()['yearly'].paused_by") is None


def test_the_worker_says_that_the_table_needs_beat(site):
    site.logged("celery beat -S django")


def test_a_one_off_entry_runs_the_task_of_a_copied_one(site):
    site.evaluate("add_one_off('reminder', 'once')")
    site.noted("mark", "once")


def test_beat_takes_over_an_edited_entry(site):
    site.evaluate("edit('edited', args=json.dumps(['new']))")
    site.noted("mark", "new")
    assert site.evaluate("stored_schedules()['edited'].paused_by") == "celery-beat"


def test_a_disabled_entry_pauses_until_it_is_enabled(site):
    site.evaluate("edit('disabled', enabled=False)")
    wait_for_schedule(site, "disabled", "celery-beat")
    site.evaluate("edit('disabled', enabled=True)")
    wait_for_schedule(site, "disabled")


def test_a_deleted_entry_pauses(site):
    site.evaluate("PeriodicTask.objects.get(name='deleted').delete()")
    wait_for_schedule(site, "deleted", "celery-beat")


def test_beat_sends_what_was_due_before_workers_had_the_entry(site):
    site.evaluate("edit('yearly', last_run_at=app.now() - timedelta(days=400))")
    site.noted("mark", "yearly")


# The guide's "Drain the old broker" and "Go back"

SWITCHING = """
    if old_broker := os.environ.get("OLD_BROKER"):
        app.conf.update(broker_transport=None, broker_url=old_broker)
    if scheduler := os.environ.get("SCHEDULER"):
        app.conf.beat_scheduler = scheduler
    app.conf.worker_pool = "solo"

    @app.on_after_finalize.connect
    def add_schedules(sender, **_):
        sender.add_periodic_task(1, mark.s("often"), name="often")

    # Celery's own handler saves the schedule wherever the signal finds beat. In the middle of a query, that waits for
    # beat's own lock, or raises an error that beat logs before it carries on. This happens without the bridge too.
    @signals.beat_init.connect
    def stop_between_ticks(sender, **_):
        signal.signal(signal.SIGTERM, lambda *_: sender.stop())
"""
MONTHLY = """
    class Monthly(schedules.BaseSchedule):
        def is_due(self, last_run_at):
            note("asked")
            months = [float(path.name.removeprefix("month-")) for path in FOLDER.glob("month-*")]
            return schedules.schedstate(last_run_at.timestamp() < max(months, default=0), 0.2)

    app.conf.beat_schedule = marking("monthly", Monthly())
"""


def deploy(site, *, is_old, scheduler=""):
    """Choose the settings of the programs that start from now on."""
    site.environment |= {"OLD_BROKER": f"{site.redis_url}/0" if is_old else "", "SCHEDULER": scheduler}


def start_old_worker(site):
    site.celery("worker", "--without-mingle", "--without-gossip").must_live = True


def pass_a_month(site, number, by):
    """Check that the last month's task is not repeated, and that the next one runs."""
    site.noted("asked", times=len(site.notes("asked")) + 3)
    if by == "worker":  # before Celery 5.7, an entry that is asked in vain holds up the others in beat
        wait_for_more(site, "often", by, 1)
    assert len(site.notes("sent", "monthly")) == number - 1
    site.evaluate("(FOLDER / f'month-{time.time()}').touch()")
    site.noted("mark", "monthly", times=number)


def wait_until_drained(site):
    code = "import osprotocol; any(osprotocol.blocking().runs(status=['pending', 'in-progress', 'awaiting']))"
    site.until(lambda: not site.evaluate("stored_schedules()") and not site.evaluate(code))


def test_periodic_tasks_neither_stop_nor_repeat_from_redis_to_the_bridge_and_back(new_site):
    site = new_site(code=CODE + SWITCHING + MONTHLY)
    deploy(site, is_old=True)
    start_old_worker(site)
    beat = start_beat(site, "beat")
    pass_a_month(site, 1, "beat")

    beat.stop()
    deploy(site, is_old=False)
    site.start()
    pass_a_month(site, 2, "worker")

    site.worker.stop()
    deploy(site, is_old=True)
    for path in site.folder.glob("celerybeat-schedule*"):
        path.unlink()
    beat = start_beat(site, "beat")
    deploy(site, is_old=False, scheduler="external")
    site.start()
    pass_a_month(site, 3, "beat")
    wait_until_drained(site)
    site.worker.stop()

    beat.stop()
    deploy(site, is_old=False)
    site.start()
    pass_a_month(site, 4, "worker")


def test_django_celery_beat_neither_stops_nor_repeats_from_redis_to_the_bridge_and_back(new_site):
    site = new_site(code=CODE + DJANGO + SWITCHING)
    site.evaluate(MIGRATE)

    def run_beat(label):
        site.evaluate("add_one_off(label, label)", label=label)  # it becomes due while no beat runs
        beat = start_beat(site, "beat", "-S", "django")
        site.noted("mark", label)
        site.noted("mark", "often", times=len(site.notes("sent", "often")) + 1)
        beat.stop()

    deploy(site, is_old=True)
    start_old_worker(site)
    run_beat("before")
    deploy(site, is_old=False, scheduler="django")
    site.start()
    run_beat("on the bridge")
    site.worker.stop()
    deploy(site, is_old=True)
    run_beat("back")
    deploy(site, is_old=False, scheduler="external")
    site.start()
    wait_until_drained(site)
    assert [mark.id for mark in site.notes("mark") if mark.id != "often"] == ["before", "on the bridge", "back"]
    assert not site.notes("sent", by="worker")
