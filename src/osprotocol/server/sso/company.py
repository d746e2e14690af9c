"""How the people of a company sign in here: at its provider, or before they come, by its proxy."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from starlette.requests import HTTPConnection

from osprotocol._foundation.clock import Clock
from osprotocol._foundation.extras import require_extra
from osprotocol._services.accounts.sso import Account
from osprotocol.errors import EngineError, InvalidOptionError
from osprotocol.protocol.http import ROLES
from osprotocol.server.settings import ServerSettings
from osprotocol.server.sso.provider import BACK, Provider, check_safe
from osprotocol.server.sso.proxy import Proxy, network_of
from osprotocol.server.sso.visit import Visits

if TYPE_CHECKING:
    from osprotocol._services.services import Services

_HEADER = re.compile(r"[A-Za-z0-9-]+\Z")


class Company:
    """The provider or the proxy of a company, and what its groups mean here.

    Args:
        settings: of the server.
        services: where its users are.
        clock: the time by which a provider's word expires.

    Attributes:
        provider: None if nobody signs in at one.
        visits: sign-ins that are under way there.
    """

    def __init__(self, settings: ServerSettings, services: Services, clock: Clock) -> None:
        self._services = services
        self._rules = settings.group_roles
        self._public = (settings.public_url or "").rstrip("/")
        self._proxy = None if settings.proxy is None else Proxy(settings.proxy)
        self.provider: Provider | None = None
        if settings.provider is not None:
            self.provider = Provider(
                settings.provider, self._public + BACK, clock, self._rules, settings.outgoing_proxy
            )
        self.visits = Visits(
            secure=self._public.lower().startswith("https:"),
            port=settings.public_port or settings.port,
            suffix=settings.cookie_suffix,
        )

    @property
    def way_in(self) -> str | None:
        """The address at which a sign-in at the provider begins: where the browser will come back to."""
        return None if self.provider is None else f"{self._public}/sign-in/sso"

    def named_by_proxy(self, connection: HTTPConnection) -> Account | None:
        """Whom the proxy names with a request; None if there is no proxy, or it names nobody."""
        return None if self._proxy is None else self._proxy.account(connection)

    async def is_account_of(self, account: Account, name: str) -> bool:
        """Whether the user of that name signs in with the account."""
        return await self._services.sso.find_user_name(account) == name

    async def admit(self, account: Account, via: str) -> str:
        """The name of the user who signs in with an account, with the roles that its groups give.

        Raises:
            NotPermittedError: the person may not sign in, with the reason.
            InvalidNameError: the address cannot be the name of a user.
            InvalidOptionError: the person is in too many groups.
        """
        roles = {role: False for role, _ in self._rules}
        for role, group in self._rules:
            roles[role] |= group is None or group in (account.groups or ())
        return (await self._services.sso.sign_in(account, roles, via=via)).name


def check_company(settings: ServerSettings) -> None:
    """Refuse settings with which nobody could sign in, or everybody.

    Raises:
        MissingExtraError: the packages for signatures are not installed.
        InvalidOptionError: with the option, and what to do.
    """
    provider, proxy = settings.provider, settings.proxy
    for source in settings.proxy_from:
        network_of(source)
    if provider is not None and proxy is not None:
        raise InvalidOptionError("--sso", "cannot be used together with --proxy-user")
    if settings.group_roles and provider is None and proxy is None:
        raise InvalidOptionError("--sso-role", "needs --sso or --proxy-user")
    for role, _ in settings.group_roles:
        if role not in ROLES:
            raise InvalidOptionError("--sso-role", f"{role[:40]!r} is not a role; roles are {', '.join(ROLES)}")
    if provider is not None:
        require_extra("sso", "--sso")
        if settings.public_url is None:
            raise InvalidOptionError("--sso", "needs --public-url, the address to which the provider sends people back")
        try:
            check_safe(provider.issuer, provider.issuer)
        except EngineError:
            problem = f"{provider.issuer[:80]!r} is not valid; use the https address of the provider"
            raise InvalidOptionError("--sso", problem) from None
    if proxy is not None:
        for option, header in (("--proxy-user", proxy.user), ("--proxy-groups", proxy.groups)):
            if header is not None and not _HEADER.match(header):
                raise InvalidOptionError(option, f"{header[:40]!r} is not the name of a header")
        if not proxy.sources:
            raise InvalidOptionError("--proxy-user", "needs --proxy-from, the address of the proxy")
        Proxy(proxy)
