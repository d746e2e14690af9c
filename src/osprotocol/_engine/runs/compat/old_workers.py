"""Workers of earlier releases on the same database: what they must not execute, and what they leave behind."""

from __future__ import annotations

from osprotocol._foundation import limits
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.decide import poison_request
from osprotocol._lifecycle.state import RunState
from osprotocol._store.transaction import Transaction


def correct_readiness(transaction: Transaction, run: RunState) -> None:
    """Correct a held run that is stored as ready. An older release takes every cleanup for ready."""
    transaction.apply(run.key, c.Note("run.status"))  # any event derives the readiness again
    transaction.keep()


def hold_overlooked_poison(transaction: Transaction, run: RunState) -> bool:
    """Hold a run that is ready although it has crashed too many workers. Return whether it is such a run.

    A release up to 0.2.0 has recovered it, and cannot read the crash count of a run in a later format.
    """
    if run.deaths < limits.DEATHS_BEFORE_POISON or run.cancel != "none":
        return False
    transaction.apply(run.key, poison_request(transaction.next_request_key(), run.deaths))
    transaction.keep()
    return True
