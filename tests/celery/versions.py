"""The versions of Celery on which the scenarios run. The newest is in ``.venv``, and each other in a folder."""

import os
import subprocess
import sys
from zlib import crc32

from tests.files import ROOT
from tests.gate.rotation import SLICES

PINS_BY_VERSION = {
    # The oldest packages that it allows. The others have those of their time. Older billiards fail on our Python.
    "5.4": {"celery": "5.4.0", "kombu": "5.3.4", "billiard": "4.2.4", "redis": "4.5.2"},
    "5.5": {"celery": "5.5.3", "kombu": "5.5.4", "billiard": "4.2.4", "redis": "5.2.1"},
    "5.6": {"celery": "5.6.3", "kombu": "5.6.2", "billiard": "4.2.4", "redis": "6.4.0"},
}
NEWEST = "5.7"
VERSIONS = (*PINS_BY_VERSION, NEWEST)


def version_of_slice(number: int) -> str:
    """Each round of slices begins one version later, or a test would meet the same version in every round."""
    return VERSIONS[(number + number // SLICES) % len(VERSIONS)]


def environment_for(version: str) -> dict[str, str]:
    """Return the variables with which a process imports that version. The first call installs it."""
    if version == NEWEST:
        return {}
    paths = [_install(version), os.environ.get("PYTHONPATH")]
    return {"PYTHONPATH": os.pathsep.join(filter(None, paths))}


def _install(version: str) -> str:
    pins = [f"{name}=={number}" for name, number in PINS_BY_VERSION[version].items()]
    folder = ROOT / ".celery" / f"packages-{version}-{crc32(repr(pins).encode()):08x}"
    folder.mkdir(parents=True, exist_ok=True)
    stamp = folder / ".installed"
    with (folder / ".installing").open("w") as lock:
        import fcntl  # on Windows, the gate's plugin imports this module too

        fcntl.flock(lock, fcntl.LOCK_EX)  # pytest's workers arrive together
        if not stamp.exists():
            install = [sys.executable, "-m", "uv", "-q", "pip", "install", "-p", sys.executable]
            subprocess.run([*install, "--no-deps", "--target", folder, *pins], check=True)
            stamp.touch()
    return str(folder)
