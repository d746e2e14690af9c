"""The entry point to single sign-on, which turns an external account into a user with roles.

A server uses either an OpenID Connect provider (`provider.py`) or an authenticating reverse proxy (`proxy.py`), never
both. Each yields an `Account`, the person's identity and groups in the external system. `console/pages/sign_in.py`
passes the account to `SingleSignOn.sign_in`, which finds or creates its user. The server's `Authenticator` owns the
only `SingleSignOn`, which also exists if single sign-on is not configured.
"""

import re

from starlette.requests import HTTPConnection

from osprotocol._foundation.clock import Clock
from osprotocol._foundation.extras import require_extra
from osprotocol._services.accounts.sso import Account
from osprotocol.errors import EngineError, InvalidOptionError
from osprotocol.protocol.http import ROLES
from osprotocol.server.settings import ProxySettings, ServerSettings
from osprotocol.server.sso.flow import FlowCookies
from osprotocol.server.sso.provider import REDIRECT_PATH, Provider, check_secure_url
from osprotocol.server.sso.proxy import AuthenticatingProxy, parse_network
lazy from osprotocol._services.services import Services

_HEADER_NAME = re.compile(r"[A-Za-z0-9-]+\Z")


class SingleSignOn:
    """A server's single sign-on: its provider or proxy, and the rules that map groups to roles.

    Args:
        settings: the server's configuration.
        services: the stored users and their accounts.
        clock: decides whether an ID token has expired.

    Attributes:
        provider: the OpenID Connect provider; None if none is configured.
        flow_cookies: the cookies of sign-ins that are in progress at the provider.
    """

    def __init__(self, settings: ServerSettings, services: Services, clock: Clock) -> None:
        self._services = services
        self._group_roles = settings.group_roles
        """(role, group) pairs. The group None gives the role to every account."""
        self._public_url = (settings.public_url or "").rstrip("/")
        self._proxy = None if settings.proxy is None else AuthenticatingProxy(settings.proxy)
        self.provider: Provider | None = None
        if settings.provider is not None:
            self.provider = Provider(
                settings.provider, self._public_url + REDIRECT_PATH, clock, self._group_roles, settings.outgoing_proxy
            )
        self.flow_cookies = FlowCookies(
            secure=self._public_url.lower().startswith("https:"),
            port=settings.public_port or settings.port,
            suffix=settings.cookie_suffix,
        )

    @property
    def sign_in_url(self) -> str | None:
        """The URL that begins a sign-in at the provider; None without a provider.

        It is based on the public URL, because the provider redirects there, and the sign-in's cookie must be set for
        that host.
        """
        return None if self.provider is None else f"{self._public_url}/sign-in/sso"

    def proxy_account(self, connection: HTTPConnection) -> Account | None:
        """Return the account in the proxy's headers; None without a proxy, or if the headers name nobody."""
        return None if self._proxy is None else self._proxy.account(connection)

    async def is_account_of(self, account: Account, name: str) -> bool:
        """Return whether an account belongs to the user with this name."""
        return await self._services.sso.find_user_name(account) == name

    async def sign_in(self, account: Account, via: str) -> str:
        """Find or create the user of an account, update the user's roles from its groups, and return the user's name.

        `via` is the way of signing in, for the audit log.

        Raises:
            NotPermittedError: the person may not sign in. The message says why.
            InvalidNameError: the account's address is not a valid user name.
            InvalidOptionError: the person is in too many groups.
        """
        # Only the roles that appear in a rule are granted or revoked. The user's other roles stay as they are.
        is_granted_by_role = {role: False for role, _ in self._group_roles}
        for role, group in self._group_roles:
            is_granted_by_role[role] |= group is None or group in (account.groups or ())
        return (await self._services.sso.sign_in(account, is_granted_by_role, via=via)).name


def check_sso_settings(settings: ServerSettings) -> None:
    """Reject single sign-on settings that are incomplete, contradictory or unsafe.

    Raises:
        MissingExtraError: the extra ``sso``, which verifies ID tokens, is not installed.
        InvalidOptionError: an option is invalid. The message says what to do.
    """
    provider, proxy = settings.provider, settings.proxy
    for source in settings.proxy_from:
        # This raises if the address is invalid.
        parse_network(source)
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
            check_secure_url(provider.issuer, provider.issuer)
        except EngineError:
            problem = f"{provider.issuer[:80]!r} is not valid; use the https address of the provider"
            raise InvalidOptionError("--sso", problem) from None
    if proxy is not None:
        _check_proxy(proxy)


def _check_proxy(proxy: ProxySettings) -> None:
    """Raise `InvalidOptionError` if the headers or addresses of an authenticating proxy are missing or invalid."""
    for option, header in (("--proxy-user", proxy.user), ("--proxy-groups", proxy.groups)):
        if header is not None and not _HEADER_NAME.match(header):
            raise InvalidOptionError(option, f"{header[:40]!r} is not the name of a header")
    if not proxy.sources:
        raise InvalidOptionError("--proxy-user", "needs --proxy-from, the address of the proxy")
    # The constructor validates the proxy's addresses; the object is not needed.
    AuthenticatingProxy(proxy)
