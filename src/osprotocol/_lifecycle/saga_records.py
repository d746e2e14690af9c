"""The records of `ctx.saga`, and their positions.

A block is a group with two branches. If it is at position ``3``, its body has ``3.1.1``, ``3.1.2`` and so on, and its
rollback ``3.2.1`` and so on. A retry that begins it again uses the branches 3 and 4, which gives it new idempotency
keys, requests and random values.
"""

from __future__ import annotations

from typing import Final, Literal, TypeAlias

SAGA: Final = "saga"
"""The kind of these records."""

STARTED: Final = "saga.started"
"""At the position of the block. ``branch`` is the number of its body."""
UNDO_REGISTERED: Final = "saga.undo-registered"
"""Where the code called `Saga.undo`, with the name and digest of the step. ``saga`` is the position of its block."""
COMPLETED: Final = "saga.completed"
"""The last position of a body that has ended normally."""
ROLLING_BACK: Final = "saga.rolling-back"
"""The first position of a rollback. It has the ``cause``, and the names of the ``undos`` in their order."""
ROLLED_BACK: Final = "saga.rolled-back"
"""The last position of a rollback. ``skipped`` has the names of the undos that a person has skipped, and
``skippedWait`` says whether one has let it continue beside work that had not ended."""

THREAD_ABANDONED: Final = "saga.thread-abandoned"
"""The ``thread`` of a ``step`` continues in a ``worker``. The name is the position of the step or of its child run."""
THREAD_ENDED: Final = "saga.thread-ended"
"""That ``thread`` has ended."""

Cause: TypeAlias = Literal["error", "stop", "cancel", "timeout", "cut-off"]
"""The block raised; its branch was stopped; the run was cancelled, has timed out, or is out of time for its cleanup."""
HALTING_CAUSES: Final = ("timeout", "cut-off")
"""After these, the code never leaves its block, and only the undos run."""

UNDO: Final = "undo"
"""The reason of the attention requests of a rollback."""

FIRST_BRANCH: Final = 1


def body_prefix(block: str, branch: int) -> str:
    """Return how the positions in the body of a block begin."""
    return f"{block}.{branch}."


def rollback_prefix(block: str, branch: int) -> str:
    """Return how the positions begin in the rollback of that body."""
    return f"{block}.{branch + 1}."
