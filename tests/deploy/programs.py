"""The files in deploy/, and the programs that read them."""

import os
import shutil
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
DEPLOY = ROOT / "deploy"
# Read before the tests' own environment, which has no variables of ours.
_IS_REQUIRED = os.environ.get("OSP_REQUIRE_DEPLOY") == "1"


def unavailable(reason):
    """Skips the test, or in CI fails it."""
    (pytest.fail if _IS_REQUIRED else pytest.skip)(reason)


def program(name, package):
    found = shutil.which(name, path=f"{os.environ['PATH']}{os.pathsep}/usr/sbin")
    if found is None:
        unavailable(f"{name} is missing; Debian has it in the package {package}")
    return found
