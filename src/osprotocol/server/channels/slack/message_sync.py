"""`MessageSync`: posts Slack messages about requests, and updates each for all its readers when its request changes."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import partial
from typing import TYPE_CHECKING, Final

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
from osprotocol.server.channels.slack.api import RATE_LIMITED, CallError, Slack
from osprotocol.server.channels.slack.messages import NO_PREVIEWS, Message, request_message

if TYPE_CHECKING:
    from osprotocol._services.services import Services

_RETRY_US: Final = 60 * US_PER_S
_DELETED: Final = Message("This request was deleted.", [])
_OUT_OF_SCOPE: Final = Message("You can no longer see this request.", [])


class MessageSync(BackgroundService):
    """Posts messages and keeps them up to date. Several servers may do so at the same time.

    Args:
        slack: the API client.
        services: hold the requests and the list of posted messages.
        link: returns the URL at which a person answers a request; the person is None for a shared message.
    """

    def __init__(self, slack: Slack, services: Services, link: Callable[[str | None, str], Awaitable[str]]) -> None:
        super().__init__(services.database, "messages in Slack")
        self.slack = slack
        self._services, self._link = services, link

    async def post(self, digest: Digest) -> str | None:
        """Post the message for a single request; return why that failed, or None."""
        [pending] = digest.requests
        request_id = pending.request.id
        if self.slack.limited_until("chat.postMessage") is not None:  # before a link is created in vain
            return RATE_LIMITED
        # A link that answers without a sign-in is as good as a vote, so only a confirmed account gets one.
        is_own = digest.person is not None and digest.destination.to in await self._services.slack_accounts.confirmed(
            digest.person
        )
        person = digest.person if is_own else None
        message, state = await self._render(request_id, person, is_reminder=pending.is_reminder)
        try:
            sent = await self.slack.call(
                "chat.postMessage", channel=digest.destination.to, **message.fields, **NO_PREVIEWS
            )
        except CallError as error:
            return error.problem
        await self._database.commit(
            partial(track, message=ChatMessage(request_id, sent["channel"], sent["ts"], person, state))
        )
        return None

    async def ensure_tracked(self, request_id: str, channel: str, id: str) -> None:
        """Track a message again that people still use, but that has dropped off the list."""
        await self._database.commit(partial(track_if_missing, message=ChatMessage(request_id, channel, id)))

    async def work(self) -> int | None:
        """Update the outdated messages; return when to retry those that failed."""
        outdated = await self._scan(outdated_messages)
        done = 0
        for posted in outdated:
            if self.slack.limited_until("chat.update") is not None:
                break
            with self._errors.guard(f"cannot update the Slack message of request {posted.request}", unless=is_outage):
                done += await self._update(posted)
        if done == len(outdated):
            return None
        return self.slack.limited_until("chat.update") or self._database.clock.now() + _RETRY_US

    async def _update(self, posted: ChatMessage) -> bool:
        message, state = await self._render(posted.request, posted.person)
        is_final = not state.startswith("open ")
        try:
            await self.slack.call("chat.update", channel=posted.channel, ts=posted.id, **message.fields)
        except CallError as error:
            if not error.is_final:
                self._errors.report(f"cannot update messages in Slack, trying again: {error.problem}", error)
                return False
            is_final = True  # for example, the message was deleted
        # If another server wrote an older state meanwhile, the next scan finds that.
        record = partial(untrack, message=posted) if is_final else partial(track, message=posted._replace(shown=state))
        await self._database.commit(record)
        return True

    async def _render(self, request_id: str, person: str | None, *, is_reminder: bool = False) -> tuple[Message, str]:
        """Return the message about a request's current state, and that state."""

        def read(reading: Reader) -> tuple[Request, RequestState] | None:
            rows = reading.query("request_by_id", request_id)
            return (find_request(reading, request_id), RequestState._make(rows[0])) if rows else None

        found = await self._database.read(read)
        if found is None:
            return _DELETED, GONE
        request, state = found
        user = None if person is None else await self._services.users.find(person)
        if user is not None and not user.sees(request.workflow):
            return _OUT_OF_SCOPE, GONE
        can_answer = (
            person is not None and request.status == "open" and await self._services.slack_accounts.confirmed(person)
        )
        try:
            link = await self._link(person if can_answer else None, request_id)
        except UsageError:  # an admin disabled the person
            link = await self._link(None, request_id)
        at = self._database.clock.now()
        return request_message(request, state, at=at, link=link, is_reminder=is_reminder), state_of(state)
