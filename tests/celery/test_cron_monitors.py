"""What Sentry and the console learn about periodic tasks."""

import pytest

from tests.celery.conftest import once_in_ci, sqlite_only

CODE = """
    import sentry_sdk
    from celery import beat, schedules
    from sentry_sdk.integrations.celery import CeleryIntegration

    class ToNotes(sentry_sdk.transport.Transport):
        def capture_envelope(self, envelope):
            for found in [item.payload.json for item in envelope.items if item.type == "check_in"]:
                note("check_in", found["check_in_id"], monitor=found["monitor_slug"], status=found["status"])

    @signals.beat_init.connect
    @signals.celeryd_init.connect
    def init_sentry(**_):
        integrations = [CeleryIntegration(monitor_beat_tasks=True)]
        sentry_sdk.init(transport=ToNotes(), integrations=integrations, default_integrations=False)

    @signals.beat_init.connect
    def only_in_beat(**_):
        note("only_in_beat")

    class Hurried(schedules.crontab):  # Sentry ignores intervals below a minute
        def is_due(self, last_run_at):
            return schedules.schedule(1, app=app).is_due(last_run_at)

    def adding(*args):
        return {"task": "shop.add", "args": args, "schedule": Hurried(), "options": {"headers": {"team": "a"}}}

    def lose_argument():
        raise LookupError("no such argument")

    @app.on_after_configure.connect
    def add_schedules(sender, **_):
        unsendable = adding(beat.BeatLazyFunc(lose_argument))
        sender.conf.beat_schedule = {"Summe {prüfen}": adding(1, 2), "failing": adding(1, ""), "unsendable": unsendable}
"""


@pytest.fixture
def site(shared_site):
    site = shared_site(code=CODE)
    if not site.notes("check_in"):
        site.start_beat()
        site.noted("check_in")
    return site


@once_in_ci
@pytest.mark.parametrize(("monitor", "status"), [("Summe {prüfen}", "ok"), ("failing", "error")], ids=["ok", "error"])
def test_a_periodic_task_checks_in_when_it_is_sent_and_when_it_ends(site, monitor, status):
    end = site.noted("check_in", monitor=monitor, status=status, times=2)
    assert [note.status for note in site.notes("check_in", end.id)] == ["in_progress", status]


@sqlite_only
def test_a_handler_for_beat_alone_is_named_and_not_called(site):
    assert "beat_init" in site.logged("only_in_beat")
    assert not site.notes("only_in_beat")


@sqlite_only
def test_a_failed_send_fails_the_run_of_its_entry(site):
    code = "import osprotocol; [str(run.error) for run in osprotocol.blocking().runs(workflow=name, status='failed')]"
    assert "no such argument" in site.until(lambda: site.evaluate(code, name="beat.shop.unsendable"))[0]


@sqlite_only
def test_the_title_of_a_run_is_the_name_of_its_entry(site):
    code = "import osprotocol; {run.title for run in osprotocol.blocking().runs()}"
    site.until(lambda: "Summe {prüfen}" in site.evaluate(code))
