"""Limits on the steps and tasks of a crossing: which release has which, and who waits for them."""

from collections.abc import Collection
from typing import TYPE_CHECKING, Any

from osprotocol._lifecycle.state import Event
from tests.lab.sim.crossings import rules
from tests.lab.sim.crossings.options import Draw
from tests.lab.sim.crossings.runs import Run
from tests.lab.sim.step_limits import Quota, draw_quotas, redraw_quotas

if TYPE_CHECKING:
    from tests.lab.sim.crossings.ledger import Ledger

OF_STEP, OF_TASK = "step.limit", "task.step_limit"
PAUSE = "RetryLater.pause_limit"
"""Limited steps that fail ask to pause their limit."""
CHANGE = "event.limit_change"
"""The deploy raises, lowers, renames or removes each limit, or gives it another key."""
CROWD = "event.crowd"
"""Several runs want one limit while their threads hang, or while their short time for cleanup runs."""


def draw_releases(draw: Draw, steps: Collection[str]) -> tuple[dict[str, Quota], dict[str, Quota]]:
    """Return the quotas of both releases, by the name of the step or task."""
    limited = [*(steps if OF_STEP in draw.features else ()), *(rules.TASKS if OF_TASK in draw.features else ())]
    first = draw_quotas(draw.chance, limited) if limited else {}
    return first, redraw_quotas(draw.chance, first) if CHANGE in draw.features else first


def count_wait(ledger: Ledger, run: Run, event: Event, data: Any) -> None:
    """Count the steps that wait for their turn."""
    if event.type == "step.queued":
        ledger.world.mark(f"a step waited: {data['reason']}")
        ledger.world.mark("a cleanup waited for a limit", "cancel.delivered" in run.seen)
        ledger.world.mark("an undo waited for a limit", event.name in run.sagas.owed)
