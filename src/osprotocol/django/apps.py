"""The app's configuration, which connects this library to a Django project when Django starts."""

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
"""The commands of `manage.py` that report wrong settings themselves, in the form of ``sys.argv[1:2]``."""


class OSProtocolConfig(AppConfig):
    """Applies the settings, and imports `workflows.py` and `tasks.py` of every app.

    If one of these modules cannot be imported yet, it is imported again after the URLconf, so its side effects can
    happen twice. With the app, sync callbacks such as ``on_failed`` run in the thread of the async ORM, and can use
    models.
    """

    name = "osprotocol.django"
    label = verbose_name = "osprotocol"

    def ready(self) -> None:
        """Check and apply the settings, make starts follow transactions, and import the apps' workflows.

        Raises:
            ImproperlyConfigured: a setting is wrong. A system check would not be enough, because a web server runs no
                checks and would store its runs where no worker looks.
        """
        checks.register(check_settings, CHECK_TAG)
        checks.register(check_deployment, CHECK_TAG, deploy=True)
        # This check has no tag, so among the commands of `manage.py osp`, only those that start a worker print it.
        checks.register(_check_sqlite)
        errors = [error.msg for error in check_settings() if not error.is_silenced()]
        if errors:
            if sys.argv[1:2] in _COMMANDS_THAT_CHECK and "django.core.management" in sys.modules:
                return  # These commands run the system checks, which report the errors without a traceback.
            raise ImproperlyConfigured("\n".join(errors))
        apply_settings()
        setting_changed.connect(apply_setting)
        transactions.activate()
        # Django rejects the ORM on an event loop, so sync callbacks such as `on_failed` must run in a thread.
        django_connections.runs_callbacks_in_thread = True
        _discovery.discover()
