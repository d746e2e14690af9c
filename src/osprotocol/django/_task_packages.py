"""Finds the package of Django's tasks framework that a task belongs to.

The framework exists twice: as `django.tasks` from Django 6 on, and as the backport `django_tasks`. A project on Django
6 may use both. Each has its own classes and signals, so the backend must use those of each task's own package.
"""

import sys
from importlib import import_module
from typing import Any


def imported_packages() -> list[Any]:
    """Return the task packages that this process has imported."""
    return [import_module(name) for name in ("django.tasks", "django_tasks") if name in sys.modules]


def package_of_task(task: object) -> Any:
    """Return the package whose `Task` class the object is an instance of, or None if the object is not a task."""
    return next((package for package in imported_packages() if issubclass(type(task), package.base.Task)), None)


def signals_of(task: object) -> Any:
    """Return the module `signals` of a task's package."""
    return import_module(f"{package_of_task(task).__name__}.signals")
