"""Finds the interrupted run that a repeated command would otherwise start a second time."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from osprotocol._definition.parameters import digest_of_input
from osprotocol._lifecycle.state import RunState
from osprotocol._store.interface import Liveness, Reader
from osprotocol._store.reader import read_input
from osprotocol.errors import CorruptDatabaseError, InvalidValueError
from osprotocol.protocol.snapshot import RunSnapshot
from osprotocol.workflow import Workflow


def find_interrupted(
    reader: Reader, liveness: Liveness, unfinished: Sequence[RunSnapshot], workflow: Workflow[..., Any], data: bytes
) -> RunSnapshot | None:
    """Return the first of some unfinished runs of a workflow that may be interrupted, and has the input `data`."""
    for run in filter(_has_work_to_continue, unfinished):
        state = reader.find(run.id)
        if state is not None and not _is_undisturbed(state, liveness) and _has_input(reader, state, workflow, data):
            return run
    return None


def _has_work_to_continue(run: RunSnapshot) -> bool:
    has_work_behind_it = run.started_at is not None or run.origin is not None
    return has_work_behind_it and not run.cancelling and not run.damaged


def _is_undisturbed(state: RunState, liveness: Liveness) -> bool:
    """Return whether the process that began a run surely still executes it.

    On PostgreSQL, a killed process looks alive for some seconds. In doubt, the user is asked.
    """
    return state.owner is not None and state.epoch == 1 and liveness.is_surely_alive(state.owner)


def _has_input(reader: Reader, state: RunState, workflow: Workflow[..., Any], data: bytes) -> bool:
    """Compare the inputs as an idempotency key does, so a parameter that has gained a default is no difference."""
    if state.input_digest == digest_of_input(data):
        return True
    try:
        stored = read_input(reader.rows, state.key)
        return stored is not None and workflow.parameters.is_same(stored, state.input_digest, data)
    except (InvalidValueError, CorruptDatabaseError):  # today's code could not continue that run
        return False
