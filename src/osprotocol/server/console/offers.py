"""Decides which control buttons a page shows for a run.

`actions.py` lists the actions that suit a run's state. This module *previews* each action: it applies the engine's own
rules to a snapshot and changes nothing, so that no page has to copy those rules. The actions that pass are the run's
*offer*, and the reason why one would be rejected is an *obstacle*.

A preview has a budget of reads (`FOR_ONE_RUN`, `FOR_EACH_OF_MANY`). An action whose check would exceed the budget is
offered anyway, and the engine decides when the button is pressed.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from osprotocol._client.bulk import ACTION_BY_NAME
from osprotocol._engine.runs.previews import FOR_EACH_OF_MANY, FOR_ONE_RUN, Fork
from osprotocol._engine.views.snapshots import StoredUpdate
from osprotocol._lifecycle.commands import ControlCommand
from osprotocol.engine import Update
from osprotocol.protocol.snapshot import RunSnapshot
from osprotocol.server.auth.action_previews import ActionPreviews
from osprotocol.server.auth.permissions import Permission
from osprotocol.server.auth.redaction import unredacted
from osprotocol.server.console.actions import Action, available_actions, page_actions
from osprotocol.server.state import ScopedState


class Offer(NamedTuple):
    """The actions that a page offers for one run.

    Attributes:
        actions: the names of the actions without a known obstacle; empty if the user may not control runs.
        obstacle_by_action: why the engine would reject each other action that suits the run's state, worded to follow
            "because".
    """

    actions: tuple[str, ...]
    obstacle_by_action: Mapping[str, str]


def previews_of(state: ScopedState) -> ActionPreviews:
    """Return the object that previews actions for the signed-in user.

    It uses the unscoped engine and checks no access. So preview only runs that were read through `state.engine`, which
    hides the runs that the user may not see. That holds for every function of this module.
    """
    return ActionPreviews(state.unscoped.engine, state.principal)


async def offer_for_page(state: ScopedState, run: RunSnapshot, update: Update) -> Offer:
    """Return the offer for a run's own page.

    Unlike a list, the page also offers ``fork``, and has actions for a run that is being cancelled (`page_actions`).

    Args:
        state: the server's state, scoped to the user.
        run: the snapshot that ``update.read()`` returned.
        update: what ``state.engine.get`` returned for the run: a redacted view of the run's stored row.
    """
    # The engine's rules need the real values. They go only into the preview, and are not shown.
    stored_update = unredacted(update)
    # The embedded engine's updates (`StoredUpdate`) hold the run's row. Passing that row saves a read; with None, the
    # preview reads it. An ended run gets None: the preview of a retry reads the journal, which must come from the same
    # database snapshot as the row.
    run_state = stored_update.state if isinstance(stored_update, StoredUpdate) and not run.status.is_final else None
    commands: dict[str, ControlCommand | Fork] = {
        "fork": Fork(state.principal.name),
        **_commands(state, page_actions(run)),
    }
    verdicts = await previews_of(state).verdicts({run.id: commands}, FOR_ONE_RUN, run_state)
    return _offer(state, commands, verdicts[run.id].obstacles)


async def offers_for(state: ScopedState, runs: Sequence[RunSnapshot]) -> dict[str, Offer]:
    """Return the offer for each run of a list, by run id. A list never offers ``fork``."""
    commands_by_run = {run.id: _commands(state, available_actions(run)) for run in runs}
    commands_to_preview = {run_id: commands for run_id, commands in commands_by_run.items() if commands}
    verdicts = await previews_of(state).verdicts(commands_to_preview, FOR_EACH_OF_MANY)
    offers = {
        run_id: _offer(state, commands_to_preview[run_id], verdict.obstacles) for run_id, verdict in verdicts.items()
    }
    # A run without any suitable action was not previewed, and gets an empty offer.
    return dict.fromkeys(commands_by_run, Offer((), {})) | offers


def _commands(state: ScopedState, actions: Iterable[Action]) -> dict[str, ControlCommand]:
    """Return the command that each action would send, by the action's name."""
    # `command_with` drops the options that a command lacks. `again` lets a run be retried a second time. That is no
    # obstacle here, because the console asks for confirmation and then passes `again` too.
    return {name: ACTION_BY_NAME[name].command_with(by=state.principal.name, again=True) for name in actions}


def _offer(state: ScopedState, candidates: Iterable[str], obstacle_by_action: Mapping[str, str]) -> Offer:
    """Return the offer of those candidates that have no obstacle."""
    accepted = tuple(action for action in candidates if action not in obstacle_by_action)
    # `STEER` is the permission to control runs.
    return Offer(accepted if state.principal.may(Permission.STEER) else (), obstacle_by_action)
