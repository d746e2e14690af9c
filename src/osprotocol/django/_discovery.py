"""Imports `workflows.py` and `tasks.py` of every app. One that fails during setup is tried again when it is needed."""

from __future__ import annotations

import gc
import sys
import weakref
from importlib import import_module
from inspect import getattr_static
from traceback import walk_tb
from types import FunctionType, MethodType, ModuleType
from typing import Any

from django.apps import apps
from django.conf import settings
from django.core import checks
from django.dispatch import Signal
from django.utils.module_loading import module_has_submodule

from osprotocol._definition import hooks
from osprotocol._foundation.packages import is_installed

_deferred: dict[str, dict[str, dict[str, Any]]] = {}
"""For each module that failed during setup, the globals of the modules that were discarded with it."""


def discover() -> None:
    """Import the modules that can be imported during setup."""
    hooks.import_deferred = _import_deferred
    checks.register(_check_imports)
    for app in apps.get_app_configs():
        for name in (f"{app.name}.{one}" for one in ("workflows", "tasks") if module_has_submodule(app.module, one)):
            _try_import(name)
    _define_django_tasks()


def _import_deferred() -> None:
    if not _deferred or not apps.ready:
        return
    if isinstance(urls := getattr(settings, "ROOT_URLCONF", None), str):
        import_module(urls)  # circular imports may work only in the order of the site
    for name in list(_deferred):
        if (error := _try_import(name)) is not None:
            raise error
        for module, old in _deferred.pop(name, {}).items():  # a registry such as Celery's keeps the first definition
            old.update(getattr(sys.modules.get(module), "__dict__", {}))
    _define_django_tasks()


def _check_imports(**_: Any) -> list[checks.CheckMessage]:
    try:
        _import_deferred()
    except Exception as error:  # noqa: BLE001 - only a warning, since `migrate` may be what the module needs
        problem = f"no run or worker can start until {', '.join(_deferred)} can be imported: {error!r}"
        return [checks.Warning(problem, id="osprotocol.W003")]
    return []


def _define_django_tasks() -> None:
    if any(one.get("BACKEND", "").startswith("osprotocol.") for one in getattr(settings, "TASKS", {}).values()):
        from osprotocol.django.backend import define_imported_tasks

        define_imported_tasks()


def _try_import(name: str) -> Exception | None:
    """Import a module, or return its error and undo what the next import would do a second time."""
    before = set(sys.modules)
    try:
        import_module(name)
    except Exception as error:  # noqa: BLE001 - the user's module may raise anything
        scopes = {frame.f_globals.get("__name__", name): frame.f_globals for frame, _ in walk_tb(error.__traceback__)}
        gone = {module: scope for module, scope in scopes.items() if module not in sys.modules}
        project = f"{name.partition('.')[0]}."
        _discard_users(
            gone, {one for one in set(sys.modules) - before if one.startswith(project) or not is_installed(one)}
        )
        hooks.forget_hooks_of(gone)
        _disconnect_receivers(gone)
        _deferred.setdefault(name, gone)
        return error
    return None


def _discard_users(gone: dict[str, dict[str, Any]], imported: set[str]) -> None:
    """Move to `gone` the imported modules that hold a part of one in it, such as a class that will be defined again."""
    for name in imported - gone.keys():
        scope, (package, _, last) = getattr(sys.modules.get(name), "__dict__", {}), name.rpartition(".")
        if package in gone or any(_module_of(one) in gone for one in scope.values()):
            gone[name] = scope
            sys.modules.pop(name, None)
            getattr(sys.modules.get(package), "__dict__", {}).pop(last, None)
            _discard_users(gone, imported)
            return


def _disconnect_receivers(gone: dict[str, dict[str, Any]]) -> None:
    for signal in (one for one in gc.get_objects() if issubclass(type(one), Signal)):  # Django has no list of them
        with signal.lock:
            signal.receivers = [one for one in signal.receivers if _module_of(one[1]) not in gone]
            signal.sender_receivers_cache.clear()


def _module_of(value: Any) -> object:
    """Return the name of the module that a value comes from. `isinstance` would evaluate a lazy object."""
    value = value() if issubclass(type(value), weakref.ref) else value
    if type(value) in (FunctionType, MethodType):
        return value.__module__
    return getattr_static(value, "__name__" if type(value) is ModuleType else "__module__", None)
