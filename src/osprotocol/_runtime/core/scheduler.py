"""Suspends and resumes the branches of an attempt, and knows when none of them can run.

Replay is exact only if each outcome is delivered while all branches are suspended. asyncio does not report that moment,
so the scheduler counts the runnable branches itself, and calls `pump` when the count reaches zero. To keep the count
right, suspend a branch only with `wait_on`, and resume it only with `resolve` or `throw`.

A *foreign await* is workflow code that awaits something other than a context operation, such as a socket or
`asyncio.sleep`. `driver.py` reports each suspension and each foreign await to the scheduler.

Each branch is in one of four states, and the counts follow it:

    state             counted in                  entered by                   left by
    runnable          `runnable`                  `add`, or leaving another    entering another, or `remove`
    on a `Wait`       `busy`, if it asks for it   `wait_on`, and the driver    `resolve` or `throw`
    in a step         `busy`                      `set_step`                   `set_step` with None
    foreign await     `foreign`                   `set_awaits_foreign`         `set_awaits_foreign` with False

A `Wait` (`branches.py`) is the future on which a branch is suspended. Booleans are added to the counts as 0 or 1.

An outcome reaches its branch in three stages. The operation suspends the branch in `wait_for_outcome`. Once the outcome
is recorded, `queue` adds it to `deliveries`. When no branch is runnable, `pump` passes the oldest to `resolve`. In a
replay, `pump` instead finds the wait in `waits`, by the position of the journal's next outcome.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Coroutine, Iterable, Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from typing import Any

from osprotocol._foundation.tasks import start_task
from osprotocol._runtime.core.branches import Branch, Join
from osprotocol._runtime.core.claim import Claim, StepRef
from osprotocol._runtime.core.pacing import MIN_BATCH_SIZE, Pacer
from osprotocol._runtime.core.phases import Phase
from osprotocol._runtime.core.waits import Wait
from osprotocol._runtime.signals import Unwind
from osprotocol._store.transaction import Change


def _ignore(*_: object) -> None:
    pass


class Scheduler:
    """The branches of an attempt, and what they wait for.

    To learn from these counts whether the attempt can still make progress, use `PendingWork`.

    Attributes:
        pump: `Attempt.pump`, which delivers the next outcome. It is called whenever all branches may be suspended, and
            does nothing once the code has ended or is unwound.
        runnable: the number of branches whose code is running or about to run. An active pacer, a loading journal and
            each `outcomes_held` block also count as one, so that nothing is delivered meanwhile.
        foreign: the number of branches in a foreign await.
        busy: the number of executing steps, plus other work whose end only this process can detect. The run is not
            parked meanwhile.
        pending_lookups: the number of reads and commits in flight that may produce an outcome. The `OutcomeQueue`
            delivers nothing until they have ended.
        awaited_requests: the number of branches that wait for the answer to a request.
        root: the branch of the workflow's function; None before the code starts.
        branches: the branches that have not ended, by their tasks.
        suspended_code_by_branch: the coroutine of each branch that has been suspended since the run was last parked.
            Only these coroutines have to be inspected before the run is parked again.
        waits: the wait for the outcome of each operation, by position.
        answer_handlers: by position, the function that `Journal` calls when a request closes or a child run ends. It
            gets the changes of that commit, by run key.
        deliveries: the outcomes that are in the journal and wait for their turn, as pairs of a wait and its value. It
            is None until the first is queued.
        pacer: resumes many branches in batches; None unless `pace` has actions left.
    """

    def __init__(self, claim: Claim, pump: Callable[[], None]) -> None:
        self.claim, self.loop, self.pump = claim, claim.owner.loop, pump
        self.runnable = self.foreign = self.busy = self.pending_lookups = self.awaited_requests = 0
        self.root: Branch | None = None
        self.branches: dict[asyncio.Task[Any], Branch] = {}
        self.suspended_code_by_branch: dict[Branch, Coroutine[Any, Any, Any]] = {}
        self.waits: dict[str, Wait] = {}
        self.answer_handlers: dict[str, Callable[[Mapping[int, Change]], None]] = {}
        self.deliveries: deque[tuple[Wait, Any]] | None = None
        self.pacer: Pacer | None = None

    # ----------------------------------------------------------------- branches

    def add(self, branch: Branch, coroutine: Coroutine[Any, Any, Any]) -> None:
        """Start the task of a branch. The first branch becomes the `root`."""
        self.runnable += 1
        self.root = self.root or branch
        branch.task = start_task(coroutine, self.loop)
        self.branches[branch.task] = branch

    def remove(self, branch: Branch) -> None:
        """Forget a branch that has ended. Once the root has ended, nothing more is delivered."""
        self.runnable -= 1
        assert branch.task is not None
        self.branches.pop(branch.task, None)
        self.suspended_code_by_branch.pop(branch, None)
        if branch is self.root:
            # This also breaks two reference cycles.
            branch.task = None
            self.pump = _ignore
        elif self.runnable == 0:
            self.loop.call_soon(self.pump)

    def current_branch(self) -> Branch | None:
        """Return the branch of the current task; None in a thread, or in a task that is not one of the branches."""
        try:
            task = asyncio.current_task()
        except RuntimeError:
            return None
        return self.branches.get(task) if task is not None else None

    def on_branch_suspended(self, branch: Branch, code: Coroutine[Any, Any, Any]) -> None:
        """Count a branch as suspended on a `Wait`, and call `pump` if no other branch can run."""
        self.suspended_code_by_branch[branch] = code
        self.runnable -= 1
        if self.runnable == 0:
            self.pump()

    def set_awaits_foreign(self, branch: Branch, awaits: bool) -> None:
        """Note that a branch begins or ends a foreign await, during which it does not count as runnable.

        The driver also passes False after asyncio has cancelled a `Wait`, which resumes the branch without `throw`.
        """
        # The difference is 1 when a foreign await begins, -1 when it ends, and 0 after a cancelled `Wait`.
        self.foreign += awaits - branch.is_in_foreign_await
        branch.is_in_foreign_await = awaits
        self.runnable += -1 if awaits else 1
        if self.runnable == 0:
            self.loop.call_soon(self.pump)

    def set_step(self, branch: Branch, step: StepRef | None) -> None:
        """Note that a branch begins a step, or with None that its step has ended.

        Meanwhile the branch counts as `busy` instead of `runnable`, so that other branches can receive their outcomes.
        """
        branch.step = step
        change = -1 if step is None else 1
        self.busy += change
        self.runnable -= change

    # ------------------------------------------------------------------ waiting

    async def wait_on(self, branch: Branch, wait: Wait, *, is_busy: bool = False) -> Any:
        """Suspend a branch until a wait is resolved, and return the wait's value.

        With `is_busy`, the run is not parked meanwhile.

        Raises:
            Unwind: the attempt is over.
        """
        if self.claim.is_over and not wait.done():
            raise Unwind  # `unwind` ran before the branch got here, so nothing would ever end this wait.
        branch.wait = wait
        self.busy += is_busy
        try:
            return await wait
        finally:
            branch.wait = None
            self.busy -= is_busy

    async def wait_for_outcome(
        self, branch: Branch, position: str, wait: Wait | None = None, is_request: bool = False
    ) -> Any:
        """Suspend a branch until the outcome of its operation is delivered, and return the delivered value.

        Args:
            branch: the branch that has called the operation.
            position: the position of the operation, by which a replay finds the wait.
            wait: the wait to use, if the caller has already passed one to a timer or a queue.
            is_request: whether to count the wait among the `awaited_requests`.
        """
        wait = wait or Wait()
        wait.position = position
        self.waits[position] = wait
        self.awaited_requests += is_request
        try:
            return await self.wait_on(branch, wait)
        finally:
            self.awaited_requests -= is_request
            self.waits.pop(position, None)
            self.answer_handlers.pop(position, None)

    def track_work(
        self, then: Callable[..., None] = _ignore, *, is_busy: bool, for_outcome: bool
    ) -> Callable[..., None]:
        """Count work that is in flight, and return the function to call exactly once when the work has ended.

        Args:
            then: called by the returned function, with the same arguments, after the counts are restored.
            is_busy: whether the work counts as `busy`, which keeps the run from being parked.
            for_outcome: whether the work counts among the `pending_lookups`, because it may produce an outcome.
        """
        self.busy += is_busy
        self.pending_lookups += for_outcome

        def end(*arguments: Any) -> None:
            self.busy -= is_busy
            self.pending_lookups -= for_outcome
            then(*arguments)

        return end

    @contextmanager
    def outcomes_held(self) -> Iterator[None]:
        """Deliver no outcome during this block, as if the code of the waiting branch were still running."""
        self.runnable += 1
        try:
            yield
        finally:
            self.runnable -= 1

    def set_loading(self, is_loading: bool) -> None:
        """Begin or end the phase in which the worker reads the journal, and the code must not advance."""
        # These are transitions of the attempt's phase; see `phases.py`.
        self.claim.move("load" if is_loading else "loaded")
        self.runnable += 1 if is_loading else -1

    def listen(self, position: str, on_answer: Callable[[Mapping[int, Change]], None] | None) -> None:
        """Register the function to call when the request or child run at a position changes. None removes it."""
        if on_answer is None:
            self.answer_handlers.pop(position, None)
        else:
            self.answer_handlers[position] = on_answer

    # ----------------------------------------------------------------- resuming

    def resolve(self, wait: Wait, value: Any = None) -> None:
        """Resume the branch that is suspended on `wait` with a value, unless the wait has already ended."""
        if not wait.done():
            self.runnable += 1
            wait.set_result(value)

    def throw(self, wait: Wait, error: BaseException) -> None:
        """Resume the branch that is suspended on `wait` with an error, unless the wait has already ended."""
        if not wait.done():
            self.runnable += 1
            wait.set_exception(error)

    def queue(self, wait: Wait, value: Any) -> None:
        """Queue an outcome, whose record was already appended to the journal, for `pump` to deliver."""
        if self.deliveries is None:
            self.deliveries = deque()
        self.deliveries.append((wait, value))
        wait.is_queued = True

    def pace(self, actions: Iterable[Callable[[], object]]) -> None:
        """Call actions that resume or start branches in batches, to keep the event loop responsive.

        They run in later loop iterations, after those already queued. No outcome is delivered until the last has run.
        """
        if self.pacer is None:
            self.runnable += 1
            self.pacer = Pacer(actions, self._stop_pacing)
        else:
            self.pacer.actions.extend(actions)

    def _stop_pacing(self) -> None:
        """Close the pacer, if there is one, and let outcomes be delivered again."""
        if self.pacer is not None:
            self.pacer.close()
            self.pacer = None
            self.runnable -= 1
            self.pump()

    def cancel_branch(self, branch: Branch) -> None:
        """Raise `asyncio.CancelledError` where a branch waits, and in all branches nested in it.

        All of them are cancelled in this one call. If each branch passed the cancel down in its own turn, a commit or
        the end of a step could resume a nested branch first.
        """
        reason = self.claim.state.cancel_reason or "cancelled"
        targets = [branch]
        # The list grows during the loop, as each group adds its branches.
        for target in targets:
            wait = target.wait
            if wait is not None and not wait.done():
                # The branch waits for a gather, map or race. `close_group` lets no more of its branches start, and
                # returns the started ones.
                if isinstance(wait, Join):
                    targets += wait.close_group()
                self.throw(wait, asyncio.CancelledError(reason))
            elif (target.step is not None or target.is_in_foreign_await) and target.task is not None:
                target.task.cancel(reason)
            elif target.task in self.branches:
                # The branch is about to run. Unless an error is on its way already, cancel it where it waits next.
                has_error = wait is not None and (wait.cancelled() or wait.exception())
                if not has_error:
                    self.loop.call_soon(self.cancel_branch, target)

    def unwind(self) -> None:
        """End every branch, because the attempt leaves this worker's memory. `Eviction` calls this.

        A waiting branch gets `Unwind`. A step or a foreign await is cancelled.
        """
        self.pump = _ignore
        self._stop_pacing()
        # `EVICTED` means that the attempt was warm. It then has no cleanup that could be urgent, so a large one is
        # unwound in batches.
        if self.claim.phase is Phase.EVICTED and len(self.branches) > MIN_BATCH_SIZE:
            self.pace(
                partial(self.throw, branch.wait, Unwind())
                for branch in self.branches.values()
                if branch.wait is not None
            )
            return
        for branch in list(self.branches.values()):
            if branch.wait is not None:
                self.throw(branch.wait, Unwind())
            elif (branch.step is not None or branch.is_in_foreign_await) and branch.task is not None:
                branch.task.cancel("the run no longer runs here")
