"""Which of the last release's scenarios run on which setup, and which of them must fail."""

import os
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from zlib import crc32

from tests.gate.rotation import SLICES, NoHistoryError, changed_files

SLICE_VARIABLE = "LAST_RELEASE_SLICE"


@dataclass(frozen=True)
class Trial:
    """A scenario on one setup.

    Attributes:
        scenario: its name.
        setup: ``lingering``, ``parking`` or ``http``.
        file: the path of the scenario's module in the repository.
    """

    scenario: str
    setup: str
    file: str

    @property
    def id(self) -> str:
        return f"{self.scenario}-{self.setup}"

    def quote_in(self, exceptions: Mapping[str, str]) -> str | None:
        """Return the quote that excuses this trial, or None if it has to pass."""
        return exceptions.get(self.id, exceptions.get(self.scenario))


def gate_slice() -> int | None:
    """Return the slice that `__main__` has passed on, or None if everything is to run."""
    number = os.environ.get(SLICE_VARIABLE)
    return int(number) if number else None


def known_changes() -> frozenset[str]:
    try:
        return changed_files()
    except NoHistoryError:
        return frozenset()  # the gate says so, at its start and in its summary


def is_in_slice(trial: Trial, number: int, exceptions: Mapping[str, str], changed: Collection[str]) -> bool:
    """Return whether the gate runs a trial: in its turn, as an exception, or because today's scenarios have changed."""
    has_its_turn = crc32(trial.id.encode()) % SLICES == number % SLICES
    may_be_rewritten = trial.file in changed and trial.setup == "parking"
    return has_its_turn or may_be_rewritten or trial.quote_in(exceptions) is not None
