"""The configuration of a server, as immutable records.

`cli/commands/serve.py` builds `ServerSettings` from the options and environment of ``osp serve``. The records validate
nothing; `start_checks.py` does that before the server listens.
"""

import hashlib
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, ClassVar
from urllib.parse import urlsplit

if TYPE_CHECKING:
    from osprotocol._services.notifications.recipients import ChannelKind
    from osprotocol.server.outbound.proxy import OutgoingProxy


@dataclass(frozen=True, slots=True)
class ProviderSettings:
    """The OpenID Connect provider at which people sign in.

    Attributes:
        issuer: the provider's URL, as its discovery document gives it.
        client: the client id that the provider issued for this server.
        secret: the client secret.
        groups: the name of the claim that lists a person's groups.
    """

    issuer: str
    client: str
    secret: str = field(repr=False)
    groups: str = "groups"


@dataclass(frozen=True, slots=True)
class ProxySettings:
    """A reverse proxy that authenticates people and passes their names in a header.

    Attributes:
        user: the name of the header with the person's name.
        groups: the name of the header with the person's groups; None if the proxy sends no groups.
        sources: the proxy's addresses or networks. The headers are ignored in requests from anywhere else.
    """

    user: str
    groups: str | None
    sources: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class ChannelSettings:
    """A channel through which the server notifies people, such as a mail server or a chat service.

    Attributes:
        name: the name by which people choose the channel.
        url: an ``smtp:`` or ``smtps:`` URL, or a URL of the library Apprise. It contains secrets, and may contain the
            placeholders ``{to}`` and ``{link}``.
        source: the environment variable that configured the channel.
    """

    name: str
    url: str = field(repr=False)
    source: str

    @property
    def kind(self) -> ChannelKind:
        """The kind of address that people enter for this channel.

        ``mail`` is an email address, and ``address`` is a text that replaces ``{to}`` in the URL. With ``fixed``, the
        URL already names the recipient.
        """
        if self.url.partition(":")[0].lower() in ("smtp", "smtps"):
            return "mail"
        return "address" if "{to}" in self.url else "fixed"


@dataclass(frozen=True, slots=True)
class SlackSettings:
    """The Slack app that notifies people and receives their votes.

    The app is also a channel, so it has the `name`, `kind` and `source` of `ChannelSettings`.

    Attributes:
        bot: the bot token, with which the app sends messages.
        app: the app-level token, with which the app receives button clicks.
        url: the base URL of Slack's API.
    """

    bot: str = field(repr=False)
    app: str = field(repr=False)
    url: str = "https://slack.com/api/"
    name: ClassVar[str] = "slack"
    kind: ClassVar[ChannelKind] = "slack"
    source: ClassVar[str] = "OSP_SLACK_BOT"


@dataclass(frozen=True, slots=True)
class ServerSettings:
    """The configuration of a server. ``osp serve`` sets the fields from its options and its environment.

    Attributes:
        host: the address to listen on. Any address but loopback requires that someone can sign in.
        port: the TCP port; 0 picks a free port.
        public_url: the URL that browsers use if the server is behind a reverse proxy, such as
            ``https://runs.example.org``.
        allow_self_approval: whether people may vote on runs that they started themselves.
        allow_hosts: additional values of the Host header that the server accepts.
        streams_per_person: how many live streams (server-sent events) each user may have open.
        streams: how many live streams may be open in total.
        provider: the OpenID Connect provider for single sign-on, if any.
        proxy: the reverse proxy that authenticates people, if any. It cannot be combined with `provider`.
        channels: the channels through which people are notified.
        group_roles: (role, group) pairs that give a role to the members of a group. The group None stands for everyone
            whom the provider or proxy authenticates.
        outgoing_proxy: the HTTP proxy for the server's own requests to other systems, if any.
        proxy_from: the addresses or networks, besides loopback, whose ``X-Forwarded-For`` header is trusted.
    """

    host: str = "127.0.0.1"
    port: int = 8321
    public_url: str | None = None
    allow_self_approval: bool = False
    allow_hosts: tuple[str, ...] = ()
    streams_per_person: int = 12
    streams: int = 200
    provider: ProviderSettings | None = None
    proxy: ProxySettings | None = None
    channels: tuple[ChannelSettings | SlackSettings, ...] = ()
    group_roles: tuple[tuple[str, str | None], ...] = ()
    outgoing_proxy: OutgoingProxy | None = None
    proxy_from: tuple[str, ...] = ()

    @property
    def prefix(self) -> str:
        """The path of the public URL without a trailing slash, such as ``/ops``; empty if it has none."""
        return urlsplit(self.public_url or "").path.removesuffix("/")

    @property
    def public_port(self) -> int | None:
        """The port of the public URL, 80 if it names none; None without a public URL.

        Only meaningful for ``http``, where cookie names include the port, because browsers share cookies among all
        ports of a host.
        """
        return None if self.public_url is None else urlsplit(self.public_url).port or 80

    @property
    def cookie_suffix(self) -> str:
        """A suffix for cookie names that is derived from `prefix`; empty without a prefix.

        It separates the cookies of servers under different paths of one host. The cookies' own paths cannot do that,
        because ``__Host-`` cookies require ``Path=/``.
        """
        if not self.prefix:
            return ""
        return f"_{hashlib.sha256(self.prefix.encode()).hexdigest()[:8]}"
