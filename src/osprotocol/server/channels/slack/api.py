"""Calls Slack's Web API, on top of the blocking client of slack-sdk.

Every failure becomes a `CallError` with a reason for users. Nothing is retried here; the callers decide that. When
Slack rate-limits a method, further calls of that method fail without a request until the limit has passed.
"""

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
from osprotocol.server.channels.threads import run_in_daemon_thread
from osprotocol.server.outbound.proxy import OutgoingProxy, proxy_for
from osprotocol.server.settings import SlackSettings

_TIMEOUT_S: Final = 15
RATE_LIMITED: Final = "Slack limits how often the app may call it"
_DEFAULT_RETRY_AFTER_US: Final = 60 * US_PER_S
_TRANSIENT_ERRORS: Final = ("ratelimited", "internal_error", "fatal_error", "service_unavailable", "request_timeout")
"""Slack's error codes after which the same call may succeed later."""
_ADVICE_BY_ERROR: Final = dict.fromkeys(
    ("channel_not_found", "not_in_channel"), "; check the ID, and invite the app to the channel"
)
_MAX_ERROR_CHARACTERS: Final = 60


class CallError(Exception):
    """A call to Slack's API failed.

    Attributes:
        problem: the reason, worded for users.
        is_final: whether the same call would fail again, so that a retry is pointless.
    """

    def __init__(self, problem: str, *, is_final: bool) -> None:
        super().__init__(problem)
        self.problem, self.is_final = problem, is_final


class SlackClient:
    """A client that calls the Web API as the Slack app. It is also the sender of the channel ``slack``.

    Args:
        settings: the app's tokens and the URL of the API.
        now: returns the current time, in microseconds.
        proxy: the outgoing proxy; None uses the proxy of the environment.

    Attributes:
        web: the SDK's client, which `socket.py` shares.
        logger: the logger to give to the SDK. It is disabled, because the SDK logs the text of requests.

    Raises:
        MissingExtraError: the Slack SDK is not installed.
    """

    def __init__(self, settings: SlackSettings, now: Callable[[], int], proxy: OutgoingProxy | None = None) -> None:
        require_extra("slack", settings.source)
        from slack_sdk import WebClient

        self.settings, self._now = settings, now
        self._limited_until_by_method: dict[str, int] = {}
        self.logger = logging.getLogger("osprotocol.slack")
        self.logger.disabled = True
        # The empty `retry_handlers` turns off the SDK's own retries.
        self.web = WebClient(
            settings.bot, base_url=settings.url, timeout=_TIMEOUT_S, logger=self.logger, retry_handlers=[]
        )
        if proxy is not None:
            self.web.proxy = proxy_for(proxy, settings.url)

    def limited_until(self, method: str) -> int | None:
        """Return the instant until which Slack rate-limits a method; None if it may be called."""
        until = self._limited_until_by_method.get(method, 0)
        return until if until > self._now() else None

    async def call(self, method: str, **fields: Any) -> dict[str, Any]:
        """Call an API method such as ``chat.update`` in a thread, with `fields` as its JSON body. Return the response.

        Raises:
            CallError: the call failed.
        """
        return await run_in_daemon_thread(lambda: self._call(method, fields), "osprotocol-slack")

    def send(self, to: str, message: NotificationMessage) -> str | None:
        """Post a message to the Slack channel or member `to`, blocking. Return why that failed, or None on success.

        The message is never updated. Messages about a single request are posted by `MessageSync` instead.
        """
        try:
            self._call("chat.postMessage", {"channel": to, **message_of(message).fields, **NO_PREVIEWS})
        except CallError as error:
            return error.problem
        return None

    def _call(self, method: str, fields: dict[str, Any]) -> dict[str, Any]:
        """Make one blocking call, remember any rate limit, and translate the SDK's errors to `CallError`."""
        from slack_sdk.errors import SlackApiError, SlackClientError

        if self.limited_until(method) is not None:
            raise CallError(RATE_LIMITED, is_final=False)
        try:
            response_body = self.web.api_call(method, json=fields).data
        except SlackApiError as error:
            wait_us = retry_after_us(error.response.headers, self._now())
            if wait_us is not None or error.response.status_code == HTTPStatus.TOO_MANY_REQUESTS:
                until = self._now() + (_DEFAULT_RETRY_AFTER_US if wait_us is None else wait_us)
                self._limited_until_by_method[method] = max(until, self._limited_until_by_method.get(method, 0))
                raise CallError(RATE_LIMITED, is_final=False) from None
            error_code = str(error.response.get("error"))[:_MAX_ERROR_CHARACTERS]
            # Slack rejects a call with HTTP 200 and an error code in the body. Any other status counts as temporary.
            is_final = error.response.status_code == HTTPStatus.OK and error_code not in _TRANSIENT_ERRORS
            raise CallError(
                f"Slack answered {error_code}{_ADVICE_BY_ERROR.get(error_code, '')}", is_final=is_final
            ) from None
        except SlackClientError, OSError, HTTPException, ValueError:
            raise CallError("no connection to Slack", is_final=False) from None
        return response_body if isinstance(response_body, dict) else {}
