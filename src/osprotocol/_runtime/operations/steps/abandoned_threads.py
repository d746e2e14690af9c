"""Tells the runs with an open `ctx.saga` of a thread that outlasts its step, since their undos have to wait for it.

Only this process knows when it ends, and those runs may be parked or in other workers by then.
"""

from __future__ import annotations

import asyncio
from typing import Any

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.holds import ancestors
from osprotocol._lifecycle.saga_records import THREAD_ABANDONED, THREAD_ENDED
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.claim import StepRef
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import encode

_NO_TRY = 0


def report_running_steps(attempt: Attempt) -> None:
    """Before an attempt times out, report its steps as if they were threads. Async code may be slow to stop too."""
    for task, branch in attempt.scheduler.branches.items():
        if branch.step is not None:
            report_thread(attempt, branch.step, _NO_TRY, task)


def report_thread(attempt: Attempt, step: StepRef, try_number: int, ended: asyncio.Future[Any]) -> None:
    """Note the thread and its end in the step's own run and in those above it, if they have an open block."""
    claim = attempt.claim
    name, step_position = step
    if attempt.sagas is None and claim.state.parent is None:
        return
    thread = f"{claim.id}:{step_position}:{claim.epoch}:{try_number}"
    value = encode({"thread": thread, "step": name, "worker": attempt.worker.key})
    told: dict[int, str | None] = {}

    def note_start(transaction: Transaction) -> None:
        state = transaction.state(claim.key)
        position: str | None = step_position
        for run in (state, *ancestors(state, transaction.state_if_any)):
            if run.saga is not None and not run.is_final:
                told[run.key] = position
                transaction.apply(run.key, c.Note(THREAD_ABANDONED, value, None, position))
            position = run.position

    def note_end(transaction: Transaction) -> None:
        for key, position in told.items():
            run = transaction.state_if_any(key)
            if run is not None and not run.is_final:
                transaction.apply(key, c.Note(THREAD_ENDED, value, None, position))
                transaction.apply(key, c.WakeRollback())

    writer = attempt.worker.writer
    if claim.is_over:
        writer.put_quietly(note_start)
    else:
        attempt.write_buffer.transact(note_start)
    ended.add_done_callback(lambda _: writer.put_quietly(note_end))
