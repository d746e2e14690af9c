"""``python -m osprotocol``."""

import subprocess
import sys

import pytest

from tests.patience import PATIENCE_S

PROGRAM = """
from osprotocol import task

@task(process=True)
def double(number: int) -> int:
    return 2 * number
"""


@pytest.mark.slow
def test_the_package_runs_as_the_command_even_with_a_step_in_a_process(tmp_path):
    (tmp_path / "jobs.py").write_text(PROGRAM)
    command = [sys.executable, "-m", "osprotocol", "run", "jobs.py:double", "number=21"]
    assert subprocess.check_output(command, cwd=tmp_path, text=True, timeout=PATIENCE_S).split()[-1] == "42"
