"""One measurement of one contender, in processes of its own."""

from __future__ import annotations

import contextlib
import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any, NamedTuple

from suite.contenders import Contender
from suite.environments import clean_environment
from suite.places import BENCHMARKS

LIMIT_S = 150.0
FLEET_PHASES = ("fill_fleet", "restart_fleet")


class PhaseFailedError(Exception):
    """A contender's process ended with an error, or did not end in time."""


class Outcome(NamedTuple):
    """What a phase gave."""

    figures: dict[str, float]
    note: str | None
    environment: dict[str, str]


def run(contender: Contender, python: Path, phase: str, directory: Path, scale: str) -> Outcome:
    """Run one phase in a new directory; `restart_fleet` in the one that `fill_fleet` left.

    Raises:
        PhaseFailedError: It gave no figures.
    """
    variant = contender.fleet_variant if phase in FLEET_PHASES else contender.variant
    command = [str(python), contender.script, phase, str(directory), scale, variant]
    report = json_of(command)
    note = report["notes"].get(phase)
    return Outcome(report["figures"], note, report.get("environment", {}))


def startup(contender: Contender, python: Path, directory: Path, scale: str) -> Outcome:
    """Import times in fresh interpreters, and from process start to the first result on a new file."""
    figures = {"import_s": _import_s(python, contender.modules)}
    times_s = []
    for _ in range(2):
        with tempfile.TemporaryDirectory(dir=directory) as new:
            command = [str(python), contender.script, "first_result", new, scale, contender.variant]
            times_s.append(_first_line_s(command))
    figures["process_to_first_result_s"] = times_s[-1]  # The first fills the file cache.
    return Outcome(figures, None, {})


def json_of(command: list[str], limit_s: float = LIMIT_S) -> Any:
    """What a command prints last. The processes that it starts end with it.

    Raises:
        PhaseFailedError: It ended with an error, or not in time.
    """
    with tempfile.TemporaryFile("w+") as output, tempfile.TemporaryFile("w+") as errors:
        process = subprocess.Popen(
            command,
            cwd=BENCHMARKS,
            env=clean_environment(),
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=errors,
            process_group=0,
        )
        try:
            process.wait(limit_s)
        except subprocess.TimeoutExpired:
            raise PhaseFailedError(f"did not end within {limit_s:.0f} s") from None
        finally:
            with contextlib.suppress(ProcessLookupError, PermissionError):  # macOS says the latter of an ended group
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
        output.seek(0)
        errors.seek(0)
        if process.returncode != 0:
            text = errors.read().strip() or f"exit code {process.returncode}"
            print(text, file=sys.stderr)
            raise PhaseFailedError(text.splitlines()[-1])
        return json.loads(output.read().strip().splitlines()[-1])


def _import_s(python: Path, modules: str) -> float:
    code = f"import time; b = time.perf_counter(); import {modules}; print(time.perf_counter() - b)"
    times_s = []
    for _ in range(2):
        ended = subprocess.run(
            [python, "-c", code], env=clean_environment(), capture_output=True, text=True, timeout=LIMIT_S
        )
        if ended.returncode != 0:
            raise PhaseFailedError(ended.stderr.strip().splitlines()[-1])
        times_s.append(float(ended.stdout))
    return times_s[-1]  # The first one may compile.


def _first_line_s(command: list[str]) -> float:
    began = time.perf_counter()
    with subprocess.Popen(
        command,
        cwd=BENCHMARKS,
        env=clean_environment(),
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    ) as process:
        assert process.stdout is not None
        line = process.stdout.readline()
        elapsed_s = time.perf_counter() - began
        _, errors = process.communicate(timeout=LIMIT_S)
    if not line:
        raise PhaseFailedError((errors.strip().splitlines() or ["no first result"])[-1])
    return elapsed_s
