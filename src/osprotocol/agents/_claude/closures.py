"""The variables of a workflow that its callbacks close over, for frameworks that pass tools no `context` or `deps`."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from typing import Any, TypeVar

from osprotocol._lifecycle.formats import STABLE_REPLAY
from osprotocol.agents._hosted import this_run

T = TypeVar("T")
_HOLDERS = ("claude_agent_sdk", "mcp")
"""Libraries whose objects hold the callbacks of users."""


class ClosedOver:
    """The data of this run that the functions in some objects can change. What exists outside the run is left out.

    Attributes:
        shared: for `as_step`; None if there is no such data.
    """

    def __init__(self, *holders: object) -> None:
        self._run = this_run()
        self._found = self._run.find_variables(holders, _HOLDERS)
        self._values: dict[str, Any] = {}
        self.read()
        self.shared = self._found.objects | ({"nonlocal": self._values} if self._values else {}) or None

    def has_found(self, callback: object) -> bool:
        """Whether the search has come to a function."""
        return id(callback) in self._found.seen

    async def watch(self, body: Callable[[], Awaitable[T]]) -> T:
        """Run the body of a step, so that `shared` shows also the variables that it gives another value."""
        if (
            self.shared and self._found.has_installed_callback
        ):  # release 0.2.0 ignored the callbacks of installed packages
            self._run.require_format(STABLE_REPLAY)
        try:
            return await body()
        finally:
            self.read()

    @contextmanager
    def restored(self) -> Iterator[None]:
        """Around a step: a variable gets the value that its replay has put into `shared`."""
        self.read()
        before = dict(self._values)
        try:
            yield
        finally:
            for name, cell in self._found.cells.items():
                if self._values[name] is not before[name] and cell.cell_contents is not self._values[name]:
                    cell.cell_contents = self._values[name]

    def read(self) -> None:
        """Put the current values of the variables into `shared`."""
        self._values.update({name: cell.cell_contents for name, cell in self._found.cells.items()})
