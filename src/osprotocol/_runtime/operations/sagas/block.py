"""The in-memory state of an open `ctx.saga` block, and of the undos that its code has registered.

A *block* is one ``async with ctx.saga()`` statement. An *undo* is a compensating step, which runs in the block's
*rollback* if the code in the block (its *body*) does not complete. In each pass, `supervisor.py` builds this state
again.
"""

import contextvars
from dataclasses import dataclass, field
from typing import NamedTuple

from osprotocol._lifecycle.saga_records import body_prefix, rollback_prefix
from osprotocol._runtime.calls.describe import CallArguments
from osprotocol._runtime.core.branches import Branch, RollbackWait
from osprotocol._runtime.core.scopes import Scope
from osprotocol._runtime.core.waits import Wait
from osprotocol.workflow import StepDefinition


class Undo(NamedTuple):
    """A compensating step that the code has registered with `Saga.undo`.

    Attributes:
        order: a number that sorts the undos of a run in the order of their registrations in the journal.
        position: the position of the registration. The undo's idempotency key derives from it.
        definition: the step to execute.
        arguments: copies of the step's arguments, made at the registration.
        variables: a copy of the context variables, made at the registration.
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
class OpenBlock(Scope):
    """A saga block that has neither completed nor finished its rollback.

    Its scope is stopped when the rollback begins, and ends with it.

    Attributes:
        position: the position of the `ctx.saga` call.
        body_branch: the branch number in the positions of the body, such as the 1 in ``3.1.2``. The rollback has the
            next number. A retry that starts the block again uses higher numbers, and so gets new idempotency keys.
        outer: the block that directly contains this block; None if it is not nested.
        inner_positions: the positions of the open blocks directly inside this block.
        undos: the registered undos, including those of inner blocks that have completed.
        join_wait: the wait of the branch that is leaving the block; None until it waits for the rollback.
    """

    position: str
    body_branch: int
    outer: OpenBlock | None
    inner_positions: set[str] = field(default_factory=set)
    undos: list[Undo] = field(default_factory=list)
    join_wait: Wait | None = None

    @property
    def is_code_halted(self) -> bool:
        """Whether the block rolls back without its code, which never continues."""
        return self.stopped_by is not None and self.stopped_by.reason.halts

    def next_wait(self, branch: Branch) -> Wait | None:
        """Return a wait for the end of the rollback. Halted code waits for ever."""
        if self.has_ended and not self.is_code_halted:
            return None
        self.join_wait = RollbackWait()
        return self.join_wait

    @property
    def body_prefix(self) -> str:
        """The prefix of the positions in the body, such as ``3.1.`` for a block at position 3."""
        return body_prefix(self.position, self.body_branch)

    @property
    def rollback_prefix(self) -> str:
        """The prefix of the positions in the rollback, such as ``3.2.`` for a block at position 3."""
        return rollback_prefix(self.position, self.body_branch)

    @property
    def rollback_start(self) -> str:
        """The position of the record with which the rollback begins, such as ``3.2.1`` for a block at position 3."""
        return f"{self.rollback_prefix}1"

    def undos_newest_first(self) -> list[Undo]:
        """Return the block's undos in the order in which a rollback runs them."""
        return sorted(self.undos, key=lambda undo: undo.order, reverse=True)
