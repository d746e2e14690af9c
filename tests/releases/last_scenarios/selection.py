"""Which of the last release's scenarios run on which setup, and which of them must fail."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from zlib import crc32

from tests.gate.rotation import SLICES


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

    def wrong_result(self, exceptions: Mapping[str, str]) -> str | None:
        """Return what the list of exceptions says about this trial, or None if it has to pass."""
        return exceptions.get(self.id) or exceptions.get(self.scenario)


def problems_of(exceptions: Mapping[str, str], trials: Collection[Trial]) -> list[str]:
    """Return a line for each exception that names no scenario, or does not say what was wrong."""
    names = {name for trial in trials for name in (trial.id, trial.scenario)}
    unknown = [f"the exception {name} names no scenario" for name in exceptions if name not in names]
    unexplained = [f"the exception {name} does not say what was wrong" for name, text in exceptions.items() if not text]
    return unknown + unexplained


def is_in_slice(trial: Trial, number: int, exceptions: Mapping[str, str], changed: Collection[str]) -> bool:
    """Return whether the gate runs a trial: in its turn, as an exception, or because today's scenarios have changed."""
    has_its_turn = crc32(trial.id.encode()) % SLICES == number % SLICES
    may_be_rewritten = trial.file in changed and trial.setup == "parking"
    return has_its_turn or may_be_rewritten or trial.wrong_result(exceptions) is not None
