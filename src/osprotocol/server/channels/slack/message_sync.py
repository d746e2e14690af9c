"""Posts Slack messages about requests, and edits each message when its request changes.

That way everyone who reads a message sees the votes so far, and its buttons disappear once the request is closed. A
posted message is *tracked*: `_services/notifications/chat_messages.py` stores its location with a *state text*, which
begins with the request's status and changes whenever the message must change. `Channels.notify` calls `post`, and the
loop of `BackgroundService` calls `work`, which compares the state texts with the requests. A *digest* is what is due
at one address (`_services/notifications/outbox.py`).
"""

from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final

from osprotocol._engine.views.lookup import find_request
from osprotocol._foundation.clock import US_PER_S
from osprotocol._lifecycle.state import RequestState
from osprotocol._services.background import BackgroundService
from osprotocol._services.notifications.chat_messages import (
    GONE,
    ChatMessage,
    outdated_messages,
    state_of,
    track,
    track_if_missing,
    untrack,
)
from osprotocol._services.notifications.outbox import Digest
from osprotocol._store.interface import Reader
from osprotocol._tracing.error_log import is_outage
from osprotocol.errors import UsageError
from osprotocol.protocol.request import Request
from osprotocol.server.channels.slack.api import RATE_LIMITED, CallError, SlackClient
from osprotocol.server.channels.slack.messages import NO_PREVIEWS, SlackMessage, request_message
lazy from osprotocol._services.services import Services

_RETRY_US: Final = 60 * US_PER_S
_DELETED: Final = SlackMessage("This request was deleted.", [])
_OUT_OF_SCOPE: Final = SlackMessage("You can no longer see this request.", [])


class MessageSync(BackgroundService):
    """Posts messages and keeps them up to date. Several servers may do so at the same time.

    Args:
        slack: the API client.
        services: the server's services, whose database has the requests and the tracked messages.
        link: takes a user's name and a request id, and creates a link with which that user answers without signing in.
            For the name None, it returns a plain link.
    """

    def __init__(
        self, slack: SlackClient, services: Services, link: Callable[[str | None, str], Awaitable[str]]
    ) -> None:
        super().__init__(services.database, "messages in Slack")
        self.slack = slack
        self._services, self._create_link = services, link

    async def post(self, digest: Digest) -> str | None:
        """Post and track the message for a digest with a single request. Return why that failed, or None on success."""
        [pending] = digest.requests
        request_id = pending.request.id
        if self.slack.limited_until("chat.postMessage") is not None:  # avoids creating a link in vain
            return RATE_LIMITED
        # A link that answers without a sign-in is as good as a vote, so only a confirmed account gets one.
        is_confirmed_account = (
            digest.person is not None
            and digest.destination.to in await self._services.slack_accounts.confirmed(digest.person)
        )
        person = digest.person if is_confirmed_account else None
        message, state_text = await self._render(request_id, person, is_reminder=pending.is_reminder)
        try:
            response = await self.slack.call(
                "chat.postMessage", channel=digest.destination.to, **message.fields, **NO_PREVIEWS
            )
        except CallError as error:
            return error.problem
        # Slack identifies a message by its channel and its timestamp, "ts".
        await self._database.commit(
            partial(track, message=ChatMessage(request_id, response["channel"], response["ts"], person, state_text))
        )
        return None

    async def ensure_tracked(self, request_id: str, channel: str, id: str) -> None:
        """Track a message again if it has dropped off the list, which keeps only the newest messages.

        The message gets an empty state text, so the next scan updates it. `id` is Slack's ``ts`` of the message.
        """
        await self._database.commit(partial(track_if_missing, message=ChatMessage(request_id, channel, id)))

    async def work(self) -> int | None:
        """Update the outdated messages. Return when to retry those that failed; None if all were updated."""
        outdated = await self._scan(outdated_messages)
        updated_count = 0
        for posted in outdated:
            if self.slack.limited_until("chat.update") is not None:
                break
            with self._errors.guard(f"cannot update the Slack message of request {posted.request}", unless=is_outage):
                updated_count += await self._update(posted)
        if updated_count == len(outdated):
            return None
        return self.slack.limited_until("chat.update") or self._database.clock.now() + _RETRY_US

    async def _update(self, posted: ChatMessage) -> bool:
        """Edit a message to show the current state of its request. Return False if that must be tried again.

        The message stops being tracked once its request is closed, deleted or hidden from the reader, or if Slack will
        never accept the edit.
        """
        message, state_text = await self._render(posted.request, posted.person)
        is_last_update = not state_text.startswith("open ")
        try:
            await self.slack.call("chat.update", channel=posted.channel, ts=posted.id, **message.fields)
        except CallError as error:
            if not error.is_final:
                self._errors.report(f"cannot update messages in Slack, trying again: {error.problem}", error)
                return False
            is_last_update = True  # for example, the message was deleted
        # If another server has recorded an older state meanwhile, the next scan finds the message outdated again.
        write_tracking = (
            partial(untrack, message=posted)
            if is_last_update
            else partial(track, message=posted._replace(shown=state_text))
        )
        await self._database.commit(write_tracking)
        return True

    async def _render(
        self, request_id: str, person: str | None, *, is_reminder: bool = False
    ) -> tuple[SlackMessage, str]:
        """Return the message for a request as it is now, and the state text to store with it.

        `person` is the only user who sees the message, or None if others may see it too. The state text is `GONE` if
        the request was deleted, or if that user may no longer see its workflow.
        """

        def read(reader: Reader) -> tuple[Request, RequestState] | None:
            rows = reader.query("request_by_id", request_id)
            return (find_request(reader, request_id), RequestState._make(rows[0])) if rows else None

        request_and_row = await self._database.read(read)
        if request_and_row is None:
            return _DELETED, GONE
        request, stored_request = request_and_row
        user = None if person is None else await self._services.users.find(person)
        if user is not None and not user.sees(request.workflow):
            return _OUT_OF_SCOPE, GONE
        # `post` has checked the account to which it sent the message. Its address is not stored, so a later edit only
        # checks that the person still has some confirmed account.
        gets_answer_link = (
            person is not None and request.status == "open" and await self._services.slack_accounts.confirmed(person)
        )
        try:
            link = await self._create_link(person if gets_answer_link else None, request_id)
        except UsageError:  # an admin disabled the person
            link = await self._create_link(None, request_id)
        now = self._database.clock.now()
        message = request_message(request, stored_request, at=now, link=link, is_reminder=is_reminder)
        return message, state_of(stored_request)
