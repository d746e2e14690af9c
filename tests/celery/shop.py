"""A Celery application that knows nothing of osprotocol, and notes what happens to it. `Site` runs a copy."""

import json
import os
import signal
import threading
import time
from pathlib import Path

from celery import Celery, Task, chain, chord, group, signals  # noqa: F401 - for the code of tests
from celery.exceptions import Ignore, Reject, SoftTimeLimitExceeded
from celery.utils.log import get_task_logger
from celery.worker.request import Request
from shop_settings import SETTINGS

FOLDER = Path(__file__).parent
logger = get_task_logger(__name__)
prepared = {}


def note(kind, id=None, **facts):
    line = json.dumps({"kind": kind, "id": id, "pid": os.getpid(), "at": time.time(), **facts}, default=repr)
    with (FOLDER / "notes").open("ab", buffering=0) as file:
        file.write(f"{line}\n".encode())


def stored(id):
    meta = app.backend.get_task_meta(id, cache=False)
    value = meta["result"]
    error = type(value).__name__ if isinstance(value, BaseException) else None
    value = str(value) if error else value
    return {"state": meta["status"], "value": value, "error": error, "traceback": meta.get("traceback")}


def is_first_try(task):
    mark = FOLDER / f"tried-{task.request.id}"
    is_first = not mark.exists()
    mark.touch()
    return is_first


class Noting(Task):
    def before_start(self, task_id, args, kwargs):
        note("before_start", task_id)
        # Celery sends a retry before it stores RETRY, which could overwrite the result of a quick next try.
        while self.request.retries and not (FOLDER / f"retried-{task_id}-{self.request.retries - 1}").exists():
            time.sleep(0.01)

    def on_success(self, retval, task_id, args, kwargs):
        note("on_success", task_id)

    def on_retry(self, exc, task_id, args, kwargs, einfo):
        note("on_retry", task_id, error=type(exc).__name__)
        (FOLDER / f"retried-{task_id}-{self.request.retries}").touch()

    def on_failure(self, exc, task_id, args, kwargs, einfo):
        note("on_failure", task_id, error=type(exc).__name__, args=args)

    def after_return(self, status, retval, task_id, args, kwargs, einfo):
        note("after_return", task_id, state=status)


class NotingRequest(Request):
    def on_timeout(self, soft, timeout):
        super().on_timeout(soft, timeout)
        note("on_timeout", self.id)


class Parcel:
    """Only pickle can send it, and it notes who unpickles it."""

    def __init__(self, label):
        self.label = label

    def __setstate__(self, state):
        vars(self).update(state)
        note("unpickled", self.label)


app = Celery("shop", task_cls=Noting)
app.conf.update({"worker_lost_wait": 0.1, "worker_proc_alive_timeout": 200} | SETTINGS)


# Signals


def note_signal(signal, sender=None, **given):
    request = given.get("request") or getattr(sender, "request", None)
    id = given.get("task_id") or given.get("id") or given.get("headers", {}).get("id") or getattr(request, "id", None)
    facts = {name: given[name] for name in ("state", "terminated", "expired", "signum", "how", "name") if name in given}
    if "exception" in given:
        facts["error"] = type(given["exception"]).__name__
    note(signal.name, id, sender=getattr(sender, "name", sender), group=os.getpgrp(), **facts)


for _name, _signal in vars(signals).items():
    if _name.startswith(("task_", "worker_", "celeryd_", "before_", "after_")) and _name != "task_sent":
        _signal.connect(note_signal)


@signals.worker_init.connect
def prepare_worker(**_):
    prepared["worker"] = os.getpid()


@signals.worker_process_init.connect
def prepare_process(**_):
    prepared["process"] = os.getpid()


@signals.before_task_publish.connect
def sign(headers, **_):
    headers["signed_by"] = os.getpid()


# Tasks


@app.task
def add(x, y):
    return x + y


@app.task
def versions(names):
    return {name: __import__(name).__version__ for name in names}


@app.task
def total(numbers):
    return sum(numbers)


@app.task
def echo(value=None):
    return value


@app.task
def show(value):
    return ascii(value)


@app.task
def unwrap(parcel):
    return parcel.label


@app.task(bind=True)
def mark(self, label, **facts):
    note("mark", label, routing_key=self.request.delivery_info["routing_key"], **facts)


@app.task
def fail(*_, **__):
    raise ValueError("out of stock")


@app.task
def return_parcel():
    return Parcel("result")


@app.task
def errback(request, error, traceback):
    note("errback", request.id, error=type(error).__name__)


@app.task(bind=True)
def context(self, *_, **__):
    return json.loads(json.dumps(vars(self.request), default=repr))


@app.task
def whereabouts():
    return {"pid": os.getpid(), "is_main_thread": threading.current_thread() is threading.main_thread(), **prepared}


@app.task
def send_context():
    return context.delay().id


@app.task
def wait_for_another():
    return add.delay(1, 1).get()


@app.task
def speak(text):
    logger.info("logged %s", text)
    print("printed", text)  # noqa: T201


@app.task(rate_limit="4/s")
def throttled():
    pass


@app.task(rate_limit="1/h")
def hourly():
    pass


@app.task(bind=True, max_retries=2, default_retry_delay=0)
def flaky(self, failures, **options):
    if self.request.retries < failures:
        raise self.retry(exc=ConnectionError("no answer"), **options)
    return self.request.retries


@app.task(bind=True, max_retries=1)
def insist(self):
    raise self.retry(countdown=0)


@app.task(autoretry_for=(KeyError,), max_retries=2, default_retry_delay=0)
def look_up(container):
    return container[0]


@app.task(bind=True)
def become(self, signature):
    return self.replace(app.signature(signature))


@app.task(bind=True)
def ignore(self):
    self.update_state(state="SKIPPED")
    raise Ignore


@app.task(bind=True, acks_late=True)
def reject_once(self, requeue):
    if is_first_try(self):
        raise Reject("not now", requeue=requeue)
    return self.request.delivery_info["redelivered"]


@app.task(acks_late=True, acks_on_failure_or_timeout=False)
def fail_unacknowledged():
    raise ValueError("out of stock")


def _hold(self, progress=None):
    try:
        if progress:
            self.update_state(state="PROGRESS", meta=progress)
        note("holding", self.request.id)
        while not (FOLDER / f"release-{self.request.id}").exists():
            time.sleep(0.02)
    except SoftTimeLimitExceeded:
        if not getattr(self, "cleans_up", False):
            raise
        return "cleaned up"
    return "released"


def _die_once(self):
    if is_first_try(self):
        os.kill(os.getpid(), signal.SIGKILL)
    return "survived"


def variant(name, function, **options):
    return app.task(function, name=f"shop.{name}", bind=True, **options)


hold = variant("hold", _hold)
hold_late = variant("hold_late", _hold, acks_late=True)
hold_tracked = variant("hold_tracked", _hold, track_started=True)
hold_tidily = variant("hold_tidily", _hold, cleans_up=True)
soft_limited = variant("soft_limited", _hold, soft_time_limit=1, cleans_up=True)
hard_limited = variant("hard_limited", _hold, time_limit=0.5, Request=NotingRequest)
hold_unacknowledged = variant("hold_unacknowledged", _hold, acks_late=True, acks_on_failure_or_timeout=False)
die = variant("die", _die_once)
die_late = variant("die_late", _die_once, acks_late=True)
die_rejected = variant("die_rejected", _die_once, acks_late=True, reject_on_worker_lost=True)
die_retried = variant("die_retried", _die_once, retry_on_worker_lost=True, default_retry_delay=0)
