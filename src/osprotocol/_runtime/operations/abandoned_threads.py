"""Tells the runs with an open `ctx.saga` of a thread that outlasts its step, since their undos have to wait for it.

Only this process knows when it ends, and those runs may be parked or in other workers by then.
"""

from __future__ import annotations

import asyncio
from typing import Any

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.holds import ancestors
from osprotocol._lifecycle.saga_records import THREAD_ABANDONED, THREAD_ENDED
from osprotocol._runtime.operations.step_call import StepCall
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import encode


def report_thread(call: StepCall, try_number: int, ended: asyncio.Future[Any]) -> None:
    """Note the thread and its end in the step's own run and in those above it, if they have an open block."""
    attempt, claim = call.attempt, call.attempt.claim
    if attempt.sagas is None and claim.state.parent is None:
        return
    thread = f"{claim.id}:{call.position}:{claim.epoch}:{try_number}"
    value = encode({"thread": thread, "step": call.name, "worker": attempt.worker.key})
    told: dict[int, str | None] = {}

    def note_start(transaction: Transaction) -> None:
        state = transaction.state(claim.key)
        position: str | None = call.position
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

    writer = attempt.worker.writer
    if claim.is_over:
        writer.put_quietly(note_start)
    else:
        attempt.out.transact(note_start)
    ended.add_done_callback(lambda _: writer.put_quietly(note_end))
