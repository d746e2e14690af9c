"""Where tasks run."""

from collections import Counter

import pytest

from tests.celery.conftest import once_in_ci, sqlite_only


def test_as_many_tasks_run_at_once_as_there_are_processes(site):
    first, second = site.hold(), site.hold()
    pids = [site.noted("holding", id).pid for id in (first, second)]
    third = site.send("whereabouts")
    site.ping()
    assert (len({site.worker.main_pid, *pids}), site.tries(third)) == (3, 0)
    site.release(first)
    assert site.result(third)["pid"] == pids[0]


def test_waiting_tasks_begin_in_the_order_in_which_they_were_sent(site):
    first, _ = site.hold(), site.hold()
    ids = [site.send(task) for task in ["echo", "whereabouts"] * 8]
    site.release(first)
    assert sorted(ids, key=lambda id: site.noted("task_prerun", id).at) == ids


def test_a_task_sees_what_the_worker_and_its_process_prepared(site):
    seen = site.call("whereabouts")
    assert (seen["worker"], seen["process"], seen["is_main_thread"]) == (site.worker.main_pid, seen["pid"], True)


@once_in_ci
def test_the_thread_pool_runs_tasks_together_in_the_workers_process(new_site):
    site = new_site(worker_pool="threads")
    worker = site.start()
    ids = [site.hold(), site.hold()]
    worker.signal()
    site.noted("worker_shutting_down")
    site.release()
    assert [(site.result(id), site.noted("holding", id).pid) for id in ids] == [("released", worker.main_pid)] * 2
    assert worker.wait() == 0


@once_in_ci
def test_the_solo_pool_runs_one_task_at_a_time_in_the_main_thread(new_site):
    site = new_site(worker_pool="solo")
    pid = site.start().main_pid
    first, second = site.hold(), site.send("whereabouts")
    site.release()
    assert site.result(second) == {"pid": pid, "worker": pid, "process": pid, "is_main_thread": True}
    assert site.noted("task_postrun", first).at <= site.noted("task_prerun", second).at


@pytest.mark.parametrize(("setting", "option"), [(2, None), (50, 2)], ids=["setting", "option"])
@once_in_ci
def test_a_process_is_replaced_after_so_many_tasks(new_site, setting, option):
    site = new_site(worker_max_tasks_per_child=setting)
    site.start(concurrency=1, recycle=option)
    seen = [site.call("whereabouts") for _ in range(3)]
    assert list(Counter(one["process"] for one in seen).values()) == [2, 1]
    site.call("send_context")  # a process that was forked while the worker ran can send too


@sqlite_only
def test_autoscaling_is_named_and_the_pool_has_its_maximum(new_site):
    site = new_site(environment={"CELERY_WORKER_AUTOSCALE": "3,0"})
    worker = site.osp("worker", "--celery", "shop:app")
    assert len({site.noted("holding", site.hold()).pid for _ in range(3)}) == 3
    assert "there is no autoscaling" in worker.log


SPAWNED = {
    "code": """
        import billiard

        billiard.set_start_method("spawn", force=True)  # as on macOS
        app.conf.worker_pool_start_method = "spawn"
        if billiard.current_process().name != "MainProcess":
            os.environ["OSP_URL"] = "from-settings.db"  # as Django's settings do, although --db takes precedence
        app.conf.imports = ["shop"]

        @app.task
        def lose_database():
            from osprotocol import BlockingClient, errors

            def start(*args, real=BlockingClient.start):
                BlockingClient.start = real
                raise errors.StoreError("runs", "cannot connect")

            BlockingClient.start = start
    """,
    "task_publish_retry": False,
}


@sqlite_only
def test_a_spawned_process_sends_to_the_workers_database_and_outlasts_an_outage(shared_site):
    seen = shared_site(**SPAWNED).call("lose_database.s() | whereabouts.si()")
    assert "worker" not in seen  # a forked process would have inherited it
