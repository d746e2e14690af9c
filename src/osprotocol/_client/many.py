"""Gives the inputs of `start_many` a stable order when they are a set.

Each run's idempotency key ends in its number in the batch. A set's order can differ between processes, so its inputs
are sorted first, and a repeated call pairs the same keys with the same inputs. The caller still gets the ids in the
set's own order. `Client` calls `in_key_order`, `store_runs` and `in_caller_order`, in that order.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Protocol, TypeVar

from osprotocol._values.identity.sets import in_order, unsorted_json_of
from osprotocol.engine import Engine
from osprotocol.errors import IdempotencyConflictError
from osprotocol.protocol.run import RunOptions
from osprotocol.workflow import Workflow


class _PendingRun(Protocol):
    """A run that is about to be started.

    Attributes:
        _data: the input, as JSON.
        _index: the place of the input in the caller's set. `in_key_order` assigns it only for a set.
    """

    workflow: Workflow[..., Any]
    _data: bytes
    _index: int


T = TypeVar("T")
R = TypeVar("R", bound=_PendingRun)


def in_key_order(runs: list[R], inputs: Iterable[Any]) -> list[R]:
    """Return the runs sorted by input if `inputs` is a set, otherwise unchanged. `runs` has one run per input."""
    if not isinstance(inputs, set | frozenset):
        return runs
    for index, run in enumerate(runs):
        run._index = index
    return list(map(dict(zip(inputs, runs, strict=True)).__getitem__, in_order(inputs)))


def in_caller_order(runs: list[R], items: list[T]) -> list[T]:
    """Reorder `items`, which has one item for each of `runs`, into the order of the caller's inputs."""
    return [
        items[sorted_index]
        for _, sorted_index in sorted([(run._index, sorted_index) for sorted_index, run in enumerate(runs)])
    ]


async def store_runs(engine: Engine, runs: list[R], options: RunOptions | None) -> list[str]:
    """Start runs, and return their ids in the order of `runs`."""
    inputs = [run._data for run in runs]
    try:
        return await engine.start_many(runs[0].workflow, inputs, options)
    except IdempotencyConflictError:
        # Old releases only: they sorted neither a set of inputs nor the sets within an input. The keys may belong to
        # such a start, so try again with everything unsorted, if that makes a difference.
        if (unsorted_inputs := in_caller_order(runs, list(map(unsorted_json_of, inputs)))) == inputs:
            raise
    run_ids = await engine.start_many(runs[0].workflow, unsorted_inputs, options)
    # These ids are in the caller's order. Put them back in the order of `runs`.
    return list(map(dict(zip(in_caller_order(runs, runs), run_ids, strict=True)).__getitem__, runs))
