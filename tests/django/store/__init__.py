"""A Django project for the tests of the app. It only runs in other processes, since Django is set up once."""

import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Any

from tests.patience import PATIENCE_S

ROOT = Path(__file__).resolve().parents[3]


def environment(folder: Path, **settings: Any) -> dict[str, str]:
    """Return the environment of a process that has its files in a folder, and these further settings."""
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("OSP_")}
    return inherited | {
        "PYTHONPATH": os.pathsep.join([str(ROOT), str(folder), *filter(None, [os.environ.get("PYTHONPATH")])]),
        "DJANGO_SETTINGS_MODULE": f"{__name__}.settings",
        "STORE_FOLDER": str(folder),
        "STORE_SETTINGS": json.dumps(settings),
    }


def python(folder: Path, *arguments: str, **settings: Any) -> subprocess.CompletedProcess[str]:
    """Run Python with the project's settings."""
    command, variables = [sys.executable, *arguments], environment(folder, **settings)
    return subprocess.run(command, cwd=folder, env=variables, capture_output=True, text=True, timeout=PATIENCE_S)


def facts_of(script: str, folder: Path, *arguments: str, **settings: Any) -> dict[str, Any]:
    """Run a script of this package, and return the JSON that it prints."""
    done = python(folder, "-m", f"{__name__}.{script}", *arguments, **settings)
    assert done.returncode == 0, done.stderr
    facts: dict[str, Any] = json.loads(done.stdout)
    return facts


WITHOUT_APP = {"INSTALLED_APPS": ["tests.django.store"], "TASKS": None}
