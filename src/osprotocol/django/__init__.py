"""The Django app. Add ``"osprotocol.django"`` to ``INSTALLED_APPS``; `Backend` executes the tasks of `django.tasks`."""

lazy from osprotocol.django.backend import Backend  # before Django 6, it needs the package django-tasks

__all__ = ["Backend"]
