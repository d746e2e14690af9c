"""Sets up the Django project that ``DJANGO_SETTINGS_MODULE`` names, as its `manage.py` would."""

from __future__ import annotations

import os
import sys
from collections.abc import Callable
from importlib.util import find_spec
from pathlib import Path

from osprotocol._definition import hooks
from osprotocol.cli.exits import CommandError
from osprotocol.cli.output import clean, say
from osprotocol.workflow import known_workflows

VARIABLE = "DJANGO_SETTINGS_MODULE"
ADVICE = f"set {VARIABLE}, or add 'osprotocol.django' to INSTALLED_APPS and use 'manage.py osp'"
APP = "osprotocol.django"
"""As a target, it stands for all workflows of the project."""
_COMMANDS_WITH_TARGETS = ("run", "worker", "serve", "mcp", "workflows", "check", "schedule", "receiver")


def has_app() -> bool:
    """Return whether Django is set up with our app, which has imported the workflows of the project."""
    apps = getattr(sys.modules.get("django.apps"), "apps", None)
    return apps is not None and bool(apps.ready and apps.is_installed(APP))


def or_project(targets: list[str] | None) -> list[str]:
    """Return the targets of a command line; without any, the project, if it has our app and workflows."""
    return targets or ([APP] if has_app() and known_workflows() else [])


def set_up(command: str | None) -> None:
    """Set Django up before a command and its event loop, in which Django rejects the ORM.

    With our app, every command needs its ``OSP_URL``. Without it, only those that import targets need Django.

    Raises:
        CommandError: a setting is wrong, or an app cannot be imported.
    """
    if command is None or not os.environ.get(VARIABLE) or find_spec("django") is None:
        return
    import django
    from django.apps import apps
    from django.conf import settings

    if apps.ready:
        return
    if str(Path.cwd()) not in sys.path:
        sys.path.insert(0, str(Path.cwd()))
    try:
        installed = settings.INSTALLED_APPS
    except Exception as error:  # noqa: BLE001 - a target may still prepare what the settings need
        say(clean(f"osp: continuing without {VARIABLE}={os.environ[VARIABLE]}: {type(error).__name__}: {error}"))
        return
    if not any(name == APP or name.startswith(f"{APP}.") for name in installed) and (
        command not in _COMMANDS_WITH_TARGETS
        or not all(find_spec(name.partition(".")[0]) for name in installed)  # a target may still extend the path
    ):
        return
    _load(django.setup)
    from django.db import connections

    connections.close_all()  # imports may have connected


def import_deferred(command: str | None) -> None:
    """Import the modules that failed during Django's setup, if the command needs the project's workflows."""
    if command in _COMMANDS_WITH_TARGETS:
        _load(hooks.import_deferred)


def _load(imports: Callable[[], None]) -> None:
    try:
        imports()
    except Exception as error:
        if os.environ.get("OSP_TRACEBACK") == "1":
            raise
        problem = f"cannot set up Django: {type(error).__name__}: {error}; set OSP_TRACEBACK=1 to see the traceback"
        raise CommandError(problem, "target") from None
