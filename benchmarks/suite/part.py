"""What every part of the benchmark is given, and what it gives back."""

import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple


class Plan(NamedTuple):
    """How much is measured, and where the files are.

    Attributes:
        only: The names of the contenders and shapes to measure; all if it is empty.
    """

    scale: str
    rounds: int
    folder: Path
    only: frozenset[str]

    def includes(self, name: str) -> bool:
        """Whether the contender or shape of that name is measured."""
        return not self.only or name in self.only


class Section(NamedTuple):
    """A part's Markdown, and the values of all its rounds.

    `missed` has a line for each of the project's targets that was missed. These are printed, not published.
    """

    text: str
    values: object
    has_failures: bool
    missed: Sequence[str] = ()


def in_turn[T](contenders: Sequence[T], round_number: int) -> list[T]:
    """The order of a round: each begins with another contender, so that drift meets all alike."""
    return [contenders[(round_number + offset) % len(contenders)] for offset in range(len(contenders))]


@contextmanager
def progress(what: str) -> Iterator[None]:
    """Say how long a measurement took."""
    began = time.perf_counter()
    yield
    print(f"{what}: {time.perf_counter() - began:.1f} s", file=sys.stderr, flush=True)
