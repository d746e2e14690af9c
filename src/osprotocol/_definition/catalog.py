"""`Catalog`: the workflows that an engine can start."""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import dataclass
from typing import TYPE_CHECKING

from osprotocol.errors import UnknownWorkflowError

if TYPE_CHECKING:
    from osprotocol.protocol.events import WorkflowInfo


@dataclass(frozen=True, slots=True)
class Catalog:
    """Looks workflows up by name. A description copies a schema, so it is made only on request.

    Attributes:
        names: in no particular order.
    """

    names: Collection[str]
    _describe: Callable[[str], WorkflowInfo]

    def require(self, name: str) -> None:
        """Raise `UnknownWorkflowError` unless it has that workflow."""
        if name not in self.names:
            raise UnknownWorkflowError(name, tuple(sorted(self.names)))

    def describe(self, name: str) -> WorkflowInfo:
        """Describe one workflow, or raise `UnknownWorkflowError`."""
        self.require(name)
        return self._describe(name)

    def describe_all(self) -> list[WorkflowInfo]:
        """Describe every workflow, sorted by name."""
        return [self._describe(name) for name in sorted(self.names)]

    def limited_to(self, names: Collection[str] | None) -> Catalog:
        """Return the catalog of some of its workflows; with None, of all."""
        if names is None:
            return self
        return Catalog({name for name in names if name in self.names}, self._describe)
