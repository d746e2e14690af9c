"""What a server can be told."""

from __future__ import annotations

import hashlib
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, ClassVar
from urllib.parse import urlsplit

if TYPE_CHECKING:
    from osprotocol._services.notifications.recipients import Kind
    from osprotocol.server.outbound.proxy import OutgoingProxy


@dataclass(frozen=True, slots=True)
class ProviderSettings:
    """The OpenID Connect provider at which people sign in.

    Attributes:
        issuer: its address, as its own metadata names it.
        client: the id that the provider gave this server.
        secret: the secret that goes with it.
        groups: the claim that lists a person's groups.
    """

    issuer: str
    client: str
    secret: str = field(repr=False)
    groups: str = "groups"


@dataclass(frozen=True, slots=True)
class ProxySettings:
    """A reverse proxy that signs people in and names them in a header.

    Attributes:
        user: the header with the person's name.
        groups: the header with the person's groups; None if there is none.
        sources: addresses or networks of the proxy. From anywhere else the headers are ignored.
    """

    user: str
    groups: str | None
    sources: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class ChannelSettings:
    """A way to notify people.

    Attributes:
        name: by which people choose it.
        url: ``smtp:``, ``smtps:`` or what Apprise knows. It has secrets, and may have ``{to}`` and ``{link}`` in it.
        source: the environment variable that it came from.
    """

    name: str
    url: str = field(repr=False)
    source: str

    @property
    def kind(self) -> Kind:
        """What people enter as their address."""
        if self.url.partition(":")[0].lower() in ("smtp", "smtps"):
            return "mail"
        return "address" if "{to}" in self.url else "fixed"


@dataclass(frozen=True, slots=True)
class SlackSettings:
    """The app in Slack that notifies people and takes their votes. It is a channel, too.

    Attributes:
        bot: the token with which it sends messages.
        app: the token with which it learns what people press.
        url: of Slack's API.
    """

    bot: str = field(repr=False)
    app: str = field(repr=False)
    url: str = "https://slack.com/api/"
    name: ClassVar[str] = "slack"
    kind: ClassVar[Kind] = "slack"
    source: ClassVar[str] = "OSP_SLACK_BOT"


@dataclass(frozen=True, slots=True)
class ServerSettings:
    """How a server behaves. Every field has an option of ``osp serve``.

    Attributes:
        host: address to listen on; anything but loopback needs users.
        port: TCP port; 0 takes a free one.
        public_url: what browsers use when a reverse proxy stands in front, for example ``https://runs.example.org``.
        allow_self_approval: whether a person may vote on a run that the same person started.
        allow_hosts: further values of the Host header that are answered.
        streams_per_person, streams: how many live streams may be open.
        provider: where people sign in with the account of their company.
        proxy: what signs people in before they reach this server.
        channels: over which people are notified.
        group_roles: pairs of a role and the group that has it; None is everybody whom the provider or proxy names.
        outgoing_proxy: through which the server calls other systems.
        proxy_from: addresses or networks, besides loopback, whose ``X-Forwarded-For`` names the client.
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
        """The port of an ``http`` public URL. Servers behind one proxy name their cookies after it."""
        return None if self.public_url is None else urlsplit(self.public_url).port or 80

    @property
    def cookie_suffix(self) -> str:
        """Keeps the cookies of servers on one host apart. Their paths cannot: ``__Host-`` requires ``Path=/``."""
        return self.prefix and f"_{hashlib.sha256(self.prefix.encode()).hexdigest()[:8]}"
