"""The actions that a page offers for runs: those that suit a run's state, and that the engine would accept.

An action whose check would take too much reading is offered. The engine then gives its answer when it is used.
"""

from __future__ import annotations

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
    """What can be done to one run.

    Attributes:
        actions: the names of the actions that the engine would accept.
        obstacle_by_action: why it would reject the others that suit the run's state, as a clause after "because".
    """

    actions: tuple[str, ...]
    obstacle_by_action: Mapping[str, str]


def previews_of(state: ScopedState) -> ActionPreviews:
    """Return the previews for the person who is signed in."""
    return ActionPreviews(state.unscoped.engine, state.principal)


async def offer_for_page(state: ScopedState, run: RunSnapshot, update: Update) -> Offer:
    """Return the offer of a run's own page, which can also fork. `update` is where the page has read `run`."""
    stored = unredacted(update)
    # A retry reads the journal, which must come from the same snapshot as the state.
    known = stored.state if isinstance(stored, StoredUpdate) and not run.status.is_final else None
    commands: dict[str, ControlCommand | Fork] = {
        "fork": Fork(state.principal.name),
        **_commands(state, page_actions(run)),
    }
    verdicts = await previews_of(state).verdicts({run.id: commands}, FOR_ONE_RUN, known)
    return _offer(state, commands, verdicts[run.id].obstacles)


async def offers_for(state: ScopedState, runs: Sequence[RunSnapshot]) -> dict[str, Offer]:
    """Return the offer for each run of a list, by id."""
    commands_by_run = {run.id: _commands(state, available_actions(run)) for run in runs}
    asked = {run_id: commands for run_id, commands in commands_by_run.items() if commands}
    verdicts = await previews_of(state).verdicts(asked, FOR_EACH_OF_MANY)
    offers = {run_id: _offer(state, asked[run_id], verdict.obstacles) for run_id, verdict in verdicts.items()}
    return dict.fromkeys(commands_by_run, Offer((), {})) | offers


def _commands(state: ScopedState, actions: Iterable[Action]) -> dict[str, ControlCommand]:
    # The console asks before it retries a run for the second time, and then passes `again`.
    return {name: ACTION_BY_NAME[name].command_with(by=state.principal.name, again=True) for name in actions}


def _offer(state: ScopedState, candidates: Iterable[str], obstacle_by_action: Mapping[str, str]) -> Offer:
    accepted = tuple(action for action in candidates if action not in obstacle_by_action)
    return Offer(accepted if state.principal.may(Permission.STEER) else (), obstacle_by_action)
