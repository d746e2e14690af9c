"""Imports Django's tasks framework from whichever package provides it.

That is `django.tasks` from Django 6 on, and the backport django-tasks before. This module picks one package, for the
base classes and other names that are needed at import time. `_task_packages.py` handles a project that uses both.
"""

from collections.abc import Mapping
from importlib import import_module
from importlib.util import find_spec
from typing import Any

from django.apps import apps
from django.core.exceptions import ImproperlyConfigured

# The backport also runs on Django 6. A project that has not switched yet still has it in INSTALLED_APPS.
_is_backport = find_spec("django.tasks") is None or apps.is_installed("django_tasks")
_package = "django_tasks" if _is_backport else "django.tasks"
if find_spec(_package) is None:
    raise ImproperlyConfigured("osprotocol.django.Backend needs Django 6, or: pip install 'django-tasks>=0.12'")

base: Any = import_module(f"{_package}.base")
signals: Any = import_module(f"{_package}.signals")
exceptions: Any = import_module(f"{_package}.exceptions")
backends: Mapping[str, Any] = import_module(_package).task_backends
BaseTaskBackend: Any = import_module(f"{_package}.backends.base").BaseTaskBackend
TaskError: Any = base.TaskError
# The name of this exception differs among the packages and their versions.
InvalidTask: type[Exception] = getattr(exceptions, "InvalidTask", None) or exceptions.InvalidTaskError
normalize_json: Any = import_module("django_tasks.utils" if _is_backport else "django.utils.json").normalize_json
