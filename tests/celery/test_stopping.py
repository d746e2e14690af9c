"""Workers that stop, and workers that are killed."""

import os
import signal
import time

from osprotocol._foundation.limits import SHUTDOWN_GRACE_MS
from tests.celery.conftest import bridge_only, once_in_ci
from tests.celery.controls import question


def test_a_shutdown_waits_for_a_long_task_and_leaves_the_rest_to_the_next_worker(new_site):
    site = new_site()
    worker = site.start()
    long, short = site.hold(), site.hold("hold_late")
    queued = [site.send("echo") for _ in range(12)] + [site.send("echo", countdown=1)]
    site.ping()
    worker.signal()
    stopping = site.noted("worker_shutting_down", how="Warm")
    site.until(lambda: time.time() > stopping.at + SHUTDOWN_GRACE_MS / 1000 + 1)  # when a step would be interrupted
    site.release(short)
    assert site.result(short) == "released"
    site.release(long)
    assert (worker.wait(), site.result(long), sum(map(site.tries, queued))) == (0, "released", 0)
    site.start()
    assert {(site.outcome(id).state, site.tries(id)) for id in [*queued, long, short]} == {("SUCCESS", 1)}


@once_in_ci
def test_an_interrupted_worker_sends_its_signals_and_answers_no_more(new_site):
    site = new_site()
    worker = site.start()
    site.hold(), site.hold()
    worker.must_live = False
    os.killpg(worker.pid, signal.SIGINT)  # as Ctrl-C does
    site.noted("worker_shutting_down")
    site.release()
    worker.wait()
    kinds = [note.kind for note in site.notes() if "shut" in note.kind]
    assert kinds == ["worker_shutting_down", "worker_process_shutdown", "worker_process_shutdown", "worker_shutdown"]
    assert len(site.notes("on_success")) == 2
    assert site.evaluate("app.control.ping(timeout=0.3)") == []


@bridge_only
def test_a_late_task_that_outlasts_the_grace_runs_on_the_next_worker(new_site):
    site = new_site()
    worker = site.start("--grace", "0.2")
    id = site.hold("hold_late")
    worker.stop()
    site.release()
    site.start()
    site.noted("on_success", id)
    assert (site.result(id), site.tries(id)) == ("released", 2)


@bridge_only
async def test_after_a_kill_only_a_started_task_without_acks_late_needs_a_person(new_site):
    """On Redis, that task is lost, and the others come back after an hour."""
    site = new_site()
    worker = site.start()
    early, late = site.hold(), site.hold("hold_late")
    queued = [site.send("echo") for _ in range(12)]
    site.ping()
    worker.kill()
    site.release()
    site.start()
    assert (site.result(late), site.tries(late)) == ("released", 2)
    assert {(site.outcome(id).state, site.tries(id)) for id in queued} == {("SUCCESS", 1)}
    async with site.client() as client:
        request = await question(client)
        assert site.tries(early) == 1
        await (await client.get(request.run_id)).respond("retry")
    assert (site.result(early), site.tries(early)) == ("released", 2)


@bridge_only
def test_a_late_task_moves_to_another_worker_if_only_the_main_process_is_killed(new_site):
    site = new_site()
    worker = site.start()
    id = site.hold("hold_late")
    site.start()
    worker.signal(signal.SIGKILL)
    site.noted("holding", id, times=2)
