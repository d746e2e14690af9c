"""One measurement of one contender, in processes of its own."""

import contextlib
import json
import os
import signal
import subprocess
import sys
import tempfile
from typing import Any

from suite.environments import clean_environment
from suite.places import BENCHMARKS

LIMIT_S = 150.0


class PhaseFailedError(Exception):
    """A contender's process ended with an error, or did not end in time."""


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
            signal_group(process.pid, signal.SIGKILL)
            process.wait()
        output.seek(0)
        errors.seek(0)
        if process.returncode != 0:
            text = errors.read().strip() or f"exit code {process.returncode}"
            print(text, file=sys.stderr)
            raise PhaseFailedError(text.splitlines()[-1])
        return json.loads(output.read().strip().splitlines()[-1])


def signal_group(leader_pid: int, number: signal.Signals) -> None:
    """Signal a contender's processes, if any are left."""
    with contextlib.suppress(ProcessLookupError, PermissionError):  # macOS says the latter of an ended group
        os.killpg(leader_pid, number)
