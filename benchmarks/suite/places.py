"""Where the benchmark finds and puts things."""

from pathlib import Path

BENCHMARKS = Path(__file__).resolve().parent.parent
CHECKOUT = BENCHMARKS.parent
SOURCE = CHECKOUT / "src"
WORK = CHECKOUT / ".bench"
ENVIRONMENTS = WORK / "environments"
DATA = WORK / "data"
PAGE = CHECKOUT / "docs" / "performance.md"
README = CHECKOUT / "README.md"
