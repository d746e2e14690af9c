"""What the measurements of this folder share. Each is run as ``python -m MODULE SUBJECT URL SCALE FOLDER``."""

import math
import os
import subprocess
import sys
import time
from pathlib import Path

SUBJECT, URL, SCALE, FOLDER = sys.argv[1:5]
MARKS = Path(FOLDER, "marks")
MARK_BYTES = 20
"""Of a line that `body` writes."""
OSP = Path(sys.executable).with_name("osp")
PAUSE_S = 0.005
"""Between single tasks."""
now = time.monotonic_ns

_workers: list[subprocess.Popen] = []


def prepare() -> None:
    """Call this before importing a contender."""
    MARKS.write_bytes(b"")
    os.environ.update(BENCH_URL=URL, OSP_URL=URL, BENCH_MARKS=str(MARKS), BENCH_SUBJECT=SUBJECT)


def start_worker(arguments: list) -> subprocess.Popen:
    """It ends with the process group."""
    _workers.append(subprocess.Popen([sys.executable, *arguments]))
    return _workers[-1]


def check_workers() -> None:
    for worker in _workers:
        if worker.poll() is not None:
            raise RuntimeError(f"a worker ended with code {worker.returncode}")


def ms_since(began: int) -> float:
    return (now() - began) / 1e6


def tasks_begun() -> int:
    return MARKS.stat().st_size // MARK_BYTES


def marks(skip: int = 0) -> list[int]:
    """The instants at which tasks began."""
    with MARKS.open("rb") as lines:
        lines.seek(skip * MARK_BYTES)
        return [int(line) for line in lines]


def wait_for(tasks: int, pause_s: float = 0.02, limit_ms: float = math.inf) -> bool:
    """Return whether that many tasks have begun in time."""
    began = now()
    check_workers()
    while tasks_begun() < tasks:
        if ms_since(began) > limit_ms:
            return False
        time.sleep(pause_s)
        check_workers()
    return True
