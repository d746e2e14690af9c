"""Imports `workflows.py` and `tasks.py` of every Django app, so that their workflows and tasks are defined.

`apps.py` calls `discover` during Django's setup. A module may fail that early, for example because of a circular import
or a missing table, and that must not keep the site from starting. Such a module is deferred: the effects of the failed
import are undone, and it is imported again before a run or a worker starts.

A *deferred* module is the `workflows.py` or `tasks.py` that failed. The *discarded* modules are all that must be
imported anew with it: those that Python has removed from `sys.modules` because the error passed through them, and those
that depend on them. They are tracked as a mapping from the module's name to its old globals.
"""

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
"""For each module that failed during setup, the modules that were discarded with it: their globals, by name."""


def discover() -> None:
    """Import the apps' modules, and defer those that fail."""
    # Clients and commands call this hook before they start a run or a worker.
    hooks.import_deferred = _import_deferred
    checks.register(_check_imports)
    for app in apps.get_app_configs():
        for submodule in ("workflows", "tasks"):
            if module_has_submodule(app.module, submodule):
                _try_import(f"{app.name}.{submodule}")
    _define_django_tasks()


def _import_deferred() -> None:
    """Import the deferred modules once Django is ready, and raise the error of a module that fails again."""
    if not _deferred or not apps.ready:
        return
    if isinstance(urlconf := getattr(settings, "ROOT_URLCONF", None), str):
        # Import the URLconf first, because circular imports may work only in the order that the site uses.
        import_module(urlconf)
    for name in list(_deferred):
        if (error := _try_import(name)) is not None:
            raise error
        # A registry such as Celery's keeps the function from the failed import. That function still uses the old,
        # incomplete globals, so fill them from the new module.
        for module_name, old_globals in _deferred.pop(name, {}).items():
            old_globals.update(getattr(sys.modules.get(module_name), "__dict__", {}))
    _define_django_tasks()


def _check_imports(**_: Any) -> list[checks.CheckMessage]:
    """Return a warning for Django's system checks if a deferred module still cannot be imported."""
    try:
        _import_deferred()
    except Exception as error:  # noqa: BLE001 - only a warning, since `migrate` may be what the module needs
        problem = f"no run or worker can start until {', '.join(_deferred)} can be imported: {error!r}"
        return [checks.Warning(problem, id="osprotocol.W003")]
    return []


def _define_django_tasks() -> None:
    """Define the workflows for the tasks of `django.tasks`, if the setting ``TASKS`` uses this library's backend."""
    if any(
        backend_settings.get("BACKEND", "").startswith("osprotocol.")
        for backend_settings in getattr(settings, "TASKS", {}).values()
    ):
        from osprotocol.django.backend import define_imported_tasks

        define_imported_tasks()


def _try_import(name: str) -> Exception | None:
    """Import a module and return None, or defer the module and return its error.

    After a failure, the hooks and signal receivers of the discarded modules are removed, since the next import
    registers them again.
    """
    modules_before = set(sys.modules)
    try:
        import_module(name)
    except Exception as error:  # noqa: BLE001 - the user's module may raise anything
        # Only the traceback still has the globals of the modules whose import has failed.
        globals_by_module = {
            frame.f_globals.get("__name__", name): frame.f_globals for frame, _ in walk_tb(error.__traceback__)
        }
        discarded = {
            module: module_globals for module, module_globals in globals_by_module.items() if module not in sys.modules
        }
        project_prefix = f"{name.partition('.')[0]}."
        # Of the modules that were imported successfully on the way, consider only the project's own, and no libraries.
        new_modules = set(sys.modules) - modules_before
        own_modules = {
            module for module in new_modules if module.startswith(project_prefix) or not is_installed(module)
        }
        _discard_dependents(discarded, own_modules)
        # These are osprotocol's own hooks, such as `on_start`.
        hooks.forget_hooks_of(discarded)
        _disconnect_receivers(discarded)
        # If the module has failed before, keep the globals from that first failure.
        _deferred.setdefault(name, discarded)
        return error
    return None


def _discard_dependents(discarded: dict[str, dict[str, Any]], candidates: set[str]) -> None:
    """Also discard each module in `candidates` that depends on a discarded module, and add it to `discarded`.

    A module depends on another if it is a submodule of it, or holds one of its objects, such as a class that the next
    import will define anew.
    """
    for name in candidates - discarded.keys():
        module_globals = getattr(sys.modules.get(name), "__dict__", {})
        package, _, short_name = name.rpartition(".")
        if package in discarded or any(_module_of(value) in discarded for value in module_globals.values()):
            discarded[name] = module_globals
            sys.modules.pop(name, None)
            # An import also makes the module an attribute of its package.
            getattr(sys.modules.get(package), "__dict__", {}).pop(short_name, None)
            # Start over, because modules that were already checked may depend on this one.
            _discard_dependents(discarded, candidates)
            return


def _disconnect_receivers(discarded: dict[str, dict[str, Any]]) -> None:
    """Disconnect the receivers that the discarded modules have connected to any Django signal."""
    # Django keeps no list of its signals, so search all objects.
    for signal in (candidate for candidate in gc.get_objects() if issubclass(type(candidate), Signal)):
        with signal.lock:
            # The second item of an entry is the receiver, or a weak reference to it.
            signal.receivers = [entry for entry in signal.receivers if _module_of(entry[1]) not in discarded]
            # Django caches the receivers of each sender, and clears this in its own `disconnect` too.
            signal.sender_receivers_cache.clear()


def _module_of(value: Any) -> object:
    """Return the name of the module that a value comes from, or None if that is unknown.

    This avoids `isinstance` and ordinary attribute access, which would evaluate one of Django's lazy objects.
    """
    value = value() if issubclass(type(value), weakref.ref) else value
    if type(value) in (FunctionType, MethodType):
        return value.__module__
    return getattr_static(value, "__name__" if type(value) is ModuleType else "__module__", None)
