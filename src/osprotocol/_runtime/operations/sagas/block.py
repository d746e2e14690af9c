"""An open block of `ctx.saga`, and the undos that it owes."""

from __future__ import annotations

import contextvars
from dataclasses import dataclass, field
from typing import NamedTuple

from osprotocol._lifecycle.saga_records import body_prefix, rollback_prefix
from osprotocol._runtime.calls.describe import CallArguments
from osprotocol.workflow import StepDefinition


class Undo(NamedTuple):
    """A registered undo.

    Attributes:
        order: sorts the undos of a run as the journal has them.
        position: of its registration, from which its idempotency key derives.
        arguments, variables: copies from that moment.
    """

    order: int
    position: str
    definition: StepDefinition
    arguments: CallArguments
    variables: contextvars.Context

    @property
    def name(self) -> str:
        return self.definition.options.name


@dataclass(eq=False)
class Block:
    """A block that has neither completed nor finished its rollback.

    Attributes:
        branch: the number of its body in the positions.
        outer, inner: the block directly around it, and the open ones directly in it.
    """

    position: str
    branch: int
    outer: Block | None
    inner: set[str] = field(default_factory=set)
    undos: list[Undo] = field(default_factory=list)

    @property
    def body(self) -> str:
        """How the positions in its body begin."""
        return body_prefix(self.position, self.branch)

    @property
    def rollback(self) -> str:
        """How the positions in its rollback begin."""
        return rollback_prefix(self.position, self.branch)

    def newest_first(self) -> list[Undo]:
        """Return its undos in the order in which they run."""
        return sorted(self.undos, key=lambda undo: undo.order, reverse=True)
