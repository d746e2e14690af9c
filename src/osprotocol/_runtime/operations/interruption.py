"""Handles Ctrl-C, which a terminal also sends to the subprocesses of steps."""

from __future__ import annotations

from typing import TYPE_CHECKING

from osprotocol._lifecycle import commands as c

if TYPE_CHECKING:
    from osprotocol._runtime.core.attempt import Attempt
    from osprotocol._store.transaction import Transaction

_is_interrupted = False


def note_interruption(is_interrupted: bool = True) -> None:
    """Note that this process received Ctrl-C and exits soon; with False, that its user chose to continue."""
    global _is_interrupted
    _is_interrupted = is_interrupted


def is_worker_stopping(attempt: Attempt) -> bool:
    """Return whether the worker is stopping, so that a step may have failed only for that reason."""
    return _is_interrupted or not attempt.worker.accepts


def release_run(attempt: Attempt) -> None:
    """Release the run to the next worker, which executes its unfinished steps again."""
    worker, key = attempt.worker, attempt.key

    def release(transaction: Transaction) -> None:
        decision = transaction.apply(key, c.Yield(attempt.epoch, attempt.seen, release=True, runnable=True))
        worker.left[key] = decision.state.event

    attempt.out.transact(release)
    attempt.leave(None)
