"""`Service`: sends letters to what Apprise knows: chats, phones and many others."""

from __future__ import annotations

import re
import warnings
from functools import partial
from typing import TYPE_CHECKING, Final
from urllib.parse import quote

from osprotocol._extras import require_extra
from osprotocol.errors import InvalidOptionError
from osprotocol.server.channels.markup import break_markup, escape_markdown
from osprotocol.server.channels.messages import Letter
from osprotocol.server.settings import ChannelSettings

if TYPE_CHECKING:
    from apprise import Apprise

_PATIENCE_S: Final = 30.0
_CODE: Final = re.compile(r"error=(\d{3})\b")
_SHOW_MARKDOWN: Final = ("discord", "guilded", "mattermost", "rocketchat", "ryver", "webexteams", "workflows")
"""The plugins of chats that read Markdown in any message, and know its backslash. ``workflows`` is Microsoft Teams."""


class Service:
    """A service that Apprise sends to.

    Args:
        settings: with an Apprise URL.

    Raises:
        MissingExtraError: Apprise is not installed.
        InvalidOptionError: it does not know the URL, which is not repeated.
    """

    def __init__(self, settings: ChannelSettings) -> None:
        require_extra("notify", settings.source)
        import apprise

        # What it logs has addresses, and would go to whoever listens to everything.
        apprise.logger.propagate = False
        self._url = settings.url
        self._asset = apprise.AppriseAsset(app_id="osprotocol", http_redirects=False)
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", DeprecationWarning)  # of Python's own modules that it loads
            known = apprise.NotificationManager()  # type: ignore[no-untyped-call]
            if "{to}" in self._url:
                is_known = self._url.partition("://")[0].lower() in known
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

    def send(self, to: str, letter: Letter) -> str | None:
        """Send a letter, which takes a while; gives why that failed, or None."""
        from apprise import NotifyFormat

        client = self._client(to, letter.link)
        if client is None:
            return "the service does not accept this address"
        title, body = _literal(letter, client)
        result = client.notify(body, title=title, body_format=NotifyFormat.TEXT, timeout=_PATIENCE_S)
        if result:
            return None
        # Only numbers: the rest of what is logged may have secrets.
        codes = [found[1] for entry in result.logs() if (found := _CODE.search(entry.message))]
        return f"the service answered {codes[-1]}" if codes else "the service did not answer, or rejected the message"


def _literal(letter: Letter, client: Apprise) -> tuple[str, str]:
    """Title and body that a service shows as they are written."""
    from apprise import NotifyFormat

    service = client[0]
    plugin = type(service).__module__.rpartition(".")[2]
    title, letter = break_markup(letter.subject), letter.escaped(break_markup)
    if plugin not in _SHOW_MARKDOWN:
        return title, letter.text
    # Mattermost turns <a|b> into a link before it reads Markdown.
    escape = partial(escape_markdown, less_than="&lt;") if plugin == "mattermost" else escape_markdown
    if service.resolve_format(NotifyFormat.TEXT) == NotifyFormat.TEXT:
        return escape(title), letter.escaped(escape).text
    # Apprise escapes the body for another format, and the title only where that becomes part of the body.
    return escape(title) if service.title_maxlen else title, letter.text
