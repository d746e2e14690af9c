"""`ListCache`: copies or serializes a growing list again and again, without repeating that for its old items."""

from __future__ import annotations

from collections.abc import Callable
from operator import is_
from typing import Any, Final, NamedTuple, TypeAlias

from osprotocol._values.state.readings import Batch, batch_of

Convert: TypeAlias = Callable[[list[Any]], list[Any]]
_BLOCK_ITEMS: Final = 16


class _Block(NamedTuple):
    batch: Batch
    results: list[Any]


class ListCache:
    """Converts the versions of one list. Their results share items, so nobody may change those."""

    def __init__(self, convert: Convert) -> None:
        self._convert = convert
        self._items: list[Any] = []
        self._blocks: dict[int, _Block] = {}

    def converted(self, items: list[Any]) -> list[Any]:
        """Return a result for each item. One that has changed in place is converted again."""
        items, earlier = list(items), self._items
        matches = [*map(is_, items, earlier), False]
        kept = matches.index(False) // _BLOCK_ITEMS * _BLOCK_ITEMS  # only items that have stayed are worth a check
        blocks, results = {}, []
        for start in range(0, kept, _BLOCK_ITEMS):
            block = self._block(start, items[start : start + _BLOCK_ITEMS])
            if block is None:
                break
            blocks[start] = block
            results += block.results
        self._items, self._blocks = items, blocks
        return results + self._convert(items[len(results) :])

    def _block(self, start: int, items: list[Any]) -> _Block | None:
        """Return the check and the results for some items; None if a change in them could go unnoticed."""
        if start in self._blocks and self._blocks[start].batch.is_unchanged():
            return self._blocks[start]
        batch = batch_of(items)
        return None if batch is None else _Block(batch, self._convert(items))
