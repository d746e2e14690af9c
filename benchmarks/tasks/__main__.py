"""Measure one contender, and print one JSON object.

    python -m tasks with_celery URL SCALE FOLDER

Its module has the `PACKAGE` whose version counts, the Python arguments of its `WORKER`, and `client()`, which returns
two functions: one enqueues a number, the other (or None) waits for the result. The worker ends with the process group.
"""

import importlib
import statistics
import subprocess
import time

from tasks.harness import SCALE, SUBJECT, finish, marks, now, prepare, start_worker, wait_for

BACKLOG, SINGLES = {"full": (5_000, 300), "far": (1_500, 50), "quick": (1_000, 100)}[SCALE]
PAUSE_S = 0.005
SINGLES_LIMIT_NS = 6e9
"""A worker that misses a notification waits for its next poll."""


def main() -> None:
    prepare()
    contender = importlib.import_module(f"tasks.{SUBJECT}")
    enqueue, result_of = contender.client()

    enqueues_ns = []
    for number in range(BACKLOG):
        began = now()
        enqueue(number)
        enqueues_ns.append(now() - began)

    worker = start_worker(contender.WORKER)
    wait_for(worker, BACKLOG)
    time.sleep(0.5)  # for the last results
    warm = sorted(marks())[BACKLOG // 5 :]
    figures = {"drain": (len(warm) - 1) * 1e9 / (warm[-1] - warm[0]), "memory": _resident_mb(worker)}

    calls, results_ns = [], []
    for number in range(1, SINGLES + 1):
        calls.append(now())
        handle = enqueue(-number)
        if result_of is not None:
            if (result := result_of(handle)) != -number:
                raise ValueError(f"task {-number} returned {result!r}")
            results_ns.append(now() - calls[-1])
        time.sleep(PAUSE_S)
        wait_for(worker, BACKLOG + number, PAUSE_S)
        if now() - calls[0] > SINGLES_LIMIT_NS:
            break
    begins_ns = [mark - call for mark, call in zip(marks()[BACKLOG:], calls, strict=True)]  # none ran twice

    for name, times_ns in (("enqueue", enqueues_ns), ("begin", begins_ns), ("result", results_ns)):
        if times_ns:
            figures[name] = statistics.median(times_ns) / 1e6
    finish(figures, contender.PACKAGE)


def _resident_mb(worker: subprocess.Popen) -> float:
    """The resident memory of the worker and its descendants."""
    listing = subprocess.check_output(["ps", "-A", "-o", "pid=", "-o", "ppid=", "-o", "rss="])
    rows, family = [tuple(map(int, line.split())) for line in listing.splitlines()], {worker.pid}
    while children := {pid for pid, parent, _ in rows if parent in family} - family:
        family |= children
    return sum(kib for pid, _, kib in rows if pid in family) * 1_024 / 1e6


main()
