"""`AppriseSender`: sends messages through Apprise, to chats, phones and many other services."""

from __future__ import annotations

import re
import warnings
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Final
from urllib.parse import quote

from osprotocol._foundation.extras import require_extra
from osprotocol._services.background import RetryLaterError
from osprotocol.errors import InvalidOptionError
from osprotocol.server.channels.markup import break_markup, escape_markdown
from osprotocol.server.channels.messages import NotificationMessage
from osprotocol.server.channels.shortening import cut, longest, shortened
from osprotocol.server.outbound.proxy import OutgoingProxy
from osprotocol.server.settings import ChannelSettings

if TYPE_CHECKING:
    from apprise import Apprise, NotifyBase

_TIMEOUT_S: Final = 30.0
_STATUS_CODE: Final = re.compile(r"error=(\d{3})\b")
_MARKDOWN_PLUGINS: Final = ("discord", "guilded", "mattermost", "rocketchat", "ryver", "webexteams", "workflows")
"""Plugins of chats that render Markdown in any message and honour its backslash. ``workflows`` is Microsoft Teams."""
_TITLE_SEPARATOR_CHARACTERS: Final = 16
"""The most that Apprise puts around a title which becomes part of the body."""


class AppriseSender:
    """Sends to one service through Apprise.

    Args:
        settings: with an Apprise URL.
        proxy: for services that are called by HTTP, in place of that of the environment.

    Raises:
        MissingExtraError: Apprise is not installed.
        InvalidOptionError: Apprise does not know the URL. The error does not repeat the URL.
    """

    def __init__(self, settings: ChannelSettings, proxy: OutgoingProxy | None = None) -> None:
        require_extra("notify", settings.source)
        import apprise

        # Its log records contain addresses, and would reach the root logger's handlers.
        apprise.logger.propagate = False
        self._url, self._proxy = settings.url, proxy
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
        """Send a message, blocking; return why that failed, or None.

        Raises:
            RetryLaterError: it failed, and the service has said when to try again.
        """
        from apprise import NotifyFormat

        from osprotocol.server.channels.apprise_requests import watch_requests

        client = self._client(to, message.link)
        if client is None:
            return "the service does not accept this address"
        title, body = _title_and_body(message, client[0])
        with watch_requests(self._proxy) as watch:
            result = client.notify(body, title=title, body_format=NotifyFormat.TEXT, timeout=_TIMEOUT_S)
        if result:
            return None
        # Report only status codes: the rest of the log may contain secrets.
        codes = [found[1] for entry in result.logs() if (found := _STATUS_CODE.search(entry.message))]
        problem = (
            f"the service answered {codes[-1]}" if codes else "the service did not answer, or rejected the message"
        )
        if watch.wait_us:
            raise RetryLaterError(problem, watch.wait_us)
        return problem


def _title_and_body(message: NotificationMessage, service: NotifyBase) -> tuple[str, str]:
    """Return title and body, escaped and within the limits of the service."""
    from apprise import OverflowMode

    in_title, in_body = _escapes(service)
    subject = message.subject
    if (limit := service.title_maxlen) > 0:
        subject = cut(subject, longest(len(subject), lambda kept: _length(in_title(cut(subject, kept))) <= limit))
    title = in_title(subject)
    if service.overflow_mode == OverflowMode.SPLIT:  # the URL asks for several messages
        return title, message.escaped(in_body).text
    short = shortened(message, lambda one: _fits(service, title, one.escaped(in_body).text))
    if short is not None:
        return title, short.escaped(in_body).text

    def line(kept: int) -> str:
        return f"{in_body(cut(message.subject, kept))} {message.link}".lstrip()

    title = "" if _has_title_in_body(service) else title
    return title, line(longest(len(message.subject), lambda kept: _fits(service, title, line(kept))))


def _escapes(service: NotifyBase) -> tuple[Callable[[str], str], Callable[[str], str]]:
    """Return the functions with which the service shows a text literally, in the title and in the body."""
    from apprise import NotifyFormat

    plugin = type(service).__module__.rpartition(".")[2]
    if plugin not in _MARKDOWN_PLUGINS:
        return break_markup, break_markup
    # Mattermost turns <a|b> into a link before it reads Markdown.
    markdown = partial(escape_markdown, less_than="&lt;") if plugin == "mattermost" else escape_markdown

    def escape(text: str) -> str:
        return markdown(break_markup(text))

    if service.resolve_format(NotifyFormat.TEXT) == NotifyFormat.TEXT:
        return escape, escape
    # Apprise escapes the body for another format, and the title only where that becomes part of the body.
    return escape if service.title_maxlen else break_markup, break_markup


def _fits(service: NotifyBase, title: str, body: str) -> bool:
    """Return whether a service takes a message whole, after Apprise has converted it to the service's format."""
    from apprise import NotifyFormat
    from apprise.conversion import convert_between

    convert = partial(convert_between, NotifyFormat.TEXT, service.resolve_format(NotifyFormat.TEXT))
    length, lines = _length(convert(body.rstrip())), body.rstrip().count("\n") + 1
    if title and _has_title_in_body(service):
        length, lines = length + _length(convert(title)) + _TITLE_SEPARATOR_CHARACTERS, lines + 1
    has_too_many_lines = 0 < service.body_max_line_count < lines
    return not has_too_many_lines and not 0 < service.body_maxlen < length + service.overflow_buffer


def _has_title_in_body(service: NotifyBase) -> bool:
    return bool(service.title_maxlen <= 0 or service.overflow_amalgamate_title)


def _length(text: str) -> int:
    """In UTF-16 code units, as many services count: an emoji is two."""
    return len(text.encode("utf-16-le", "surrogatepass")) // 2
