"""A task that retries, rejects or ignores itself."""


def test_a_task_is_retried_under_its_id_until_it_succeeds(site):
    id = site.send("flaky", 2)
    assert (site.result(id), site.tries(id)) == (2, 3)


def test_the_last_retry_fails_with_the_original_error(site):
    id = site.send("flaky", 9)
    assert (site.outcome(id).error, site.tries(id)) == ("ConnectionError", 3)


def test_the_last_retry_without_an_error_says_that_none_are_left(site):
    assert site.outcome(site.send("insist")).error == "MaxRetriesExceededError"


def test_a_retry_waits_for_its_countdown(site):
    site.result(id := site.send("flaky.s(1, countdown=0.5)"))
    first, second = site.notes("task_prerun", id)
    assert second.at - first.at >= 0.49


def test_a_waiting_retry_reaches_the_result_the_hook_and_the_signal(site):
    id = site.send("flaky.s(1, countdown=86_400)")
    site.noted("task_retry", id)
    assert (site.stored(id).state, site.noted("on_retry", id).error) == ("RETRY", "ConnectionError")


def test_a_retry_takes_other_arguments(site):
    assert site.call("flaky.s(9, args=[0])") == 1


def test_only_the_listed_errors_are_retried_automatically(site):
    ids = [site.send("look_up", {}), site.send("look_up", [])]
    assert [(site.outcome(id).error, site.tries(id)) for id in ids] == [("KeyError", 3), ("IndexError", 1)]


def test_an_errback_is_called_only_after_the_last_retry(site):
    id = site.send("flaky.s(9).on_error(errback.s())")
    site.noted("on_failure", id)
    assert len(site.notes("errback", id)) == 1


def test_an_ignored_task_keeps_the_state_that_it_set(site):
    id = site.send("ignore")
    assert site.noted("task_postrun", id).state == "IGNORED"
    assert site.stored(id).state == "SKIPPED"


def test_a_requeued_task_runs_again_as_redelivered(site):
    assert site.call("reject_once", True) is True


def test_a_rejected_task_ends_and_has_failed_since_celery_5_7(site):
    id = site.send("reject_once", False)
    if site.version >= (5, 7):
        assert (site.outcome(id).error, site.noted("task_failure", id).error) == ("Reject", "Reject")
    else:
        site.noted("task_postrun", id)
        site.call("echo.s() | echo.s()")
        assert (site.stored(id).state, site.notes("task_failure", id)) == ("PENDING", [])
    assert site.tries(id) == 1


def test_an_unacknowledged_failure_does_not_run_again(site):
    id = site.send("fail_unacknowledged")
    assert site.outcome(id).error == "ValueError"
    site.call("echo.s() | echo.s()")
    assert site.tries(id) == 1
