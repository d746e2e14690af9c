"""Imports the user's code and finds the workflows that the command line names.

A *target* is ``module:workflow`` or ``file.py:workflow``. The part before the colon is its *location*. A location alone
stands for the workflows of that module, and in a Django project a workflow's name alone is a target too.

`load_workflow` serves commands that need exactly one workflow, and `load_selection` serves workers. Importing a module
registers its workflows in `known_workflows`, which is global to the process. `django_project.has_app()` is true in a
Django project that has installed our app, which has then already imported the project's workflows.
"""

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
from typing import Any, NamedTuple

from osprotocol._foundation.urls import may_have_password
from osprotocol.cli import django_project
from osprotocol.cli.entry_modules import import_and_record, imported_workflows
from osprotocol.cli.exits import CommandError, ExitCode
from osprotocol.errors import BlockingCallError, OSProtocolError
from osprotocol.workflow import Workflow, known_workflows

_ERROR_CODE = "target"
"""The code of this module's errors in ``--json`` output."""
_MAIN_GUARD_ADVICE = "it runs a program when it is imported; put that below 'if __name__ == \"__main__\":'"
"""The advice for a script that has no ``__main__`` guard."""


class _TargetParts(NamedTuple):
    """A target's module or file, and the workflow name after its colon; None if the target has no name."""

    location: str
    name: str | None


def load_workflow(target: str) -> Workflow[..., Any]:
    """Import a target, and return the one workflow that it names.

    The part after the colon may be a variable of the module or the registered name of a workflow.

    Raises:
        CommandError: the module cannot be imported, lacks the workflow, or has several and the target names none.
    """
    if _is_bare_workflow_name(target):
        return known_workflows()[target]
    location, name = _split_target(target)
    module = _load(location)
    if name is not None:
        workflow = getattr(module, name, None)
        if not isinstance(workflow, Workflow):
            workflow = known_workflows().get(name)
        if workflow is None:
            raise CommandError(
                f"{location} has no workflow {name!r}; it has {_workflow_names_text(_workflows_of(module))}",
                _ERROR_CODE,
                ExitCode.NOT_FOUND,
            )
        return workflow
    workflows = _workflows_of(module)
    if len(workflows) != 1:
        raise CommandError(
            f"{location} has {_workflow_names_text(workflows)}; choose one with {location}:WORKFLOW", _ERROR_CODE
        )
    return workflows[0]


def load_workflows(targets: Sequence[str]) -> list[Workflow[..., Any]]:
    """Import several targets, and return their workflows sorted by name. A location alone means all its workflows.

    Raises:
        CommandError: a target has no workflow.
    """
    workflow_by_name: dict[str, Workflow[..., Any]] = {}
    for target in targets:
        location, name = _split_target(target)
        workflows = (
            [load_workflow(target)]
            if name is not None or _is_bare_workflow_name(target)
            else _workflows_of(_load(location))
        )
        if not workflows:
            advice = "decorate one with @workflow or @task, or import a module that has one"
            raise CommandError(f"{location} has no workflow; {advice}", _ERROR_CODE, ExitCode.NOT_FOUND)
        workflow_by_name.update((workflow.name, workflow) for workflow in workflows)
    return [workflow_by_name[name] for name in sorted(workflow_by_name)]


def load_selection(targets: Sequence[str]) -> frozenset[str] | None:
    """Import a worker's targets, and return the names of the workflows to serve; None means all registered workflows.

        targets             result
        a.py b.py           None
        a.py:x              x
        a.py b.py:y         y, and all that is registered once a.py is imported

    In a Django project, only the workflows that `load_workflows` finds for the targets are served, unless our Django
    app is among the targets.

    Raises:
        CommandError: a target has no workflow.
    """
    # Django has already imported the workflows of every app, so "all registered workflows" would be too many.
    if django_project.has_app() and django_project.APP_NAME not in targets:
        return frozenset(workflow.name for workflow in load_workflows(targets))
    module_targets = [target for target in targets if _split_target(target).name is None]
    load_workflows(module_targets)
    if len(module_targets) == len(targets):
        return None
    # Read the registry before importing the named targets, whose modules may register other workflows too.
    names_from_modules = frozenset(known_workflows() if module_targets else ())
    named_targets = [target for target in targets if target not in module_targets]
    return names_from_modules | {workflow.name for workflow in load_workflows(named_targets)}


def named_workflows(targets: Sequence[str]) -> list[Workflow[..., Any]]:
    """Return the workflows that the targets name explicitly, skipping targets that are only a location."""
    return [
        load_workflow(target)
        for target in targets
        if _split_target(target).name is not None or _is_bare_workflow_name(target)
    ]


def _is_bare_workflow_name(target: str) -> bool:
    """Return whether a target is a bare workflow name, which is allowed in a Django project.

    If an imported module with workflows has the same name, the target means that module.
    """
    return target in known_workflows() and django_project.has_app() and not _has_workflows(sys.modules.get(target))


def _has_workflows(module: ModuleType | None) -> bool:
    return module is not None and bool(_workflows_in_module(module))


def target_files(targets: Sequence[str]) -> list[Path]:
    """Return the files that targets name, without importing them."""
    return [Path(location) for location, _ in map(_split_target, targets) if location.endswith(".py")]


def _split_target(target: str) -> _TargetParts:
    """Split a target at its last colon.

    Raises:
        CommandError: the target looks like a URL, or its location or name is empty.
    """
    location, colon, name = target.rpartition(":")
    # Reject a database URL first and without quoting it, because the other errors would print its password. The path
    # of an existing file is accepted, even if it looks as if it had a password.
    is_url = "://" in target or (may_have_password(target) and not os.path.isfile(location))
    if is_url:
        raise CommandError(
            "a URL is not a target; pass it with --db, and use module:workflow or file.py:workflow", _ERROR_CODE
        )
    # On Windows, the colon in ``C:\flow.py`` does not introduce a workflow's name.
    drive, _ = os.path.splitdrive(target)
    is_colon_of_drive = drive == f"{location}:" and name.endswith(".py")
    if target and (not colon or is_colon_of_drive):
        return _TargetParts(location=target, name=None)
    if not location or not name:
        raise CommandError(f"{target!r} is not a target; use module:workflow or file.py:workflow", _ERROR_CODE)
    return _TargetParts(location, name)


def _workflows_of(module: ModuleType) -> list[Workflow[..., Any]]:
    """Return the workflows that a location alone means: those in the module, or else those of its imports."""
    return _workflows_in_module(module) or imported_workflows(module)


def _workflows_in_module(module: ModuleType) -> list[Workflow[..., Any]]:
    """Return the workflows that a module defines, or if there are none, those that it has imported by name.

    The module of our Django app stands for all workflows of the project.
    """
    if module.__name__ == django_project.APP_NAME:
        return list(known_workflows().values())
    workflow_by_name = {member.name: member for member in vars(module).values() if isinstance(member, Workflow)}
    if django_project.has_app():  # The workflows that wrap Django tasks are not attributes of their module.
        workflow_by_name |= {
            name: workflow
            for name, workflow in known_workflows().items()
            if workflow.function.__module__ == module.__name__
        }
    defined = [workflow for workflow in workflow_by_name.values() if workflow.function.__module__ == module.__name__]
    return defined or list(workflow_by_name.values())


def _workflow_names_text(workflows: Sequence[Workflow[..., Any]]) -> str:
    return "the workflows " + ", ".join(workflow.name for workflow in workflows) if workflows else "no workflow"


def _load(location: str) -> ModuleType:
    """Import a module or file, and record which workflows the import registers (see `entry_modules.py`)."""
    with importing(location):
        return import_and_record(
            lambda: _import_file(Path(location)) if location.endswith(".py") else _import_module(location)
        )


@contextmanager
def importing(location: str) -> Iterator[None]:
    """Translate exceptions from importing the user's module at `location` into a `CommandError` with advice."""
    try:
        yield
    except BlockingCallError as error:
        # A script without a ``__main__`` guard calls `osprotocol.run` on import, which fails on the command's event
        # loop.
        if error.what != "osprotocol.run()":
            raise
        raise CommandError(f"cannot import {location}: {_MAIN_GUARD_ADVICE}", _ERROR_CODE) from None
    except OSProtocolError, CommandError:
        raise
    except ModuleNotFoundError as error:
        # Distinguish a target that does not exist from a target that imports a missing module.
        if error.name is not None and location.startswith(error.name):
            raise CommandError(_missing_module_message(location), _ERROR_CODE, ExitCode.NOT_FOUND) from None
        raise _import_error(location, error) from None
    except KeyboardInterrupt:
        raise
    except BaseException as error:  # noqa: BLE001 - the user's module may raise anything, SystemExit too
        raise _import_error(location, error) from None


def _missing_module_message(location: str) -> str:
    """Return the message for a module that does not exist. In a Django project, suggest a similar workflow name."""
    if not django_project.has_app():
        return f"module {location!r} does not exist"
    names = list(known_workflows())
    similar_names = [name for name in names if name.endswith(f".{location}")]
    if not similar_names:
        similar_names = difflib.get_close_matches(location, names, n=1)
    advice = f"did you mean {similar_names[0]}?" if similar_names else "'manage.py osp workflows' lists the workflows"
    return f"there is no workflow or module {location!r}; {advice}"


def _import_error(location: str, error: BaseException) -> CommandError:
    """Return the error for a module whose import raised, with the failing line and advice for common causes."""
    text = error.msg if isinstance(error, SyntaxError) else str(error)
    line_suffix = _failing_line_suffix(error)
    if isinstance(error, RuntimeError) and "asyncio.run()" in text:
        text = _MAIN_GUARD_ADVICE
    elif isinstance(error, SystemExit) and error.code == ExitCode.USAGE:
        # Exit code 2 suggests that the script's argparse ran on import and rejected the options of `osp`.
        text, line_suffix = f"{text}; {_MAIN_GUARD_ADVICE}", ""
    # Compare by name and text, because Django may not be installed.
    if type(error).__name__ == "AppRegistryNotReady" or "settings are not configured" in text:
        return CommandError(
            f"cannot import {location}: Django is not set up; {django_project.SETUP_ADVICE}", _ERROR_CODE
        )
    return CommandError(f"cannot import {location}: {type(error).__name__}: {text}{line_suffix}", _ERROR_CODE)


def _failing_line_suffix(error: BaseException) -> str:
    """Return " at FILE:LINE" for the place where an import failed; "" if that is inside `importlib`."""
    if isinstance(error, SyntaxError):
        return f" at {error.filename}:{error.lineno}"
    frames = traceback.extract_tb(error.__traceback__)
    if not frames or "importlib" in frames[-1].filename:
        return ""
    return f" at {frames[-1].filename}:{frames[-1].lineno}"


def _import_module(name: str) -> ModuleType:
    """Import a module by name, with the working directory on the path, as ``python -m`` does."""
    working_directory = str(Path.cwd())
    if working_directory not in sys.path:
        sys.path.insert(0, working_directory)
    return importlib.import_module(name)


def _relative_levels(path: Path) -> int:
    """Return the most leading dots in a file's top-level relative imports; 0 if it has no such imports."""
    body = ast.parse(path.read_bytes(), str(path)).body
    return max((node.level for node in body if isinstance(node, ast.ImportFrom)), default=0)


def _import_from_package(path: Path, root: Path) -> ModuleType:
    """Import a file under its dotted name relative to `root`, so that its relative imports work."""
    if str(root) not in sys.path:
        sys.path.insert(0, str(root))
    segments = path.relative_to(root).with_suffix("").parts
    name = ".".join(segments).removesuffix(".__init__")
    # Find the folders that Python would import for the top package's name.
    spec = None if any("." in segment for segment in segments) else importlib.util.find_spec(segments[0])
    package_folders = [Path(folder).resolve() for folder in (spec and spec.submodule_search_locations) or ()]
    # The top folder's name may contain a dot, or may resolve to another installed package.
    if root / segments[0] not in package_folders:
        problem = f"{path} has relative imports, but {name} is not its module name; rename the folder {segments[0]}"
        raise CommandError(problem, _ERROR_CODE)
    return importlib.import_module(name)


def _import_file(path: Path) -> ModuleType:
    """Import a Python file, or return its module if it is already imported.

    A file with relative imports is imported as part of its package. Any other file becomes a top-level module named
    after the file.
    """
    if not path.is_file():
        raise CommandError(f"file {path} does not exist", _ERROR_CODE, ExitCode.NOT_FOUND)
    path = path.resolve()
    if django_project.has_app():  # a second import would define the workflows of an app's module twice
        for loaded_module in list(sys.modules.values()):
            if getattr(loaded_module, "__dict__", {}).get("__file__") == str(path):
                return loaded_module
    # `root` is the folder that contains the file's outermost package, or the file's own folder if it is in no package.
    root = next((folder for folder in path.parents if not (folder / "__init__.py").is_file()), path.parent)
    if levels := _relative_levels(path):
        # The relative imports may reach above `root`, into packages without ``__init__.py``. One dot needs the folder
        # above the file's own, which is ``parents[1]``.
        root_of_imports = path.parents[min(levels, len(path.parents) - 1)]
        outer_root = min(root, root_of_imports)  # a folder sorts before the folders inside it
        return _import_from_package(path, outer_root)
    if str(root) not in sys.path and root != path.parent:
        sys.path.append(str(root))  # so that the file can import its own package by name
    return _import_as_top_level(path)


def _import_as_top_level(path: Path) -> ModuleType:
    """Import a file as a top-level module named after the file, unless that has already happened."""
    name = path.stem
    loaded = sys.modules.get(name)
    if loaded is not None:
        if getattr(loaded, "__file__", None) == str(path):
            return loaded
        # Another module already has this name, as with a file called ``json.py``, and must not be replaced.
        name = f"osp_target_{name}"
    folder = str(path.parent)
    if folder not in sys.path:
        sys.path.insert(0, folder)  # so that the file can import its siblings, as when Python runs it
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
