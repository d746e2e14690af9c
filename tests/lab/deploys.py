"""A deploy or a retry repeats no effect and drops no answer, or the run asks: the search of `tests.oracle.deploys`.

A case is one program, on SQLite. Five in six are edited, so `--count 6000` runs 5,000 edited programs.
"""

from tests.lab.harness import Harness, Tally, Violation, main
from tests.oracle.deploys.search import check
from tests.oracle.search import Departure


def case(number: int, tally: Tally) -> None:
    """The story of one seed."""
    try:
        tally.marks.update(check(number))
    except Departure as departure:
        raise Violation(str(departure)) from None


HARNESS = Harness(
    name="deploys",
    title="edits under waiting and failed runs repeat no effect and drop no answer",
    case=case,
    full=9_000,
    small=12,
    share=1_500,
    quotas={
        "edited programs": 7_500,
        "safe edits": 2_000,
        "retries": 1_000,
        "cancelled": 500,
        "replay checks": 3_000,
        "compared with plain Python": 2_500,
        "edited unions": 400,
        "renamed fields": 200,
        "ignored changes": 300,
        "keywords": 150,
        "late patches": 450,
        "sets in another order": 900,
        "steps interrupted by a stop": 700,
        "steps interrupted by a kill": 700,
        "accepts": 300,
        "accepts after a kill": 400,
        "rollbacks": 100,
    },
    small_marks=("edited programs", "completed"),
)

if __name__ == "__main__":
    main(HARNESS)
