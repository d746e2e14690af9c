"""Revoking tasks, and health checks."""

import signal

import pytest

from tests.celery.conftest import bridge_only
from tests.celery.controls import is_alive, revoke
from tests.celery.site import PATIENCE_S


def assert_discarded(site, id):
    assert not site.noted("task_revoked", id).terminated
    assert (site.outcome(id).state, site.tries(id)) == ("REVOKED", 0)


def test_revoked_tasks_that_wait_for_a_process_never_run(site):
    site.hold(), site.hold()
    kept, *ids = [site.send("echo", 1) for _ in range(15)]
    revoke(site, ids)
    site.release()
    for id in ids:
        assert_discarded(site, id)
    assert site.result(kept) == 1


def test_a_revoked_task_does_not_run_at_its_eta(site):
    site.hold(), site.hold()
    revoke(site, id := site.send("echo", countdown=1))
    site.release()
    assert_discarded(site, id)


def skip_if_reported_only_when_due(site):
    if site.url is None and site.version < (5, 6):
        pytest.skip("before 5.6, Celery's own worker reports a revoked task only at its ETA")


def test_a_delayed_task_is_reported_as_revoked_long_before_its_eta(site):
    skip_if_reported_only_when_due(site)
    id = site.send("echo", countdown=86_400)
    site.evaluate("app.AsyncResult(id).revoke()", id=id)
    assert site.outcome(id).state == "REVOKED"


def test_a_waiting_retry_is_revoked(site):
    skip_if_reported_only_when_due(site)
    id = site.send("flaky.s(1, countdown=86_400)")
    site.noted("task_postrun", id)
    revoke(site, id)
    assert site.outcome(id).state == "REVOKED"


def test_a_later_link_of_a_chain_is_revoked_before_it_is_sent(site):
    first, last = site.evaluate("last = (hold.s() | echo.s()).delay(); last.parent.id, last.id")
    revoke(site, last)
    site.release(first)
    assert_discarded(site, last)


def test_a_revoked_task_in_a_chord_fails_its_body(site):
    site.hold(), site.hold()
    body, member = site.evaluate("body = chord([echo.s(1), echo.s(2)])(total.s()); body.id, body.parent[0].id")
    revoke(site, member)
    site.release()
    assert site.outcome(body).state == "FAILURE"


def test_a_task_is_terminated_by_its_stamp(site):
    id = site.evaluate("signature = hold.s(); signature.stamp(batch='bad'); signature.delay().id")
    site.noted("holding", id)
    site.evaluate("app.control.revoke_by_stamped_headers({'batch': 'bad'}, terminate=True)")
    assert site.noted("task_revoked", id).terminated


def test_a_running_task_finishes_despite_a_revoke(site):
    revoke(site, id := site.hold())
    site.logged(f"flagged as revoked: {id}")
    site.release()
    site.noted("on_success", id)


def test_a_finished_task_keeps_its_result_despite_a_revoke(site):
    site.result(id := site.send("echo", 1))
    revoke(site, id)
    site.logged(f"flagged as revoked: {id}")
    assert site.result(id) == 1


def test_terminate_ends_the_process_of_that_task_alone(site):
    id, other = site.hold("hold_late"), site.hold()
    revoke(site, id, terminate=True, signal="SIGKILL")
    revoked = site.noted("task_revoked", id)
    assert (revoked.terminated, revoked.signum, site.outcome(id).state) == (True, signal.SIGKILL, "REVOKED")
    site.until(lambda: not is_alive(site.noted("holding", id).pid))
    site.release()
    assert (site.result(other), site.tries(id)) == ("released", 1)


def test_terminate_sends_sigterm_by_default(site):
    revoke(site, id := site.hold(), terminate=True)
    assert site.noted("task_revoked", id).signum == signal.SIGTERM
    site.until(lambda: not is_alive(site.noted("holding", id).pid))


def test_terminate_with_sigusr1_lets_the_task_clean_up(site):
    revoke(site, id := site.hold("hold_tidily"), terminate=True, signal="SIGUSR1")
    survivor = site.noted("on_success", id).pid
    # Celery would report a later death of that process as a revocation, so other tests must not get it.
    held = {site.noted("holding", id).pid: id for id in (site.hold(), site.hold())}
    revoke(site, held[survivor], terminate=True, signal="SIGKILL")
    site.until(lambda: not is_alive(survivor))


@bridge_only
def test_a_task_is_revoked_while_no_worker_runs(new_site):
    """Celery's own workers only hear what is broadcast while they run."""
    site = new_site()
    ids = [site.send("echo"), site.send("echo", countdown=0.5), site.send("echo.s() | echo.s()")]
    site.evaluate("app.control.revoke(ids)", ids=ids)
    site.start()
    for id in ids:
        assert_discarded(site, id)


def test_ping_is_answered_under_the_name_that_tasks_see(site):
    assert site.ping() == [{site.call("context")["hostname"]: {"ok": "pong"}}]


def test_ping_is_answered_while_the_pool_is_full(site):
    site.hold(), site.hold()
    site.evaluate("[echo.delay().id for _ in range(20)]")
    assert site.ping()


def test_a_ping_for_another_worker_is_not_answered(site):
    assert site.evaluate("app.control.ping(['other@nowhere'], timeout=0.3)") == []


def test_the_celery_command_pings_a_worker(site):
    command = site.celery("inspect", "ping", "-d", site.call("context")["hostname"], "-t", str(PATIENCE_S / 2))
    assert (command.wait(), "pong" in command.log) == (0, True), command.log
