"""The `Saga` that the embedded engine gives to workflow code.

Entering a block and registering an undo do not suspend the code. Its end waits for a commit, but no outcome is
delivered meanwhile. So no other branch can win a race between a block's last step and its end.
"""

from __future__ import annotations

import asyncio
import contextvars
from collections.abc import Callable
from functools import partial
from types import TracebackType
from typing import Any, NoReturn, Self

from osprotocol._introspection.call_sites import CallSite, called, location_of
from osprotocol._introspection.cleanup import is_in_cleanup
from osprotocol._introspection.stacks import frames_of_branch
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.formats import SAGAS
from osprotocol._lifecycle.positions import after, host_of
from osprotocol._lifecycle.saga_records import COMPLETED, SAGA, STARTED, UNDO_REGISTERED, Cause
from osprotocol._runtime.calls.describe import Arguments, DescribedStep, OperationCall, copied, unpacked
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.awaitables import ContextOperation
from osprotocol._runtime.core.branches import BESIDE, Branch, Wait
from osprotocol._runtime.operations.matching.recorded_calls import check_recorded
from osprotocol._runtime.operations.sagas.block import Block, Undo
from osprotocol._runtime.operations.sagas.mistakes import Closures, problem_with
from osprotocol._runtime.operations.sagas.supervisor import LEFT_OPEN, supervisor_of
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.signals import BranchStopped, Unwind
from osprotocol._runtime.stored.fingerprints import CallDetails, with_details
from osprotocol._saga import Saga
from osprotocol._store.transaction import Operation, Transaction
from osprotocol._values.json import decode, encode
from osprotocol.errors import InvalidOptionError
from osprotocol.workflow import StepDefinition, step_definition

_ENDING = frozenset(("cancel", "timeout", "halt"))
"""Under these holds, a block neither begins nor completes."""
_ROLLBACK_FRAMES = 50
"""More than it takes to start a rollback and wait for it."""


class EmbeddedSaga(Saga):
    """One use of ``async with ctx.saga()``, which the code has made at `call`."""

    _branch: Branch
    _was_stopped: bool
    _has_yielded = False
    _late_cancel: asyncio.CancelledError | None = None

    def __init__(self, attempt: Attempt, call: CallSite) -> None:
        self._attempt = attempt
        self._call = call
        self._supervisor = supervisor_of(attempt)
        self._block: Block | None = None

    # ----------------------------------------------------------------- entering

    def __enter__(self) -> NoReturn:
        raise _misuse(self._call, "needs 'async with', not 'with'")

    __exit__ = __enter__  # Python looks both up first

    async def __aenter__(self) -> Self:
        if self._block is not None:
            raise _misuse(self._call, "was entered twice; call ctx.saga() for each block")
        _check_stack(_ROLLBACK_FRAMES)
        branch = self._branch = self._calling_branch(self._call)
        self._was_stopped = branch.is_stopped and is_in_cleanup(frames_of_branch())
        await self._let_ending_arrive()
        position = branch.next_position()
        self._block = self._supervisor.open(position, self._claim_start(position))
        branch.enter_block(self._block.body)
        self._attempt.scheduler.loop.call_soon(setattr, self, "_has_yielded", True)
        return self

    def _claim_start(self, position: str) -> int:
        """Replay or write the first record of the block, and return the number of its body."""
        attempt = self._attempt
        recorded = check_recorded(attempt, position, _Edge(STARTED))
        if recorded is not None:
            return int(decode(recorded.last.value)["branch"])
        if attempt.history.has_passed(position) and attempt.stop_if_unclaimed("it has a new ctx.saga() before that"):
            raise Unwind  # before a record, over which repaired code would trip
        number = attempt.history.saga_branch_at(position)
        attempt.write_buffer.require_format(SAGAS)
        attempt.journal.record(c.Entry(STARTED, position, SAGA, value=encode({"branch": number})))
        return number

    def _calling_branch(self, call: CallSite) -> Branch:
        branch = self._attempt.enter(call)
        if branch.task is None or host_of(branch.position):
            raise _misuse(call, "has no fixed order in code that ctx.host runs; call it in the workflow, before that")
        return branch

    async def _let_ending_arrive(self) -> None:
        """At an edge of the block that the journal lacks, first receive a cancel, stop or timeout that is due."""
        attempt, branch = self._attempt, self._branch
        position = after(branch.position)
        if position in attempt.history.recorded:
            return
        attempt.barrier.update()  # the timeout may have passed since the last commit
        is_stopped = branch.is_stopped and not self._was_stopped
        if is_stopped or self._supervisor.is_being_undone(position) or not _ENDING.isdisjoint(attempt.barrier.holds):
            await ContextOperation(attempt, "ctx.saga", _wait_at_edge)

    # -------------------------------------------------------------- registering

    def undo(self, fn: Callable[..., Any], /, *args: Any, **kwargs: Any) -> None:
        call, block = called("saga.undo"), self._block
        branch = self._calling_branch(call)
        if block is None or not branch.prefix.startswith(block.body):
            raise _misuse(call, "is outside the block of its saga; call it inside 'async with ctx.saga() as saga:'")
        if isinstance(fn, partial):
            fn, args, kwargs = unpacked(fn, args, kwargs)
        if (problem := problem_with(fn, args, kwargs)) is not None:
            raise _misuse(call, problem)
        if (warning := self._attempt.local(Closures).warning_for(fn, block)) is not None:
            self._attempt.worker.running.warn_of_code(
                self._attempt.claim, f"saga.undo at {location_of(call)}: {warning}"
            )
        definition = step_definition(fn)
        definition.result.check()
        arguments = Arguments(args, kwargs)
        copies = copied(args, kwargs)
        position = branch.next_position()
        order = self._claim_undo(_Registration(self._attempt, position, definition, arguments, block))
        if order is not None:
            block.undos.append(Undo(order, position, definition, copies, contextvars.copy_context()))

    def _claim_undo(self, registration: _Registration) -> int | None:
        """Replay or write the record of an undo, and return its `order`; None if it comes too late."""
        attempt, position = self._attempt, registration.position
        recorded = check_recorded(attempt, position, registration)
        if recorded is not None:
            return recorded.last.number
        if self._supervisor.is_being_undone(position):
            text = f"the undo {registration.name} does not run, since the rollback began before it was registered"
            attempt.claim.warn_once(f"{text}; register each undo before its step")
            return None
        if attempt.history.has_passed(position) and attempt.stop_if_unclaimed("it has a new undo before that"):
            raise Unwind
        attempt.journal.record(registration.entry())
        return next(self._supervisor.new_orders)

    # ------------------------------------------------------------------ leaving

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        block = self._block
        if self._attempt.claim.is_over:
            return  # the run only leaves this process
        is_own_task = block is not None and self._attempt.scheduler.branch_here() is self._branch
        if isinstance(error, GeneratorExit) and not is_own_task:
            return  # asyncio closes an abandoned generator, at no fixed point; see `close_leftovers`
        if block is None or not is_own_task or self._branch.prefix != block.body:
            raise _misuse(self._call, LEFT_OPEN)
        if error is not None:
            await self._roll_back(block, error)
            return
        try:
            await self._complete(block)
        except (Exception, asyncio.CancelledError) as late:
            await self._roll_back(block, late)
            raise
        if self._late_cancel is not None:
            raise self._late_cancel

    async def _complete(self, block: Block) -> None:
        attempt = self._attempt
        attempt.enter(self._call)  # raises if the block has misused the context
        while not await self._claim_end(block):
            self._branch.return_position()
        self._supervisor.complete(block)
        self._branch.leave_block()

    async def _claim_end(self, block: Block) -> bool:
        """Replay or write the last record of the block. Return False instead if the store has a new cancel."""
        attempt = self._attempt
        await self._let_ending_arrive()
        position = self._branch.next_position()
        if check_recorded(attempt, position, _Edge(COMPLETED)) is not None:
            return True
        if attempt.history.has_passed(position) and attempt.stop_if_unclaimed("its saga ends before that"):
            raise Unwind
        entry = c.Entry(COMPLETED, position, SAGA, value="{}")
        if self._may_miss_cancel(block):
            return await self._record_unless_cancelled(entry)
        attempt.journal.record(entry)
        return True

    def _may_miss_cancel(self, block: Block) -> bool:
        """Return whether a cancel that this worker has yet to hear of would make a difference to the block."""
        attempt = self._attempt
        if not block.undos or attempt.claim.state.cancel == "cancelling" or "check" in attempt.barrier.holds:
            return False
        # A block that has awaited nothing has done nothing. Waiting would let others get ahead, unlike in a replay.
        return self._has_yielded or attempt.scheduler.runnable == 1

    async def _record_unless_cancelled(self, entry: c.Entry) -> bool:
        """Commit a record unless the store has a cancel by then, and return whether it was committed."""
        claim, scheduler, branch = self._attempt.claim, self._attempt.scheduler, self._branch
        verdicts: list[bool] = []

        def record(transaction: Transaction) -> bool:
            if transaction.state(claim.key).cancel == "cancelling":
                transaction.apply(claim.key, c.Activate(claim.epoch, claim.seen))  # so that the attempt gets that state
                return False
            claim.record_in(transaction, entry)
            return True

        def on_committed(operation: Operation) -> None:
            if operation.error is not None:
                claim.lose(operation.error)
                return
            verdicts.append(operation.result)
            if branch.wait is not None:
                scheduler.resolve(branch.wait)

        with scheduler.outcomes_held():
            self._attempt.write_buffer.transact(record, on_committed)
            while not verdicts:
                try:
                    await scheduler.wait_on(branch, Wait())
                except BranchStopped:
                    continue  # its next operation finds that out
                except asyncio.CancelledError as cancel:  # by `asyncio.timeout` or its like
                    self._late_cancel = cancel
        return verdicts[0]

    async def _roll_back(self, block: Block, error: BaseException) -> None:
        """Run the undos. Then raise the run's cancel in place of the error, if that has arrived meanwhile."""
        self._branch.note_operation("ctx.saga")
        cancel = await self._supervisor.roll_back(block, self._cause_of(error)).join(self._branch)
        self._branch.leave_block()
        vars(error).setdefault(BESIDE, []).append(block.position)  # so that a retry begins the block again
        if cancel is not None:
            raise cancel

    def _cause_of(self, error: BaseException) -> Cause:
        if self._attempt.cancellation.is_delivered:
            return "cancel"
        is_stopped = isinstance(error, asyncio.CancelledError) and self._branch.is_cleaning_up
        return "stop" if is_stopped else "error"


async def _wait_at_edge(attempt: Attempt, branch: Branch) -> None:
    """Wait at the edge's own position. A stop does not end a wait at a position that has an outcome."""
    branch.next_position()
    await attempt.pass_boundary(branch, durable=False)
    branch.return_position()  # not after a cancel: a replay would take the cleanup's first record for the edge


def _check_stack(frames: int) -> None:
    """Raise `RecursionError` unless the stack has room for that many frames, which a rollback would need."""
    if frames:
        _check_stack(frames - 1)


def _misuse(call: CallSite, problem: str) -> InvalidOptionError:
    return InvalidOptionError(f"{call[0]} at {location_of(call)}", problem)


class _Edge(OperationCall):
    """The beginning or the normal end of a block, by the `type` of its record."""

    def __init__(self, type: str) -> None:
        super().__init__(SAGA, SAGA)
        self._type = type

    @property
    def description(self) -> str:
        return "ctx.saga()" if self._type == STARTED else "the end of a saga"

    def has_name_of(self, recorded: Recorded) -> bool:
        return recorded.last.type == self._type

    def load(self, outcome: str) -> object:
        raise ValueError("no other record can be accepted for it")


class _Registration(DescribedStep):
    """A call of `Saga.undo`. It is compared with its record as a step is."""

    def __init__(
        self, attempt: Attempt, position: str, definition: StepDefinition, arguments: Arguments, block: Block
    ) -> None:
        super().__init__(attempt.caller, position, definition, arguments)
        self.kind = SAGA
        self._value = encode({"saga": block.position})

    def entry(self) -> c.Entry:
        self.complete()
        digest = with_details(self.digest, CallDetails(self.names))
        return c.Entry(UNDO_REGISTERED, self.position, self.name, digest, value=self._value)

    def has_name_of(self, recorded: Recorded) -> bool:
        return recorded.last.value == self._value and super().has_name_of(recorded)

    def load(self, outcome: str) -> object:
        if outcome != self._value:
            raise ValueError("only another undo of the same block can be accepted for it")
        return None
