"""`Sample`: the beginning of a large JSON value, in which problems are cheap to find."""

from __future__ import annotations

from itertools import islice
from typing import Any

from osprotocol._values.problems import path_to


class Sample:
    """A value with only the first `length` items of each list and object.

    Attributes:
        value: the shortened copy. Its parts have the paths that they have in the original.
        cut_paths: the paths of the lists and objects that have lost items.
    """

    def __init__(self, value: Any, length: int) -> None:
        self._length = length
        self.cut_paths: set[str] = set()
        self.value = self._cut(value, "$")

    def _cut(self, part: Any, path: str) -> Any:
        if not isinstance(part, list | dict):
            return part
        if len(part) > self._length:
            self.cut_paths.add(path)
        if isinstance(part, list):
            return [self._cut(item, path_to(path, index)) for index, item in enumerate(part[: self._length])]
        return {name: self._cut(item, path_to(path, name)) for name, item in islice(part.items(), self._length)}
