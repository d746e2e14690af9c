"""Measure one contender, and print one JSON object.

    python -m tasks with_celery URL SCALE FOLDER

Its module has the `PACKAGE` whose version counts, the Python arguments of its `WORKER`, and `client()`, which returns
two functions: one enqueues a number, the other (or None) waits for the result. The worker ends with the process group.
"""

import importlib
import json
import os
import statistics
import subprocess
import sys
import time
from importlib.metadata import version
from pathlib import Path

MODULE, URL, SCALE, FOLDER = sys.argv[1:]
BACKLOG, SINGLES = {"full": (5_000, 300), "quick": (1_000, 100)}[SCALE]
PAUSE_S = 0.005
SINGLES_LIMIT_NS = 6e9
"""A worker that misses a notification waits for its next poll."""
MARKS = Path(FOLDER, "marks")
now = time.monotonic_ns


def main() -> None:
    MARKS.write_bytes(b"")
    os.environ.update(BENCH_URL=URL, OSP_URL=URL, BENCH_MARKS=str(MARKS))
    contender = importlib.import_module(f"tasks.{MODULE}")
    enqueue, result_of = contender.client()

    enqueues_ns = []
    for number in range(BACKLOG):
        began = now()
        enqueue(number)
        enqueues_ns.append(now() - began)

    worker = subprocess.Popen([sys.executable, *contender.WORKER], stdout=sys.stderr)
    _wait_for(worker, BACKLOG, 0.02)
    time.sleep(0.5)  # for the last results
    warm = sorted(_marks())[BACKLOG // 5 :]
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
        _wait_for(worker, BACKLOG + number, PAUSE_S)
        if now() - calls[0] > SINGLES_LIMIT_NS:
            break
    begins_ns = [mark - call for mark, call in zip(_marks()[BACKLOG:], calls, strict=True)]  # none ran twice

    for name, times_ns in (("enqueue", enqueues_ns), ("begin", begins_ns), ("result", results_ns)):
        if times_ns:
            figures[name] = statistics.median(times_ns) / 1e6
    print(json.dumps({"figures": figures, "versions": {contender.PACKAGE: version(contender.PACKAGE)}}), flush=True)
    os._exit(0)  # Some keep threads that outlive their closing.


def _marks() -> list[int]:
    return [int(mark) for mark in MARKS.read_bytes().split()]


def _wait_for(worker: subprocess.Popen, tasks: int, pause_s: float) -> None:
    from tasks.body import MARK_BYTES  # it needs the variables that `main` sets

    while MARKS.stat().st_size < tasks * MARK_BYTES:
        if worker.poll() is not None:
            raise RuntimeError(f"the worker ended with code {worker.returncode}")
        time.sleep(pause_s)


def _resident_mb(worker: subprocess.Popen) -> float:
    """The resident memory of the worker and its children."""
    listing = subprocess.check_output(["ps", "-A", "-o", "pid=", "-o", "ppid=", "-o", "rss="])
    rows = (map(int, line.split()) for line in listing.splitlines())
    return sum(kib for pid, parent, kib in rows if worker.pid in (pid, parent)) * 1_024 / 1e6


main()
