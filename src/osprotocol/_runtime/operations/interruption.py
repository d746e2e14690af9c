"""Ctrl-C, which a terminal sends to the processes that steps have started as well."""

from __future__ import annotations

from typing import TYPE_CHECKING

from osprotocol._lifecycle import commands as c

if TYPE_CHECKING:
    from osprotocol._runtime.core.attempt import Attempt
    from osprotocol._store.transaction import Transaction

_is_interrupted = False


def note_interruption(came: bool = True) -> None:
    """This process got Ctrl-C, and ends soon; or its user has decided otherwise."""
    global _is_interrupted
    _is_interrupted = came


def is_ending(attempt: Attempt) -> bool:
    """Whether a step may have failed only because its process is ending."""
    return _is_interrupted or not attempt.worker.accepts


def leave_to_next(attempt: Attempt) -> None:
    """Give the run back to the next worker, which executes again what has not ended."""
    worker, key = attempt.worker, attempt.key

    def leave(transaction: Transaction) -> None:
        decision = transaction.apply(key, c.Yield(attempt.epoch, attempt.seen, release=True, runnable=True))
        worker.left[key] = decision.state.event

    attempt.out.transact(leave)
    attempt.leave(None)
