"""What can be done to a run as it stands, and what became of it, in a word. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Literal

from osprotocol.errors import AlreadyRetriedError
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.snapshot import RunSnapshot

Action = Literal["pause", "resume", "retry", "cancel"]
ACTIONS: tuple[Action, ...] = ("pause", "resume", "retry", "cancel")


def offered(run: RunSnapshot) -> tuple[Action, ...]:
    """What makes sense for a run now."""
    if run.status in (RunStatus.FAILED, RunStatus.CANCELLED):
        return ("retry",)
    if run.status.is_final or run.cancelling:
        return ()
    return ("resume", "cancel") if is_paused(run) else ("pause", "cancel")


def actions_on(statuses: Sequence[RunStatus]) -> tuple[Action, ...]:
    """What may make sense for runs with one of these statuses; without any, for all."""
    ended = {RunStatus.FAILED, RunStatus.CANCELLED}.intersection(statuses)
    going = [status for status in statuses if not status.is_final]
    return tuple(action for action in ACTIONS if not statuses or (ended if action == "retry" else going))


def is_paused(run: RunSnapshot) -> bool:
    """Whether somebody paused it; a pause of its parent is not its own."""
    return any(wait.kind == "paused" and wait.run_id is None for wait in run.waiting_on)


def done(action: Action, run: RunSnapshot) -> str:
    """What became of a run to which that was done: what is still under way is not called finished."""
    match action:
        case "cancel":
            return "cancelled" if run.status is RunStatus.CANCELLED else "cancelling"
        case "pause":
            is_settled = all(wait.settled for wait in run.waiting_on if wait.kind == "paused")
            return "paused" if is_settled else "pausing"
        case "resume":
            return "resumed"
        case "retry":
            return "retried"


def refusal(code: str | None, message: str, run_id: str) -> str:
    """Why something was not done to a run, for a page that names it and the one that continues it."""
    if code == AlreadyRetriedError.code:
        return "another person already retried it"
    return message.removeprefix(f"run {run_id}: ")
