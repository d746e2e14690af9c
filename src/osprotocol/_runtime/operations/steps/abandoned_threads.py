"""Notifies the runs that are inside `ctx.saga` of a thread that outlasts its step.

Python cannot stop a thread, so a step that is cancelled or times out *abandons* it. A saga's undos (its compensating
steps) have to wait for that thread, or it could have its effect after they have run. Only this process knows when the
thread ends, and by then the runs may be parked or on other workers. So both the abandonment and the thread's end are
written to their journals, where the rollback finds them (`sagas/unfinished.py`).

`step_try.py` calls `report_thread`, and the worker's completer calls `report_running_steps`.
"""

import asyncio
from collections.abc import Callable
from typing import Any

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.holds import ancestors
from osprotocol._lifecycle.saga_records import THREAD_ABANDONED, THREAD_ENDED
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.claim import StepRef
from osprotocol._store.operations import Operation
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import encode

_NO_TRY = 0
"""Stands for the number of the try in the id of a "thread" that is really the asyncio task of a branch."""


def report_running_steps(attempt: Attempt) -> None:
    """Report all running steps of an attempt that times out as abandoned, since async code may be slow to stop too."""
    for task, branch in attempt.scheduler.branches.items():
        if branch.step is not None:
            report_thread(attempt, branch.step, _NO_TRY, task)


def report_thread(attempt: Attempt, step: StepRef, try_number: int, ended: asyncio.Future[Any]) -> None:
    """Journal an abandoned thread, and later its end, in the step's run and in its ancestors, if they are in a saga.

    Args:
        attempt: the attempt that has executed the step.
        step: the step's name and position.
        try_number: the number of the try, which makes the thread's id unique.
        ended: a future that is done when the thread has ended.
    """
    claim = attempt.claim
    name, step_position = step
    # The code has used no saga, and the run has no ancestor that could be in one.
    if attempt.sagas is None and claim.state.parent is None:
        return
    thread_id = f"{claim.id}:{step_position}:{claim.epoch}:{try_number}"
    value = encode({"thread": thread_id, "step": name, "worker": attempt.worker.key})
    # By the key of each run, the position of the abandoned work in that run. `note_abandoned` fills it for `note_end`.
    position_by_notified_run: dict[int, str | None] = {}

    def note_abandoned(transaction: Transaction) -> bool:
        """Write the note in each run that is in a saga, and return whether there is any."""
        state = transaction.state(claim.key)
        position: str | None = step_position
        for run in (state, *ancestors(state, transaction.state_if_any)):
            # `run.saga` is set while the run is inside a saga's block or rolls one back.
            if run.saga is not None and not run.is_final:
                position_by_notified_run[run.key] = position
                # The event has no position of its own (None), or a replay would read it as an operation's. It stores
                # the work's position as its name.
                transaction.apply(run.key, c.Note(THREAD_ABANDONED, value, None, position))
            # For the parent, the work is at the position at which it has started this child run.
            position = run.position
        return bool(position_by_notified_run)

    def note_end(transaction: Transaction) -> None:
        for run_key, position in position_by_notified_run.items():
            run = transaction.state_if_any(run_key)
            if run is not None and not run.is_final:
                transaction.apply(run_key, c.Note(THREAD_ENDED, value, None, position))
                # The rollback may have asked a person about this thread, and can now continue by itself.
                transaction.apply(run_key, c.WakeRollback())

    _write_in_order(attempt, note_abandoned, ended, note_end)


def _write_in_order(
    attempt: Attempt,
    note_abandoned: Callable[[Transaction], bool],
    ended: asyncio.Future[Any],
    note_end: Callable[[Transaction], None],
) -> None:
    """Write the first note now, and the second once the first is stored and the thread has ended.

    Both are retried after a failed commit. Nobody else knows of the thread, so the run's next pass cannot restore them.
    """
    writer = attempt.worker.writer

    def follow_thread(is_in_saga: bool) -> None:
        if is_in_saga:
            ended.add_done_callback(lambda _: writer.execute_with_retries(note_end))
            attempt.worker.running.note_blocking(ended)

    def on_buffered_write(operation: Operation) -> None:
        if operation.error is None:
            follow_thread(operation.result)
            return
        # Queue the note before the claim's release, so that the next owner finds it.
        writer.execute_with_retries(note_abandoned, follow_thread)
        attempt.claim.lose(operation.error)

    # An attempt whose claim is over can no longer write through its own buffer.
    if attempt.claim.is_over:
        writer.execute_with_retries(note_abandoned, follow_thread)
    else:
        attempt.write_buffer.transact(note_abandoned, on_buffered_write)
