"""The order of `start_many` for a set: idempotency keys are numbered in sorted order, and ids follow the set's own."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Protocol, TypeVar

from osprotocol._values.identity.sets import in_order, unsorted_json_of
from osprotocol.engine import Engine
from osprotocol.errors import IdempotencyConflictError
from osprotocol.protocol.run import RunOptions
from osprotocol.workflow import Workflow


class _Run(Protocol):
    workflow: Workflow[..., Any]
    _data: bytes
    _index: int


T = TypeVar("T")
R = TypeVar("R", bound=_Run)


def in_key_order(runs: list[R], inputs: Iterable[Any]) -> list[R]:
    """Return the runs of some inputs in the order in which they are stored."""
    if not isinstance(inputs, set | frozenset):
        return runs
    for index, run in enumerate(runs):
        run._index = index
    return list(map(dict(zip(inputs, runs, strict=True)).__getitem__, in_order(inputs)))


def as_given(runs: list[R], items: list[T]) -> list[T]:
    """Return an item for each run, in the order of the caller's inputs."""
    return [items[at] for _, at in sorted([(run._index, at) for at, run in enumerate(runs)])]


async def store_runs(engine: Engine, runs: list[R], options: RunOptions | None) -> list[str]:
    """Start runs, and return their ids. An earlier release, which sorted no set, may have used their keys."""
    inputs = [run._data for run in runs]
    try:
        return await engine.start_many(runs[0].workflow, inputs, options)
    except IdempotencyConflictError:
        if (former := as_given(runs, list(map(unsorted_json_of, inputs)))) == inputs:
            raise
    ids = await engine.start_many(runs[0].workflow, former, options)
    return list(map(dict(zip(as_given(runs, runs), ids, strict=True)).__getitem__, runs))
