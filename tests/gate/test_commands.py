"""What a contributor types: a named file runs whole, or pytest says what is missing."""

import subprocess
import sys

import pytest

from tests.files import ROOT
from tests.gate.listing import collect

pytestmark = pytest.mark.slow

MIXED = """
import pytest

@pytest.mark.parametrize("number", range(3))
async def test_sampled(number): ...

@pytest.mark.slow
def test_slow(): ...

@pytest.mark.postgres
def test_postgres(): ...

@pytest.mark.long
def test_long(): ...
"""
WITHOUT_A_FRAMEWORK = "import sys, pytest; sys.modules['deepagents'] = None; pytest.main(sys.argv[1:])"


def with_our_settings(file):
    return ["-c", "pyproject.toml", "-p", "tests.conftest", f"--confcutdir={file.parent}", str(file)]


def output_of(*command):
    return subprocess.run(command, cwd=ROOT, capture_output=True, text=True).stdout


@pytest.fixture
def run_mixed(tmp_path):
    (tmp_path / "test_mixed.py").write_text(MIXED)
    command = [sys.executable, "-m", "pytest", *with_our_settings(tmp_path / "test_mixed.py")]
    return lambda *options: output_of(*command, *options)


def test_a_named_file_runs_whole_and_says_how_to_run_its_long_tests(run_mixed):
    output = run_mixed()
    assert "= 5 passed, 1 skipped in" in output
    assert "add --set long" in output


def test_a_set_runs_its_own_tests_and_says_how_to_run_the_others(run_mixed):
    output = run_mixed("--set", "long")
    assert "= 1 passed, 5 deselected in" in output
    assert "name it without --set" in output


def test_every_seventh_test_of_a_file_is_quick_and_the_others_are_medium(tmp_path):
    file = tmp_path / "test_many.py"
    file.write_text("import pytest\n@pytest.mark.parametrize('n', range(8))\ndef test(n): ...")
    cases = sorted(collect(*with_our_settings(file)), key=lambda case: case.id)
    assert [case.set_name for case in cases] == ["quick", *["medium"] * 6, "quick"]


def test_a_named_file_says_which_framework_is_missing():
    output = output_of(sys.executable, "-c", WITHOUT_A_FRAMEWORK, "tests/agents/test_langchain.py")
    assert "deepagents" in output
    assert "`make setup-agents` installs them" in output


def test_a_slice_runs_a_part_of_a_set(tmp_path):
    file = tmp_path / "test_many.py"
    file.write_text("import pytest\n@pytest.mark.postgres\n@pytest.mark.parametrize('n', range(80))\ndef test(n): ...")
    assert 0 < len(collect(*with_our_settings(file), "--set=postgres", "--slice=0")) < 40


@pytest.mark.parametrize(("options", "version"), [(["--slice=1"], "5.5"), (["--slice=1", "--celery=5.4"], "5.4")])
def test_the_slice_chooses_the_version_of_celery_unless_you_do(run_mixed, options, version):
    assert f"run with --celery={version}." in run_mixed(*options)


def test_make_help_fits_on_a_screen():
    targets = [line.split()[1] for line in output_of("make", "-s", "help").splitlines()]
    assert {"test", "gate", "test-full", "help-all"} <= set(targets)
    assert len(targets) <= 12
