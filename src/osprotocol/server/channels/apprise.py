"""`AppriseSender`: sends messages through Apprise, to chats, phones and many other services."""

from __future__ import annotations

import re
import warnings
from functools import partial
from typing import TYPE_CHECKING, Final
from urllib.parse import quote

from osprotocol._extras import require_extra
from osprotocol.errors import InvalidOptionError
from osprotocol.server.channels.markup import break_markup, escape_markdown
from osprotocol.server.channels.messages import NotificationMessage
from osprotocol.server.settings import ChannelSettings

if TYPE_CHECKING:
    from apprise import Apprise

_TIMEOUT_S: Final = 30.0
_STATUS_CODE: Final = re.compile(r"error=(\d{3})\b")
_MARKDOWN_PLUGINS: Final = ("discord", "guilded", "mattermost", "rocketchat", "ryver", "webexteams", "workflows")
"""Plugins of chats that render Markdown in any message and honour its backslash. ``workflows`` is Microsoft Teams."""


class AppriseSender:
    """Sends to one service through Apprise.

    Args:
        settings: with an Apprise URL.

    Raises:
        MissingExtraError: Apprise is not installed.
        InvalidOptionError: Apprise does not know the URL. The error does not repeat the URL.
    """

    def __init__(self, settings: ChannelSettings) -> None:
        require_extra("notify", settings.source)
        import apprise

        # Its log records contain addresses, and would reach the root logger's handlers.
        apprise.logger.propagate = False
        self._url = settings.url
        self._asset = apprise.AppriseAsset(app_id="osprotocol", http_redirects=False)
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", DeprecationWarning)  # from standard library modules that it imports
            plugins = apprise.NotificationManager()  # type: ignore[no-untyped-call]
            if "{to}" in self._url:
                is_known = self._url.partition("://")[0].lower() in plugins
            else:
                is_known = self._client("", "https://localhost") is not None
        if not is_known:
            advice = "see https://appriseit.com/services for the URL of your service"
            raise InvalidOptionError(settings.source, f"is not a URL that Apprise knows; {advice}")

    def _client(self, to: str, link: str) -> Apprise | None:
        import apprise

        url = self._url.replace("{to}", quote(to, safe="")).replace("{link}", quote(link, safe=""))
        client = apprise.Apprise(asset=self._asset)
        return client if client.add(url) else None

    def send(self, to: str, message: NotificationMessage) -> str | None:
        """Send a message, blocking; return why that failed, or None."""
        from apprise import NotifyFormat

        client = self._client(to, message.link)
        if client is None:
            return "the service does not accept this address"
        title, body = _literal(message, client)
        result = client.notify(body, title=title, body_format=NotifyFormat.TEXT, timeout=_TIMEOUT_S)
        if result:
            return None
        # Report only status codes: the rest of the log may contain secrets.
        codes = [found[1] for entry in result.logs() if (found := _STATUS_CODE.search(entry.message))]
        return f"the service answered {codes[-1]}" if codes else "the service did not answer, or rejected the message"


def _literal(message: NotificationMessage, client: Apprise) -> tuple[str, str]:
    """Return title and body, escaped so that the service shows them literally."""
    from apprise import NotifyFormat

    service = client[0]
    plugin = type(service).__module__.rpartition(".")[2]
    title, message = break_markup(message.subject), message.escaped(break_markup)
    if plugin not in _MARKDOWN_PLUGINS:
        return title, message.text
    # Mattermost turns <a|b> into a link before it reads Markdown.
    escape = partial(escape_markdown, less_than="&lt;") if plugin == "mattermost" else escape_markdown
    if service.resolve_format(NotifyFormat.TEXT) == NotifyFormat.TEXT:
        return escape(title), message.escaped(escape).text
    # Apprise escapes the body for another format, and the title only where that becomes part of the body.
    return escape(title) if service.title_maxlen else title, message.text
