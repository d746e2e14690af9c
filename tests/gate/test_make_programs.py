"""The gate never runs some targets, such as `make chaos-postgres`. Their programs must at least import."""

import re
import subprocess
import sys

import pytest

from tests.files import ROOT

pytestmark = pytest.mark.slow

MODULES = sorted(set(re.findall(r"/python -m (tests[.\w]+)", (ROOT / "Makefile").read_text(encoding="utf-8"))))


def test_the_programs_are_found():
    assert {"tests.postgres.chaos", "tests.lab.publish"} <= set(MODULES)


@pytest.mark.parametrize("module", MODULES)
def test_a_program_imports_outside_pytest(module):
    command = [sys.executable, "-c", f"import runpy; runpy.run_module({module!r})"]  # not as __main__
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
