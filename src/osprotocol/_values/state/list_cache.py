"""Converts a growing list repeatedly, without converting its old items again.

The LangGraph adapter copies or serializes a conversation after every node, which would take quadratic time in all.
`ListCache` keeps the results in blocks of items. Each block has a `ChangeDetector`, which checks cheaply that nothing
inside those items has been changed in place.

For example, a list grows from 40 items to 41. The first 32 make two blocks, whose results are cached or reused, and the
other 9 are converted anew. A replaced item is noticed by identity, and ends the cached blocks there.
"""

from collections.abc import Callable
from operator import is_
from typing import Any, Final, NamedTuple, TypeAlias

from osprotocol._values.state.shallow_copies import ChangeDetector, change_detector_for

Convert: TypeAlias = Callable[[list[Any]], list[Any]]
"""A function that returns one result for each item of a list, such as its copy or its serialized form."""
_BLOCK_ITEMS: Final = 16


class _Block(NamedTuple):
    """The results for `_BLOCK_ITEMS` consecutive items, and the check that those items are still unchanged."""

    detector: ChangeDetector
    results: list[Any]


class ListCache:
    """Converts successive versions of one list. The results of different calls share objects, so do not change them.

    Attributes:
        _previous_items: the items of the previous call.
        _block_by_start: the cached blocks, by the index of their first item.
    """

    def __init__(self, convert: Convert) -> None:
        self._convert_items = convert
        self._previous_items: list[Any] = []
        self._block_by_start: dict[int, _Block] = {}

    def convert(self, items: list[Any]) -> list[Any]:
        """Return a result for each item. An item that was replaced or changed in place is converted again."""
        items = list(items)
        # Only whole blocks of leading items that were already in the previous version are worth caching. The final
        # False marks the end if all of them match.
        is_same_item = [*map(is_, items, self._previous_items), False]
        common_count = is_same_item.index(False)
        cacheable_count = common_count - common_count % _BLOCK_ITEMS
        block_by_start, results = {}, []
        for start in range(0, cacheable_count, _BLOCK_ITEMS):
            block = self._current_block(start, items[start : start + _BLOCK_ITEMS])
            if block is None:
                break
            block_by_start[start] = block
            results += block.results
        self._previous_items, self._block_by_start = items, block_by_start
        # Convert everything after the last usable block.
        return results + self._convert_items(items[len(results) :])

    def _current_block(self, start: int, items: list[Any]) -> _Block | None:
        """Return the cached block at `start` if its items are unchanged, and otherwise convert them into a new one.

        Return None if the items hold something whose changes cannot be detected, such as a client.
        """
        if start in self._block_by_start and self._block_by_start[start].detector.is_unchanged():
            return self._block_by_start[start]
        detector = change_detector_for(items)
        return None if detector is None else _Block(detector, self._convert_items(items))
