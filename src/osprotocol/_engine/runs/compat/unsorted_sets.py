"""Releases up to 0.3.0 wrote sets unsorted, so their runs may spell an equal input or key of a limit differently.

A start carries both spellings, to find such a run by its idempotency key and to share a limit with it.
"""

from __future__ import annotations

from typing import Any

from osprotocol._definition.parameters import digest_of_input
from osprotocol._engine.runs import admission
from osprotocol._lifecycle import commands as c
from osprotocol._store.transaction import Transaction
from osprotocol._values.identity.sets import Reordered, former_of, unsorted
from osprotocol.protocol.limit import Limit
from osprotocol.workflow import Workflow


def former_input(data: bytes) -> bytes | None:
    """Return an input as those releases wrote it; None if that is no different."""
    return data.former if type(data) is Reordered else None


def former_queue(queue: str, workflow: Workflow[..., Any], data: bytes, limit: Limit) -> str | None:
    """Return the queue of a start's own limit as those releases named it; None if it cannot differ.

    A workflow's limit needs none, because workers move the older runs to the new queue.
    """
    may_have_set = "{" in queue
    return unsorted(admission.queue_of, workflow, former_of(data), limit) if may_have_set else None


def with_queue_in_use(transaction: Transaction, start: c.Start) -> c.Start:
    """Return the start in its former queue, for as long as a run has a slot there."""
    if start.former_line and admission.count_taken_slots(transaction, start.former_line):
        return start._replace(line=start.former_line)
    return start


def is_former_digest(start: c.Start, digest: str) -> bool:
    """Return whether those releases gave this digest to the start's input."""
    return start.former_input is not None and digest == digest_of_input(start.former_input)
