"""`WorkflowCache`: caches a value that is derived from all workflows of this process.

A worker needs such values, for example the names of the workflows that it serves, for every commit or claim. Computing
them each time would make each run slower the more workflows there are. They cannot be computed just once either,
because an import can define more workflows at any time.
"""

from collections.abc import Callable, Mapping
from typing import Any

from osprotocol.workflow import Workflow, known_workflows

Workflows = Mapping[str, Workflow[..., Any]]


class WorkflowCache[T]:
    """Caches the result of `derive` until the workflows of this process change. Any thread may use it."""

    def __init__(self, derive: Callable[[Workflows], T]) -> None:
        self._derive = derive
        # The workflows, settings and result of the last call, in one tuple so that threads see them change together.
        self._last: tuple[Workflows, tuple[object, ...], T] | None = None

    def get(self, *settings: object) -> T:
        """Return the result of `derive`, which the caller must not modify.

        `settings` are any other values that the result depends on. They are not passed to `derive`, but a change in
        them invalidates the cache.
        """
        if self._last is not None:
            last_workflows, last_settings, result = self._last
            if last_workflows == known_workflows() and last_settings == settings:
                return result
        workflows = known_workflows().copy()  # another thread may be importing more
        result = self._derive(workflows)
        self._last = workflows, settings, result
        return result
