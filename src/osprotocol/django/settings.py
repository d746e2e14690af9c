"""The settings that the app reads, and their system checks."""

from __future__ import annotations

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
_VARIABLES = ("OSP_URL", "OSP_TOKEN")
"""Settings that replace the environment variable of the same name."""
_NAMES = (*_VARIABLES, "OSP_THREADS")

_replaced: dict[str, str | None] = {}


def apply_settings() -> None:
    """Put the settings where every client, command and child process looks for them."""
    for name in _VARIABLES:
        apply_setting(name)


def apply_setting(setting: str, **_: Any) -> None:
    """Apply one setting, or restore its variable if it is no longer set. Receives ``setting_changed``."""
    if setting not in _VARIABLES:
        return
    value = getattr(settings, setting, None)
    if value and is_url(value):  # `check_settings` reports other types
        _replaced.setdefault(setting, os.environ.get(setting))
        os.environ[setting] = text_of(value)
    elif setting in _replaced:
        os.environ.pop(setting, None)
        if (before := _replaced.pop(setting)) is not None:
            os.environ[setting] = before


def check_settings(**_: Any) -> list[checks.CheckMessage]:
    """Return an error for each setting that is misspelled or wrong."""
    problems_by_id = {"E001": _unknown_names(), "E002": _address_problems(), "E003": _thread_problems()}
    return [checks.Error(text, id=f"osprotocol.{id}") for id, problems in problems_by_id.items() for text in problems]


def check_deployment(**_: Any) -> list[checks.CheckMessage]:
    """Warn if the web server and the worker could use different files, depending on where they are started."""
    address = os.environ.get("OSP_URL", "")
    if address and ((path := _file_of(address)) is None or path.is_absolute()):
        return []
    hint = 'Set OSP_URL to a URL or an absolute path, such as BASE_DIR / "runs.db".'
    return [checks.Warning("The database of the runs depends on the working directory.", hint, id="osprotocol.W001")]


def _check_sqlite(**_: Any) -> list[checks.CheckMessage]:
    """Warn if tasks can collide in SQLite: a transaction that has read fails at once if another one writes."""
    hint = "Set OSP_THREADS = 1. Or set 'transaction_mode': 'IMMEDIATE' in its OPTIONS, if tasks may run concurrently."
    return [
        checks.Warning(f"Concurrent tasks can fail with 'database is locked' in {alias!r}.", hint, id="osprotocol.W002")
        for alias, database in settings.DATABASES.items()
        if database.get("ENGINE", "").endswith(("sqlite3", "spatialite"))
        and str(database.get("OPTIONS", {}).get("transaction_mode")).upper() not in ("IMMEDIATE", "EXCLUSIVE")
        and getattr(settings, "OSP_THREADS", None) is None
    ]


def _unknown_names() -> Iterator[str]:
    for name in dir(settings):
        is_swapped = sorted(name) == sorted("OSP_URL") and not hasattr(settings, "OSP_URL")
        if name not in _NAMES and (is_swapped or name == "OSP" or name.startswith(("OSP_", "OSPROTOCOL"))):
            close = difflib.get_close_matches(name.replace("OSPROTOCOL", "OSP"), _NAMES, 1, 0.75)
            advice = f"did you mean {close[0]}?" if close else f"it has {', '.join(_NAMES)}"
            yield f"osprotocol has no setting {name}; {advice}"


def _address_problems() -> Iterator[str]:
    url, token = (getattr(settings, name, None) for name in _VARIABLES)
    if url is not None and not is_url(url):
        yield f"OSP_URL must be a URL or a path, not {type(url).__name__}"
    elif not isinstance(token, str | None):
        yield f"OSP_TOKEN must be a string, not {type(token).__name__}"
    elif url or token:
        try:
            connect(url or None, worker=False, token=token or None)  # it only connects when it is opened
        except OSProtocolError as error:
            yield f"{'OSP_URL or OSP_TOKEN' if token else 'OSP_URL'} is not valid: {error}"
            return
        path = _file_of(text_of(url)) if url else None
        for alias, database in settings.DATABASES.items():
            if path and "sqlite" in database.get("ENGINE", "") and Path(database["NAME"]).resolve() == path.resolve():
                yield f'OSP_URL is the file of the database {alias!r}; runs need their own, as BASE_DIR / "runs.db"'


def _thread_problems() -> Iterator[str]:
    try:
        max_step_threads(1)
    except OSProtocolError as error:
        yield str(error)


def _file_of(address: str) -> Path | None:
    try:
        return None if is_postgres(address) or is_server(address) else Path(path_of(address))
    except OSProtocolError:  # `check_settings` reports it
        return None
