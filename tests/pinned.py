"""Installs other versions of packages in a folder, from which a process can import them."""

import subprocess
import sys
from zlib import crc32


def install_pinned(pins, parent):
    """Return a folder in `parent` with the packages of `pins`, without their dependencies. The first call fills it."""
    folder = parent / f"packages-{crc32(repr(pins).encode()):08x}"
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
