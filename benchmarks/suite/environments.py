"""The peers' virtual environments, made once and again when their pinned versions change."""

import compileall
import hashlib
import os
import subprocess
import sys
import venv
from functools import cache
from pathlib import Path

from suite.places import BENCHMARKS, ENVIRONMENTS, SOURCE

OUR_ENVIRONMENT = "osp"
"""The one that runs the benchmark."""


def ensure(name: str) -> Path:
    """The Python of the environment of that name, which holds exactly what is pinned for it.

    Raises:
        subprocess.CalledProcessError: pip could not install it.
    """
    if name == OUR_ENVIRONMENT:
        return Path(sys.executable)
    folder = ENVIRONMENTS.resolve() / name
    python = folder / "bin" / "python"
    requirements = BENCHMARKS / f"requirements-{name}.txt"
    fingerprint = hashlib.sha256(sys.version.encode() + requirements.read_bytes()).hexdigest()
    stamp = folder / "installed"
    if not (stamp.exists() and stamp.read_text() == fingerprint and python.exists()):
        print(f"installing the environment {name}", file=sys.stderr, flush=True)
        venv.create(folder, with_pip=True, clear=True)
        subprocess.run(
            [python, "-m", "pip", "install", "-qq", "--disable-pip-version-check", "-r", requirements],
            check=True,
            stdout=sys.stderr,
            env=clean_environment(),
        )
        stamp.write_text(fingerprint)
    return python


@cache
def compile_once(source: Path) -> None:
    """Write the bytecode of a source tree, so that no measurement includes compiling."""
    compileall.compile_dir(source, quiet=1)


def clean_environment(source: Path = SOURCE) -> dict[str, str]:
    """This process's variables without those that would change what a contender does; osprotocol is from `source`."""
    unwanted = ("OSP_", "DBOS", "LANG", "CELERY", "TEMPORAL", "VIRTUAL_ENV", "PYTHONDONTWRITEBYTECODE")
    variables = {name: value for name, value in os.environ.items() if not name.startswith(unwanted)}
    return variables | {"PYTHONPATH": str(source), "DO_NOT_TRACK": "1"}
