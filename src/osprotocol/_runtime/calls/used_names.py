"""Finds the names that a workflow's code uses. `_introspection/references.py` has the search and its limits."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any
from weakref import WeakKeyDictionary

from osprotocol._introspection.references import Classifier, referenced_names
from osprotocol._runtime.calls.scope import Scope
from osprotocol._values.inspection.kinds import attributes_of, kind_of
from osprotocol.workflow import Workflow

_uses_patches: WeakKeyDictionary[Workflow[..., Any], bool] = WeakKeyDictionary()


def names_used(function: Callable[..., Any], scope: Scope, skipped: str) -> set[str]:
    """Return the names that a function and its helpers use, except inside steps and the function named `skipped`."""
    return referenced_names(function, Classifier(Workflow, scope.is_library, _attributes_unless_data), skipped)


def uses_patches(workflow: Workflow[..., Any]) -> bool:
    """Return whether a workflow's code refers to `ctx.patched`."""
    if workflow not in _uses_patches:
        _uses_patches[workflow] = "patched" in names_used(workflow.function, Scope(workflow.function), "")
    return _uses_patches[workflow]


def _attributes_unless_data(value: object) -> Mapping[str, Any] | None:
    return attributes_of(value) if kind_of(value) in ("object", "record", "callable") else None
