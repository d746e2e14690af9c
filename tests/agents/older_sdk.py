"""The OpenAI Agents SDK that a release needs, for tests in which that release starts an agent."""

import os

from tests.files import ROOT
from tests.pinned import install_pinned
from tests.releases.catalog import environment_of, shared_checkout

PIN = "openai-agents==0.30.0"
_RELEASES = ("f22270a5", "a2245f52", "519f41e5")
"""0.3.0 to 0.5.0, which refuse to import the adapter with 0.32."""


def environment_with_older_sdk(release):
    """Return the environment of a process that imports a release. Install the older SDK if needed."""
    environment = environment_of(shared_checkout(release))
    if release not in _RELEASES:
        return environment
    paths = [environment["PYTHONPATH"], install_pinned([PIN], ROOT / ".agents")]
    return environment | {"PYTHONPATH": os.pathsep.join(paths)}
