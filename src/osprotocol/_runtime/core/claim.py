"""`Claim`: the run that an attempt executes, and the worker that owns it meanwhile."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Container
from typing import Any, Protocol, TypeAlias

from osprotocol._foundation.clock import Clock
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.state import Decision, RunState
from osprotocol._runtime.core.phases import TRANSITIONS, Phase, Trigger
from osprotocol._store.interface import Store
from osprotocol._store.transaction import Transaction
from osprotocol._store.writer import Writer
from osprotocol.errors import StoreError
from osprotocol.workflow import Workflow

StepRef: TypeAlias = tuple[str, str]
"""The name of a step, and its position in the code. A plain pair, because every step makes one."""


class Owner(Protocol):
    """What the parts of an attempt need of their worker."""

    store: Store
    writer: Writer
    clock: Clock
    loop: asyncio.AbstractEventLoop
    linger_s: float
    key: int | None
    left: dict[int, int]

    def release_claim(self, claimed: RunState) -> None:
        """Release a run to all workers if this claim on it still holds."""

    def on_attempt_idle(self, claim: Claim) -> None:
        """Free the slot of an attempt that now only waits."""

    def on_attempt_active(self, claim: Claim) -> None:
        """Count a waiting attempt as executing again."""

    def keep_warm(self, claim: Claim) -> bool:
        """Return whether an attempt that is about to park stays in memory, in case its run is claimed here again."""

    def warn_once(self, claim: Claim, message: str) -> None:
        """Add a warning to the run's log, unless the log has it."""

    def on_loop(self, function: Callable[..., Any], *args: Any) -> None:
        """Call a function on the event loop, from any thread."""

    def log(self, claim: Claim, level: str, message: str, step: StepRef | None, fields: dict[str, Any]) -> None:
        """Add a line to the run's log."""

    def kill_steps(self, tasks: Container[object]) -> None:
        """Kill the processes of the steps that these tasks execute, and block until they are dead."""

    def store_last_checkpoints(self, claim: Claim, /) -> None:
        """Write the last checkpoints of the steps that execute for a run, which is about to leave this worker."""


class Claim:
    """A worker's claim on a run. Every part of the attempt reads it.

    Attributes:
        state: the newest that was committed.
        seen: the number of the newest event that the attempt has applied.
        is_over: its phase is a final one.
    """

    def __init__(self, owner: Owner, workflow: Workflow[..., Any], state: RunState) -> None:
        self.owner, self.workflow, self.state = owner, workflow, state
        self.id, self.key, self.epoch, self.seen = state.id, state.key, state.epoch, state.event
        self.phase, self.is_over = Phase.EXECUTING, False
        self._on_lost: Callable[[], None] | None = None

    def move(self, trigger: Trigger) -> None:
        """Take a transition. A final phase ignores every trigger, since callbacks may outlast it."""
        if not self.is_over:
            if trigger not in TRANSITIONS[self.phase]:
                raise RuntimeError(f"the attempt of run {self.id} is {self.phase}, which has no {trigger!r}")
            self.phase = TRANSITIONS[self.phase][trigger]
            if self.phase not in TRANSITIONS:
                self.is_over, self._on_lost = True, None  # the callback is a reference cycle

    def update(self, state: RunState) -> bool:
        """Take a committed state, and return whether the claim still holds."""
        self.state = state
        if self.is_over or state.epoch != self.epoch or state.is_final or state.owner is None:
            return False
        if self.phase is not Phase.LOADING:
            self.seen = state.event
        return True

    def renew(self, state: RunState) -> None:
        """Reuse a warm copy: its run was claimed here again, and no worker has executed it since it was parked."""
        self.move("activate")
        self.state, self.epoch = state, state.epoch

    def on_lost(self, fence: Callable[[], None]) -> None:
        """Set what `lose` calls."""
        self._on_lost = fence

    def lose(self, error: BaseException) -> None:
        """Fence the attempt after a rejected write: another worker has its run, or the store has failed."""
        if isinstance(error, StoreError):
            self.release()
        if self._on_lost is not None:
            self._on_lost()

    def record_in(self, transaction: Transaction, entry: c.Entry) -> None:
        """Append a record in the same transaction as what it records."""
        transaction.apply(self.key, c.Record(self.epoch, (entry,)))

    def release(self) -> None:
        """Release the run if the claim still holds, as soon as the store works."""
        self.owner.release_claim(self.state.but(epoch=self.epoch))

    def hand_over(self, transaction: Transaction, *, to_others: bool = True) -> Decision:
        """Release the run for the next claim. With `to_others`, this worker avoids it until it changes."""
        decision = transaction.apply(self.key, c.Yield(self.epoch, self.seen, release=True, runnable=True))
        if to_others and not transaction.is_dry:
            self.owner.left[self.key] = decision.state.event
        return decision

    def log(self, level: str, message: str, step: StepRef | None = None, fields: dict[str, Any] | None = None) -> None:
        """Add a line to the run's log, from any thread."""
        self.owner.on_loop(self.owner.log, self, level, message, step, fields or {})

    def warn_once(self, message: str) -> None:
        """Add a warning that the run's log does not have yet, from any thread."""
        self.owner.on_loop(self.owner.warn_once, self, message)
