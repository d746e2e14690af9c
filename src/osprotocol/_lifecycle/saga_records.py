"""The event types and positions with which `ctx.saga` is recorded in the journal.

A saga is a block whose code registers *undos*, steps that are run in reverse order (the *rollback*) if the block does
not complete. A block is a group with two branches. If it is at position ``3``, its body has ``3.1.1``, ``3.1.2`` and so
on, and its rollback ``3.2.1`` and so on. A retry that begins the block again uses the branches 3 and 4, and so gets new
idempotency keys, requests and random values.

`_runtime/operations/sagas/` executes the blocks. Below, a name such as ``branch`` is a field of the event's data.
"""

from typing import Final, Literal, TypeAlias

SAGA: Final = "saga"
"""The kind of operation that these events record."""

STARTED: Final = "saga.started"
"""Recorded at the position of the block. The field ``branch`` is the branch number of its body."""
UNDO_REGISTERED: Final = "saga.undo-registered"
"""Recorded where the code called `Saga.undo`, with the step's name and digest. ``saga`` is the position of the
block."""
COMPLETED: Final = "saga.completed"
"""Recorded at the last position of a body that has ended normally."""
ROLLING_BACK: Final = "saga.rolling-back"
"""Recorded at the first position of a rollback, with its ``cause`` and the names of the ``undos`` in their order."""
ROLLED_BACK: Final = "saga.rolled-back"
"""Recorded at the last position of a rollback.

``skipped`` has the names of the undos that a person has skipped. ``skippedWait`` says whether a person has let the
rollback continue beside work that had not ended.
"""

THREAD_ABANDONED: Final = "saga.thread-abandoned"
"""Records that the ``thread`` of a ``step`` is still running in a ``worker``.

The event's name is the position of the step, or of the child run that contains it.
"""
THREAD_ENDED: Final = "saga.thread-ended"
"""Records that an abandoned ``thread`` has ended."""

Cause: TypeAlias = Literal["error", "stop", "cancel", "timeout", "cut-off"]
"""Why a block rolls back.

- ``error``: its body raised.
- ``stop``: the branch around it was stopped.
- ``cancel``: the run was cancelled.
- ``timeout``: the run has timed out.
- ``cut-off``: the run is out of time for its cleanup.
"""

UNDO: Final = "undo"
"""The ``reason`` in the payload of the attention requests that a rollback opens."""

FIRST_BRANCH: Final = 1
"""The branch number of a block's body before any retry."""


def body_prefix(block: str, branch: int) -> str:
    """Return the prefix of the positions in the body of the block at position `block`."""
    return f"{block}.{branch}."


def rollback_prefix(block: str, branch: int) -> str:
    """Return the prefix of the positions in the rollback of the body with the number `branch`."""
    return f"{block}.{branch + 1}."
