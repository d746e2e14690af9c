"""A test that hangs fails by itself, and the others still run."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.patience import PATIENCE_S, TEST_LIMIT_S

HANGING = """
import asyncio, threading
import tests.conftest

tests.conftest.TEST_LIMIT_S = 0.2

def test_blocks():
    threading.Event().wait()

async def test_waits():
    await asyncio.Event().wait()
"""


def test_the_process_ends_only_after_all_other_limits(pytestconfig):
    assert 2 * PATIENCE_S < TEST_LIMIT_S < float(pytestconfig.getini("faulthandler_timeout")) / 1.1


@pytest.mark.slow
def test_a_hung_test_fails_with_its_line(tmp_path):
    (tmp_path / "test_hanging.py").write_text(HANGING)
    command = [sys.executable, "-m", "pytest", "-p", "tests.conftest", "--tb=short", tmp_path]
    done = subprocess.run(command, cwd=Path(__file__).parents[1], capture_output=True, text=True, timeout=PATIENCE_S)
    assert "threading.Event().wait()" in done.stdout
    assert "2 failed" in done.stdout
