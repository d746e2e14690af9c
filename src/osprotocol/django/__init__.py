"""The Django app. Add ``"osprotocol.django"`` to ``INSTALLED_APPS``; `Backend` executes the tasks of `django.tasks`."""

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from osprotocol.django.backend import Backend

__all__ = ["Backend"]


def __getattr__(name: str) -> Any:
    """Load the backend on demand: before Django 6, it needs the package django-tasks."""
    if name != "Backend":
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    from osprotocol.django.backend import Backend

    return Backend
