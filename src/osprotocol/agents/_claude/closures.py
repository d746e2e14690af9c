"""Finds the workflow's variables that the user's callbacks can change, so that a replay can restore them.

The Claude Agent SDK passes no `context` or `deps` object to tools and hooks, so users keep state in closures. A
replayed step does not call those callbacks, and their changes would be lost. `run_claude` therefore passes
`ClosureVariables.shared` to `as_step`, which records changes to these objects and repeats them on replay. It runs the
step's body through `watch`, and the whole step inside `restored`.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from typing import Any, TypeVar

from osprotocol._lifecycle.formats import STABLE_REPLAY
from osprotocol.agents._hosted import this_run

T = TypeVar("T")
_CALLBACK_LIBRARIES = ("claude_agent_sdk", "mcp")
"""The packages whose objects are searched for the user's callbacks."""


class ClosureVariables:
    """The variables of this run that the callbacks in `holders` can change. Data from outside the run is left out.

    `as_step` sees only changes in place, and not an assignment to a ``nonlocal`` variable. The values of such variables
    are therefore mirrored in a dict, which is shared under the name ``nonlocal``.

    Attributes:
        shared: the objects by name, for the argument of `as_step`; None if there are none.
        _nonlocal_values: the dict that mirrors the ``nonlocal`` variables.
    """

    def __init__(self, *holders: object) -> None:
        self._run = this_run()
        self._variables = self._run.find_variables(holders, _CALLBACK_LIBRARIES)
        self._nonlocal_values: dict[str, Any] = {}
        self.refresh()
        self.shared = (
            self._variables.objects | ({"nonlocal": self._nonlocal_values} if self._nonlocal_values else {}) or None
        )

    def has_found(self, callback: object) -> bool:
        """Return whether the search has reached a callback."""
        return id(callback) in self._variables.seen

    async def watch(self, body: Callable[[], Awaitable[T]]) -> T:
        """Run the body of a step, and then copy the ``nonlocal`` variables into `shared`, to be recorded."""
        # Old releases only: 0.2.0 ignored the callbacks of installed packages, so keep its workers from the run.
        if self.shared and self._variables.has_installed_callback:
            self._run.require_format(STABLE_REPLAY)
        try:
            return await body()
        finally:
            self.refresh()

    @contextmanager
    def restored(self) -> Iterator[None]:
        """At the end of the block, assign the values that a replay has put into `shared` to the real variables."""
        self.refresh()
        before = dict(self._nonlocal_values)
        try:
            yield
        finally:
            for name, cell in self._variables.cells.items():
                if (
                    self._nonlocal_values[name] is not before[name]
                    and cell.cell_contents is not self._nonlocal_values[name]
                ):
                    cell.cell_contents = self._nonlocal_values[name]

    def refresh(self) -> None:
        """Copy the current values of the ``nonlocal`` variables into `shared`."""
        self._nonlocal_values.update({name: cell.cell_contents for name, cell in self._variables.cells.items()})
