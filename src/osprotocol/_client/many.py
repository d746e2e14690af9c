"""Gives the inputs of `start_many` a stable order when they are a set.

Each run's idempotency key ends in its number in the batch. A set's order can differ between processes, so its inputs
are sorted first, and a repeated call pairs the same keys with the same inputs. The caller still gets the ids in the
set's own order. `Client` calls `in_key_order`, `store_runs` and `in_caller_order`, in that order.

For example, if the caller's set yields "b" before "a", then "a" gets the first key and "b" the second, and the caller
gets the id of "b" first. Inputs that are not a set keep their order throughout.
"""

from collections.abc import Iterable
from typing import Any, Protocol

from osprotocol._values.identity.sets import in_order, unsorted_json_of
from osprotocol.engine import Engine
from osprotocol.errors import IdempotencyConflictError
from osprotocol.protocol.run import RunOptions
from osprotocol.workflow import Workflow


class _PendingRun(Protocol):
    """A run that is about to be started.

    Attributes:
        _data: the input, as JSON.
        _index: the place of the input in the caller's set. `in_key_order` assigns it only for a set. Otherwise all runs
            have the same index, and sorting by it changes nothing.
    """

    workflow: Workflow[..., Any]
    _data: bytes
    _index: int


def in_key_order[R: _PendingRun](runs: list[R], inputs: Iterable[Any]) -> list[R]:
    """Return the runs sorted by input if `inputs` is a set, otherwise unchanged. `runs` has one run per input."""
    if not isinstance(inputs, set | frozenset):
        return runs
    for index, run in enumerate(runs):
        run._index = index
    run_by_input = dict(zip(inputs, runs, strict=True))
    return [run_by_input[value] for value in in_order(inputs)]


def in_caller_order[R: _PendingRun, T](runs: list[R], items: list[T]) -> list[T]:
    """Reorder `items`, which has one item for each of `runs`, into the order of the caller's inputs."""
    places = sorted([(run._index, key_index) for key_index, run in enumerate(runs)])
    return [items[key_index] for _caller_index, key_index in places]


async def store_runs[R: _PendingRun](engine: Engine, runs: list[R], options: RunOptions | None) -> list[str]:
    """Start runs, and return their ids in the order of `runs`."""
    inputs = [run._data for run in runs]
    try:
        return await engine.start_many(runs[0].workflow, inputs, options)
    except IdempotencyConflictError:
        # The keys may belong to a start with unsorted sets; see `_legacy/unsorted_sets.py`.
        unsorted_inputs = in_caller_order(runs, [unsorted_json_of(data) for data in inputs])
        if unsorted_inputs == inputs:
            raise
    run_ids = await engine.start_many(runs[0].workflow, unsorted_inputs, options)
    # These ids are in the caller's order. Put them back in the order of `runs`.
    runs_in_caller_order = in_caller_order(runs, items=runs)
    id_by_run = dict(zip(runs_in_caller_order, run_ids, strict=True))
    return [id_by_run[run] for run in runs]
