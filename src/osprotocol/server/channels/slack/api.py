"""`Slack`: calls to Slack's API."""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping
from http import HTTPStatus
from http.client import HTTPException
from typing import Any, Final

from osprotocol._clock import US_PER_S
from osprotocol._extras import require_extra
from osprotocol.server.channels.messages import Letter
from osprotocol.server.channels.slack.messages import NO_PREVIEWS, message_of
from osprotocol.server.channels.threads import in_thread
from osprotocol.server.settings import SlackSettings

_PATIENCE_S: Final = 15
RATE_LIMITED: Final = "Slack limits how often the app may call it"
_USUAL_WAIT_S: Final = 60
_PASSING: Final = ("ratelimited", "internal_error", "fatal_error", "service_unavailable", "request_timeout")
_ADVICE: Final = dict.fromkeys(
    ("channel_not_found", "not_in_channel"), "; check the ID, and invite the app to the channel"
)
_PROBLEM_CHARACTERS: Final = 60


class CallError(Exception):
    """A call that failed.

    Attributes:
        problem: why, for people.
        is_final: the same call would fail again.
    """

    def __init__(self, problem: str, *, is_final: bool) -> None:
        super().__init__(problem)
        self.problem, self.is_final = problem, is_final


class Slack:
    """The app in Slack.

    Args:
        settings: its tokens.
        now: gives the time.

    Attributes:
        web: its client of the API.
        logger: for what the package says, which has texts of requests in it. Nobody hears it.

    Raises:
        MissingExtraError: the package for Slack is not installed.
    """

    def __init__(self, settings: SlackSettings, now: Callable[[], int]) -> None:
        require_extra("slack", settings.source)
        from slack_sdk import WebClient

        self.settings, self._now = settings, now
        self._limited_until: dict[str, int] = {}
        self.logger = logging.getLogger("osprotocol.slack")
        self.logger.disabled = True
        self.web = WebClient(
            settings.bot, base_url=settings.url, timeout=_PATIENCE_S, logger=self.logger, retry_handlers=[]
        )

    def limited_until(self, method: str) -> int | None:
        """Until when Slack has asked not to call a method; None if it may be called."""
        until = self._limited_until.get(method, 0)
        return until if until > self._now() else None

    async def call(self, method: str, **fields: Any) -> dict[str, Any]:
        """What Slack answers to a call.

        Raises:
            CallError: it failed.
        """
        return await in_thread(lambda: self._call(method, fields), "osprotocol-slack")

    def send(self, to: str, letter: Letter) -> str | None:
        """Send a letter, which takes a while; gives why that failed, or None."""
        try:
            self._call("chat.postMessage", {"channel": to, **message_of(letter).fields, **NO_PREVIEWS})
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
            if error.response.status_code == HTTPStatus.TOO_MANY_REQUESTS:
                until = self._now() + _retry_after_s(error.response.headers) * US_PER_S
                self._limited_until[method] = max(until, self._limited_until.get(method, 0))
                raise CallError(RATE_LIMITED, is_final=False) from None
            code = str(error.response.get("error"))[:_PROBLEM_CHARACTERS]
            is_final = error.response.status_code == HTTPStatus.OK and code not in _PASSING
            raise CallError(f"Slack answered {code}{_ADVICE.get(code, '')}", is_final=is_final) from None
        except (SlackClientError, OSError, HTTPException, ValueError):
            raise CallError("no connection to Slack", is_final=False) from None
        return data if isinstance(data, dict) else {}


def _retry_after_s(headers: Mapping[str, Any]) -> int:
    """The seconds in ``Retry-After``; a minute if it has none."""
    text = next((str(value).strip() for name, value in headers.items() if name.lower() == "retry-after"), "")
    return int(text) if text.isascii() and text.isdecimal() and len(text) <= 6 else _USUAL_WAIT_S
