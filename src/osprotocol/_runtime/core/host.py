"""`Host`: the interface through which an attempt uses its worker."""

from __future__ import annotations

import asyncio
import contextvars
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Protocol, TypeAlias

if TYPE_CHECKING:
    from osprotocol._foundation.clock import Clock
    from osprotocol._foundation.ids import Ids
    from osprotocol._lifecycle import commands as c
    from osprotocol._lifecycle.state import RunState
    from osprotocol._runtime.core.attempt import Attempt
    from osprotocol._runtime.core.driver import Stall
    from osprotocol._runtime.core.process_pool import StepProcesses
    from osprotocol._runtime.core.running_steps import RunningSteps
    from osprotocol._runtime.core.threads import StepThreads
    from osprotocol._runtime.records import Previous
    from osprotocol._store.interface import Store
    from osprotocol._store.reader_pool import ReaderPool
    from osprotocol._store.transaction import Transaction
    from osprotocol._store.writer import Writer
    from osprotocol.protocol.run import RunOptions
    from osprotocol.workflow import Workflow

StepRef: TypeAlias = tuple[str, str]
"""The name of a step, and its position in the code."""


class Host(Protocol):
    """Executes attempts: the worker of this process."""

    store: Store
    readers: ReaderPool
    writer: Writer
    clock: Clock
    ids: Ids
    loop: asyncio.AbstractEventLoop
    stall: Stall
    running: RunningSteps
    threads: StepThreads
    processes: StepProcesses
    accepts: bool
    queues: frozenset[str] | None
    linger_s: float
    abandoned: list[Any]
    key: int | None
    left: dict[int, int]
    variables: contextvars.Context

    @property
    def is_late(self) -> bool:
        """Whether other workers may consider this process dead, and execute its runs."""

    # Notifications from an attempt.

    def attempt_ended(self, attempt: Attempt, error: BaseException | None, result: Any) -> None:
        """Finish an attempt whose code returned or raised."""

    def fail_attempt(self, attempt: Attempt, error: Exception) -> None:
        """Unwind the code of an attempt, and end the attempt with an error."""

    def release_claim(self, claimed: RunState) -> None:
        """Release a run to all workers if this claim on it still holds."""

    def release_after_store_error(self, attempt: Attempt) -> None:
        """Release the run of an attempt after the store failed."""

    def on_attempt_idle(self, attempt: Attempt) -> None:
        """Free the slot of an attempt that now only waits."""

    def on_attempt_active(self, attempt: Attempt) -> None:
        """Count a waiting attempt as executing again."""

    def keep_warm(self, attempt: Attempt) -> bool:
        """Return whether an attempt that is about to park stays in memory, in case its run is claimed here again."""

    def abandon(self, attempt: Attempt, coroutine: Any) -> None:
        """Keep code that cannot be unwound suspended for ever."""

    def judge_cancel(self, attempt: Attempt) -> None:
        """Call `before_cancel`, and apply its verdict to the run."""

    def log(
        self,
        attempt: Attempt,
        level: str,
        message: str,
        step: StepRef | None,
        fields: dict[str, Any],
        *,
        always: bool = False,
    ) -> None:
        """Add a line to the run's log."""

    def warn_once(self, attempt: Attempt, message: str) -> None:
        """Add a warning to the run's log, unless the log has it."""

    def report_progress(self, attempt: Attempt, current: int, total: int, message: str | None) -> None:
        """Store the progress of the run."""

    def on_loop(self, function: Callable[..., Any], *args: Any) -> None:
        """Call a function on the event loop, from any thread."""

    # The user's callbacks.

    async def should_retry(self, attempt: Attempt, function: Callable[..., Any] | None, error: Exception) -> bool:
        """Return the verdict of the retry's `should_retry` function."""

    async def call_back(self, key: int, name: str, function: Callable[..., Any], *args: Any) -> Any:
        """Call a user's function. An exception from it does not affect the run."""

    # Runs that the code starts.

    def start_command(self, workflow: Workflow[..., Any], data: bytes, options: RunOptions | None) -> c.Start:
        """Return the command that starts a run."""

    def start_child(
        self, transaction: Transaction, start: c.Start, parent: RunState, position: str, before: Previous | None
    ) -> RunState:
        """Start a child run, which may continue the run `before`."""

    def start_detached(
        self, transaction: Transaction, workflow: Workflow[..., Any], start: c.Start, starter: RunState
    ) -> str:
        """Start a run without a parent for the code of `starter`, and return its id."""

    def check_options(self, workflow: Workflow[..., Any], options: RunOptions) -> None:
        """Reject the functions in a start's options that only a worker of another queue could call."""

    def remember_options(self, run_id: str, options: RunOptions | None) -> None:
        """Keep options with functions for as long as this process lives."""
