"""Finds an interrupted run that has the same input as a run that is about to start.

When a user repeats `osp run` after a crash or Ctrl-C, the command would start the same work a second time.
`cli/interactive/interrupted.py` calls this module first, and offers to continue the earlier run instead.
"""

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
    reader: Reader,
    liveness: Liveness,
    unfinished: Sequence[RunSnapshot],
    workflow: Workflow[..., Any],
    input_json: bytes,
) -> RunSnapshot | None:
    """Return the first run in `unfinished` that may have been interrupted and has the given input; None if none does.

    Args:
        reader: the snapshot to read.
        liveness: says which workers are alive.
        unfinished: the candidates, which are unfinished runs of `workflow`.
        workflow: the workflow that is about to start.
        input_json: the serialized input of the new run.
    """
    for run in filter(_has_work_to_continue, unfinished):
        state = reader.find(run.id)
        if (
            state is not None
            and not _is_still_executing(state, liveness)
            and _has_input(reader, state, workflow, input_json)
        ):
            return run
    return None


def _has_work_to_continue(run: RunSnapshot) -> bool:
    """Return whether a run has begun or is a retry or fork, and is neither being cancelled nor damaged."""
    has_earlier_work = run.started_at is not None or run.origin is not None
    return has_earlier_work and not run.cancelling and not run.damaged


def _is_still_executing(state: RunState, liveness: Liveness) -> bool:
    """Return whether the process that first claimed a run is certainly still executing it.

    On PostgreSQL, a killed process looks alive for a few seconds. This returns False in that case, so the user is
    asked.
    """
    # `owner` is the key of the worker that has claimed the run. The first claim has the epoch 1.
    return state.owner is not None and state.epoch == 1 and liveness.is_surely_alive(state.owner)


def _has_input(reader: Reader, state: RunState, workflow: Workflow[..., Any], input_json: bytes) -> bool:
    """Return whether a run's stored input is the same as `input_json`.

    The comparison is the one for idempotency keys, so a parameter that has since gained a default makes no difference.
    """
    if state.input_digest == digest_of_input(input_json):
        return True
    try:
        stored_json = read_input(reader.rows, state.key)
        # `read_input` returns None if the run no longer exists.
        return stored_json is not None and workflow.parameters.is_same(stored_json, state.input_digest, input_json)
    except InvalidValueError, CorruptDatabaseError:  # the current code could not continue that run
        return False
