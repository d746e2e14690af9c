"""What was measured, by contender and figure."""

import math
import statistics
from typing import NamedTuple

P95 = "_p95"
"""After a figure's name: its 95th percentile instead of its median."""
LEAST_PAIRS_FOR_MARGIN = 10


class Ratio(NamedTuple):
    """`margin` is half the width of the 95 % confidence interval, if there were enough turns."""

    value: float
    margin: float | None = None


class Results:
    """All samples of all rounds, notes on what a contender cannot do, and failures."""

    def __init__(self) -> None:
        self.values: dict[str, dict[str, list[float]]] = {}
        self.notes: dict[str, dict[str, str]] = {}
        self.failures: dict[str, dict[str, str]] = {}
        self.environments: dict[str, dict[str, str]] = {}
        self._cycles: list[dict[tuple[str, str], float]] = []

    def add_cycle(self, samples_by_contender: dict[str, dict[str, list[float]]]) -> None:
        """Keep the samples from one turn of each contender."""
        medians = {}
        for contender, samples_by_figure in samples_by_contender.items():
            for figure, samples in samples_by_figure.items():
                self.values.setdefault(contender, {}).setdefault(figure, []).extend(samples)
                medians[contender, figure] = statistics.median(samples)
        self._cycles.append(medians)

    def note(self, contender: str, phase: str, reason: str) -> None:
        """Keep why a contender cannot do a phase."""
        self.notes.setdefault(contender, {})[phase] = reason

    def fail(self, contender: str, phase: str, reason: str) -> None:
        """Keep why a phase gave nothing."""
        self.failures.setdefault(contender, {})[phase] = reason

    def value(self, contender: str, figure: str) -> float | None:
        """The median of all samples, or see `P95`; None if it was not measured."""
        samples = self.values.get(contender, {}).get(figure.removesuffix(P95))
        if not samples:
            return None
        return sorted(samples)[len(samples) * 95 // 100] if figure.endswith(P95) else statistics.median(samples)

    def ratio(self, contender: str, baseline: str, figure: str) -> Ratio | None:
        """The median ratio of neighbouring turns, which cancels drift. With few turns, the ratio of the two values."""
        ratios = sorted(
            cycle[contender, figure] / cycle[baseline, figure]
            for cycle in self._cycles
            if (contender, figure) in cycle and cycle.get((baseline, figure))
        )
        if len(ratios) >= LEAST_PAIRS_FOR_MARGIN:
            outside = int(len(ratios) / 2 - math.sqrt(len(ratios)))  # two standard deviations of the median's rank
            return Ratio(statistics.median(ratios), (ratios[-1 - outside] - ratios[outside]) / 2)
        ours, theirs = self.value(contender, figure), self.value(baseline, figure)
        return Ratio(ours / theirs) if ours is not None and theirs else None

    def remarks(self) -> list[str]:
        """The versions, what a contender cannot do, and what failed."""
        versions = dict.fromkeys(f"{name} {one}" for found in self.environments.values() for name, one in found.items())
        return [f"Versions: {', '.join(versions)}."] + [
            f"{title}: {contender}, {phase}: {text}."
            for title, by_contender in (("Not measured", self.notes), ("FAILED", self.failures))
            for contender, by_phase in by_contender.items()
            for phase, text in by_phase.items()
        ]
