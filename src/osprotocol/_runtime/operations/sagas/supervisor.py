"""`Supervisor`: the open blocks of an attempt.

Usually the code leaves a block, and that starts its rollback. But a timeout ends an attempt wherever its code is, and
so does the end of the time for cleanup. With an open block, these *halt* the attempt first: its code starts nothing
more, and all blocks roll back, the inner ones first. The same happens if a deploy has changed the code of a block that
was rolling back; see `abandoned.py`.
"""

from __future__ import annotations

import itertools
from contextlib import suppress

from osprotocol._foundation.clock import Timer
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.positions import group_of, groups_around
from osprotocol._lifecycle.saga_records import HALTING_CAUSES, ROLLING_BACK, Cause
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.operations.sagas.abandoned import AbandonedBlocks, has_all_undos
from osprotocol._runtime.operations.sagas.block import Block
from osprotocol._runtime.operations.sagas.rollback import Rollback
from osprotocol._runtime.operations.sagas.unfinished import UnfinishedWork
from osprotocol._runtime.signals import Unwind
from osprotocol._values.json import decode
from osprotocol.errors import InvalidOptionError

LEFT_OPEN = "was not left by the code that entered it; use 'async with', and do not yield to a loop from its block"


def supervisor_of(attempt: Attempt) -> Supervisor:
    """Return the supervisor of an attempt, which has none until it needs one."""
    if isinstance(attempt.sagas, Supervisor):
        return attempt.sagas
    supervisor = Supervisor(attempt)
    attempt.begin_sagas(supervisor)
    return supervisor


class Supervisor:
    """Implements `Sagas`.

    Attributes:
        new_orders: for the undos that this pass records, which follow those in the history.
    """

    def __init__(self, attempt: Attempt) -> None:
        self._attempt = attempt
        self._blocks: dict[str, Block] = {}
        self._rollbacks: dict[str, Rollback] = {}
        self._work = UnfinishedWork(attempt)
        self._abandoned = AbandonedBlocks(attempt, self._blocks)
        self._stored_phase = attempt.claim.state.saga
        self._has_seen_cancel = False
        self._cleanup_since: int | None = None
        self._alarm: Timer | None = None
        self._halted_by: Cause | None = None
        self.new_orders = itertools.count(attempt.claim.state.event + 1)

    # ------------------------------------------------------------------- blocks

    @property
    def has_open_block(self) -> bool:
        return bool(self._blocks)

    def is_in_block(self, position: str) -> bool:
        return self._block_around(position) is not None

    def _block_around(self, position: str) -> Block | None:
        """Return the innermost open block that a position is in."""
        return next((self._blocks[group] for group in groups_around(position) if group in self._blocks), None)

    def is_being_undone(self, position: str) -> bool:
        for group in groups_around(position):
            block = self._blocks.get(group)
            is_recorded = block is not None and f"{block.rollback}1" in self._attempt.history.recorded
            if is_recorded or group in self._rollbacks:
                return True
        return False

    def open(self, position: str, branch: int) -> Block:
        """Note that the code enters a block."""
        block = self._blocks[position] = Block(position, branch, self._block_around(position))
        if block.outer is not None:
            block.outer.inner.add(position)
        self._store_phase()
        return block

    def complete(self, block: Block) -> None:
        """Note that a block has ended normally. The one around it takes over its undos."""
        if block.outer is not None:
            block.outer.undos.extend(block.undos)
        self._close(block)

    def roll_back(self, block: Block, cause: Cause) -> Rollback:
        """Start the rollback of a block, unless a halt has."""
        if block.position not in self._rollbacks:
            self._rollbacks[block.position] = Rollback(
                self._attempt, block, cause, self._work, self._close, is_abandoned=block in self._abandoned
            )
            self._store_phase()
        return self._rollbacks[block.position]

    async def close_leftovers(self, root: Branch) -> None:
        """Roll back the blocks that the workflow's function has left open, and fail the attempt."""
        while self._blocks:
            self._attempt.diagnostics.record(InvalidOptionError("ctx.saga", LEFT_OPEN))
            await self.roll_back(next(reversed(self._blocks.values())), "error").join(root)

    def _close(self, block: Block) -> None:
        del self._blocks[block.position]
        if self._halted_by is None:  # halted code may still reach the end of its block
            self._rollbacks.pop(block.position, None)
        if block.outer is not None:
            block.outer.inner.remove(block.position)
        self._store_phase()
        self._stop_cleanup_clock()

    def _store_phase(self) -> None:
        """Tell the store whether undos are owed or running. A replay passes through phases that are long over."""
        attempt = self._attempt
        phase = None
        if self._blocks:
            phase = "undoing" if self._rollbacks else "open"
        if phase != self._stored_phase and attempt.cursor.is_caught_up and not attempt.claim.is_over:
            self._stored_phase = phase
            attempt.write_buffer.send(c.SetSaga(attempt.claim.epoch, phase))

    # ------------------------------------------------------------------ halting

    def halt(self, cause: Cause) -> None:
        """Stop the code's steps, and let it start nothing more. `advance` then rolls its blocks back."""
        if self._halted_by is not None:
            return
        attempt = self._attempt
        self._halted_by = cause
        self._stop_cleanup_clock()
        attempt.barrier.halt()
        branches = attempt.scheduler.branches.values()
        attempt.stop_steps(branch for branch in branches if branch.step is not None and not branch.rolls_back)

    def replay_halt(self) -> bool:
        attempt, expected = self._attempt, self._attempt.cursor.expected
        if expected is None:
            return False
        if self._abandoned.covers(expected.position):
            attempt.cursor.pass_over(expected.position)
            attempt.scheduler.loop.call_soon(attempt.pump)
            return True
        if expected.last.type != ROLLING_BACK:
            return False
        cause = decode(expected.last.value)["cause"]
        block = self._blocks.get(group_of(expected.position))
        if cause not in HALTING_CAUSES or block is None or not has_all_undos(attempt, block):
            return False
        attempt.cursor.advance()
        self.halt(cause)
        self.roll_back(block, cause)
        return True

    def can_abandon(self, position: str) -> bool:
        if self._abandoned.covers(position):
            return True
        blocks = self._abandoned.find_around(position)
        return bool(blocks) and blocks[-1].position not in self._rollbacks

    def abandon_around(self, position: str) -> bool:
        if self._abandoned.covers(position):
            return True
        blocks = self._abandoned.find_around(position)
        if self._abandoned.has_author_elsewhere(blocks[-1]):
            return False
        self.halt("error")
        for block in blocks:
            self._abandon(block)
        return True

    def _abandon(self, block: Block) -> None:
        self._abandoned.add(block)
        self.roll_back(block, "error")

    def advance(self) -> bool:
        self._store_phase()
        with suppress(Unwind):  # the run was stopped meanwhile
            if self._attempt.claim.state.cancel == "cancelling":
                self._watch_cancel()
            return self._work.resume_waiting() or self._advance_halt()
        return True

    def _advance_halt(self) -> bool:
        attempt = self._attempt
        # A replay delivers the recorded outcomes first, and the code may register further undos then.
        if self._halted_by is None or attempt.scheduler.deliveries:
            return False
        if not self._blocks:
            self._end_halted()
            return True
        waiting = [block for position, block in self._blocks.items() if position not in self._rollbacks]
        for block in reversed(waiting):
            attempt.eviction.activate()
            if self._halted_by in HALTING_CAUSES:
                attempt.journal.record(self.roll_back(block, self._halted_by).first_record())
            else:
                self._abandon(block)
        return bool(waiting)

    def _end_halted(self) -> None:
        if self._halted_by in HALTING_CAUSES:
            self._attempt.worker.end_halted(self._attempt)
        else:
            self._attempt.worker.fail_attempt(self._attempt, self._abandoned.failure())

    # --------------------------------------------------------- time for cleanup

    def _watch_cancel(self) -> None:
        """Keep the time of a cancelled run. The store has no deadline, since that would end the run without undos."""
        attempt = self._attempt
        if not self._has_seen_cancel:
            self._has_seen_cancel = True
            for rollback in self._rollbacks.values():
                rollback.limit.start()
        is_in_block = attempt.cancellation.is_delivered and self._blocks and self._halted_by is None
        if not is_in_block or self._rollbacks or attempt.claim.state.open_requests:
            self._stop_cleanup_clock()
            return
        clock = attempt.worker.clock
        since = self._cleanup_since or clock.now()
        deadline = attempt.cancellation.clock.deadline_after(since)
        self._stop_cleanup_clock()
        if clock.now() >= deadline:
            self.halt("cut-off")
        else:
            self._cleanup_since = since
            self._alarm = clock.call_at(deadline, attempt.pump)

    def _stop_cleanup_clock(self) -> None:
        self._cleanup_since = None
        if self._alarm is not None:
            self._alarm.cancel()
            self._alarm = None
