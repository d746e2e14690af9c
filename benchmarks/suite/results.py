"""What was measured, by contender and figure."""

from __future__ import annotations

import statistics

from suite.phases import Outcome


class Results:
    """All values of all rounds, notes on what a contender cannot do, and failures."""

    def __init__(self) -> None:
        self.values: dict[str, dict[str, list[float]]] = {}
        self.notes: dict[str, dict[str, str]] = {}
        self.failures: dict[str, dict[str, str]] = {}
        self.environments: dict[str, dict[str, str]] = {}

    def add(self, contender: str, phase: str, outcome: Outcome) -> None:
        """Keep what a phase gave."""
        values = self.values.setdefault(contender, {})
        for name, value in outcome.figures.items():
            values.setdefault(name, []).append(value)
        if outcome.note is not None:
            self.notes.setdefault(contender, {})[phase] = outcome.note
        if outcome.environment:
            self.environments[contender] = outcome.environment

    def fail(self, contender: str, phase: str, reason: str) -> None:
        """Keep why a phase gave nothing."""
        self.failures.setdefault(contender, {})[phase] = reason

    def median(self, contender: str, figure: str) -> float | None:
        """The median over the rounds; None if it was not measured."""
        values = self.values.get(contender, {}).get(figure)
        return statistics.median(values) if values else None

    def remarks(self) -> list[str]:
        """The versions, what a contender cannot do, and what failed."""
        versions = dict.fromkeys(f"{name} {one}" for found in self.environments.values() for name, one in found.items())
        return [f"Versions: {', '.join(versions)}."] + [
            f"{title}: {contender}, {phase}: {text}."
            for title, by_contender in (("Not measured", self.notes), ("FAILED", self.failures))
            for contender, by_phase in by_contender.items()
            for phase, text in by_phase.items()
        ]
