"""The stopped work that has outlasted the code that started it, and which operations have to wait for it.

The code receives a cancel at once, as it does in a replay. But a step's thread, a child run or an operation of
`ctx.host` may take longer to end. Such a *straggler* belongs to the run's scope (`run_scope.py`).
"""

import asyncio
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Any

from osprotocol._lifecycle.positions import HOSTED
from osprotocol._runtime.core.waits import Wait

type _Path = tuple[str, ...]


@dataclass(eq=False, slots=True)
class Straggler:
    """An operation that was stopped and has not ended.

    Attributes:
        step: the name of the step, if the operation is one that still executes in a thread.
        ended: the future of that thread's end.
        is_child: the operation is a child run.
        keeps_slot: it is a thread of a run under a concurrency limit, so the run keeps its slot until the thread ends.
        on_end: called when the straggler is removed.
        waits: the waits of the successors.
    """

    position: str
    step: str | None = None
    ended: asyncio.Future[Any] | None = None
    is_child: bool = False
    keeps_slot: bool = False
    on_end: Callable[[], None] = lambda: None
    waits: list[Wait] = field(default_factory=list)


class Stragglers(dict[Straggler, int]):
    """The stragglers of a run, each with its number in the order of their adding. Use only `add` and `remove`.

    They are also kept as a tree of their positions, so that a branch need not search those of its siblings.
    """

    def __init__(self) -> None:
        self.threads: dict[Straggler, None] = {}
        self._added = 0
        self._count_by_path: dict[_Path, int] = {}
        self._below: dict[_Path, dict[str, dict[Straggler, None]]] = {}
        """For the first numbers of a position, the stragglers that continue with each further number."""

    def add(self, straggler: Straggler) -> None:
        self._added += 1
        self[straggler] = self._added
        if straggler.step is not None:
            self.threads[straggler] = None
        path = tuple(straggler.position.split("."))
        self._count_by_path[path] = self._count_by_path.get(path, 0) + 1
        for depth, number in enumerate(path):
            self._below.setdefault(path[:depth], {}).setdefault(number, {})[straggler] = None

    def remove(self, straggler: Straggler) -> None:
        del self[straggler]
        self.threads.pop(straggler, None)
        path = tuple(straggler.position.split("."))
        self._count_by_path[path] -= 1
        if not self._count_by_path[path]:
            del self._count_by_path[path]
        for depth, number in enumerate(path):
            subtrees = self._below[path[:depth]]
            del subtrees[number][straggler]
            if not subtrees[number]:
                del subtrees[number]
            if not subtrees:
                del self._below[path[:depth]]

    def predecessor_of(self, position: str) -> Straggler | None:
        """Return the oldest straggler that the operation at a position has to wait for; None if there is none.

        An operation does not wait for stragglers in parallel branches. Nor does it wait for itself, except for a thread
        that is left over from an earlier try. A straggler at ``2.1.1`` delays ``2.1.2`` and ``3``, but not ``2.2.1``.
        """
        return min(self._predecessors_of(position), key=self.__getitem__, default=None)

    def _predecessors_of(self, position: str) -> Iterator[Straggler]:
        path = tuple(position.split("."))
        # An operation inside a straggler is part of that straggler's cleanup. It waits only for work that is inside the
        # same straggler, because otherwise two stragglers could wait for each other.
        top = next((depth for depth in range(len(path) - 2, 0, -2) if path[:depth] in self._count_by_path), 0)
        for depth, own_number in enumerate(path[top:], top):
            # The branches of a `ctx.host` are not parallel, because the order of hosted operations is not known.
            is_parallel = depth % 2 == 1 and int(own_number) < HOSTED
            if not is_parallel:
                subtrees = self._below.get(path[:depth], {}).items()
                yield from (next(iter(subtree)) for number, subtree in subtrees if number != own_number)
        for straggler in self._below.get(path[:-1], {}).get(path[-1], ()):
            if straggler.step is not None or straggler.position != position:
                yield straggler
                return
