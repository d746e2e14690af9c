"""Finds the interrupted run that a repeated command would otherwise start a second time."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from osprotocol._definition.parameters import digest_of_input
from osprotocol._store.interface import Reader
from osprotocol._store.reader import read_input
from osprotocol.errors import CorruptDatabaseError, InvalidValueError
from osprotocol.protocol.snapshot import RunSnapshot
from osprotocol.workflow import Workflow


def find_interrupted(
    reader: Reader, unfinished: Sequence[RunSnapshot], workflow: Workflow[..., Any], data: bytes
) -> RunSnapshot | None:
    """Return the first of some unfinished runs of a workflow that is interrupted and has the input `data`."""
    return next((run for run in unfinished if _is_interrupted(run) and _has_input(reader, run, workflow, data)), None)


def _is_interrupted(run: RunSnapshot) -> bool:
    """Return whether a run has work behind it, is meant to continue, and is not executed by any process."""
    has_work_behind_it = run.started_at is not None or run.origin is not None
    return has_work_behind_it and run.worker is None and not run.cancelling and not run.damaged


def _has_input(reader: Reader, run: RunSnapshot, workflow: Workflow[..., Any], data: bytes) -> bool:
    """Compare the inputs as an idempotency key does, so a parameter that has gained a default is no difference."""
    state = reader.find(run.id)
    if state is None:  # it was deleted meanwhile
        return False
    if state.input_digest == digest_of_input(data):
        return True
    try:
        stored = read_input(reader.rows, state.key)
        return stored is not None and workflow.parameters.is_same(stored, state.input_digest, data)
    except (InvalidValueError, CorruptDatabaseError):  # today's code could not continue that run
        return False
