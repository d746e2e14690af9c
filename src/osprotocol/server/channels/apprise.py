"""Sends notifications through Apprise, a library that reaches chats, phones and many other services.

A channel is configured with an Apprise URL, whose scheme selects the *plugin* for a service. In that URL, ``{to}``
stands for the recipient's address and ``{link}`` for the link of the message. Messages contain text that runs and
people wrote, so this module escapes the text for the service, and shortens it to the service's limits without cutting
the link.
"""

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
from osprotocol.server.channels.shortening import longest_fitting, shorten_to_fit, truncate
from osprotocol.server.outbound.proxy import OutgoingProxy
from osprotocol.server.settings import ChannelSettings

if TYPE_CHECKING:
    from apprise import Apprise, NotifyBase

_TIMEOUT_S: Final = 30.0
_STATUS_CODE: Final = re.compile(r"error=(\d{3})\b")
"""Finds the HTTP status of a failed request in a log line of Apprise."""
_MARKDOWN_PLUGINS: Final = ("discord", "guilded", "mattermost", "rocketchat", "ryver", "webexteams", "workflows")
"""The plugins for chats that render Markdown in every message and honor backslash escapes.

``workflows`` is Microsoft Teams.
"""
_TITLE_SEPARATOR_CHARACTERS: Final = 16
"""The most characters that Apprise puts around a title when it merges the title into the body."""


class AppriseSender:
    """Sends notifications to one service through Apprise.

    Args:
        settings: the channel's settings, which have the Apprise URL.
        proxy: the proxy for services that are called by HTTP; None uses the proxy of the environment.

    Raises:
        MissingExtraError: Apprise is not installed.
        InvalidOptionError: Apprise does not know the URL. The error does not repeat the URL, which contains secrets.
    """

    def __init__(self, settings: ChannelSettings, proxy: OutgoingProxy | None = None) -> None:
        require_extra("notify", settings.source)
        import apprise

        # Apprise's log records contain addresses, so they must not reach the root logger's handlers.
        apprise.logger.propagate = False
        self._url, self._proxy = settings.url, proxy
        self._asset = apprise.AppriseAsset(app_id="osprotocol", http_redirects=False)
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", DeprecationWarning)  # Apprise imports deprecated standard library modules.
            plugins = apprise.NotificationManager()  # type: ignore[no-untyped-call]
            # The URL is incomplete without a recipient's address, so only its scheme can be checked.
            if "{to}" in self._url:
                is_known = self._url.partition("://")[0].lower() in plugins
            else:
                is_known = self._create_client("", "https://localhost") is not None
        if not is_known:
            advice = "see https://appriseit.com/services for the URL of your service"
            raise InvalidOptionError(settings.source, f"is not a URL that Apprise knows; {advice}")

    def _create_client(self, to: str, link: str) -> Apprise | None:
        """Return an Apprise client for the URL with its placeholders filled in; None if Apprise rejects that URL."""
        import apprise

        url = self._url.replace("{to}", quote(to, safe="")).replace("{link}", quote(link, safe=""))
        client = apprise.Apprise(asset=self._asset)
        return client if client.add(url) else None

    def send(self, to: str, message: NotificationMessage) -> str | None:
        """Send a message to the address `to`, blocking. Return why sending failed, or None on success.

        Raises:
            RetryLaterError: sending failed, and the service has said when to try again.
        """
        from apprise import NotifyFormat

        from osprotocol.server.channels.apprise_requests import watch_requests

        client = self._create_client(to, message.link)
        if client is None:
            return "the service does not accept this address"
        # A client is a list of plugin instances, one for each URL that was added. This client has exactly one.
        title, body = _title_and_body(message, client[0])
        with watch_requests(self._proxy) as watch:
            result = client.notify(body, title=title, body_format=NotifyFormat.TEXT, timeout=_TIMEOUT_S)
        # Apprise's result is truthy if the message was sent.
        if result:
            return None
        # Report only status codes: the rest of the log may contain secrets.
        status_codes = [
            status_match[1] for entry in result.logs() if (status_match := _STATUS_CODE.search(entry.message))
        ]
        problem = (
            f"the service answered {status_codes[-1]}"
            if status_codes
            else "the service did not answer, or rejected the message"
        )
        if watch.wait_us:
            raise RetryLaterError(problem, watch.wait_us)
        return problem


def _title_and_body(message: NotificationMessage, service: NotifyBase) -> tuple[str, str]:
    """Return the title and the body to send, escaped and within the limits of the service.

    The body is the first of these that applies:

    - the whole text, if the URL tells Apprise to split long texts into several messages;
    - the text, shortened as far as necessary;
    - a single line with the subject and the link, for a service that takes no more than that.
    """
    from apprise import OverflowMode

    escape_title, escape_body = _escape_functions(service)
    subject = message.subject
    # A limit of 0 means that the service has no titles, and Apprise merges the title into the body. Escaping makes a
    # text longer, so the limit is checked on the escaped subject.
    if service.title_maxlen > 0:

        def fits_title(characters: int) -> bool:
            return bool(_utf16_length(escape_title(truncate(message.subject, characters))) <= service.title_maxlen)

        subject = truncate(subject, longest_fitting(len(subject), fits_title))
    title = escape_title(subject)
    if service.overflow_mode == OverflowMode.SPLIT:  # the URL asks for several messages
        return title, message.escaped(escape_body).text
    shortened_message = shorten_to_fit(
        message, lambda candidate: _fits(service, title, candidate.escaped(escape_body).text)
    )
    if shortened_message is not None:
        return title, shortened_message.escaped(escape_body).text

    def single_line(characters: int) -> str:
        return f"{escape_body(truncate(message.subject, characters))} {message.link}".lstrip()

    # The line begins with the subject, so a title in the body would only repeat it.
    title = "" if _has_title_in_body(service) else title
    characters = longest_fitting(len(message.subject), lambda length: _fits(service, title, single_line(length)))
    return title, single_line(characters)


def _escape_functions(service: NotifyBase) -> tuple[Callable[[str], str], Callable[[str], str]]:
    """Return the two functions that escape the title and the body, so that the service shows them literally."""
    from apprise import NotifyFormat

    plugin = type(service).__module__.rpartition(".")[2]
    if plugin not in _MARKDOWN_PLUGINS:
        return break_markup, break_markup
    # Mattermost turns <a|b> into a link before it reads Markdown.
    markdown = partial(escape_markdown, less_than="&lt;") if plugin == "mattermost" else escape_markdown

    def escape(text: str) -> str:
        return markdown(break_markup(text))

    # `resolve_format` returns the format in which Apprise will send plain text. If that is plain text too, Apprise
    # escapes nothing.
    if service.resolve_format(NotifyFormat.TEXT) == NotifyFormat.TEXT:
        return escape, escape
    # When Apprise converts to another format, it escapes the body itself. It escapes the title only if the title is
    # merged into the body.
    escape_title = escape if service.title_maxlen else break_markup
    return escape_title, break_markup


def _fits(service: NotifyBase, title: str, body: str) -> bool:
    """Return whether a message is within a service's limits, after Apprise has converted it to the service's format."""
    from apprise import NotifyFormat
    from apprise.conversion import convert_between

    convert = partial(convert_between, NotifyFormat.TEXT, service.resolve_format(NotifyFormat.TEXT))
    length = _utf16_length(convert(body.rstrip()))
    line_count = body.rstrip().count("\n") + 1
    if title and _has_title_in_body(service):
        length += _utf16_length(convert(title)) + _TITLE_SEPARATOR_CHARACTERS
        line_count += 1
    # A limit of 0 means no limit. `overflow_buffer` is room in the body that the plugin reserves for its own text.
    has_too_many_lines = 0 < service.body_max_line_count < line_count
    if has_too_many_lines:
        return False
    is_too_long = 0 < service.body_maxlen < length + service.overflow_buffer
    return not is_too_long


def _has_title_in_body(service: NotifyBase) -> bool:
    """Return whether the title counts toward the limit of the body, as it does for a service without titles."""
    return bool(service.title_maxlen <= 0 or service.overflow_amalgamate_title)


def _utf16_length(text: str) -> int:
    """Return the length in UTF-16 code units, as many services count it: an emoji counts as two."""
    return len(text.encode("utf-16-le", "surrogatepass")) // 2
