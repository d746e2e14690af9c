"""What the app does when Django starts."""

from __future__ import annotations

import sys

from django.apps import AppConfig
from django.core import checks
from django.core.exceptions import ImproperlyConfigured
from django.core.signals import setting_changed

from osprotocol._runtime import django_connections
from osprotocol.django import _discovery, transactions
from osprotocol.django.settings import (
    CHECK_TAG,
    _check_sqlite,
    apply_setting,
    apply_settings,
    check_deployment,
    check_settings,
)

_COMMANDS_THAT_CHECK = (["check"], ["osp"])


class OSProtocolConfig(AppConfig):
    """Applies the settings, and imports `workflows.py` and `tasks.py` of every app."""

    name = "osprotocol.django"
    label = verbose_name = "osprotocol"

    def ready(self) -> None:
        """Start the app.

        Raises:
            ImproperlyConfigured: a setting is wrong. A web server runs no system checks, and would store its runs where
                no worker looks.
        """
        checks.register(check_settings, CHECK_TAG)
        checks.register(check_deployment, CHECK_TAG, deploy=True)
        checks.register(_check_sqlite)  # without the tag: of our commands, only workers print it
        errors = [error.msg for error in check_settings() if not error.is_silenced()]
        if errors:
            if sys.argv[1:2] in _COMMANDS_THAT_CHECK and "django.core.management" in sys.modules:
                return  # they report it, without a traceback
            raise ImproperlyConfigured("\n".join(errors))
        apply_settings()
        setting_changed.connect(apply_setting)
        transactions.activate()
        django_connections.runs_callbacks_in_thread = True
        _discovery.discover()
