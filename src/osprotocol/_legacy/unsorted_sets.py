"""Matches a start with the runs of releases up to 0.3.0, which did not sort sets in JSON.

If the arguments or the key of a limit contain a set, such a run may have other JSON for an equal value. So
`_engine/runs/start.py` gives a start the *former*, unsorted spellings too:

- `Start.former_input` is the JSON of the arguments. Without it, a repeated start with the same idempotency key would be
  rejected as a conflict; see `is_former_digest`.
- `Start.former_line` is the name of the queue in which the run waits under its limit; `Start.line` is the present name.
  Without it, runs with equal limit keys would get two queues and exceed their limit; see `with_queue_in_use`.
"""

from typing import Any

from osprotocol._definition.parameters import digest_of_input
from osprotocol._engine.runs import admission
from osprotocol._lifecycle import commands as c
from osprotocol._store.transaction import Transaction
from osprotocol._values.identity.sets import ReorderedJson, call_without_sorting, unsorted_json_of
from osprotocol.protocol.limit import Limit
from osprotocol.workflow import Workflow


def former_input(data: bytes) -> bytes | None:
    """Return the JSON of the arguments with unsorted sets; None if sorting has changed nothing."""
    # The codec returns this subclass of bytes only if sorting has changed the order of a set.
    return data.unsorted_json if type(data) is ReorderedJson else None


def former_queue(queue: str, workflow: Workflow[..., Any], data: bytes, limit: Limit) -> str | None:
    """Return the name that `queue` has with unsorted sets; None if the name cannot contain a set.

    This is needed only for a limit that is passed with the start. For a workflow's declared limit, workers move the
    older runs to the new queue.
    """
    # The name of a queue contains the limit's key, in which a set is written with braces.
    may_have_set = "{" in queue
    return call_without_sorting(admission.queue_of, workflow, unsorted_json_of(data), limit) if may_have_set else None


def with_queue_in_use(transaction: Transaction, start: c.Start) -> c.Start:
    """Return the start in its former queue if a run still has a slot there; otherwise the start unchanged."""
    if start.former_line and admission.count_taken_slots(transaction, start.former_line):
        return start._replace(line=start.former_line)
    return start


def is_former_digest(start: c.Start, digest: str) -> bool:
    """Return whether `digest` is that of the start's input with unsorted sets."""
    return start.former_input is not None and digest == digest_of_input(start.former_input)
