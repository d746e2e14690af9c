"""The object that `ctx.saga()` returns: an async context manager with which workflow code registers undos.

A *block* is one ``async with ctx.saga()`` statement, and its *edges* are its start and its normal end. An *undo* is a
compensating step, which runs in the block's *rollback* if the block does not complete. Both edges and each registration
take a position and have a record, so a replay notices when a deploy has changed them. For a block at position 3, the
start is at 3, the registrations, steps and end are at 3.1.1, 3.1.2 and so on, and the rollback is under 3.2.

`__aenter__` opens the block, `undo` adds to it, and `__aexit__` calls `_complete`, or `_roll_back` after an exception.
`SagaSupervisor` in `supervisor.py` keeps the open blocks and starts their rollbacks.

Entering a block and registering an undo normally do not suspend the code. The end of a block waits for a commit, but no
outcome is delivered meanwhile. So no other branch can win a race between a block's last step and its end.

A *cancel* is that of the whole run. A *stop* is how a group ends one of its branches, such as the loser of a race.
"""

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
from osprotocol._lifecycle.holds import is_cancelled_by_timeout
from osprotocol._lifecycle.positions import host_of, next_position
from osprotocol._lifecycle.saga_records import COMPLETED, SAGA, STARTED, UNDO_REGISTERED, Cause
from osprotocol._runtime.calls.describe import Arguments, DescribedStep, OperationCall, copy_arguments, unwrap_partial
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.awaitables import ContextOperation
from osprotocol._runtime.core.branches import RELATED_POSITIONS, Branch
from osprotocol._runtime.core.escaping_failures import EscapingFailures
from osprotocol._runtime.core.groups import may_begin_cleanup
from osprotocol._runtime.core.waits import Wait
from osprotocol._runtime.operations.matching.recorded_calls import check_recorded
from osprotocol._runtime.operations.sagas.block import OpenBlock, Undo
from osprotocol._runtime.operations.sagas.supervisor import LEFT_OPEN_PROBLEM, supervisor_of
from osprotocol._runtime.operations.sagas.undo_checks import LoopVariableDetector, undo_problem
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.signals import BranchStopped, Unwind
from osprotocol._runtime.stored.fingerprints import CallDetails, with_details
from osprotocol._saga import Saga
from osprotocol._store.operations import Operation
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode, encode
from osprotocol.errors import InvalidOptionError
from osprotocol.workflow import StepDefinition, step_definition

_ENDING_HOLDS = frozenset(("cancel", "timeout", "halt"))
"""The holds of the start barrier that mean that the attempt is ending. Under them, no block starts or completes."""
_ROLLBACK_FRAMES = 50
"""An upper bound on the stack frames that it takes to start a rollback and wait for it."""


class EmbeddedSaga(Saga):
    """One ``async with ctx.saga()`` block. `call_site` is where the code called `ctx.saga`, for error messages."""

    _branch: Branch
    """The branch that entered the block."""
    _began_in_cleanup: bool
    """Whether the block was entered in the cleanup code of a stopped branch. That stop does not interrupt the block."""
    _has_yielded = False
    """Whether the code has yielded to the event loop since it entered the block."""
    _late_cancel: asyncio.CancelledError | None = None
    """A cancel that arrived while the end of the block was being committed. It is raised once the block has
    completed."""

    def __init__(self, attempt: Attempt, call_site: CallSite) -> None:
        self._attempt = attempt
        self._call_site = call_site
        self._supervisor = supervisor_of(attempt)
        self._block: OpenBlock | None = None

    # ----------------------------------------------------------------- entering

    def __enter__(self) -> NoReturn:
        raise _misuse_error(self._call_site, "needs 'async with', not 'with'")

    __exit__ = __enter__  # `with` looks up both methods before it calls `__enter__`

    async def __aenter__(self) -> Self:
        if self._block is not None:
            raise _misuse_error(self._call_site, "was entered twice; call ctx.saga() for each block")
        # Fail before the block does any work, and not later when its rollback would overflow the stack.
        _require_stack_room(_ROLLBACK_FRAMES)
        branch = self._branch = self._calling_branch(self._call_site)
        self._began_in_cleanup = branch.is_stopped and may_begin_cleanup(
            self._attempt, branch, lambda: is_in_cleanup(frames_of_branch())
        )
        await self._wait_for_replayed_failures()
        await self._receive_pending_interruption()
        position = branch.next_position()
        self._block = self._supervisor.open(position, self._replay_or_record_start(position))
        branch.enter_block(self._block.body_prefix)
        # The callback runs as soon as the code in the block suspends for the first time.
        self._attempt.scheduler.loop.call_soon(setattr, self, "_has_yielded", True)
        return self

    async def _wait_for_replayed_failures(self) -> None:
        """In a retry, do not begin a new block while a failure of an earlier attempt is about to stop it."""
        attempt, branch = self._attempt, self._branch
        position = next_position(branch.position)
        if position in attempt.history.recorded or branch.is_stopped:
            return
        if failures := attempt.local(EscapingFailures).threats_to(attempt.journal, branch, position):
            await ContextOperation(attempt, "ctx.saga", _wait_for_failures, failures)

    def _replay_or_record_start(self, position: str) -> int:
        """Replay or write the block's first record, and return the branch number of the block's body."""
        attempt = self._attempt
        # `check_recorded` returns None at a new position, and stops the run if the position has another call's record.
        recorded = check_recorded(attempt, position, _BlockEdge(STARTED))
        if recorded is not None:
            return int(decode(recorded.last.value)["branch"])
        self._check_not_inserted(position, "it has a new ctx.saga() before that")
        body_branch = attempt.history.saga_branch_at(position)
        # Keep workers of releases without sagas away from the run.
        attempt.write_buffer.require_format(SAGAS)
        attempt.journal.record(c.Entry(STARTED, position, SAGA, value=encode({"branch": body_branch})))
        return body_branch

    def _check_not_inserted(self, position: str, explanation: str) -> None:
        """Stop the run if changed code would write a new record at `position`, ahead of records yet to be replayed.

        Corrected code would fail to match such a record. `explanation` goes into the message of the mismatch.

        Raises:
            Unwind: the run has stopped with a mismatch.
        """
        if self._attempt.history.has_passed(position) and self._attempt.stop_if_unclaimed(explanation):
            raise Unwind

    def _calling_branch(self, call_site: CallSite) -> Branch:
        """Return the branch that is calling the saga. Reject calls from code that `ctx.host` runs."""
        branch = self._attempt.enter(call_site)
        if branch.task is None or host_of(branch.position):
            raise _misuse_error(
                call_site, "has no fixed order in code that ctx.host runs; call it in the workflow, before that"
            )
        return branch

    async def _receive_pending_interruption(self) -> None:
        """Before the block starts or completes, let the code receive a pending cancel, stop or timeout.

        An edge does not normally suspend the code, so the code would otherwise run past these. An edge that the journal
        already has is replayed without waiting.
        """
        attempt, branch = self._attempt, self._branch
        position = next_position(branch.position)
        if position in attempt.history.recorded:
            return
        attempt.barrier.update()  # the timeout may have passed since the last commit
        is_stopped = branch.is_stopped and not self._began_in_cleanup
        if (
            is_stopped
            or self._supervisor.is_being_undone(position)
            or not _ENDING_HOLDS.isdisjoint(attempt.barrier.holds)
        ):
            # Suspend the code like any other operation of `ctx`, so that the interruption can be raised in it.
            await ContextOperation(attempt, "ctx.saga", _wait_at_edge)

    # -------------------------------------------------------------- registering

    def undo(self, fn: Callable[..., Any], /, *args: Any, **kwargs: Any) -> None:
        call_site, block = called("saga.undo"), self._block
        branch = self._calling_branch(call_site)
        if block is None or not branch.prefix.startswith(block.body_prefix):
            raise _misuse_error(
                call_site, "is outside the block of its saga; call it inside 'async with ctx.saga() as saga:'"
            )
        if isinstance(fn, partial):
            fn, args, kwargs = unwrap_partial(fn, args, kwargs)
        if (problem := undo_problem(fn, args, kwargs)) is not None:
            raise _misuse_error(call_site, problem)
        if (warning := self._attempt.local(LoopVariableDetector).warning_for(fn, block)) is not None:
            self._attempt.worker.running.warn_of_code(
                self._attempt.claim, f"saga.undo at {location_of(call_site)}: {warning}"
            )
        definition = step_definition(fn)
        # A result type that cannot be stored fails now, and not in the rollback.
        definition.result.check()
        arguments = Arguments(args, kwargs)
        copies = copy_arguments(args, kwargs)
        position = branch.next_position()
        order = self._replay_or_record_undo(_UndoRegistration(self._attempt, position, definition, arguments, block))
        if order is not None:
            block.undos.append(Undo(order, position, definition, copies, contextvars.copy_context()))

    def _replay_or_record_undo(self, registration: _UndoRegistration) -> int | None:
        """Replay or write the registration of an undo, and return the number by which the rollback sorts the undo.

        None means that the rollback has already begun, so the undo will not run.
        """
        attempt, position = self._attempt, registration.position
        recorded = check_recorded(attempt, position, registration)
        if recorded is not None:
            return recorded.last.number
        if self._supervisor.is_being_undone(position):
            text = f"the undo {registration.name} does not run, since the rollback began before it was registered"
            attempt.claim.warn_once(f"{text}; register each undo before its step")
            return None
        self._check_not_inserted(position, "it has a new undo before that")
        attempt.journal.record(registration.entry())
        return next(self._supervisor.new_undo_orders)

    # ------------------------------------------------------------------ leaving

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        block = self._block
        if self._attempt.claim.is_over:
            return  # the run is only being unloaded from this worker, so nothing rolls back
        # Whether the branch that entered the block is the one that leaves it.
        is_own_task = block is not None and self._attempt.scheduler.current_branch() is self._branch
        # asyncio closes an abandoned async generator at an unpredictable time, which a replay could not repeat.
        # `SagaSupervisor.close_leftovers` rolls the block back when the workflow's function ends.
        if isinstance(error, GeneratorExit) and not is_own_task:
            return
        # Another prefix means that the branch is not directly in this block, as when an inner block is still open.
        if block is None or not is_own_task or self._branch.prefix != block.body_prefix:
            raise _misuse_error(self._call_site, LEFT_OPEN_PROBLEM)
        if error is not None:
            await self._roll_back(block, error)
            return
        try:
            await self._complete(block)
        except (Exception, asyncio.CancelledError) as late_error:
            await self._roll_back(block, late_error)
            raise
        if self._late_cancel is not None:
            raise self._late_cancel

    async def _complete(self, block: OpenBlock) -> None:
        """Record the normal end of the block, and close it. If this raises, the caller rolls the block back."""
        attempt = self._attempt
        attempt.enter(self._call_site)  # raises if code in the block has misused the context
        while not await self._replay_or_record_end(block):
            # The store has a cancel. Free the position, so that the next iteration receives the cancel.
            self._branch.release_position()
        self._supervisor.complete(block)
        self._branch.leave_block()

    async def _replay_or_record_end(self, block: OpenBlock) -> bool:
        """Replay or write the block's last record. Return False, and write nothing, if the store has a new cancel."""
        attempt = self._attempt
        await self._receive_pending_interruption()
        position = self._branch.next_position()
        if check_recorded(attempt, position, _BlockEdge(COMPLETED)) is not None:
            return True
        self._check_not_inserted(position, "its saga ends before that")
        entry = c.Entry(COMPLETED, position, SAGA, value="{}")
        if self._may_miss_cancel(block):
            return await self._record_unless_cancelled(entry)
        attempt.journal.record(entry)
        return True

    def _may_miss_cancel(self, block: OpenBlock) -> bool:
        """Return whether the block's end must check the store for a cancel that this worker has not seen yet.

        Without the check, such a cancel would end the run with the block's work done and its undos never run. The check
        costs a commit, so it is skipped if there are no undos, if the cancel is already known, and in a replay check.
        """
        attempt = self._attempt
        if not block.undos or attempt.claim.state.cancel == "cancelling" or "check" in attempt.barrier.holds:
            return False
        # A block that has awaited nothing has had no effect. If it waited for a commit, other runnable branches would
        # get ahead of it, which would not happen in a replay. So it checks only if its branch is the only runnable one.
        return self._has_yielded or attempt.scheduler.runnable == 1

    async def _record_unless_cancelled(self, entry: c.Entry) -> bool:
        """Commit `entry` unless the store has a cancel for the run by then. Return whether the entry was written."""
        claim, scheduler, branch = self._attempt.claim, self._attempt.scheduler, self._branch
        # Empty until the commit has ended; then it has the result of `record`.
        commit_results: list[bool] = []

        def record(transaction: Transaction) -> bool:
            if transaction.state(claim.key).cancel == "cancelling":
                # Commit a change anyway, so that the attempt receives the state with the cancel.
                transaction.apply(claim.key, c.Activate(claim.epoch, claim.last_seen_event))
                return False
            claim.record_in(transaction, entry)
            return True

        def on_committed(operation: Operation) -> None:
            if operation.error is not None:
                claim.lose(operation.error)
                return
            commit_results.append(operation.result)
            if branch.wait is not None:
                scheduler.resolve(branch.wait)

        # Deliver no outcome during the commit, so that no other branch overtakes the end of the block.
        with scheduler.outcomes_held():
            self._attempt.write_buffer.transact(record, on_committed)
            while not commit_results:
                try:
                    await scheduler.wait_on(branch, Wait())
                except BranchStopped:
                    continue  # the branch notices the stop at its next operation
                except asyncio.CancelledError as cancel:  # from `asyncio.timeout`, for example
                    self._late_cancel = cancel
        return commit_results[0]

    async def _roll_back(self, block: OpenBlock, error: BaseException) -> None:
        """Run the block's undos. If a cancel arrives meanwhile, raise it afterward in place of `error`."""
        self._branch.note_operation("ctx.saga")
        signal = await self._supervisor.roll_back(block, self._cause_of(error), self._branch)
        self._branch.leave_block()
        vars(error).setdefault(RELATED_POSITIONS, []).append(block.position)  # so that a retry begins the block again
        if isinstance(signal, asyncio.CancelledError):  # The branch notices a stop at its next operation.
            raise signal

    def _cause_of(self, error: BaseException) -> Cause:
        """Return the cause to record for the rollback that `error` starts."""
        if self._attempt.scope.is_cancelled:
            return "timeout" if is_cancelled_by_timeout(self._attempt.claim.state) else "cancel"
        is_stopped = isinstance(error, asyncio.CancelledError) and self._branch.is_cleaning_up
        return "stop" if is_stopped else "error"


async def _wait_at_edge(attempt: Attempt, branch: Branch) -> None:
    """Wait at the start barrier before a block starts or completes, without using up a position.

    The branch moves to the edge's position for the wait. Its previous position may have a recorded outcome, and a stop
    does not interrupt a wait at such a position.
    """
    branch.next_position()
    await attempt.pass_boundary(branch, durable=False)
    # Deliberately not in a `finally` block. After a cancel, the position must stay used, or a replay would mistake the
    # first record of the cleanup for the edge.
    branch.release_position()


async def _wait_for_failures(attempt: Attempt, branch: Branch, failures: list[str]) -> None:
    """Wait before a block starts until `failures` stop the branch or are handled. Positions: as in `_wait_at_edge`."""
    branch.next_position()
    await attempt.local(EscapingFailures).wait(attempt.journal, attempt.scheduler, branch, failures)
    branch.release_position()


def _require_stack_room(frames: int) -> None:
    """Raise `RecursionError` unless the stack has room for `frames` more frames."""
    if frames:
        _require_stack_room(frames - 1)


def _misuse_error(call_site: CallSite, problem: str) -> InvalidOptionError:
    """Return the error for a wrong use of `ctx.saga` or `Saga.undo`, with the location of the call."""
    call_name = call_site[0]
    return InvalidOptionError(f"{call_name} at {location_of(call_site)}", problem)


class _BlockEdge(OperationCall):
    """The start or the normal end of a block, as a call that can be compared with the record at its position.

    `type` is the type of the expected event: `STARTED` or `COMPLETED`. The methods are hooks of `OperationCall`.
    """

    def __init__(self, type: str) -> None:
        super().__init__(SAGA, SAGA)
        self._type = type

    @property
    def description(self) -> str:
        return "ctx.saga()" if self._type == STARTED else "the end of a saga"

    def has_name_of(self, recorded: Recorded) -> bool:
        return recorded.last.type == self._type

    def load(self, outcome: str) -> object:
        """Raise an error, so that nobody can resolve a mismatch by accepting another record in place of the edge."""
        raise ValueError("no other record can be accepted for it")


class _UndoRegistration(DescribedStep):
    """A call of `Saga.undo`. It is compared with its record like a step, and must also belong to the same block."""

    def __init__(
        self, attempt: Attempt, position: str, definition: StepDefinition, arguments: Arguments, block: OpenBlock
    ) -> None:
        super().__init__(attempt.caller, position, definition, arguments)
        self.kind = SAGA
        self._value = encode({"saga": block.position})

    def entry(self) -> c.Entry:
        """Return the journal entry that records the registration."""
        # This computes `digest` and `names`; see `DescribedStep`.
        self.complete()
        digest = with_details(self.digest, CallDetails(self.names))
        return c.Entry(UNDO_REGISTERED, self.position, self.name, digest, value=self._value)

    def has_name_of(self, recorded: Recorded) -> bool:
        return recorded.last.value == self._value and super().has_name_of(recorded)

    def load(self, outcome: str) -> object:
        """Raise an error unless a person may accept the record with this value in place of the registration."""
        if outcome != self._value:
            raise ValueError("only another undo of the same block can be accepted for it")
        return None
