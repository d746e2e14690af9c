"""What the measurements of this folder share. Each is run as ``python -m MODULE SUBJECT URL SCALE FOLDER``."""

import json
import os
import subprocess
import sys
import time
from importlib.metadata import version
from pathlib import Path
from typing import NoReturn

SUBJECT, URL, SCALE, FOLDER = sys.argv[1:5]
MARKS = Path(FOLDER, "marks")
now = time.monotonic_ns


def prepare() -> None:
    """Call this before importing a contender."""
    MARKS.write_bytes(b"")
    os.environ.update(BENCH_URL=URL, OSP_URL=URL, BENCH_MARKS=str(MARKS), BENCH_SUBJECT=SUBJECT)


def start_worker(arguments: list) -> subprocess.Popen:
    return subprocess.Popen([sys.executable, *arguments], stdout=sys.stderr)


def marks() -> list[int]:
    return [int(mark) for mark in MARKS.read_bytes().split()]


def wait_for(worker: subprocess.Popen, tasks: int, pause_s: float = 0.02) -> None:
    from tasks.body import MARK_BYTES  # it needs the variables that `prepare` sets

    while MARKS.stat().st_size < tasks * MARK_BYTES:
        if worker.poll() is not None:
            raise RuntimeError(f"the worker ended with code {worker.returncode}")
        time.sleep(pause_s)


def finish(figures: dict[str, float], package: str = "osprotocol") -> NoReturn:
    print(json.dumps({"figures": figures, "versions": {package: version(package)}}), flush=True)
    os._exit(0)  # Some keep threads that outlive their closing.
