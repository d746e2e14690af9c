"""`Catalog`: the workflows that an engine can start."""

from collections.abc import Callable, Collection
from dataclasses import dataclass
from typing import TYPE_CHECKING

from osprotocol.errors import UnknownWorkflowError

if TYPE_CHECKING:
    from osprotocol.protocol.events import WorkflowInfo


@dataclass(frozen=True, slots=True)
class Catalog:
    """Looks up workflows by name. Describing a workflow copies its schema, so descriptions are built on demand.

    Attributes:
        `names`: the names of the workflows, in no particular order.
        `_describe`: builds the description of the workflow with a given name.
    """

    names: Collection[str]
    _describe: Callable[[str], WorkflowInfo]

    def require(self, name: str) -> None:
        """Raise `UnknownWorkflowError` unless the catalog has a workflow with this name."""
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
        """Return a catalog of only the named workflows. None means no restriction."""
        if names is None:
            return self
        return Catalog({name for name in names if name in self.names}, self._describe)
