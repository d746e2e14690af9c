"""Sets up Django in a step process in the same way as in its worker.

A module with Django models cannot be imported before ``django.setup()``. So the worker sends the result of
`describe_django` with each call, and the step process passes it to `set_up_django` before its first import of a step.
"""

import os
from typing import Any, NamedTuple

from osprotocol._definition import hooks
from osprotocol._runtime import django_connections


class DjangoSetup(NamedTuple):
    """A worker's Django configuration.

    Attributes:
        settings_module: the import name of the settings.
        name_by_alias: the ``NAME`` of each database. A test runner changes these, so the settings module may have
            others.
    """

    settings_module: str
    name_by_alias: dict[str, Any]


def describe_django() -> DjangoSetup | None:
    """Return this process's Django configuration, or None if Django is not set up or has no settings module."""
    if not django_connections.is_set_up():
        return None
    from django.apps import apps
    from django.conf import settings

    # `override_settings` hides `SETTINGS_MODULE`, so fall back to the environment.
    module = getattr(settings, "SETTINGS_MODULE", None) or os.environ.get("DJANGO_SETTINGS_MODULE")
    if not apps.ready or not module:
        return None
    return DjangoSetup(module, {alias: database.get("NAME", "") for alias, database in settings.DATABASES.items()})


def set_up_django(setup: DjangoSetup) -> None:
    """Load the worker's settings with its database names, then the apps, and then the modules that define hooks."""
    import django
    from django.conf import settings

    os.environ["DJANGO_SETTINGS_MODULE"] = setup.settings_module
    for alias in setup.name_by_alias.keys() & settings.DATABASES.keys():
        settings.DATABASES[alias]["NAME"] = setup.name_by_alias[alias]
    url = os.environ.get("OSP_URL")
    django.setup()
    if url is not None:
        # Our Django app may have set the variable from the settings. Restore the worker's value, which a test may have
        # changed.
        os.environ["OSP_URL"] = url
    # The Django app puts off importing the modules with hooks and workflows until this call.
    hooks.import_deferred()
