"""Turns button presses in Slack into votes on requests.

`socket.py` passes each *interaction* (Slack's word for a button press or a submitted dialog) to
`InteractionHandler.handle`. Approve votes at once. Reject first opens a *modal*, Slack's dialog, which asks for a
reason; submitting the modal is a second interaction, and that one votes. `messages.py` builds the buttons and the modal
whose payloads are parsed here.

Membership of a Slack channel grants no vote. The Slack account must be an address of a user who has proved to own it,
and the vote is then checked like any other.
"""

import logging
from typing import Any, Final, NamedTuple
from urllib.parse import urlencode

from osprotocol._text.status import receipt
from osprotocol._tracing.error_log import ErrorLog
from osprotocol._values.json import decode
from osprotocol.errors import OSProtocolError
from osprotocol.errors._wording import without_request_prefix
from osprotocol.protocol.http import VoteBody
from osprotocol.server.auth.authenticator import acting_as
from osprotocol.server.auth.permissions import Permission, Principal
from osprotocol.server.channels.messages import prompt_of
from osprotocol.server.channels.slack.api import CallError
from osprotocol.server.channels.slack.message_sync import MessageSync
from osprotocol.server.channels.slack.messages import (
    RequestVersion,
    SlackMessage,
    notice,
    parse_version,
    rejection_modal,
)
from osprotocol.server.console.pages.slack import PATH as CONFIRM_PATH
from osprotocol.server.eligibility import denial_text
from osprotocol.server.routes.requests import vote
from osprotocol.server.state import AppState, ScopedState

_CHANGED: Final = "This request has changed. Read the new version, then answer again."
_NO_USER: Final = (
    "Your answer was not recorded, because this Slack account belongs to no user. Open your settings and add the "
    "address {} for the channel slack."
)
_UNCONFIRMED: Final = (
    "Your answer was not recorded. First confirm, once, that this Slack account belongs to the user {}: press the "
    "button below and sign in. Then answer again. The button works for ten minutes; do not pass on its link."
)
_log = logging.getLogger("osprotocol.server")


class _NoVoteError(Exception):
    """The Slack account cannot vote yet. `message` tells the person what to do."""

    def __init__(self, message: SlackMessage) -> None:
        super().__init__(message.text)
        self.message = message


class Click(NamedTuple):
    """A press of Approve or Reject in a message, or the submission of the modal for a rejection.

    Attributes:
        member: the ID of the Slack account.
        channel: the ID of the Slack channel that has the message.
        version: the request, in the version that the message showed.
        approved: True for Approve, False for the submitted modal, and None for Reject, which only opens the modal.
        reason: the reason that was entered in the modal; None if there is none.
        trigger_id: Slack's ``trigger_id``, which allows opening a modal within three seconds; "" for the modal itself.
        message: the ID (``ts``) of the message with the button; "" for the modal.
    """

    member: str
    channel: str
    version: RequestVersion
    approved: bool | None
    reason: str | None = None
    trigger_id: str = ""
    message: str = ""


def parse_click(payload: dict[str, Any]) -> Click | None:
    """Parse an interaction payload. Return None if it is not about a vote, as for the button Open."""
    match payload:
        case {
            "type": "block_actions",
            "user": {"id": str(member)},
            "channel": {"id": str(channel)},
            "message": {"ts": str(message)},
            "trigger_id": str(trigger),
            "actions": [{"action_id": "approve" | "reject" as verb, "value": str(value)}],
        }:
            approved = True if verb == "approve" else None
            return Click(member, channel, parse_version(value), approved, trigger_id=trigger, message=message)
        case {
            "type": "view_submission",
            "user": {"id": str(member)},
            "view": {"callback_id": "reject", "private_metadata": str(metadata), "state": {"values": values}},
        }:
            # `rejection_modal` stored these in the modal, and Slack sends them back.
            request_id, seen, channel = decode(metadata)
            # Slack keys the inputs by block ID and then by action ID. An empty input is None.
            reason = (values["reason"]["reason"]["value"] or "").strip() or None
            return Click(member, channel, RequestVersion(request_id, seen), approved=False, reason=reason)
        case _:
            return None


class _SlackScopedState(ScopedState):
    """The server's state as one user sees it, for a vote that has no HTTP request.

    `ScopedState` reads the principal from the HTTP request, so its ``__init__`` is not called, and its `address` is not
    available.
    """

    def __init__(self, app_state: AppState, principal: Principal) -> None:
        self.unscoped, self._principal = app_state, principal
        self.services, self.settings, self.hub = app_state.services, app_state.settings, app_state.hub

    @property
    def principal(self) -> Principal:
        return self._principal


class InteractionHandler:
    """Records votes from Slack.

    Args:
        sync: keeps the messages up to date, and has the API client.
        app_state: the server's state.
        address: the server's URL, for links.
    """

    def __init__(self, sync: MessageSync, app_state: AppState, address: str) -> None:
        self._message_sync, self._app_state, self._address = sync, app_state, address
        self._errors = ErrorLog("osprotocol.server", handles_credentials=True)

    async def handle(self, payload: dict[str, Any]) -> None:
        """Act on an interaction. If that fails, explain why in a message that only this person sees.

        A successful vote gets no reply here: `MessageSync` updates the message when the request changes.
        """
        click = parse_click(payload)
        if click is None:
            return
        try:
            problem = await self._vote_or_open_modal(click)
        except _NoVoteError as error:
            await self._send_ephemeral(click, error.message)
            return
        except OSProtocolError as error:
            problem = f"Your answer was not recorded: {without_request_prefix(str(error), click.version.request)}."
        except CallError as error:
            problem = f"Your answer was not recorded, because {error.problem}. Try again."
        except Exception as error:  # noqa: BLE001 - a bug must not end the connection
            self._errors.report("Slack: a vote failed", error)
            problem = "Your answer was not recorded, because the server had an error."
        if problem:
            await self._send_ephemeral(click, notice(problem))

    async def _vote_or_open_modal(self, click: Click) -> str:
        """Record the vote, or open the modal for a rejection. Return why that is not possible, or ""."""
        principal = await self._principal_of(click.member)
        state = _SlackScopedState(self._app_state, principal)
        request = await state.engine.find_request(click.version.request)
        # Only the newest messages are tracked. This one is still in use, so it should show the result of the vote.
        if click.message:
            await self._message_sync.ensure_tracked(request.id, click.channel, click.message)
        if request.status != "open":
            return f"{receipt(request, principal.name)}. Your answer was not recorded."
        problem = await denial_text(state, request)
        # `seen` identifies a version of the request. A vote counts only for the version that the message showed.
        if problem or click.version.seen != request.seen:
            return problem or _CHANGED
        if click.approved is None:
            view = rejection_modal(click.version, click.channel, str(prompt_of(request)))
            await self._message_sync.slack.call("views.open", trigger_id=click.trigger_id, view=view)
            return ""
        principal.check(Permission.ANSWER)
        with acting_as(principal):
            await vote(state, request, click.approved, VoteBody(reason=click.reason, seen=click.version.seen))
        return ""

    async def _principal_of(self, member: str) -> Principal:
        """Return the principal of the user who owns a Slack account, with the user's current roles.

        Raises:
            _NoVoteError: no user has the account, or the user has not yet proved to own it.
        """
        services, address = self._app_state.services, self._address
        user = await services.slack_accounts.find_user(member)
        if user is None:
            raise _NoVoteError(notice(_NO_USER.format(member), "Open settings", f"{address}/settings#reach"))
        if member not in await services.slack_accounts.confirmed(user.name):
            # Only this Slack account sees the link, and only this user can redeem it. Together, that proves the
            # ownership.
            query = urlencode({"member": member, "proof": await services.slack_accounts.create_code(user.name, member)})
            link = f"{address}{CONFIRM_PATH}?{query}"
            raise _NoVoteError(notice(_UNCONFIRMED.format(user.name), "Confirm account", link))
        return Principal.of(user, f"slack {member}", self._app_state.settings)

    async def _send_ephemeral(self, click: Click, message: SlackMessage) -> None:
        """Post a message that only the person who clicked can see. A failure is only logged."""
        try:
            await self._message_sync.slack.call(
                "chat.postEphemeral", channel=click.channel, user=click.member, **message.fields
            )
        except CallError as error:
            _log.warning("Slack: a person was not told that a vote does not count: %s", error.problem)
