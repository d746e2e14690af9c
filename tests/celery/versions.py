"""The versions of Celery on which the scenarios run. The newest is in ``.venv``, and each other in a folder."""

import os

from tests.files import ROOT
from tests.gate.rotation import SLICES
from tests.pinned import install_pinned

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
    pins = [f"{name}=={number}" for name, number in PINS_BY_VERSION[version].items()]
    paths = [install_pinned(pins, ROOT / ".celery"), os.environ.get("PYTHONPATH")]
    return {"PYTHONPATH": os.pathsep.join(filter(None, paths))}
