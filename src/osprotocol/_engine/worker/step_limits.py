"""`StepLimits`: the slots that a worker's steps hold under their limits. A slot ends with its try or its worker."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any

from osprotocol._definition.known_steps import options_of_steps
from osprotocol._definition.options import StepOptions
from osprotocol._engine.runs import step_queues
from osprotocol._foundation.clock import US_PER_S, Clock
from osprotocol._lifecycle.policy import Quota
from osprotocol._lifecycle.step_limits import Declaration, LimitedCall, StepSlot
from osprotocol._runtime.core.write_buffer import WriteBuffer
from osprotocol._store.transaction import FunctionOperation, Operation, Transaction
from osprotocol._store.writer import Writer
from osprotocol.errors import EngineClosedError, StoreError

_RETRY_S = 0.2
_TRIM_EVERY_US = 60 * US_PER_S


class StepLimits:
    """Implements `Limits`.

    Attributes:
        is_held_by_slot: the slots that are not released. It is False while the answer is on its way.
    """

    def __init__(self, writer: Writer, clock: Clock) -> None:
        self._writer, self._clock = writer, clock
        self.is_held_by_slot: dict[StepSlot, bool] = {}
        self._asks = 0
        self._trim_at = 0

    def ask(self, write_buffer: WriteBuffer, wanted: LimitedCall, on_answer: Callable[[bool], None]) -> StepSlot:
        """Take a slot, or join the queue. The slot must be released unless the answer is False."""
        self._asks += 1
        slot = StepSlot(write_buffer.claim.key, write_buffer.claim.epoch, self._asks, wanted)

        def answered(operation: Operation) -> None:
            if operation.error is not None:
                write_buffer.claim.lose(operation.error)  # it may be committed all the same
                return
            if not operation.result:
                self.is_held_by_slot.pop(slot, None)
            elif slot in self.is_held_by_slot:
                self.is_held_by_slot[slot] = True
            on_answer(operation.result)

        write_buffer.transact_aside(partial(step_queues.ask, slot=slot), answered)
        self.is_held_by_slot[slot] = False
        if wanted.quota.starts is not None:
            self._trim_starts()
        return slot

    def _trim_starts(self) -> None:
        """Now and then, delete the starts that no longer count against a rate."""
        if self._clock.now() >= self._trim_at:
            self._trim_at = self._clock.now() + _TRIM_EVERY_US
            self._writer.put_quietly(lambda transaction: transaction.execute("forget_deleted_starts", transaction.now))

    def release(self, slot: StepSlot, pause_ms: int = 0) -> None:
        """Free a slot, and let no try of its limit begin for a while."""
        is_held = self.is_held_by_slot.pop(slot, None)
        if is_held is not None:
            # A pure operation shares its reads with others, but may pass an `ask` that is still on its way.
            self._commit(partial(step_queues.release, slot=slot, pause_ms=pause_ms), is_pure=is_held)

    def step_aside(self, write_buffer: WriteBuffer, position: str) -> None:
        """Pass on the room that is kept for a woken step, which cannot use it now."""
        write_buffer.transact_aside(
            partial(
                step_queues.step_aside, run=write_buffer.claim.key, epoch=write_buffer.claim.epoch, position=position
            )
        )

    def leave(self, write_buffer: WriteBuffer, position: str, *, has_lost_limit: bool = False) -> None:
        """Take a step out of its queue, if it is in one. A deploy may have removed its limit."""
        run, epoch = write_buffer.claim.key, write_buffer.claim.epoch
        write_buffer.transact_aside(
            partial(step_queues.leave, run=run, epoch=epoch, position=position, has_lost_limit=has_lost_limit)
        )

    def restate_slots(self, worker: int | None) -> None:
        """Make the store agree with this process: after it has registered again, or a failover has lost commits."""
        if worker is None or not self._asks:
            return
        kept = {slot.key for slot in self.is_held_by_slot}
        held = [slot for slot, is_held in self.is_held_by_slot.items() if is_held]

        def restate(transaction: Transaction) -> None:
            step_queues.free_slots_of(transaction, worker, but=kept)
            step_queues.restate_slots(transaction, worker, held)

        self._commit(restate, again=partial(self.restate_slots, worker))  # other slots are held by then

    def review(self, after: str = "") -> None:
        """Let the queues whose limits this code does not declare find out whether a deploy has changed them."""
        probe = partial(step_queues.probe_undeclared, declared=_declarations(), after=after)
        self._commit(probe, then=lambda line: None if line is None else self.review(line))

    def _commit(
        self,
        change: Callable[[Transaction], Any],
        *,
        then: Callable[[Any], None] | None = None,
        again: Callable[[], None] | None = None,
        is_pure: bool = False,
    ) -> None:
        """Commit a change as soon as the store works, or call `again` after a failure. `then` gets its result."""

        def done(operation: Operation) -> None:
            if isinstance(operation.error, StoreError):
                asyncio.get_running_loop().call_later(_RETRY_S, again or partial(self._commit, change, then=then))
            elif then is not None:
                then(operation.result)

        with suppress(EngineClosedError):  # the worker's slots have ended with it
            self._writer.put(FunctionOperation(change, done, is_pure=is_pure))


def _declarations() -> set[Declaration]:
    """Return the limits of this process's steps, except where steps of the same name differ."""
    found_by_step = defaultdict[str, set[Declaration | None]](set)
    for options in options_of_steps():
        found_by_step[options.name].add(_declaration_of(options))
    return {one for found in found_by_step.values() if len(found) == 1 for one in found if one is not None}


def _declaration_of(options: StepOptions) -> Declaration | None:
    limit = options.limit
    if limit is None:
        return None
    has_key = limit.key is not None or limit.key_of is not None
    return Declaration(options.name, str(limit.name), has_key, Quota(limit.runs, limit.starts, limit.per_ms))
