"""Runs `frozen_program.py` in a process of its own, on either engine."""

import subprocess
import sys
from pathlib import Path

from tests.patience import PATIENCE_S


def check_frozen(*arguments: str) -> None:
    command = [sys.executable, str(Path(__file__).with_name("frozen_program.py")), *arguments]
    done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_S)
    assert done.returncode == 0, done.stderr
