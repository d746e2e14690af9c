"""Signals, hooks and log lines."""

import re

import pytest


@pytest.mark.parametrize(("task", "ending"), [("echo", "success"), ("fail", "failure")])
def test_hooks_and_signals_are_called_once_and_in_order(site, task, ending):
    id = site.send(task)
    child = site.noted("task_postrun", id).pid
    kinds = [note.kind for note in site.notes(id=id, pid=child)]
    assert kinds == ["task_prerun", "before_start", f"on_{ending}", f"task_{ending}", "after_return", "task_postrun"]
    assert [note.kind for note in site.notes(id=id, pid=site.worker.main_pid)] == ["task_received"]


def test_a_header_from_a_publish_signal_reaches_the_task(site):
    id = site.send("context")
    assert site.result(id)["signed_by"] == site.noted("after_task_publish", id).pid


def test_the_signals_of_a_start_are_sent_once_and_in_order(site):
    expected = ["celeryd_init", "worker_init", "after_setup_logger", "after_setup_task_logger"]
    expected += ["celeryd_after_setup", "worker_ready"]
    assert [note.kind for note in site.notes(pid=site.worker.main_pid) if note.kind in expected] == expected


def test_a_success_is_logged(site):
    id = site.send("add", 1, 2)
    assert re.match(r"\[[\d:, -]+: INFO/MainProcess\] Task", site.logged(f"shop.add[{id}] received"))
    assert re.search(r"INFO/ForkPoolWorker-\d+\] Task .* in [\d.]+s: 3$", site.logged(f"shop.add[{id}] succeeded"))


def test_a_failure_is_logged_once(site):
    id = site.send("fail")
    assert "ERROR/" in site.logged(f"Task shop.fail[{id}] raised unexpected: ValueError('out of stock')")
    assert site.worker.log.count(f"[{id}] raised") == 1


def test_a_retry_is_logged(site):
    site.logged(f"Task shop.flaky[{site.send('flaky', 1)}] retry: Retry in 0s")


def test_the_logger_of_a_task_names_the_task(site):
    site.logged(f"shop.speak[{site.send('speak', 'this')}]: logged this")


def test_what_a_task_prints_is_logged_as_a_warning(site):
    site.send("speak", "that")
    assert "WARNING/" in site.logged("printed")
