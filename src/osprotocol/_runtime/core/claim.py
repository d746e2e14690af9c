"""A worker's claim on a run: which run an attempt executes, and whether the worker still owns that run.

Each claim has an epoch, and the store rejects writes with an old one. An attempt learns in two ways that it has lost
its run: `Claim.update` returns False for a committed state, or a write fails and its sender calls `Claim.lose`. Either
way, `Eviction.fence` (`eviction.py`) then *fences* the attempt: its code is unwound, and it writes nothing more.

Every other part of the interpreter reads the `Claim`, and reaches the worker through `Claim.owner`.
"""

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
"""The name of a step and its position. It is a plain tuple for speed, because every step creates one."""


class Owner(Protocol):
    """What the parts of an attempt need of their worker.

    Attributes:
        linger_s: how long an attempt that only waits stays in memory before its run is parked.
        key: the worker's key in the store; None while the worker is not registered.
        skipped_event_by_run: the runs that this worker leaves to other workers, by key. Each value is the number of the
            run's newest event at that time. The worker does not claim the run until that number changes.
    """

    store: Store
    writer: Writer
    clock: Clock
    loop: asyncio.AbstractEventLoop
    linger_s: float
    key: int | None
    skipped_event_by_run: dict[int, int]

    def release_claim(self, claimed: RunState) -> None:
        """Release a run to all workers, if the claim with the epoch of `claimed` still holds."""

    def on_attempt_idle(self, claim: Claim) -> None:
        """Free the worker's slot of an attempt that only waits."""

    def on_attempt_active(self, claim: Claim) -> None:
        """Count a waiting attempt as executing again."""

    def keep_warm(self, claim: Claim) -> bool:
        """Return whether an attempt that is about to park stays in memory, in case its run is claimed here again."""

    def warn_once(self, claim: Claim, message: str) -> None:
        """Add a warning to the run's log, unless the log already has that message."""

    def on_loop(self, function: Callable[..., Any], *args: Any) -> None:
        """Call a function on the event loop, from any thread."""

    def log(self, claim: Claim, level: str, message: str, step: StepRef | None, fields: dict[str, Any]) -> None:
        """Add a line to the run's log."""

    def kill_steps(self, tasks: Container[object]) -> None:
        """Kill the processes of the steps that these tasks execute, and block until they are dead."""

    def store_last_checkpoints(self, claim: Claim, /) -> None:
        """Write the last checkpoints of a run's executing steps, before the run leaves this worker."""


class Claim:
    """A worker's claim on a run, and the phase of the attempt that executes the run.

    Attributes:
        state: the newest committed state of the run. Once the claim is lost, it may be the state under another claim.
        id: the run's public id.
        key: the run's key in the store.
        epoch: the epoch of this claim, which the attempt's commands carry.
        last_seen_event: the number of the newest event that the attempt has applied.
        is_over: the phase is final, so the attempt starts and records nothing more.
    """

    def __init__(self, owner: Owner, workflow: Workflow[..., Any], state: RunState) -> None:
        self.owner, self.workflow, self.state = owner, workflow, state
        self.id, self.key, self.epoch, self.last_seen_event = state.id, state.key, state.epoch, state.event
        self.phase, self.is_over = Phase.EXECUTING, False
        self._on_lost: Callable[[], None] | None = None

    def move(self, trigger: Trigger) -> None:
        """Move to the phase that follows a trigger; `phases.py` has the table.

        A final phase ignores every trigger, because callbacks may still fire after the attempt is over.

        Raises:
            RuntimeError: the current phase has no transition for the trigger.
        """
        if self.is_over:
            return
        if trigger not in TRANSITIONS[self.phase]:
            raise RuntimeError(f"the attempt of run {self.id} is {self.phase}, which has no {trigger!r}")
        self.phase = TRANSITIONS[self.phase][trigger]
        if self.phase not in TRANSITIONS:  # The new phase is final.
            self.is_over = True
            self._on_lost = None  # Dropping the callback breaks a reference cycle.

    def update(self, state: RunState) -> bool:
        """Store a newly committed state of the run, and return whether the claim still holds.

        After False, the caller (`Attempt.on_change`) has to fence the attempt.
        """
        self.state = state
        if self.is_over or state.epoch != self.epoch or state.is_final or state.owner is None:
            return False
        # Events that arrive while the journal is loading are applied later, so they do not count as seen yet.
        if self.phase is not Phase.LOADING:
            self.last_seen_event = state.event
        return True

    def renew(self, state: RunState) -> None:
        """Resume a warm attempt under the epoch of a new claim.

        The caller must have checked that no worker has executed the run since it was parked.
        """
        # From `WARM` back to `EXECUTING`.
        self.move("activate")
        self.state, self.epoch = state, state.epoch

    def on_lost(self, fence: Callable[[], None]) -> None:
        """Register the callback with which `lose` fences the attempt. `Eviction` registers its `fence`."""
        self._on_lost = fence

    def lose(self, error: BaseException) -> None:
        """Fence the attempt after a failed write or read: another worker has the run, or the store has failed."""
        # The store may still list this worker as the owner, and then no other worker could claim the run.
        if isinstance(error, StoreError):
            self.release()
        if self._on_lost is not None:
            self._on_lost()

    def record_in(self, transaction: Transaction, entry: c.Entry) -> None:
        """Append a record to the journal in a given transaction, so that it commits with the change it records."""
        transaction.apply(self.key, c.Record(self.epoch, (entry,)))

    def release(self) -> None:
        """Ask the worker to release the run as soon as the store works, if the claim still holds."""
        # `state` may already have the epoch of a later claim, which must not be released.
        self.owner.release_claim(self.state.replace(epoch=self.epoch))

    def hand_over(self, transaction: Transaction, *, to_others: bool = True) -> Decision:
        """Release the run in a transaction, so that it can be claimed again at once.

        With `to_others`, this worker does not claim the run again until the run has a new event.
        """
        # `release` gives up the claim, and `runnable` says that the code can continue without waiting for anything.
        decision = transaction.apply(self.key, c.Yield(self.epoch, self.last_seen_event, release=True, runnable=True))
        # A dry run only collects the transaction's reads, and must change nothing outside of it.
        if to_others and not transaction.is_dry_run:
            self.owner.skipped_event_by_run[self.key] = decision.state.event
        return decision

    def log(self, level: str, message: str, step: StepRef | None = None, fields: dict[str, Any] | None = None) -> None:
        """Add a line to the run's log. Any thread may call this method."""
        self.owner.on_loop(self.owner.log, self, level, message, step, fields or {})

    def warn_once(self, message: str) -> None:
        """Add a warning to the run's log, unless the log already has it. Any thread may call this method."""
        self.owner.on_loop(self.owner.warn_once, self, message)
