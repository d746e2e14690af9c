"""The control actions that a run's state suggests, and the wording of their results. Pure.

`offers.py` asks the engine which of them it would accept.
"""

from __future__ import annotations

from collections.abc import Sequence

from osprotocol._client.bulk import ACTION_BY_NAME, ActionName
from osprotocol.errors import AlreadyRetriedError
from osprotocol.errors._wording import without_run_prefix
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.snapshot import RunSnapshot

Action = ActionName
ACTIONS: tuple[Action, ...] = tuple(ACTION_BY_NAME)


def available_actions(run: RunSnapshot) -> tuple[Action, ...]:
    """Return the actions that apply to a run in its current state."""
    if run.status in ACTION_BY_NAME["retry"].statuses:
        return ("retry",)
    if run.status.is_final or run.cancelling:
        return ()
    if run.retrying is not None:
        return ("pause", "retry-now", "cancel")
    return ("resume", "cancel") if is_paused(run) else ("pause", "cancel")


def page_actions(run: RunSnapshot) -> tuple[Action, ...]:
    """As `available_actions`, for a run's own page. That can also move a run whose cancel is under way, or force it."""
    if run.status.is_final:
        return available_actions(run)
    is_suitable: dict[Action, bool] = {
        "retry-now": run.retrying is not None,
        "resume": is_paused(run),
        "pause": not (is_paused(run) or run.cancelling),
        "cancel": True,
    }
    return tuple(action for action, suits in is_suitable.items() if suits)


def actions_on(statuses: Sequence[RunStatus]) -> tuple[Action, ...]:
    """Return the actions that may apply to runs with any of these statuses; all actions if there are no statuses."""
    return tuple(name for name, one in ACTION_BY_NAME.items() if not statuses or set(statuses) & set(one.statuses))


def is_paused(run: RunSnapshot) -> bool:
    """Return whether the run itself is paused. A pause inherited from its parent does not count."""
    return any(wait.kind == "paused" and wait.run_id is None for wait in run.waiting_on)


def result_word(action: Action, run: RunSnapshot) -> str:
    """Return the word for an action's result, such as ``pausing`` while it is under way and ``paused`` afterwards."""
    match action:
        case "cancel":
            return "cancelled" if run.status is RunStatus.CANCELLED else "cancelling"
        case "pause":
            is_settled = all(wait.settled for wait in run.waiting_on if wait.kind == "paused")
            return "paused" if is_settled else "pausing"
        case "resume" | "retry":
            return ACTION_BY_NAME[action].done
        case "retry-now":
            return "woken"


def rejection_text(code: str | None, message: str, run_id: str) -> str:
    """Return why an action was rejected, worded for a page that already names the run and its successor."""
    if code == AlreadyRetriedError.code:
        return "another person already retried it"
    return without_run_prefix(message, run_id)
