"""Acquires and releases the slots that a worker's steps need under their ``limit=``.

All workers share a step's limit through the database. A try holds a *slot* while it executes, and otherwise waits in
the limit's *queue*. The rules are in `_engine/runs/step_admission.py`; this module only queues its functions for the
writer. `_runtime/operations/steps/limit.py` calls it for each try:

1. `ask` requests a slot. Without one, the try joins the queue.
2. When it is the try's turn, capacity is *reserved* for it, and it is *woken* to `ask` again. If it cannot begin,
   `step_aside` passes the reservation on. If it no longer needs a slot, it calls `leave`.
3. `release` frees the slot after the try.

A slot belongs to the worker and not to the run's claim, because a thread can outlast its run. It ends with `release`,
or when the worker is found dead or stops. The worker remembers its slots, so that `resync_slots` can store them again
if the database loses them.
"""

from collections import defaultdict
from collections.abc import Callable
from functools import partial

from osprotocol._definition.known_steps import options_of_steps
from osprotocol._definition.options import StepOptions
from osprotocol._engine.runs import step_admission
from osprotocol._foundation.clock import US_PER_S, Clock
from osprotocol._lifecycle.policy import Quota
from osprotocol._lifecycle.step_limits import DeclaredLimit, LimitedCall, StepSlot
from osprotocol._runtime.core.write_buffer import WriteBuffer
from osprotocol._store.operations import Operation
from osprotocol._store.transaction import Transaction
from osprotocol._store.writer import Writer

_TRIM_EVERY_US = 60 * US_PER_S
"""The least interval between deletions of the starts that no longer count against a rate."""


class StepLimits:
    """The worker's implementation of the `SharedStepLimits` protocol, through which attempts use the limits of steps.

    Attributes:
        is_held_by_slot: every slot that was requested, and neither denied nor released. The value is False while the
            request is being committed.
    """

    def __init__(self, writer: Writer, clock: Clock) -> None:
        self._writer, self._clock = writer, clock
        self.is_held_by_slot: dict[StepSlot, bool] = {}
        self._request_count = 0
        """How many slots this worker has requested. The count gives each slot its number."""
        self._trim_at = 0
        """The earliest instant for the next deletion by `_trim_starts`."""

    def ask(self, write_buffer: WriteBuffer, call: LimitedCall, on_answer: Callable[[bool], None]) -> StepSlot:
        """Request a slot for a try, which joins the limit's queue if it gets none.

        After the commit, `on_answer` is called with whether the slot was granted. If the commit fails, the run's claim
        is lost instead. The caller must release the returned slot unless the answer is False.
        """
        self._request_count += 1
        slot = StepSlot(write_buffer.claim.key, write_buffer.claim.epoch, self._request_count, call)

        def answered(operation: Operation) -> None:
            if operation.error is not None:
                # The slot stays listed, because it may have been committed all the same.
                write_buffer.claim.lose(operation.error)
                return
            if not operation.result:
                self.is_held_by_slot.pop(slot, None)
            # The slot may have been released while the request was being committed.
            elif slot in self.is_held_by_slot:
                self.is_held_by_slot[slot] = True
            on_answer(operation.result)

        # An unseen write is ordered with the attempt's other writes, but no effect of the code waits for it.
        write_buffer.transact_unseen(partial(step_admission.try_acquire, slot=slot), answered)
        self.is_held_by_slot[slot] = False
        # The limit has a rate, for which the start of each try is stored.
        if call.quota.starts is not None:
            self._trim_starts()
        return slot

    def _trim_starts(self) -> None:
        """Delete the starts that no longer count against a rate, unless that was done recently."""
        if self._clock.now() >= self._trim_at:
            self._trim_at = self._clock.now() + _TRIM_EVERY_US
            self._writer.execute_nowait(
                lambda transaction: transaction.execute("forget_deleted_starts", transaction.now)
            )

    def release(self, slot: StepSlot, pause_ms: int = 0) -> None:
        """Free a slot, unless it is free already. No try under its limit then begins for `pause_ms`."""
        if slot not in self.is_held_by_slot:
            return
        is_committed = self.is_held_by_slot.pop(slot)
        # A pure operation shares its reads with others, but may overtake earlier operations. So the release is pure
        # only if the request for the slot has been committed.
        free_slot = partial(step_admission.release, slot=slot, pause_ms=pause_ms)
        self._writer.execute_with_retries(free_slot, is_pure=is_committed)

    def step_aside(self, write_buffer: WriteBuffer, position: str) -> None:
        """Pass the capacity that is reserved for a woken step on to the next, because the step cannot use it now."""
        write_buffer.transact_unseen(
            partial(
                step_admission.release_reservation,
                run=write_buffer.claim.key,
                epoch=write_buffer.claim.epoch,
                position=position,
            )
        )

    def leave(self, write_buffer: WriteBuffer, position: str, *, has_lost_limit: bool = False) -> None:
        """Remove a step from its limit's queue, if it is in one.

        `has_lost_limit` says that a deploy has removed the step's limit, so the steps behind it may have lost theirs
        too.
        """
        run, epoch = write_buffer.claim.key, write_buffer.claim.epoch
        write_buffer.transact_unseen(
            partial(step_admission.leave, run=run, epoch=epoch, position=position, has_lost_limit=has_lost_limit)
        )

    def resync_slots(self, worker_key: int | None) -> None:
        """Store the slots that this process holds, and free any others that are stored for the worker.

        This is needed when the worker has registered again, or when a failover may have lost commits.
        """
        if worker_key is None or not self._request_count:
            return
        # A slot whose request is still being committed must not be freed, but need not be stored again either.
        kept_keys = {slot.key for slot in self.is_held_by_slot}
        held_slots = [slot for slot, is_held in self.is_held_by_slot.items() if is_held]

        def restate(transaction: Transaction) -> None:
            step_admission.free_slots_of(transaction, worker_key, but=kept_keys)
            step_admission.rewrite_slots(transaction, worker_key, held_slots)

        # A retry starts from the beginning, because other slots may be held by then.
        self._writer.execute_with_retries(restate, retry=partial(self.resync_slots, worker_key))

    def recheck_queues(self, after: str = "") -> None:
        """Wake the first try in each queue whose limit this process does not declare in the same way.

        A deploy may have changed or removed the limit, which a try finds out only by requesting its slot again.
        `Membership` calls this when workers join or leave. The queues are handled in batches, beginning after the name
        `after`.
        """

        def continue_after(last_queue: str | None) -> None:
            if last_queue is not None:
                self.recheck_queues(last_queue)

        check_batch = partial(step_admission.wake_if_limit_changed, declared=_declarations(), after=after)
        self._writer.execute_with_retries(check_batch, continue_after)


def _declarations() -> set[DeclaredLimit]:
    """Return the limits that this process's steps declare, except where steps of the same name disagree."""
    declarations_by_step = defaultdict[str, set[DeclaredLimit | None]](set)
    for options in options_of_steps():
        declarations_by_step[options.name].add(_declaration_of(options))
    # None stands for a step without a limit, which disagrees with any limit.
    unanimous = [declarations.pop() for declarations in declarations_by_step.values() if len(declarations) == 1]
    return {declaration for declaration in unanimous if declaration is not None}


def _declaration_of(options: StepOptions) -> DeclaredLimit | None:
    limit = options.limit
    if limit is None:
        return None
    has_key = limit.key is not None or limit.key_of is not None
    return DeclaredLimit(options.name, str(limit.name), has_key, Quota(limit.runs, limit.starts, limit.per_ms))
