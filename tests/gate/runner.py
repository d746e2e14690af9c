"""Runs stages one after another, whether or not they pass, and reports each one's result and time."""

import json
import os
import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import asdict, dataclass
from pathlib import Path

from tests.files import ROOT
from tests.gate.stages import Stage

_MEMORY = Path("/dev/shm")
_NEEDED_MEMORY_BYTES = 16 << 30


@dataclass(frozen=True)
class Result:
    target: str
    has_passed: bool
    seconds: float


def run_stages(stages: Sequence[Stage], record: Path, *, resume: bool = False, root: Path = ROOT) -> bool:
    """Run the stages, print a summary, and return whether all have passed.

    `record` keeps the passed stages. With `resume`, those that it already has do not run again.
    """
    earlier = _read(record) if resume else {}
    results = dict(earlier)
    _write(record, results)
    try:
        for stage in stages:
            if stage.target not in earlier:
                results[stage.target] = _run(stage, root)
                _write(record, results)
    finally:  # also after Ctrl-C
        _print_summary(stages, results, earlier)
    return all(results[stage.target].has_passed for stage in stages)


def _run(stage: Stage, root: Path) -> Result:
    print(f"\n=== {_command_of(stage)}", flush=True)
    began = time.monotonic()
    with _temporary_files(stage) as variables:
        command = ["make", "--no-print-directory", stage.target, f"SELECT={' '.join(stage.selection)}"]
        done = subprocess.run(command, cwd=root, env=os.environ | variables)
    return Result(stage.target, done.returncode == 0, time.monotonic() - began)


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
    passed = [asdict(result) for result in results.values() if result.has_passed]
    record.parent.mkdir(exist_ok=True)
    record.write_text(json.dumps(passed), encoding="utf-8")


def _print_summary(stages: Sequence[Stage], results: dict[str, Result], earlier: dict[str, Result]) -> None:
    print("\n=== Summary")
    for stage in stages:
        result = results.get(stage.target)
        if result is None:
            print(f"{stage.target:22}not finished")
        elif stage.target in earlier:
            print(_row(stage.target, "passed", result.seconds), " in an earlier run")
        elif result.has_passed:
            print(_row(stage.target, "passed", result.seconds))
        else:
            print(_row(stage.target, "FAILED", result.seconds), f" repeat with: {_command_of(stage)}")
    print(_row("total", "", sum(result.seconds for result in results.values())), flush=True)


def _row(name: str, outcome: str, seconds: float) -> str:
    return f"{name:22}{outcome:6}{seconds:6.0f} s"
