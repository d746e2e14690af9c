"""The OpenAI Agents SDK that a release needs, for tests in which that release starts an agent."""

import os
import subprocess
import sys

from tests.releases.catalog import environment_of, shared_checkout

PIN = "openai-agents==0.30.0"
_RELEASES = ("f22270a5", "a2245f52", "519f41e5")
"""0.3.0 to 0.5.0, which refuse to import the adapter with 0.32."""


def environment_with_older_sdk(release, folder):
    """Return the environment of a process that imports a release. Install the older SDK in `folder` if needed."""
    environment = environment_of(shared_checkout(release))
    if release not in _RELEASES:
        return environment
    install = [sys.executable, "-m", "uv", "-q", "pip", "install", "-p", sys.executable]
    subprocess.run([*install, "--no-deps", "--target", folder, PIN], check=True)
    return environment | {"PYTHONPATH": os.pathsep.join([environment["PYTHONPATH"], str(folder)])}
