"""What monitors see: the lengths of queues, `inspect`, names, and a worker's health."""

import os
import re
import signal
import sqlite3
import time
from contextlib import closing
from http.client import HTTPConnection
from uuid import uuid4

import pytest

from tests.celery.conftest import bridge_only, sqlite_only
from tests.celery.controls import run_of
from tests.celery.site import PATIENCE_S

NAME = "Rechnung {prüfen}"
UNUSUAL = {
    "code": f"check = app.task(hold.run.__func__, name={NAME!r}, bind=True)",
    "task_default_queue": "Büro 1",
    "accept_content": ["json", "pickle"],
}
SHORT_LIMITS = """
    from osprotocol._foundation import limits
    from osprotocol.celery import _heartbeat

    _heartbeat._SILENT_S, _heartbeat._FROZEN_S, limits.IDLE_HEARTBEAT_MS, limits.SILENT_WORKER_MS = 3, 4, 500, 3000
"""
HOLDS_THE_GIL = """
    import ctypes

    @app.task
    def hold_the_gil():
        os.close(ctypes.PyDLL(None).open(bytes(FOLDER / "gil"), os.O_RDONLY))  # until the pipe has a writer
"""


def inspect(site, call):
    [answer] = site.evaluate(f"app.control.inspect(timeout=timeout, limit=1).{call}", timeout=PATIENCE_S / 2).values()
    return answer


def active(site, id, **options):
    return site.until(lambda: [task for task in inspect(site, f"active(**{options})") if task["id"] == id])[0]


def length(site, queue, call="channel.queue_declare(queue).message_count"):
    code = f"from kombu import Queue\nchannel = app.connection_for_write().default_channel\n{call}"
    return site.evaluate(code, queue=queue)


def probe(site, path):
    with closing(HTTPConnection(re.search(r"http://([\d.:]+)/", site.logged("answering probes"))[1])) as connection:
        connection.request("GET", path)
        return connection.getresponse().status


@pytest.mark.parametrize(
    "call",
    [
        "channel.queue_declare(queue, durable=True).message_count",
        "channel.queue_declare(queue=queue, passive=True)[1]",
        "Queue(queue)(channel).queue_declare().message_count",
        "name, size, consumers = Queue(queue)(channel).queue_declare(); size",
    ],
)
def test_the_length_of_a_queue_is_that_of_its_backlog(site, call):
    queue = f"größe {uuid4()}"
    for task in ("echo", "echo", "whereabouts"):
        site.send(task, queue=queue)
    assert length(site, queue, call) == 3


def test_running_and_delayed_tasks_are_no_backlog(new_site):
    site = new_site()
    site.start()
    site.send("echo", countdown=86_400)
    site.hold()
    assert length(site, "celery") == 0


@bridge_only
def test_a_revoked_task_is_no_backlog(site):
    ids = [site.send("echo", queue="revoking") for _ in range(2)]
    site.evaluate("app.control.revoke(id)", id=ids[0])
    assert length(site, "revoking") == 1


@sqlite_only
def test_a_send_does_not_count_the_backlog(site):
    code = """
        from unittest.mock import patch

        with patch("osprotocol.celery._monitoring.waiting_runs") as count:
            echo.apply_async(queue="never declared")
        count.call_count
    """
    assert site.evaluate(code) == 0


def test_a_worker_lists_its_queues_by_their_own_names(shared_site):
    [queue] = inspect(shared_site(**UNUSUAL), "active_queues()")
    assert (queue["name"], queue["routing_key"], queue["exchange"]["type"]) == ("Büro 1", "Büro 1", "direct")


def test_a_worker_lists_its_tasks_by_their_own_names(shared_site):
    site = shared_site(**UNUSUAL)
    listed = inspect(site, "registered()")
    own = site.evaluate("sorted(name for name in app.tasks if not name.startswith('celery.'))")
    assert [name.partition(" [")[0] for name in listed] == own
    assert {NAME, "shop.hourly [rate_limit=1/h]"} <= {*listed}


def test_an_active_task_has_its_name_arguments_and_start(shared_site):
    site, before = shared_site(**UNUSUAL), time.time()
    task = active(site, site.hold("check.s(progress={'step': 1})"))
    assert (task["name"], task["args"], task["kwargs"]) == (NAME, [], {"progress": {"step": 1}})
    assert (task["delivery_info"]["routing_key"], before - 1 < task["time_start"] < time.time()) == ("Büro 1", True)


def test_an_active_task_may_have_large_arguments(site):
    assert active(site, site.hold("hold.s('x' * 200_000)"))["args"] == ["x" * 200_000]


def test_a_safe_list_of_active_tasks_hides_what_the_log_hides(site):
    id = site.hold("hold.s('hunter2')", argsrepr="(***)")
    assert active(site, id, safe=True)["args"] == "(***)"


def test_waiting_tasks_are_not_active(shared_site):
    site = shared_site(**UNUSUAL)
    site.call("hourly")
    site.send("hourly")
    running = {site.hold(), site.hold()}
    site.send("echo")
    site.until(lambda: {task["id"] for task in inspect(site, "active()")} == running)


@sqlite_only
def test_a_monitor_gets_pickled_arguments_as_text(shared_site):
    site = shared_site(**UNUSUAL)
    assert active(site, site.hold("hold.s(7)", serializer="pickle"))["args"] == "(7,)"


@sqlite_only
def test_the_workers_of_one_host_answer_together_and_a_stopping_one_has_no_queue(new_site):
    site = new_site()
    stopping, _ = site.start(queues=["mail"], concurrency=1), site.start(queues=["video"], concurrency=1)
    running = {site.hold(queue="mail"), site.hold(queue="video")}
    assert {queue["name"] for queue in inspect(site, "active_queues()")} == {"mail", "video"}
    stopping.signal()
    site.until(lambda: [queue["name"] for queue in inspect(site, "active_queues()")] == ["video"])
    assert {task["id"] for task in inspect(site, "active()")} == running


@sqlite_only
def test_a_stopping_worker_is_no_consumer(new_site):
    site, count = new_site(), "channel.queue_declare(queue).consumer_count"
    worker = site.start()
    site.hold()
    assert length(site, "celery", count) == 1
    worker.signal()
    site.until(lambda: inspect(site, "active_queues()") == [])
    assert length(site, "celery", count) == 0


@sqlite_only
def test_a_worker_without_a_description_is_listed_by_its_names(new_site):
    """As one of 0.4.0, in a rolling deploy."""
    site = new_site()
    site.start()
    with closing(sqlite3.connect(site.url)) as database, database:
        database.execute("UPDATE workers SET celery = NULL")
    assert [queue["name"] for queue in inspect(site, "active_queues()")] == ["celery"]
    assert "shop.add" in inspect(site, "registered()")


@sqlite_only
async def test_the_title_of_a_run_is_the_name_of_its_task(shared_site):
    site = shared_site(**UNUSUAL)
    async with site.client() as client:
        assert (await run_of(client, site.hold("check"), ended=False)).snapshot.title == NAME


@bridge_only
def test_a_worker_is_unhealthy_and_takes_no_task_while_celery_is_frozen(new_site):
    site = new_site(code=SHORT_LIMITS)
    worker = site.start("--health", "127.0.0.1:0")
    os.kill(worker.main_pid, signal.SIGSTOP)
    site.until(lambda: probe(site, "/healthz") == probe(site, "/readyz") == 503)
    id = site.send("echo", 1)
    site.until(lambda: site.evaluate("app.control.ping(timeout=0.3)") == [])
    assert length(site, "celery") == 1
    os.kill(worker.main_pid, signal.SIGCONT)
    assert site.result(id) == 1
    site.until(lambda: probe(site, "/healthz") == 200 and site.evaluate("app.control.ping(timeout=0.3)"))


@sqlite_only
def test_a_long_task_in_the_solo_pool_is_healthy(new_site):
    site = new_site(code=SHORT_LIMITS, worker_pool="solo")
    site.start("--health", "127.0.0.1:0")
    began = site.noted("holding", site.hold()).at
    site.until(lambda: time.time() > began + 5 and probe(site, "/healthz") == 200)


@sqlite_only
@pytest.mark.parametrize("pool", ["solo", "threads"])
def test_a_task_that_holds_the_gil_fails_readiness_but_not_liveness(new_site, pool):
    site = new_site(code=SHORT_LIMITS + HOLDS_THE_GIL, worker_pool=pool)
    site.start("--health", "127.0.0.1:0")
    os.mkfifo(site.folder / "gil")
    id = site.send("hold_the_gil")
    site.until(lambda: probe(site, "/readyz") == 503)
    liveness = probe(site, "/healthz")
    (site.folder / "gil").write_bytes(b"")
    site.result(id)
    assert (liveness, probe(site, "/readyz")) == (200, 200)


@sqlite_only
@pytest.mark.parametrize("pool", ["solo", "prefork"])
def test_a_frozen_worker_fails_liveness_if_no_task_can_hold_its_gil(new_site, pool):
    site = new_site(code=SHORT_LIMITS, worker_pool=pool)
    worker = site.start("--health", "127.0.0.1:0")
    if pool == "prefork":
        site.hold()
    os.kill(worker.main_pid, signal.SIGSTOP)
    site.until(lambda: probe(site, "/healthz") == 503)
    os.kill(worker.main_pid, signal.SIGCONT)
