"""`Slack`: the client of Slack's Web API."""

from __future__ import annotations

import logging
from collections.abc import Callable
from http import HTTPStatus
from http.client import HTTPException
from typing import Any, Final

from osprotocol._foundation.clock import US_PER_S
from osprotocol._foundation.extras import require_extra
from osprotocol._foundation.retry_after import retry_after_us
from osprotocol.server.channels.messages import NotificationMessage
from osprotocol.server.channels.slack.messages import NO_PREVIEWS, message_of
from osprotocol.server.channels.threads import in_thread
from osprotocol.server.outbound.proxy import OutgoingProxy, proxy_for
from osprotocol.server.settings import SlackSettings

_TIMEOUT_S: Final = 15
RATE_LIMITED: Final = "Slack limits how often the app may call it"
_DEFAULT_RETRY_AFTER_US: Final = 60 * US_PER_S
_TRANSIENT_ERRORS: Final = ("ratelimited", "internal_error", "fatal_error", "service_unavailable", "request_timeout")
_ADVICE_BY_ERROR: Final = dict.fromkeys(
    ("channel_not_found", "not_in_channel"), "; check the ID, and invite the app to the channel"
)
_MAX_ERROR_CHARACTERS: Final = 60


class CallError(Exception):
    """A call to Slack's API failed.

    Attributes:
        problem: the reason, worded for users.
        is_final: the same call would fail again.
    """

    def __init__(self, problem: str, *, is_final: bool) -> None:
        super().__init__(problem)
        self.problem, self.is_final = problem, is_final


class Slack:
    """Calls the API as the Slack app.

    Args:
        settings: the app's tokens.
        now: returns the current time.
        proxy: through which to call it, in place of that of the environment.

    Attributes:
        web: the SDK's client.
        logger: for the SDK. It is disabled, because the SDK logs the text of requests.

    Raises:
        MissingExtraError: the Slack SDK is not installed.
    """

    def __init__(self, settings: SlackSettings, now: Callable[[], int], proxy: OutgoingProxy | None = None) -> None:
        require_extra("slack", settings.source)
        from slack_sdk import WebClient

        self.settings, self._now = settings, now
        self._limited_until: dict[str, int] = {}
        self.logger = logging.getLogger("osprotocol.slack")
        self.logger.disabled = True
        self.web = WebClient(
            settings.bot, base_url=settings.url, timeout=_TIMEOUT_S, logger=self.logger, retry_handlers=[]
        )
        if proxy is not None:
            self.web.proxy = proxy_for(proxy, settings.url)

    def limited_until(self, method: str) -> int | None:
        """Return the instant until which Slack rate-limits a method; None if it may be called."""
        until = self._limited_until.get(method, 0)
        return until if until > self._now() else None

    async def call(self, method: str, **fields: Any) -> dict[str, Any]:
        """Call a method of the API and return its response.

        Raises:
            CallError: the call failed.
        """
        return await in_thread(lambda: self._call(method, fields), "osprotocol-slack")

    def send(self, to: str, message: NotificationMessage) -> str | None:
        """Send a message, blocking; return why that failed, or None."""
        try:
            self._call("chat.postMessage", {"channel": to, **message_of(message).fields, **NO_PREVIEWS})
        except CallError as error:
            return error.problem
        return None

    def _call(self, method: str, fields: dict[str, Any]) -> dict[str, Any]:
        from slack_sdk.errors import SlackApiError, SlackClientError

        if self.limited_until(method) is not None:
            raise CallError(RATE_LIMITED, is_final=False)
        try:
            data = self.web.api_call(method, json=fields).data
        except SlackApiError as error:
            wait_us = retry_after_us(error.response.headers, self._now())
            if wait_us is not None or error.response.status_code == HTTPStatus.TOO_MANY_REQUESTS:
                until = self._now() + (_DEFAULT_RETRY_AFTER_US if wait_us is None else wait_us)
                self._limited_until[method] = max(until, self._limited_until.get(method, 0))
                raise CallError(RATE_LIMITED, is_final=False) from None
            code = str(error.response.get("error"))[:_MAX_ERROR_CHARACTERS]
            is_final = error.response.status_code == HTTPStatus.OK and code not in _TRANSIENT_ERRORS
            raise CallError(f"Slack answered {code}{_ADVICE_BY_ERROR.get(code, '')}", is_final=is_final) from None
        except (SlackClientError, OSError, HTTPException, ValueError):
            raise CallError("no connection to Slack", is_final=False) from None
        return data if isinstance(data, dict) else {}
