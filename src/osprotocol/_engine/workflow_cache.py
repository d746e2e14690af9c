"""`WorkflowCache`: what a worker derives from all of its workflows, so that no run pays for their number."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, Generic, TypeVar

from osprotocol.workflow import Workflow, known_workflows

T = TypeVar("T")
Workflows = Mapping[str, Workflow[..., Any]]


class WorkflowCache(Generic[T]):
    """Keeps the result of a function of the process's workflows until one is defined. For any thread."""

    def __init__(self, derive: Callable[[Workflows], T]) -> None:
        self._derive = derive
        self._last: tuple[Workflows, tuple[object, ...], T] | None = None

    def get(self, *settings: object) -> T:
        """Return the result, which must not be changed. `settings` are what else the function depends on."""
        if self._last is not None:
            last_workflows, last_settings, result = self._last
            if last_workflows == known_workflows() and last_settings == settings:
                return result
        workflows = known_workflows().copy()  # another thread may be importing more
        result = self._derive(workflows)
        self._last = workflows, settings, result
        return result
