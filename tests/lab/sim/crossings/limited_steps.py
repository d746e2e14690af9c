"""Limits on the steps and tasks of a crossing: which release has which, and the rules of their waits."""

from collections.abc import Collection
from typing import TYPE_CHECKING, Any

from osprotocol._lifecycle.state import Event
from tests.lab.sim.account import NOTICED_US
from tests.lab.sim.crossings import rules
from tests.lab.sim.crossings.options import Draw
from tests.lab.sim.crossings.runs import Asked, Run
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


def follow_queue(ledger: Ledger, run: Run, event: Event, data: Any) -> None:
    """Note which steps of a run wait for their turn."""
    if event.type == "step.queued":
        ledger.world.mark(f"a step waited: {data['reason']}")
        ledger.world.mark("a cleanup waited for a limit", "cancel.delivered" in run.seen)
        ledger.world.mark("an undo waited for a limit", event.name in run.sagas.owed)
        run.queued[event.position] = event.name
    elif event.type.startswith("step."):
        run.queued.pop(event.position, None)
    elif event.type in ("cancel.delivered", "run.claimed", "run.retrying", "run.continued"):
        run.queued.clear()


def cut_off_while_queued(ledger: Ledger, run: Run, event: Event, data: Any, asked: Asked | None) -> str | None:
    """The time for a cleanup or an undo does not run out while all that it does is to wait for a limit."""
    if not run.queued:
        return None
    if event.type == "request.opened" and asked is not None and asked.reason == "undo":
        undo = asked.payload.get("step")
        is_cut_off = asked.payload["problem"] == "overdue" and undo in run.queued.values()
        return f"{undo} of {run} was declared overdue while it waited for its limit" if is_cut_off else None
    ends_cleanup = event.type == "run.cancelled" or (event.type == "saga.rolling-back" and data["cause"] == "cut-off")
    waiting = sorted(run.cleanups - run.tried - run.done.keys())
    if not (ends_cleanup and waiting and "cancel.delivered" in run.seen) or rules.may_be_forced(ledger, run):
        return None
    since_us = ledger.world.now_us - NOTICED_US
    has_other_work = any(effect.until_us > since_us for effect in ledger.effects_by_run[run]) or any(
        child.parent is run for child in ledger.books.runs.values()
    )
    return None if has_other_work else f"the cleanup {waiting} of {run} was cut off while it waited for its limit"
