"""Time limits, rate limits, and child processes that die."""

import pytest

from tests.celery.conftest import once_in_ci


def test_a_task_cleans_up_at_its_soft_limit(site):
    assert site.call("soft_limited") == "cleaned up"


def test_a_soft_limit_of_one_call_fails_the_task(site):
    assert site.outcome(site.send("hold", soft_time_limit=1)).error == "SoftTimeLimitExceeded"


def test_a_hard_limit_reaches_the_result_the_errback_the_hooks_and_the_signal(site):
    id = site.send("hard_limited.s().on_error(errback.s())")
    errors = [site.outcome(id).error] + [site.noted(kind, id).error for kind in ("errback", "task_failure")]
    assert errors == ["TimeLimitExceeded"] * 3
    site.noted("on_timeout", id)
    site.logged(f"Hard time limit (0.5s) exceeded for shop.hard_limited[{id}]")
    if site.version >= (5, 7):
        assert site.noted("on_failure", id).error == "TimeLimitExceeded"
        assert site.noted("after_return", id).state == "FAILURE"
    else:
        assert site.notes("on_failure", id) + site.notes("after_return", id) == []


def test_a_hard_limit_of_one_call_spares_other_tasks(site):
    other = site.hold()
    assert site.outcome(site.send("hold", time_limit=0.5)).error == "TimeLimitExceeded"
    site.release()
    assert (site.result(other), site.tries(other)) == ("released", 1)


def test_the_limit_of_one_call_may_be_longer_than_the_tasks(site):
    id = site.hold("hard_limited", time_limit=3600)
    site.call("echo", countdown=0.8)
    site.release()
    assert site.result(id) == "released"


def test_a_hard_limit_in_a_chord_fails_its_body(site):
    assert site.outcome(site.send("chord([echo.s(1), hard_limited.s()], total.s())")).state == "FAILURE"


def test_an_unacknowledged_timeout_runs_again_since_celery_5_5(site):
    id = site.hold("hold_unacknowledged", time_limit=1)
    if site.version >= (5, 5):
        site.noted("holding", id, times=2)
        site.release()
        site.noted("on_success", id)
    else:
        assert site.outcome(id).error == "TimeLimitExceeded"
        site.call("echo.s() | echo.s()")
        assert site.tries(id) == 1


def test_a_rate_limit_spaces_tasks(site):
    ids = site.evaluate("[throttled.delay().id for _ in range(4)]")
    sent_at = site.noted("before_task_publish", ids[0]).at
    least_s = 0.74 if site.version >= (5, 7) else 0.49  # an earlier Kombu lets two tasks begin at once after a rest
    assert max(site.noted("task_prerun", id).at for id in ids) - sent_at >= least_s


def test_rate_limited_tasks_do_not_hold_up_others(site):
    ids = [site.send("hourly") for _ in range(4)]  # more than there are processes, fewer than are prefetched
    assert site.call("echo", 1) == 1
    assert site.until(lambda: sum(map(site.tries, ids))) == 1


@pytest.fixture
def deaths(site):
    """Celery takes up to five seconds to report a dead child, so the children of all tests die together."""
    if not hasattr(site, "deaths"):
        other = site.hold()
        site.deaths = {name: site.send(f"{name}.s().on_error(errback.s())") for name in ("die", "die_late")}
        site.noted("task_prerun", site.deaths["die_late"])
        site.release()
        site.deaths |= {name: site.send(name) for name in ("die_rejected", "die_retried")}
        site.deaths |= {"other": other, "chord": site.send("chord([echo.s(1), die.s()], total.s())")}
        for id in site.deaths.values():
            site.outcome(id)
    return site.deaths


@pytest.mark.parametrize("task", ["die", "die_late"])
@once_in_ci
def test_a_dead_child_reaches_the_result_the_errback_and_the_signal(site, deaths, task):
    id = deaths[task]
    errors = [site.outcome(id).error] + [site.noted(kind, id).error for kind in ("errback", "task_failure")]
    assert errors == ["WorkerLostError"] * 3
    assert (site.tries(id), site.notes("on_failure", id), site.notes("after_return", id)) == (1, [], [])


@once_in_ci
def test_a_dead_child_spares_other_tasks(site, deaths):
    assert (site.result(deaths["other"]), site.tries(deaths["other"])) == ("released", 1)


@once_in_ci
def test_a_dead_child_in_a_chord_fails_its_body(site, deaths):
    assert site.outcome(deaths["chord"]).state == "FAILURE"


@pytest.mark.parametrize(("task", "retries"), [("die_rejected", 0), ("die_retried", 1)])
@once_in_ci
def test_a_task_that_asks_for_it_runs_again_after_its_child_died(site, deaths, task, retries):
    if retries and site.version < (5, 7):
        pytest.skip("retry_on_worker_lost is new in Celery 5.7")
    id = deaths[task]
    assert (site.result(id), site.tries(id), site.notes("task_failure", id)) == ("survived", 2, [])
    site.until(lambda: len(site.notes("on_retry", id)) == retries)


@pytest.mark.parametrize("broker", ["reference", "sqlite", "postgres"])
@pytest.mark.long
def test_the_next_worker_has_a_rate_limit_of_its_own(new_site):
    site = new_site()
    worker = site.start()
    site.call("hourly")
    id = site.send("hourly")
    site.call("echo")
    worker.stop()
    site.start()
    site.result(id)
