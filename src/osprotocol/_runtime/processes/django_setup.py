"""Sets Django up in a step process as its worker has it, since a module with models cannot be imported before."""

from __future__ import annotations

import os
from typing import Any, NamedTuple

from osprotocol._definition import hooks
from osprotocol._runtime import django_connections


class DjangoSetup(NamedTuple):
    """The settings module of a worker, and the names of its databases, which a test runner changes."""

    settings_module: str
    name_by_alias: dict[str, Any]


def describe_django() -> DjangoSetup | None:
    """Return how Django is set up here; None if it is not, or without a settings module."""
    if not django_connections.is_set_up():
        return None
    from django.apps import apps
    from django.conf import settings

    # `override_settings` hides the attribute.
    module = getattr(settings, "SETTINGS_MODULE", None) or os.environ.get("DJANGO_SETTINGS_MODULE")
    if not apps.ready or not module:
        return None
    return DjangoSetup(module, {alias: one.get("NAME", "") for alias, one in settings.DATABASES.items()})


def set_up_django(setup: DjangoSetup) -> None:
    """Load the settings and the apps."""
    import django
    from django.conf import settings

    os.environ["DJANGO_SETTINGS_MODULE"] = setup.settings_module
    for alias in setup.name_by_alias.keys() & settings.DATABASES.keys():
        settings.DATABASES[alias]["NAME"] = setup.name_by_alias[alias]
    url = os.environ.get("OSP_URL")
    django.setup()
    if url is not None:
        os.environ["OSP_URL"] = url  # the worker's, which a test may have changed
    hooks.import_deferred()
