"""The Celery application of `bridge`. Its results, and a line for each try of a task, are in ``CELERY_FOLDER``."""

import os
import threading
from datetime import UTC, datetime
from pathlib import Path

from celery import Celery
from celery.utils import nodenames

from ..past import move_to_the_past
from ..scenario import PHASE

if PHASE == "before":
    move_to_the_past()
    nodenames.gethostname = lambda: "somewhere"  # a message names its sender

FOLDER = Path(os.environ["CELERY_FOLDER"])
TOMORROW = datetime(2024, 6, 2, tzinfo=UTC)

app = Celery("shop")
app.conf.update(
    broker_transport="osprotocol.celery:Transport",
    result_backend=f"file://{FOLDER}",
    result_expires=None,  # or the ended runs would be deleted
    result_chord_retry_interval=0.1,
    accept_content=["json", "pickle"],
    worker_proc_alive_timeout=200,
    beat_schedule={"pulse": {"task": "shop.add", "args": (0, "periodic"), "schedule": 2}},
)


def note(name):
    with (FOLDER / "effects").open("ab", buffering=0) as file:
        file.write(f"{name}\n".encode())


def _add(self, number, name, stop=None):
    """Add one. Before the upgrade, `stop` says what happens instead."""
    note(f"{name}, with {number!r} and {self.request.retries} retries")
    if PHASE == "before" and stop == "failed":
        raise ConnectionError("no answer")
    if PHASE == "before" and stop == "retry":
        raise self.retry(eta=TOMORROW)
    if PHASE == "before" and stop == "in flight":
        threading.Event().wait()
    return number + 1


add = app.task(_add, name="shop.add", bind=True)
add_late = app.task(_add, name="shop.add_late", bind=True, acks_late=True)
add_in_german = app.task(_add, name="Rechnung prüfen", bind=True)


@app.task(name="shop.total")
def total(numbers):
    note(f"total of {numbers}")
    return sum(numbers)
