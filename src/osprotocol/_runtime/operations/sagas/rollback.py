"""`Rollback`: runs the undos of a block, in a branch that neither a cancel nor a stopped group reaches."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any

from osprotocol._foundation.clock import US_PER_MS, Timer
from osprotocol._foundation.tasks import within
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.holds import is_undo_request
from osprotocol._lifecycle.positions import after
from osprotocol._lifecycle.saga_records import HALTING_CAUSES, ROLLED_BACK, ROLLING_BACK, SAGA, Cause
from osprotocol._runtime.calls.describe import OperationCall
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch, BranchGroup, RollbackWait, Wait, Withdrawn
from osprotocol._runtime.operations.matching.recorded_calls import check_recorded, replay_outcome
from osprotocol._runtime.operations.sagas import questions
from osprotocol._runtime.operations.sagas.block import Block, Undo
from osprotocol._runtime.operations.sagas.questions import Question, UndoRequest
from osprotocol._runtime.operations.sagas.undo import UndoCall
from osprotocol._runtime.operations.sagas.unfinished import UnfinishedWork, Work
from osprotocol._runtime.signals import BranchStopped
from osprotocol._runtime.stored.events import KEY
from osprotocol._runtime.stored.markers import AbandonedSaga
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import encode

_RECHECK_US = 50 * US_PER_MS


class Rollback(BranchGroup):
    """The rollback of one block, as the group of its only branch. It starts at once.

    Args:
        on_end: called when its last record is delivered.
        is_abandoned: although its cause is an error, no code leaves its block; see `abandoned.py`.
    """

    is_rollback = True

    def __init__(
        self,
        attempt: Attempt,
        block: Block,
        cause: Cause,
        work: UnfinishedWork,
        on_end: Callable[[Block], None],
        *,
        is_abandoned: bool,
    ) -> None:
        super().__init__(block.position, 1, stops=False, is_race=False)
        self._attempt = attempt
        self._block = block
        self._cause = cause
        self._is_abandoned = is_abandoned
        self._is_code_halted = is_abandoned or cause in HALTING_CAUSES
        self._work = work
        self._on_end = on_end
        self._undos = block.newest_first()
        self._skipped: list[str] = []
        self._has_skipped_wait = False
        self._waiting_code: Wait | None = None
        self._may_code_continue = False
        self._branch = attempt.spawn(self._run(), block.rollback, None, self)
        self.limit = _TimeLimit(attempt, self._branch)

    def first_record(self) -> c.Entry:
        """Return the record which says that it has begun."""
        value = encode({"cause": self._cause, "undos": [undo.name for undo in self._undos]})
        return c.Entry(ROLLING_BACK, f"{self._block.rollback}1", SAGA, value=value)

    async def join(self, branch: Branch) -> asyncio.CancelledError | None:
        """Suspend the code that leaves the block. Return the cancel that has arrived meanwhile, if one has."""
        cancel = None
        while not self._may_code_continue:
            self._waiting_code = RollbackWait()
            try:
                await self._attempt.scheduler.wait_on(branch, self._waiting_code)
            except asyncio.CancelledError as error:
                cancel = error
            except BranchStopped:
                continue  # its next operation finds that out
        return cancel

    async def _run(self) -> None:
        try:
            await self._begin()
            await self._await_body()
            for undo in self._undos:
                await self._undo(undo)
            await self._end()
        except Exception as error:  # noqa: BLE001 - no code awaits this branch, so the run would hang
            self._attempt.worker.fail_attempt(self._attempt, error)
        finally:
            self.limit.stop()

    async def _begin(self) -> None:
        position = self._branch.next_position()
        if self._cause in HALTING_CAUSES:
            return  # the halt has recorded it
        if not self._is_abandoned:  # otherwise no code has led here, which could differ from that of a lost worker
            check_recorded(self._attempt, position, OperationCall(SAGA, SAGA))
        await self._conclude(self.first_record())

    async def _end(self) -> None:
        position = self._branch.next_position()
        value = encode({"skipped": self._skipped, "skippedWait": self._has_skipped_wait})
        if self._is_abandoned and position not in self._attempt.history.recorded:
            self._attempt.journal.mark(self.position, AbandonedSaga())
        await self._conclude(c.Entry(ROLLED_BACK, position, SAGA, value=value))
        self._on_end(self._block)
        self._may_code_continue = not self._is_code_halted
        if self._waiting_code is not None:
            self._attempt.scheduler.resolve(self._waiting_code)

    async def _conclude(self, entry: c.Entry) -> None:
        """Replay or write a record. It waits for the end of the replay: an error of changed code undoes nothing."""
        attempt, branch = self._attempt, self._branch
        recorded = attempt.history.recorded.get(branch.position)
        if recorded is not None:
            await replay_outcome(attempt, branch, branch.position, recorded.last)
        else:
            await attempt.pass_boundary(branch, durable=False)
            await attempt.journal.conclude(branch, entry)

    # ---------------------------------------------------------------- the undos

    async def _undo(self, undo: Undo) -> None:
        """Execute an undo until it has finished, or a person skips it."""
        key = f"{self._attempt.claim.state.root_of_steps}:{undo.position}"
        while (failure := await self._execute(undo, key)) is not None:
            answer = await self._ask(self._question_after(undo, failure))
            if answer == "skip":
                self._skip(undo)
                return
            key = failure.get(KEY, key)
            await self._await_own_threads()
        await self._await_own_threads()

    async def _await_own_threads(self) -> None:
        """A try that was cut off must not run beside the next undo, or undo the work of a retry."""
        await self._await_end_of(lambda: next(self._work.steps_at(self._block.rollback), None))

    async def _execute(self, undo: Undo, key: str) -> dict[str, Any] | None:
        self.limit.begin_undo()
        call = UndoCall(self._attempt, self._branch, undo, key, self.limit.stopped)
        failure: dict[str, Any] | None = await within(undo.variables, call.perform())
        self.limit.end_undo()
        return failure

    def _question_after(self, undo: Undo, failure: dict[str, Any]) -> Question:
        if failure["type"] != Withdrawn.__name__:
            return questions.after_failure(undo.name, self._branch.position, failure)
        self.limit.lift()  # whoever answers wants the rollback to finish
        return questions.after_time_limit(undo.name, self._branch.position)

    def _skip(self, undo: Undo) -> None:
        self._skipped.append(undo.name)
        self._attempt.claim.warn_once(f"the undo {undo.name} from position {undo.position} was skipped")

    async def _ask(self, question: Question, is_over: Callable[[], bool] = lambda: False) -> str:
        self.limit.stop()
        answer = await UndoRequest(self._attempt, self._branch, question).ask(self._work, is_over)
        if answer == "skip":
            self._work.ignore_threads(self._block)
        return answer

    # ------------------------------------------------- what they have to wait for

    async def _await_body(self) -> None:
        """Wait for the rollbacks inside the block, and for its steps and child runs."""
        attempt, block = self._attempt, self._block
        is_new = after(self._branch.position) not in attempt.history.recorded
        if is_new:
            await attempt.pass_boundary(self._branch, durable=True)  # so that the store has all that the block began
            if self._is_code_halted:
                self._withdraw_waits()
            if block.inner:
                await self._work.wait_until(self._branch, lambda: not block.inner, Wait())
        await self._await_end_of(self._unfinished_in_body)

    def _unfinished_in_body(self) -> Work | None:
        step = next(self._work.steps_at(self._block.body), None)
        return step or next(iter(self._work.children_in(self._block)), None)

    def _withdraw_waits(self) -> None:
        """Close the requests of halted code, and cancel its child runs."""
        claim, write_buffer = self._attempt.claim, self._attempt.write_buffer
        for request in claim.state.requests:
            position = request.position or ""
            if request.is_open and position.startswith(self._block.body) and not is_undo_request(request):
                write_buffer.send(c.Withdraw(claim.epoch, position))
        cancel = c.Cancel(f"run:{claim.id}", "the parent run is rolling back", following=True)
        for work in self._work.children_in(self._block):
            assert work.child is not None
            write_buffer.transact(partial(_cancel_child, work.child, cancel))

    async def _await_end_of(self, find: Callable[[], Work | None]) -> None:
        """Wait until `find` finds no work, or a person says to continue."""
        while (question := await self._question_about(find)) is not None:
            if await self._ask(question, lambda: find() is None) == "skip":
                self._has_skipped_wait = True
                return

    async def _question_about(self, find: Callable[[], Work | None]) -> Question | None:
        attempt = self._attempt
        following = attempt.history.recorded.get(after(self._branch.position))
        if following is not None:  # an earlier pass has waited
            return questions.about_unfinished(SAGA, self.position, "earlier work") if following.is_attention else None
        work = await self._work.wait_for(self._branch, find)
        return None if work is None else questions.about_unfinished(work.name, work.position, work.description)


def _cancel_child(key: int, cancel: c.Cancel, transaction: Transaction) -> None:
    if transaction.state_if_any(key) is not None:
        transaction.apply(key, cancel)


class _TimeLimit:
    """A ``graceful_timeout_ms`` that the program has set. After a cancel, it cuts off the undo that exceeds it."""

    def __init__(self, attempt: Attempt, branch: Branch) -> None:
        self._attempt = attempt
        self._branch = branch
        self._applies = attempt.cancellation.clock.is_set_by_program
        self._is_in_undo = False
        self._timer: Timer | None = None

    def begin_undo(self) -> None:
        self._is_in_undo = True
        self.start()

    def end_undo(self) -> None:
        self._is_in_undo = False
        self._branch.end_withdrawal()

    def start(self) -> None:
        """Let the time count, if an undo of a cancelled run is under way."""
        is_cancelling = self._attempt.claim.state.cancel == "cancelling"
        if self._applies and self._is_in_undo and is_cancelling and self._timer is None:
            self._expire_in(self._attempt.cancellation.clock.period_us)

    def stop(self) -> None:
        """Let the next undo begin with the whole time."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    @contextmanager
    def stopped(self) -> Iterator[None]:
        """Count no time while the current undo waits for the limit of its step, and give it the whole time then."""
        self._is_in_undo = False
        self.stop()
        try:
            yield
        finally:
            self.begin_undo()

    def lift(self) -> None:
        """Give the remaining undos all the time that they need."""
        self._applies = False

    def _expire_in(self, delay_us: int) -> None:
        clock = self._attempt.worker.clock
        self._timer = clock.call_at(clock.now() + delay_us, self._cut_off)

    def _cut_off(self) -> None:
        branch, wait = self._branch, self._branch.wait
        if branch.step is not None:
            branch.withdraw_step()
        elif self._is_in_undo and wait is not None and wait.due_at and not wait.done():  # a retry delay
            self._attempt.eviction.activate()
            self._attempt.scheduler.throw(wait, Withdrawn())
        elif self._attempt.claim.state.open_requests:
            self._expire_in(self._attempt.cancellation.clock.period_us + _RECHECK_US)
        else:  # it waits for a commit or a thread
            self._expire_in(_RECHECK_US)
