"""Applies the Django settings ``OSP_URL`` and ``OSP_TOKEN``, and checks all of the app's settings.

The rest of the library reads only environment variables, so the two settings are copied into the environment. `apps.py`
does that at startup, and registers the check functions with Django's system checks. ``OSP_THREADS`` is only checked
here; `_runtime/django_connections.py` reads it.
"""

import difflib
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

from django.conf import settings
from django.core import checks

from osprotocol._foundation.urls import is_postgres, is_server, is_url, path_of, text_of
from osprotocol._runtime.django_connections import max_step_threads
from osprotocol.connect import connect
from osprotocol.errors import OSProtocolError

CHECK_TAG: Final = "osprotocol"
"""The tag of the system checks that every command of ``manage.py osp`` runs."""
_ENVIRONMENT_SETTINGS = ("OSP_URL", "OSP_TOKEN")
"""Settings that replace the environment variable of the same name."""
_SETTING_NAMES = (*_ENVIRONMENT_SETTINGS, "OSP_THREADS")
"""All settings of the app."""

_original_by_variable: dict[str, str | None] = {}
"""The original value of each environment variable that a setting has replaced, or None if it was unset."""


def apply_settings() -> None:
    """Copy the settings into the environment, where every client, command and child process looks for them."""
    for name in _ENVIRONMENT_SETTINGS:
        apply_setting(name)


def apply_setting(setting: str, **_: Any) -> None:
    """Copy one setting into its environment variable, or restore the variable if the setting is no longer set.

    This also receives Django's signal ``setting_changed``, so that ``override_settings`` works in tests.
    """
    if setting not in _ENVIRONMENT_SETTINGS:
        return
    value = getattr(settings, setting, None)
    # `is_url` checks only the type, so it accepts a token too. `check_settings` reports values of other types.
    if value and is_url(value):
        _original_by_variable.setdefault(setting, os.environ.get(setting))
        os.environ[setting] = text_of(value)
    elif setting in _original_by_variable:
        os.environ.pop(setting, None)
        if (original := _original_by_variable.pop(setting)) is not None:
            os.environ[setting] = original


def check_settings(**_: Any) -> list[checks.CheckMessage]:
    """Return an error for each setting that is misspelled or wrong."""
    problems_by_id = {"E001": _unknown_names(), "E002": _address_problems(), "E003": _thread_problems()}
    return [checks.Error(text, id=f"osprotocol.{id}") for id, problems in problems_by_id.items() for text in problems]


def check_deployment(**_: Any) -> list[checks.CheckMessage]:
    """Warn if the web server and the worker could use different files, depending on where they are started.

    That is so if ``OSP_URL`` is a relative path, or is not set, since the default database is found from the working
    directory.
    """
    address = os.environ.get("OSP_URL", "")
    if address:
        path = _file_of(address)
        # None means that the address is not a file, as for PostgreSQL or a server.
        if path is None or path.is_absolute():
            return []
    hint = 'Set OSP_URL to a URL or an absolute path, such as BASE_DIR / "runs.db".'
    return [checks.Warning("The database of the runs depends on the working directory.", hint, id="osprotocol.W001")]


def _check_sqlite(**_: Any) -> list[checks.CheckMessage]:
    """Warn of each SQLite database of the project in which concurrent tasks can fail.

    In SQLite's default transaction mode, a transaction that has read and then writes fails at once if another one is
    writing.
    """
    if getattr(settings, "OSP_THREADS", None) is not None:
        return []  # The project has chosen how many tasks run at once.
    hint = "Set OSP_THREADS = 1. Or set 'transaction_mode': 'IMMEDIATE' in its OPTIONS, if tasks may run concurrently."
    return [
        checks.Warning(f"Concurrent tasks can fail with 'database is locked' in {alias!r}.", hint, id="osprotocol.W002")
        for alias, database in settings.DATABASES.items()
        if _locks_late(database)
    ]


def _locks_late(database: dict[str, Any]) -> bool:
    """Return whether an entry of ``DATABASES`` is SQLite with transactions that lock only at their first write."""
    if not database.get("ENGINE", "").endswith(("sqlite3", "spatialite")):
        return False
    mode = str(database.get("OPTIONS", {}).get("transaction_mode")).upper()
    return mode not in ("IMMEDIATE", "EXCLUSIVE")


def _unknown_names() -> Iterator[str]:
    """Yield an error message for each setting that seems to be meant for this app, but does not exist."""
    for name in dir(settings):
        # Also catch transposed letters, as in OPS_URL.
        is_swapped = sorted(name) == sorted("OSP_URL") and not hasattr(settings, "OSP_URL")
        has_our_prefix = name == "OSP" or name.startswith(("OSP_", "OSPROTOCOL"))
        if name not in _SETTING_NAMES and (is_swapped or has_our_prefix):
            close = difflib.get_close_matches(name.replace("OSPROTOCOL", "OSP"), _SETTING_NAMES, n=1, cutoff=0.75)
            advice = f"did you mean {close[0]}?" if close else f"it has {', '.join(_SETTING_NAMES)}"
            yield f"osprotocol has no setting {name}; {advice}"


def _address_problems() -> Iterator[str]:
    """Yield an error message if ``OSP_URL`` or ``OSP_TOKEN`` is invalid, or the URL is one of Django's SQLite files."""
    url, token = (getattr(settings, name, None) for name in _ENVIRONMENT_SETTINGS)
    if url is not None and not is_url(url):
        yield f"OSP_URL must be a URL or a path, not {type(url).__name__}"
    elif not isinstance(token, str | None):
        yield f"OSP_TOKEN must be a string, not {type(token).__name__}"
    elif url or token:
        try:
            # This only validates the arguments, since a client does not connect until it is opened.
            connect(url or None, worker=False, token=token or None)
        except OSProtocolError as error:
            yield f"{'OSP_URL or OSP_TOKEN' if token else 'OSP_URL'} is not valid: {error}"
            return
        path = _file_of(text_of(url)) if url else None
        for alias, database in settings.DATABASES.items():
            if path and "sqlite" in database.get("ENGINE", "") and Path(database["NAME"]).resolve() == path.resolve():
                yield f'OSP_URL is the file of the database {alias!r}; runs need their own, as BASE_DIR / "runs.db"'


def _thread_problems() -> Iterator[str]:
    """Yield an error message if ``OSP_THREADS`` is invalid."""
    try:
        # The call validates the setting. Its argument and result do not matter.
        max_step_threads(1)
    except OSProtocolError as error:
        yield str(error)


def _file_of(address: str) -> Path | None:
    """Return the SQLite file that an address names, or None for PostgreSQL, a server or an invalid address."""
    try:
        return None if is_postgres(address) or is_server(address) else Path(path_of(address))
    except OSProtocolError:  # `check_settings` reports it
        return None
