"""`Scheduler`: suspends and resumes the branches of an attempt, and knows when none of them can run."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Coroutine, Iterable, Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from typing import Any

from osprotocol._foundation.tasks import start_task
from osprotocol._runtime.core.branches import Branch, Join, Wait
from osprotocol._runtime.core.claim import Claim, StepRef
from osprotocol._runtime.core.pacing import FEW, Pacer
from osprotocol._runtime.core.phases import Phase
from osprotocol._runtime.signals import Unwind
from osprotocol._store.transaction import Change


def _ignore(*_: object) -> None:
    pass


class Scheduler:
    """The branches of an attempt, and what they wait for.

    To learn from its counts whether the attempt is still moving, ask `PendingWork`.

    Attributes:
        pump: called when all branches may be suspended, so that the next outcome can be delivered.
        runnable: branches whose code runs or is about to. A pacer counts as one, and so does a journal that loads.
        foreign: branches that await something other than a context operation.
        busy: executing steps, and other work whose end only this process can tell. The run is not parked meanwhile.
        pending_lookups: reads and commits in flight that may produce an outcome; the agenda waits for them.
        moved: the branches that were suspended since the run was last parked, each with its coroutine.
        answers: by position, what to call when a request closes or a child run ends.
        deliveries: outcomes that are in the journal, and wait for their turn, as (wait, value).
        queued_for_limits: the branches that wait for the limit of a step. Such a wait has no timer and no request.
    """

    queued_for_limits: set[Branch] | None = None

    def __init__(self, claim: Claim, pump: Callable[[], None]) -> None:
        self.claim, self.loop, self.pump = claim, claim.owner.loop, pump
        self.runnable = self.foreign = self.busy = self.pending_lookups = self.awaited_requests = 0
        self.root: Branch | None = None
        self.branches: dict[asyncio.Task[Any], Branch] = {}
        self.moved: dict[Branch, Coroutine[Any, Any, Any]] = {}
        self.waits: dict[str, Wait] = {}
        self.answers: dict[str, Callable[[Mapping[int, Change]], None]] = {}
        self.deliveries: deque[tuple[Wait, Any]] | None = None
        self.pacer: Pacer | None = None

    # ----------------------------------------------------------------- branches

    def add(self, branch: Branch, coroutine: Coroutine[Any, Any, Any]) -> None:
        """Start the task of a branch."""
        self.runnable += 1
        self.root = self.root or branch
        branch.task = start_task(coroutine, self.loop)
        self.branches[branch.task] = branch

    def remove(self, branch: Branch) -> None:
        """Forget a branch that has ended. After the root, nothing more is delivered."""
        self.runnable -= 1
        assert branch.task is not None
        self.branches.pop(branch.task, None)
        self.moved.pop(branch, None)
        if branch is self.root:
            branch.task, self.pump = None, _ignore  # both are reference cycles
        elif self.runnable == 0:
            self.loop.call_soon(self.pump)

    def branch_here(self) -> Branch | None:
        """Return the branch of the current task; None in a task that is not this run's, and in threads."""
        try:
            task = asyncio.current_task()
        except RuntimeError:
            return None
        return self.branches.get(task) if task is not None else None

    def on_branch_suspended(self, branch: Branch, code: Coroutine[Any, Any, Any]) -> None:
        """Count a branch as suspended. Called by the driver."""
        self.moved[branch] = code
        self.runnable -= 1
        if self.runnable == 0:
            self.pump()

    def set_awaits_foreign(self, branch: Branch, awaits: bool) -> None:
        """Note that a branch starts or stops a foreign await. Called by the driver."""
        self.foreign += awaits - branch.is_foreign
        branch.is_foreign = awaits
        self.runnable += -1 if awaits else 1
        if self.runnable == 0:
            self.loop.call_soon(self.pump)

    def set_step(self, branch: Branch, step: StepRef | None) -> None:
        """Count a branch as suspended while it executes a step, so that the other branches can continue."""
        branch.step, change = step, -1 if step is None else 1
        self.busy += change
        self.runnable -= change

    # ------------------------------------------------------------------ waiting

    async def wait_on(self, branch: Branch, wait: Wait, *, is_busy: bool = False) -> Any:
        """Suspend a branch. With `is_busy`, the run is not parked meanwhile."""
        if self.claim.is_over and not wait.done():
            raise Unwind  # the run was unwound before the branch got here
        branch.wait = wait
        self.busy += is_busy
        try:
            return await wait
        finally:
            branch.wait = None
            self.busy -= is_busy

    async def outcome(self, branch: Branch, position: str, wait: Wait | None = None, is_request: bool = False) -> Any:
        """Wait for the outcome of the operation at a position."""
        wait = wait or Wait()
        wait.position = position
        self.waits[position] = wait
        self.awaited_requests += is_request
        try:
            return await self.wait_on(branch, wait)
        finally:
            self.awaited_requests -= is_request
            self.waits.pop(position, None)
            self.answers.pop(position, None)

    def expect(self, then: Callable[..., None] = _ignore, *, is_busy: bool, for_outcome: bool) -> Callable[..., None]:
        """Count work as `busy` or as a pending lookup. Return the function that ends it, and then calls `then`."""
        self.busy += is_busy
        self.pending_lookups += for_outcome

        def end(*arguments: Any) -> None:
            self.busy -= is_busy
            self.pending_lookups -= for_outcome
            then(*arguments)

        return end

    @contextmanager
    def waiting_for_limit(self, branch: Branch) -> Iterator[None]:
        """Count a branch among `queued_for_limits` for this block."""
        queued = self.queued_for_limits = self.queued_for_limits or set()
        queued.add(branch)
        try:
            yield
        finally:
            queued.remove(branch)

    @contextmanager
    def outcomes_held(self) -> Iterator[None]:
        """Deliver nothing while a branch waits in this block, as if its code were still running."""
        self.runnable += 1
        try:
            yield
        finally:
            self.runnable -= 1

    def set_loading(self, is_loading: bool) -> None:
        """Begin or end the phase in which the journal is read, and the code must not advance."""
        self.claim.move("load" if is_loading else "loaded")
        self.runnable += 1 if is_loading else -1

    def listen(self, position: str, on_answer: Callable[[Mapping[int, Change]], None] | None) -> None:
        """Set or remove what is called when the request or the child run at a position has news."""
        if on_answer is None:
            self.answers.pop(position, None)
        else:
            self.answers[position] = on_answer

    # ----------------------------------------------------------------- resuming

    def resolve(self, wait: Wait, value: Any = None) -> None:
        """Resume a branch with a value."""
        if not wait.done():
            self.runnable += 1
            wait.set_result(value)

    def throw(self, wait: Wait, error: BaseException) -> None:
        """Resume a branch with an error."""
        if not wait.done():
            self.runnable += 1
            wait.set_exception(error)

    def queue(self, wait: Wait, value: Any) -> None:
        """Queue an outcome for delivery. Its record is already in the journal."""
        if self.deliveries is None:
            self.deliveries = deque()
        self.deliveries.append((wait, value))
        wait.is_queued = True

    def pace(self, actions: Iterable[Callable[[], object]]) -> None:
        """Resume branches in later loop iterations, after those that are already queued."""
        if self.pacer is None:
            self.runnable += 1
            self.pacer = Pacer(actions, self._stop_pacing)
        else:
            self.pacer.actions.extend(actions)

    def _stop_pacing(self) -> None:
        if self.pacer is not None:
            self.pacer.close()
            self.pacer = None
            self.runnable -= 1
            self.pump()

    def cancel_branch(self, branch: Branch) -> None:
        """Raise `asyncio.CancelledError` where a branch waits now, and in all branches below it.

        They get it in one go: a commit or the end of a step could resume one while it is passed down.
        """
        reason, pending = self.claim.state.cancel_reason or "cancelled", [branch]
        for one in pending:
            if one.wait is not None and not one.wait.done():
                pending += one.wait.close_group() if isinstance(one.wait, Join) else ()
                self.throw(one.wait, asyncio.CancelledError(reason))
            elif (one.step is not None or one.is_foreign) and one.task is not None:
                one.task.cancel(reason)
            elif one.task in self.branches and not (one.wait and (one.wait.cancelled() or one.wait.exception())):
                self.loop.call_soon(self.cancel_branch, one)  # it is about to run, and gets it where it waits next

    def unwind(self) -> None:
        """End every branch where it waits. A warm copy has no cleanup, so a large one takes its time."""
        self.pump = _ignore
        self._stop_pacing()
        if self.claim.phase is Phase.EVICTED and len(self.branches) > FEW:
            self.pace(partial(self.throw, one.wait, Unwind()) for one in self.branches.values() if one.wait is not None)
            return
        for branch in list(self.branches.values()):
            if branch.wait is not None:
                self.throw(branch.wait, Unwind())
            elif (branch.step is not None or branch.is_foreign) and branch.task is not None:
                branch.task.cancel("the run no longer runs here")
