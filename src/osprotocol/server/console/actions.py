"""Says which control actions (pause, resume, cancel, retry, retry-now) suit a run's state, and words their results.

The functions are pure and look only at a snapshot, so their actions are candidates. `offers.py` then asks the engine
which of them it would accept. ``retry`` starts a new run from an ended one; ``retry-now`` cuts short the wait of a run
that is between two tries (`RunSnapshot.retrying`).
"""

from collections.abc import Sequence

from osprotocol._client.bulk import ACTION_BY_NAME, ActionName
from osprotocol.errors import AlreadyRetriedError
from osprotocol.errors._wording import without_run_prefix
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.snapshot import RunSnapshot

Action = ActionName
ACTIONS: tuple[Action, ...] = tuple(ACTION_BY_NAME)


def available_actions(run: RunSnapshot) -> tuple[Action, ...]:
    """Return the actions that suit a run's state, for a list of runs. A run that is being cancelled has none."""
    if run.status in ACTION_BY_NAME["retry"].statuses:
        return ("retry",)
    if run.status.is_final or run.cancelling:
        return ()
    if run.retrying is not None:
        return ("pause", "retry-now", "cancel")
    return ("resume", "cancel") if is_paused(run) else ("pause", "cancel")


def page_actions(run: RunSnapshot) -> tuple[Action, ...]:
    """Return the actions that suit a run's current state, for the run's own page.

    Unlike in `available_actions`, a run that is being cancelled can still be resumed, woken with ``retry-now``, or
    cancelled again by force.
    """
    if run.status.is_final:
        return available_actions(run)
    is_suitable: dict[Action, bool] = {
        "retry-now": run.retrying is not None,
        "resume": is_paused(run),
        "pause": not (is_paused(run) or run.cancelling),
        "cancel": True,
    }
    return tuple(action for action, suits in is_suitable.items() if suits)


def actions_for_statuses(statuses: Sequence[RunStatus]) -> tuple[Action, ...]:
    """Return the actions that may apply to runs with any of these statuses; all actions if there are no statuses."""
    return tuple(
        name for name, action in ACTION_BY_NAME.items() if not statuses or set(statuses) & set(action.statuses)
    )


def is_paused(run: RunSnapshot) -> bool:
    """Return whether the run itself is paused. Waiting for a paused child run does not count."""
    # `waiting_on` also has the waits of child runs, which carry the child's id.
    return any(wait.kind == "paused" and wait.run_id is None for wait in run.waiting_on)


def result_word(action: Action, run: RunSnapshot) -> str:
    """Return the word for an action's result, such as ``pausing`` while it is under way and ``paused`` afterwards."""
    match action:
        case "cancel":
            return "cancelled" if run.status is RunStatus.CANCELLED else "cancelling"
        case "pause":
            # A pause is settled once the steps that were running have finished.
            is_settled = all(wait.settled for wait in run.waiting_on if wait.kind == "paused")
            return "paused" if is_settled else "pausing"
        case "resume" | "retry":
            return ACTION_BY_NAME[action].done
        case "retry-now":
            return "woken"


def rejection_text(code: str | None, message: str, run_id: str) -> str:
    """Reword the error of a rejected action for a page that already names the run and its successor.

    Args:
        code: the error's code.
        message: the error's message.
        run_id: the id of the run, which is removed from the start of the message.
    """
    if code == AlreadyRetriedError.code:
        return "another person already retried it"
    return without_run_prefix(message, run_id)
