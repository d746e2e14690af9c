"""On Django 6, a project may use both `django.tasks` and `django_tasks`. Each has its own classes and signals."""

from __future__ import annotations

import sys
from importlib import import_module
from typing import Any


def imported() -> list[Any]:
    """Return the packages that are in use."""
    return [import_module(name) for name in ("django.tasks", "django_tasks") if name in sys.modules]


def package_of_task(task: object) -> Any:
    """Return the package of a task; None for any other object."""
    return next((one for one in imported() if issubclass(type(task), one.base.Task)), None)


def signals_of(task: object) -> Any:
    """Return the module with a task's signals."""
    return import_module(f"{package_of_task(task).__name__}.signals")
