"""Celery, with Redis as its broker and for results."""

from celery import Celery

from tasks.body import URL, body

PACKAGE = "celery"
WORKER = ["-m", "celery", "-A", f"{__name__}.app", "worker"]

app = Celery("benchmark", broker=URL, backend=URL)
job = app.task(name="job")(body)


def client():
    return job.delay, lambda result: result.get()
