"""Measuring a living process from outside, and whether what was measured grows."""

import math
import os
import subprocess
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

_DAY_S = 86_400.0
_PAGE = os.sysconf("SC_PAGE_SIZE")
_HAS_PROC = sys.platform == "linux"
"""Elsewhere, the ``ps`` and ``lsof`` of macOS measure a process."""


@dataclass(frozen=True)
class Sample:
    """A process at one instant."""

    at: float
    rss_mb: float
    descriptors: int
    threads: int
    wal_mb: float


def sample(at: float, pid: int, database: Path) -> Sample:
    """Look at a process and at the log of its database."""
    wal = database.with_name(f"{database.name}-wal")
    size = wal.stat().st_size if wal.exists() else 0
    return Sample(at, resident_mb(pid), _count_descriptors(pid), _count_threads(pid), size / 1e6)


def resident_mb(pid: int) -> float:
    """The memory that a process holds now."""
    if _HAS_PROC:
        return int(Path(f"/proc/{pid}/statm").read_text().split()[1]) * _PAGE / 1e6
    [kibibytes] = _lines_of("ps", "-o", "rss=", "-p", str(pid))
    return int(kibibytes) * 1_024 / 1e6


def _count_descriptors(pid: int) -> int:
    if _HAS_PROC:
        return len(list(Path(f"/proc/{pid}/fd").iterdir()))
    # A descriptor is "f" and its number. Mapped files and the working directory have a word instead.
    return sum(line.removeprefix("f").isdigit() for line in _lines_of("lsof", "-nP", "-Ff", "-p", str(pid)))


def _count_threads(pid: int) -> int:
    if _HAS_PROC:
        return len(list(Path(f"/proc/{pid}/task").iterdir()))
    _header, *threads = _lines_of("ps", "-M", "-p", str(pid))
    return len(threads)


def _lines_of(*command: str) -> list[str]:
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout.splitlines()


@dataclass(frozen=True)
class Slope:
    """A straight line through measurements, by least squares.

    Attributes:
        per_day: growth in a day.
        error_per_day: standard error of it: what the noise alone does.
        growth: growth over the time that was measured.
    """

    per_day: float
    error_per_day: float
    growth: float

    def surely_above(self, per_day: float) -> bool:
        """Whether it grows faster than that, however the noise fell: by three standard errors."""
        return self.per_day - 3 * self.error_per_day > per_day


def slope_of(times: Sequence[float], values: Sequence[float]) -> Slope:
    """The line through these points; at least three, at different times."""
    count = len(times)
    middle, mean = sum(times) / count, sum(values) / count
    spread = sum((time - middle) ** 2 for time in times)
    slope = sum((time - middle) * (value - mean) for time, value in zip(times, values, strict=True)) / spread
    left = sum((value - mean - slope * (time - middle)) ** 2 for time, value in zip(times, values, strict=True))
    error = math.sqrt(left / (count - 2) / spread)
    return Slope(slope * _DAY_S, error * _DAY_S, slope * (max(times) - min(times)))


def percentile(values: Sequence[float], share: float) -> float:
    """The value below which that share of them is; 0 of none."""
    ordered = sorted(values)
    return ordered[min(len(ordered) - 1, int(len(ordered) * share))] if ordered else 0.0
