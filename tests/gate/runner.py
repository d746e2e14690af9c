"""Runs all stages, whether or not they pass, and reports each one's result and time."""

import json
import os
import shutil
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import contextmanager
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import IO

from tests.files import ROOT
from tests.gate.stages import Stage

_MEMORY = Path("/dev/shm")
_NEEDED_MEMORY_BYTES = 16 << 30


@dataclass(frozen=True)
class Result:
    target: str
    has_passed: bool
    seconds: float
    skipped_because: str | None = None


def run_stages(stages: Sequence[Stage], record: Path, *, resume: bool = False, root: Path = ROOT) -> bool:
    """Run the stages, print a summary, and return whether all have passed.

    `record` keeps the passed stages. With `resume`, those that it already has do not run again.
    """
    earlier = _read(record) if resume else {}
    results = dict(earlier)
    _write(record, results)
    began = time.monotonic()
    lock = threading.Lock()

    def run_and_record(stage: Stage) -> None:
        result = _run(stage, root)
        with lock:
            results[stage.target] = result
            _write(record, results)

    try:
        _run_in_lanes([stage for stage in stages if stage.target not in earlier], run_and_record)
    finally:  # also after Ctrl-C
        _print_summary(stages, results, earlier)
        print(_row("elapsed", "", time.monotonic() - began), flush=True)
    return all(results[stage.target].has_passed for stage in stages)


def _run_in_lanes(stages: Sequence[Stage], run: Callable[[Stage], None]) -> None:
    background = ThreadPoolExecutor(max_workers=1)
    started = []
    try:
        for stage in stages:
            if stage.lane == "alone":
                wait(started)
            if stage.lane == "background":
                started.append(background.submit(run, stage))
            else:
                run(stage)
        for future in started:
            future.result()
    finally:
        background.shutdown(cancel_futures=True)


def _run(stage: Stage, root: Path) -> Result:
    if reason := stage.reason_to_skip():
        return Result(stage.target, has_passed=True, seconds=0, skipped_because=reason)
    command = ["make", "--no-print-directory", stage.target, f"SELECT={' '.join(stage.selection)}"]
    began = time.monotonic()
    with _temporary_files(stage) as variables, _output_of(stage) as output:
        done = subprocess.run(command, cwd=root, env=os.environ | variables, stdout=output, stderr=output)
    return Result(stage.target, done.returncode == 0, time.monotonic() - began)


@contextmanager
def _output_of(stage: Stage) -> Iterator[IO[str] | None]:
    """A stage in the background prints in one piece, when it ends."""
    heading = f"\n=== {_command_of(stage)}"
    if stage.lane != "background":
        print(heading, flush=True)
        yield None
        return
    with tempfile.TemporaryFile("w+", encoding="utf-8", errors="replace") as file:
        yield file
        file.seek(0)
        print(f"{heading}, in the background\n{file.read()}=== End of {stage.target}", flush=True)


def _command_of(stage: Stage) -> str:
    if stage.selection:
        return f'make {stage.target} SELECT="{" ".join(stage.selection)}"'
    return f"make {stage.target}"


@contextmanager
def _temporary_files(stage: Stage) -> Iterator[dict[str, str]]:
    """Syncing and deleting the large sets' databases takes minutes on a disk. The other stages stay on one."""
    if not stage.is_sliced or not _has_room_in_memory():
        yield {}
        return
    with tempfile.TemporaryDirectory(prefix="", dir=_MEMORY, ignore_cleanup_errors=True) as folder:
        os.chmod(folder, 0o1777)  # like /tmp: PostgreSQL and some tests run as other users
        yield {"TMPDIR": folder}


def _has_room_in_memory() -> bool:
    if not _MEMORY.is_dir():
        return False
    allows_programs = not os.statvfs(_MEMORY).f_flag & os.ST_NOEXEC
    return allows_programs and shutil.disk_usage(_MEMORY).free >= _NEEDED_MEMORY_BYTES


def _read(record: Path) -> dict[str, Result]:
    if not record.exists():
        print("There is no earlier run to resume, so all stages run.")
        return {}
    return {fields["target"]: Result(**fields) for fields in json.loads(record.read_text(encoding="utf-8"))}


def _write(record: Path, results: dict[str, Result]) -> None:
    passed = [asdict(result) for result in results.values() if result.has_passed and not result.skipped_because]
    record.parent.mkdir(exist_ok=True)
    record.write_text(json.dumps(passed), encoding="utf-8")


def _print_summary(stages: Sequence[Stage], results: dict[str, Result], earlier: dict[str, Result]) -> None:
    print("\n=== Summary")
    for stage in stages:
        result = results.get(stage.target)
        if result is None:
            print(f"{stage.target:22}not finished")
        elif result.skipped_because:
            print(f"{stage.target:22}skipped: {result.skipped_because}")
        elif stage.target in earlier:
            print(_row(stage.target, "passed", result.seconds), " in an earlier run")
        elif result.has_passed:
            print(_row(stage.target, "passed", result.seconds))
        else:
            print(_row(stage.target, "FAILED", result.seconds), f" repeat with: {_command_of(stage)}")


def _row(name: str, outcome: str, seconds: float) -> str:
    return f"{name:22}{outcome:6}{seconds:6.0f} s"
