"""`.ci/install`, which every make target uses, with stand-ins for pip and uv that log their arguments."""

import subprocess

import pytest

from tests.files import ROOT

pytestmark = pytest.mark.slow

PIP = """#!/bin/sh
echo "pip $*" >>"$VENV/log"
case "$*" in
  *" uv") [ "$FAILS" != download ] && cp "$VENV/uv" "$VENV/bin/uv" ;;
  *) [ "$FAILS" != both ] ;;
esac
"""
UV = """#!/bin/sh
echo "uv $*" >>"$VENV/log"
[ -z "$FAILS" ]
"""


@pytest.fixture
def install(tmp_path, monkeypatch):
    """Return a function that installs `.[server]`, and returns the process and the commands that it ran."""
    (tmp_path / "bin").mkdir()
    for path, script in ((tmp_path / "bin/python", PIP), (tmp_path / "uv", UV)):
        path.write_text(script)
        path.chmod(0o755)
    monkeypatch.setenv("VENV", str(tmp_path))

    def run(fails=""):
        monkeypatch.setenv("FAILS", fails)
        command = ["bash", ROOT / ".ci/install", tmp_path, "-e", ".[server]"]
        process = subprocess.run(command, capture_output=True, text=True)
        return process, (tmp_path / "log").read_text().splitlines()

    return run


def installers_of_the_checkout(commands):
    return [command.split()[0] for command in commands if command.endswith("-e .[server]")]


def test_uv_installs_the_packages(install):
    process, commands = install()
    assert (process.returncode, process.stderr) == (0, "")
    assert installers_of_the_checkout(commands) == ["uv"]


def test_pip_only_fetches_uv_and_only_once(install):
    install()
    _, commands = install()
    assert [command.split()[-1] for command in commands if command.startswith("pip")] == ["uv"]


@pytest.mark.parametrize("fails", ["download", "uv"])
def test_pip_takes_over_and_says_so(install, fails):
    process, commands = install(fails)
    assert process.returncode == 0
    assert "Trying pip" in process.stderr
    assert installers_of_the_checkout(commands) == ["pip"]


def test_the_installation_fails_if_pip_fails_too(install):
    process, _ = install("both")
    assert process.returncode != 0


@pytest.mark.parametrize("fails", ["", "uv"])
def test_every_command_uses_the_pins(install, fails):
    _, commands = install(fails)
    assert [command for command in commands if "-c constraints.txt" not in command] == []
