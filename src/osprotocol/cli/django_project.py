"""Sets up the Django project that ``DJANGO_SETTINGS_MODULE`` names, as its `manage.py` would."""

from __future__ import annotations

import os
import sys
from importlib.util import find_spec
from pathlib import Path

from osprotocol.cli.exits import CommandError
from osprotocol.cli.output import clean, say

VARIABLE = "DJANGO_SETTINGS_MODULE"
ADVICE = f"set {VARIABLE}, or add 'osprotocol.django' to INSTALLED_APPS and use 'manage.py osp'"
_APP = "osprotocol.django"


def has_app() -> bool:
    """Return whether Django is set up with our app, which has imported the workflows of the project."""
    apps = getattr(sys.modules.get("django.apps"), "apps", None)
    return apps is not None and bool(apps.ready and apps.is_installed(_APP))


def load_settings() -> None:
    """Set Django up if the project has our app, so that every command uses its ``OSP_URL``."""
    if not os.environ.get(VARIABLE) or has_app() or find_spec("django") is None:
        return
    from django.conf import settings

    if str(Path.cwd()) not in sys.path:
        sys.path.insert(0, str(Path.cwd()))
    try:
        installed = settings.INSTALLED_APPS
    except Exception as error:  # noqa: BLE001 - a target may still prepare what the settings need
        say(clean(f"osp: continuing without {VARIABLE}={os.environ[VARIABLE]}: {type(error).__name__}: {error}"))
        return
    if any(name == _APP or name.startswith(f"{_APP}.") for name in installed):
        set_up()


def set_up() -> None:
    """Set Django up if `load_settings` has found its settings. A module with models cannot be imported before.

    Raises:
        CommandError: a setting is wrong, or an app cannot be imported.
    """
    settings = getattr(sys.modules.get("django.conf"), "settings", None)
    if settings is None or not os.environ.get(VARIABLE) or not settings.configured:
        return
    import django
    from django.apps import apps
    from django.db import connections

    if apps.ready:
        return
    try:
        django.setup()
    except Exception as error:
        if os.environ.get("OSP_TRACEBACK") == "1":
            raise
        problem = f"cannot set up Django: {type(error).__name__}: {error}; set OSP_TRACEBACK=1 to see the traceback"
        raise CommandError(problem, "target") from None
    connections.close_all()  # imports may have connected
