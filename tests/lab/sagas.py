"""Sagas: simulated worlds in which blocks of `ctx.saga` fail, time out, and are cancelled, killed and retried."""

from tests.lab.harness import Harness, Tally, main
from tests.lab.sim.crossings.rollbacks import Rollbacks
from tests.lab.simulation import play


def case(number: int, tally: Tally) -> None:
    """One schedule."""
    play(Rollbacks(number), tally)


_OFTEN = (
    *(f"rollback: {cause}" for cause in ("error", "stop", "cancel", "timeout")),
    *(f"a {status} run was retried after a rollback" for status in ("failed", "cancelled")),
    *("undo failed: retry", "undo failed: skip", "force skipped an undo", "undone work was done again"),
    "undo running: closed by itself",
)
_RARE = (
    *("undo overdue: retry", "undo overdue: skip", "undo running: retry", "undo running: skip"),
    *("a denial rolled a saga back", "careful code went on after a denial"),
    *("a retry tried the work whose failure it had replayed", "a rollback finished after its bug was fixed"),
)

HARNESS = Harness(
    name="sagas",
    title="Simulation of sagas",
    case=case,
    full=400,
    small=20,
    share=200,
    quotas={**dict.fromkeys(_OFTEN, 40), **dict.fromkeys(_RARE, 1)},
    small_marks=_OFTEN,
)

if __name__ == "__main__":
    main(HARNESS)
