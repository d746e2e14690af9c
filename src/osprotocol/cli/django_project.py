"""Sets up the Django project that ``DJANGO_SETTINGS_MODULE`` names, as its `manage.py` would.

User code that imports models needs Django to be set up first, so `app.py` calls `set_up` and then `import_deferred`
before it runs a command. A target is a module, file or workflow that a command line names. If the project has installed
the app ``osprotocol.django``, that app imports the project's workflows, and commands need no target.
"""

import os
import sys
from collections.abc import Callable
from importlib.util import find_spec
from pathlib import Path

from osprotocol._definition import hooks
from osprotocol.cli.exits import CommandError
from osprotocol.cli.output import clean, say
from osprotocol.workflow import known_workflows

SETTINGS_VARIABLE = "DJANGO_SETTINGS_MODULE"
SETUP_ADVICE = f"set {SETTINGS_VARIABLE}, or add 'osprotocol.django' to INSTALLED_APPS and use 'manage.py osp'"
"""What `target.py` advises if a target cannot be imported because Django is not set up."""
APP_NAME = "osprotocol.django"
"""The name of this library's Django app. As a target, it stands for all workflows of the project."""
_COMMANDS_WITH_TARGETS = ("run", "worker", "serve", "mcp", "workflows", "check", "schedule", "receiver")


def has_app() -> bool:
    """Return whether Django is set up with `APP_NAME` installed, which has then imported the project's workflows."""
    # Look in `sys.modules`, so that the check itself never imports Django.
    apps = getattr(sys.modules.get("django.apps"), "apps", None)
    return apps is not None and bool(apps.ready and apps.is_installed(APP_NAME))


def targets_or_project(targets: list[str] | None) -> list[str]:
    """Return the given targets, or else the whole Django project as the only target.

    The list is empty if no target was given and there is no project with `APP_NAME` and at least one workflow.
    """
    return targets or ([APP_NAME] if has_app() and known_workflows() else [])


def set_up(command: str | None) -> None:
    """Call `django.setup` if the command needs Django.

    This must happen before the command starts its event loop, on which Django rejects ORM calls.

    - If the project has installed `APP_NAME`, every command needs Django, because the settings provide ``OSP_URL``.
    - Otherwise only the commands that import targets need it. The setup is then skipped if the package of an installed
      app cannot be found, because a target may still extend `sys.path`.
    - If the settings cannot be imported, the command continues without Django, after a warning.

    Raises:
        CommandError: a setting is wrong, or an app cannot be imported.
    """
    if command is None or not os.environ.get(SETTINGS_VARIABLE) or find_spec("django") is None:
        return
    import django
    from django.apps import apps
    from django.conf import settings

    if apps.ready:
        return
    if str(Path.cwd()) not in sys.path:
        sys.path.insert(0, str(Path.cwd()))
    try:
        installed_apps = settings.INSTALLED_APPS
    except Exception as error:  # noqa: BLE001 - a target may still prepare what the settings need
        say(
            clean(
                f"osp: continuing without {SETTINGS_VARIABLE}={os.environ[SETTINGS_VARIABLE]}: "
                f"{type(error).__name__}: {error}"
            )
        )
        return
    is_app_installed = any(name == APP_NAME or name.startswith(f"{APP_NAME}.") for name in installed_apps)
    if not is_app_installed:
        if command not in _COMMANDS_WITH_TARGETS:
            return
        top_level_packages = (name.partition(".")[0] for name in installed_apps)
        if not all(map(find_spec, top_level_packages)):
            return  # a target may still extend the path
    _run_imports(django.setup)
    from django.db import connections

    connections.close_all()  # Importing the apps may have opened database connections.


def import_deferred(command: str | None) -> None:
    """Import the modules that failed during Django's setup, if the command needs the project's workflows.

    `django/_discovery.py` records those modules, and installs the hook. Without `APP_NAME`, the hook does nothing.
    """
    if command in _COMMANDS_WITH_TARGETS:
        _run_imports(hooks.import_deferred)


def _run_imports(imports: Callable[[], None]) -> None:
    """Call a function that imports project code, and turn any error into a `CommandError`."""
    try:
        imports()
    except Exception as error:
        if os.environ.get("OSP_TRACEBACK") == "1":
            raise
        problem = f"cannot set up Django: {type(error).__name__}: {error}; set OSP_TRACEBACK=1 to see the traceback"
        raise CommandError(problem, "target") from None
