"""deploy/osp.service: systemd's own check, and its command with its environment."""

import os
import shlex
import shutil
import signal
import subprocess
import sys
from pathlib import Path

from tests.cli.terminal import environment
from tests.deploy.programs import DEPLOY, program
from tests.patience import PATIENCE_S


def unit_in(home):
    """The unit, with a temporary folder for /srv/runs and this environment for its own."""
    shutil.copy(DEPLOY / "workflows.py", home)
    (home / "venv").symlink_to(Path(sys.executable).parents[1])
    return (DEPLOY / "osp.service").read_text().replace("/srv/runs", str(home))


def values(unit, name):
    return [line.partition("=")[2] for line in unit.splitlines() if line.startswith(f"{name}=")]


def test_systemd_accepts_the_unit(tmp_path):
    (tmp_path / "osp.service").write_text(unit_in(tmp_path))
    verify = [program("systemd-analyze", "systemd"), "verify", tmp_path / "osp.service"]
    done = subprocess.run(verify, capture_output=True, text=True, check=False)
    assert (done.returncode, [line for line in done.stderr.splitlines() if "osp.service" in line]) == (0, [])


def test_the_command_serves_and_stops_with_success(tmp_path):
    unit = unit_in(tmp_path)
    variables = environment() | dict(one.split("=", 1) for one in values(unit, "Environment")) | {"OSP_PORT": "0"}
    [command], [folder], [umask] = (values(unit, name) for name in ("ExecStart", "WorkingDirectory", "UMask"))
    with subprocess.Popen(
        shlex.split(command), cwd=folder, env=variables, umask=int(umask, 8), stdout=subprocess.PIPE, text=True
    ) as service:
        first = service.stdout.readline()
        os.kill(service.pid, signal.SIGTERM)
        service.communicate(timeout=PATIENCE_S)
    assert (first, service.returncode) == ("serving https://runs.example.org, executing runs of publish\n", 0)
    assert (tmp_path / ".osp" / "runs.db").exists()
