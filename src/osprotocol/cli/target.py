"""From ``module:workflow`` or ``file.py:workflow`` on the command line to the workflow."""

from __future__ import annotations

import ast
import difflib
import importlib
import importlib.util
import os
import sys
import traceback
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from types import ModuleType
from typing import Any

from osprotocol._foundation.urls import may_have_password
from osprotocol.cli import django_project
from osprotocol.cli.entry_modules import import_and_record, imported_workflows
from osprotocol.cli.exits import CommandError, ExitCode
from osprotocol.errors import BlockingCallError, OSProtocolError
from osprotocol.workflow import Workflow, known_workflows

_CODE = "target"
_UNGUARDED = "it runs a program when it is imported; put that below 'if __name__ == \"__main__\":'"


def load_workflow(target: str) -> Workflow[..., Any]:
    """The one workflow that a target names.

    Raises:
        CommandError: the module cannot be imported, or does not have it, or has several and none was named.
    """
    if _is_name(target):
        return known_workflows()[target]
    place, name = _split(target)
    module = _load(place)
    if name is not None:
        found = getattr(module, name, None)
        if not isinstance(found, Workflow):
            found = known_workflows().get(name)
        if found is None:
            raise CommandError(
                f"{place} has no workflow {name!r}; it has {_names(_workflows_of(module))}", _CODE, ExitCode.NOT_FOUND
            )
        return found
    own = _workflows_of(module)
    if len(own) != 1:
        raise CommandError(f"{place} has {_names(own)}; choose one with {place}:WORKFLOW", _CODE)
    return own[0]


def load_workflows(targets: Sequence[str]) -> list[Workflow[..., Any]]:
    """The workflows of several targets; a target without a name means all of its module.

    Raises:
        CommandError: a target has none.
    """
    found: dict[str, Workflow[..., Any]] = {}
    for target in targets:
        place, name = _split(target)
        own = [load_workflow(target)] if name is not None or _is_name(target) else _workflows_of(_load(place))
        if not own:
            advice = "decorate one with @workflow or @task, or import a module that has one"
            raise CommandError(f"{place} has no workflow; {advice}", _CODE, ExitCode.NOT_FOUND)
        found.update((one.name, one) for one in own)
    return [found[name] for name in sorted(found)]


def load_selection(targets: Sequence[str]) -> frozenset[str] | None:
    """Import the targets of a worker, and return the workflows that it selects; None means all that it has.

    A target with a name selects that workflow. One without a name selects all that its module defines or imports.

    Raises:
        CommandError: a target has no workflow.
    """
    if django_project.has_app() and django_project.APP not in targets:  # every app's workflows are imported already
        return frozenset(one.name for one in load_workflows(targets))
    modules = [target for target in targets if _split(target)[1] is None]
    load_workflows(modules)
    if len(modules) == len(targets):
        return None
    of_modules = frozenset(known_workflows() if modules else ())
    return of_modules | {one.name for one in load_workflows([one for one in targets if one not in modules])}


def named_workflows(targets: Sequence[str]) -> list[Workflow[..., Any]]:
    """The workflows that targets name, without those that only their modules bring along."""
    return [load_workflow(target) for target in targets if _split(target)[1] is not None or _is_name(target)]


def _is_name(target: str) -> bool:
    """Whether a target is only the name of a workflow, which is enough in a Django project."""
    return target in known_workflows() and django_project.has_app() and not _has_workflows(sys.modules.get(target))


def _has_workflows(module: ModuleType | None) -> bool:
    return module is not None and bool(_own(module))


def target_files(targets: Sequence[str]) -> list[Path]:
    """Return the files that targets name, without importing them."""
    return [Path(place) for place, _ in map(_split, targets) if place.endswith(".py")]


def _split(target: str) -> tuple[str, str | None]:
    if "://" in target or (may_have_password(target) and not os.path.isfile(target.rpartition(":")[0])):
        raise CommandError(
            "a URL is not a target; pass it with --db, and use module:workflow or file.py:workflow", _CODE
        )
    place, sign, name = target.rpartition(":")
    is_colon_of_drive = os.path.splitdrive(target)[0] == f"{place}:" and name.endswith(".py")
    if not sign or is_colon_of_drive:
        place, sign, name = target, "", ""
    if not place or (sign and not name):
        raise CommandError(f"{target!r} is not a target; use module:workflow or file.py:workflow", _CODE)
    return place, name or None


def _workflows_of(module: ModuleType) -> list[Workflow[..., Any]]:
    """Return the workflows that a target without a name stands for: those in its module, else in its imports."""
    return _own(module) or imported_workflows(module)


def _own(module: ModuleType) -> list[Workflow[..., Any]]:
    """The workflows in a module: its own, else those that it imported."""
    if module.__name__ == django_project.APP:
        return list(known_workflows().values())
    there = {one.name: one for one in vars(module).values() if isinstance(one, Workflow)}
    if django_project.has_app():  # the workflows of Django's own tasks are not members of their module
        there |= {name: one for name, one in known_workflows().items() if one.function.__module__ == module.__name__}
    own = [one for one in there.values() if one.function.__module__ == module.__name__]
    return own or list(there.values())


def _names(workflows: Sequence[Workflow[..., Any]]) -> str:
    return "the workflows " + ", ".join(one.name for one in workflows) if workflows else "no workflow"


def _load(place: str) -> ModuleType:
    with importing(place):
        return import_and_record(lambda: _import_file(Path(place)) if place.endswith(".py") else _import_module(place))


@contextmanager
def importing(place: str) -> Iterator[None]:
    """Turn what the import of a user's module raises into an error of the command."""
    try:
        yield
    except BlockingCallError as error:
        if error.what != "osprotocol.run()":
            raise
        raise CommandError(f"cannot import {place}: {_UNGUARDED}", _CODE) from None
    except (OSProtocolError, CommandError):
        raise
    except ModuleNotFoundError as error:
        if error.name is not None and place.startswith(error.name):
            raise CommandError(_missing(place), _CODE, ExitCode.NOT_FOUND) from None
        raise _broken(place, error) from None
    except KeyboardInterrupt:
        raise
    except BaseException as error:  # noqa: BLE001 - the user's module may raise anything, SystemExit too
        raise _broken(place, error) from None


def _missing(place: str) -> str:
    if not django_project.has_app():
        return f"module {place!r} does not exist"
    names = list(known_workflows())
    close = [name for name in names if name.endswith(f".{place}")] or difflib.get_close_matches(place, names, 1)
    advice = f"did you mean {close[0]}?" if close else "'manage.py osp workflows' lists the workflows"
    return f"there is no workflow or module {place!r}; {advice}"


def _broken(place: str, error: BaseException) -> CommandError:
    frames = traceback.extract_tb(error.__traceback__)
    last = frames[-1] if frames else None
    where = f" at {last.filename}:{last.lineno}" if last is not None and "importlib" not in last.filename else ""
    if isinstance(error, SyntaxError):
        where = f" at {error.filename}:{error.lineno}"
    text = error.msg if isinstance(error, SyntaxError) else str(error)
    if isinstance(error, RuntimeError) and "asyncio.run()" in text:
        text = _UNGUARDED
    elif isinstance(error, SystemExit) and error.code == ExitCode.USAGE:  # argparse has read the options of `osp`
        text, where = f"{text}; {_UNGUARDED}", ""
    if type(error).__name__ == "AppRegistryNotReady" or "settings are not configured" in text:
        return CommandError(f"cannot import {place}: Django is not set up; {django_project.ADVICE}", _CODE)
    return CommandError(f"cannot import {place}: {type(error).__name__}: {text}{where}", _CODE)


def _import_module(name: str) -> ModuleType:
    here = str(Path.cwd())
    if here not in sys.path:
        sys.path.insert(0, here)
    return importlib.import_module(name)


def _relative_levels(path: Path) -> int:
    """How many packages up the relative imports of a file reach; 0 if it can be imported without a package."""
    body = ast.parse(path.read_bytes(), str(path)).body
    return max((node.level for node in body if isinstance(node, ast.ImportFrom)), default=0)


def _import_from_package(path: Path, root: Path) -> ModuleType:
    """Import a file under its name in the package below `root`, as the rest of that package does."""
    if str(root) not in sys.path:
        sys.path.insert(0, str(root))
    parts = path.relative_to(root).with_suffix("").parts
    name = ".".join(parts).removesuffix(".__init__")
    spec = None if any("." in part for part in parts) else importlib.util.find_spec(parts[0])
    places = [Path(place).resolve() for place in (spec and spec.submodule_search_locations) or ()]
    if root / parts[0] not in places:
        problem = f"{path} has relative imports, but {name} is not its module name; rename the folder {parts[0]}"
        raise CommandError(problem, _CODE)
    return importlib.import_module(name)


def _import_file(path: Path) -> ModuleType:
    if not path.is_file():
        raise CommandError(f"file {path} does not exist", _CODE, ExitCode.NOT_FOUND)
    path = path.resolve()
    if django_project.has_app():  # a second import would define the workflows of an app's module twice
        for loaded_module in list(sys.modules.values()):
            if getattr(loaded_module, "__dict__", {}).get("__file__") == str(path):
                return loaded_module
    root = next((folder for folder in path.parents if not (folder / "__init__.py").is_file()), path.parent)
    if levels := _relative_levels(path):
        return _import_from_package(path, min(root, path.parents[min(levels, len(path.parents) - 1)]))
    if str(root) not in sys.path and root != path.parent:
        sys.path.append(str(root))  # so that the file can import its own package by name
    name = path.stem
    loaded = sys.modules.get(name)
    if loaded is not None:
        if getattr(loaded, "__file__", None) == str(path):
            return loaded
        name = f"osp_target_{name}"
    folder = str(path.parent)
    if folder not in sys.path:
        sys.path.insert(0, folder)  # so that the file can import its neighbours, as when Python runs it
    spec = importlib.util.spec_from_file_location(name, path)
    assert spec is not None, "a .py file always has a spec"
    assert spec.loader is not None, "a .py file always has a loader"
    module = importlib.util.module_from_spec(spec)
    sys.modules[name] = module
    try:
        spec.loader.exec_module(module)
    except BaseException:
        del sys.modules[name]
        raise
    return module
