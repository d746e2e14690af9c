"""The gate never runs some targets, such as `make chaos-postgres`. Their programs must at least import."""

import re
import subprocess
import sys

import pytest

from tests.files import ROOT

pytestmark = pytest.mark.slow

MAKEFILE = (ROOT / "Makefile").read_text(encoding="utf-8")
MODULES = sorted(set(re.findall(r"/python -m ((?:docgen|tests)[.\w]*)", MAKEFILE)))
NEED_AGENT_FRAMEWORKS = {"benchmarks/agents.py", "benchmarks/graph.py"}  # which `make test-slow` does not install
SCRIPTS = sorted(set(re.findall(r"/python (benchmarks/\S+\.py)", MAKEFILE)) - NEED_AGENT_FRAMEWORKS)


def test_the_programs_are_found():
    assert {"tests.postgres.chaos", "tests.lab.publish", "docgen", "docgen.pictures"} <= set(MODULES)
    assert "benchmarks/server/load.py" in SCRIPTS


@pytest.mark.parametrize("module", MODULES)
def test_a_program_imports_outside_pytest(module):
    command = [sys.executable, "-c", f"import runpy; runpy.run_module({module!r})"]  # not as __main__
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr


@pytest.mark.parametrize("script", SCRIPTS)
def test_a_script_imports_outside_pytest(script):
    path = ROOT / script
    program = f"import runpy, sys; sys.path[0] = {str(path.parent)!r}; runpy.run_path({str(path)!r})"
    done = subprocess.run([sys.executable, "-c", program], cwd=ROOT, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
