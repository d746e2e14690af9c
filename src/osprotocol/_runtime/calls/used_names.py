"""Guesses which steps and workflows a workflow's code can still call, and whether it uses `ctx.patched`.

Suppose the journal has the step ``charge`` where the code calls ``bill``. If the code does not mention ``charge``
anywhere, the step may have been renamed, and a person may accept the record for ``bill``. Otherwise the call of
``charge`` may still come, and needs that record.

A name that is wrongly found means that no ``accept`` is offered. A name that is missed, such as a computed one, may let
another call get the record. `_introspection/references.py` does the search; this module supplies the classes that it
cannot import.
"""

from collections.abc import Callable, Mapping
from typing import Any
from weakref import WeakKeyDictionary

from osprotocol._introspection.references import Classifier, referenced_names
from osprotocol._runtime.calls.scope import ModuleScope
from osprotocol._values.inspection.kinds import attributes_of, kind_of
from osprotocol.workflow import Workflow

_uses_patches_by_workflow: WeakKeyDictionary[Workflow[..., Any], bool] = WeakKeyDictionary()
"""The cached answers of `uses_patches`."""


def names_used(function: Callable[..., Any], scope: ModuleScope, skipped: str) -> set[str]:
    """Return the names that a function and its helpers use, except inside steps and the function named `skipped`.

    `Caller` (`describe.py`) skips the step that the code now calls, ``bill`` in the module's example. An empty
    `skipped` skips nothing. `scope` says which modules are libraries, whose code is not read.
    """
    return referenced_names(function, Classifier(Workflow, scope.is_library, _attributes_unless_data), skipped)


def uses_patches(workflow: Workflow[..., Any]) -> bool:
    """Return whether a workflow's code seems to call `ctx.patched`. Any use of the name ``patched`` counts.

    A retry or fork looks for the patches of earlier runs only if this is true.
    """
    if workflow not in _uses_patches_by_workflow:
        names = names_used(workflow.function, ModuleScope(workflow.function), skipped="")
        _uses_patches_by_workflow[workflow] = "patched" in names
    return _uses_patches_by_workflow[workflow]


def _attributes_unless_data(value: object) -> Mapping[str, Any] | None:
    """Return the attributes of an object, a record such as a model, or a callable, so that the search follows them.

    None marks plain data, such as a container or a date.
    """
    return attributes_of(value) if kind_of(value) in ("object", "record", "callable") else None
