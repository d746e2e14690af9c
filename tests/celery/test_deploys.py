"""A platform that sends SIGTERM to every process of a worker, as systemd and Heroku do."""

import os
import signal

import pytest

from tests.celery.conftest import bridge_only, sqlite_only
from tests.celery.controls import is_alive, question, revoke, run_of

REMAPPED = {"environment": {"REMAP_SIGTERM": "SIGQUIT"}}
NOTES_DELIVERIES = """
    @signals.task_prerun.connect
    def note_delivery(task_id, task, **_):
        note("delivery", task_id, again=task.request.delivery_info["redelivered"])
"""


def signal_all(worker):
    worker.must_live = False
    os.killpg(worker.pid, signal.SIGTERM)


@bridge_only
async def test_running_tasks_are_treated_as_after_a_lost_worker(new_site):
    site = new_site(code=NOTES_DELIVERIES)
    worker = site.start()
    last = site.send("(hold.s() | echo.s()).on_error(errback.s())")
    early, late = site.noted("holding").id, site.hold("hold_late")
    signal_all(worker)
    assert (worker.wait(), "set REMAP_SIGTERM=SIGQUIT" in worker.log) == (0, True)
    site.release(early, late)
    site.start()
    assert (site.result(late), [note.again for note in site.notes("delivery", late)]) == ("released", [False, True])
    async with site.client() as client:
        request = await question(client)
        assert site.tries(early) == 1
        await (await client.get(request.run_id)).respond("retry")
    assert (site.result(last), site.notes("errback"), site.notes("task_failure")) == ("released", [], [])


@sqlite_only
def test_the_signal_may_reach_the_pool_first(new_site):
    site = new_site(
        code="""
        @signals.worker_ready.connect
        def signal_the_rest_after_a_loss(**_):
            @signals.task_received.connect(weak=False)
            def wrap(request, **_):
                def on_failure(*args, report=request.on_failure, **options):
                    report(*args, **options)
                    os.killpg(0, signal.SIGTERM)

                request.on_failure = on_failure
        """
    )
    worker = site.start()
    id = site.hold("hold_late")
    worker.must_live = False
    os.kill(site.noted("holding", id).pid, signal.SIGTERM)
    worker.wait()
    site.release()
    site.start()
    assert (site.result(id), site.tries(id)) == ("released", 2)


TERMINATED_PROGRAM = """
    import subprocess

    @app.task(bind=True, acks_late=True)
    def convert(self, is_deploy):
        if is_first_try(self):
            program = subprocess.run("kill $$", shell=True)
            if is_deploy:
                threading.Timer(0.2, os.killpg, (0, signal.SIGTERM)).start()
            program.check_returncode()
        return "converted"
"""


@sqlite_only
@pytest.mark.parametrize("pool", ["prefork", "threads", "solo"])
def test_the_signal_may_reach_a_tasks_program_first(new_site, pool):
    site = new_site(code=TERMINATED_PROGRAM, worker_pool=pool)
    worker = site.start()
    worker.must_live = False
    id = site.send("convert.s(True).on_error(errback.s())")
    assert worker.wait() == 0
    site.start()
    assert (site.result(id), site.notes("errback"), site.notes("on_failure")) == ("converted", [], [])


@sqlite_only
def test_without_a_deploy_a_terminated_program_fails_its_task(shared_site):
    site = shared_site(code=TERMINATED_PROGRAM)
    assert site.noted("on_failure", site.send("convert", False)).error == "CalledProcessError"


@sqlite_only
@pytest.mark.parametrize("options", [REMAPPED, {"worker_pool": "threads"}], ids=["remapped", "threads"])
def test_running_tasks_finish(new_site, options):
    site = new_site(**options)
    worker = site.start()
    ids = [site.hold(), site.hold("hold_late")]
    signal_all(worker)
    site.noted("worker_shutting_down")
    site.release()
    assert (worker.wait(), [(site.result(id), site.tries(id)) for id in ids]) == (0, [("released", 1)] * 2)


@sqlite_only
@pytest.mark.parametrize("options", [{}, {"signal": "SIGTERM"}], ids=["default", "sender without the variable"])
def test_a_remapped_pool_obeys_terminate(shared_site, options):
    site = shared_site(**REMAPPED)
    revoke(site, id := site.hold("hold_late"), terminate=True, **options)
    site.until(lambda: not is_alive(site.noted("holding", id).pid))
    assert (site.outcome(id).state, site.tries(id)) == ("REVOKED", 1)


@sqlite_only
async def test_a_remapped_pool_obeys_a_cancel(shared_site):
    site = shared_site(**REMAPPED)
    id = site.hold()
    async with site.client() as client:
        await (await run_of(client, id, ended=False)).cancel()
    site.until(lambda: not is_alive(site.noted("holding", id).pid))
    assert (site.outcome(id).state, site.notes("on_retry", id)) == ("REVOKED", [])


@sqlite_only
def test_a_remapped_pool_obeys_a_hard_limit(shared_site):
    site = shared_site(**REMAPPED)
    assert site.outcome(site.send("hard_limited")).error == "TimeLimitExceeded"


@sqlite_only
async def test_a_task_that_is_terminated_during_a_shutdown_stays_revoked(new_site):
    site = new_site()
    worker = site.start()
    id = site.hold("hold_late")
    worker.signal()
    site.noted("worker_shutting_down")
    site.evaluate("app.control.revoke(id, terminate=True)", id=id)
    worker.wait()
    site.start()
    async with site.client() as client:
        assert ((await run_of(client, id)).status, site.tries(id)) == ("cancelled", 1)
