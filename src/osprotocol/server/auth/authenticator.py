"""Authentication: resolves a request's bearer token or browser session to a `Principal`, the caller.

The dependency `permissions.allow` calls `Authenticator.identify` once for each request, which also applies the rate
limits and the CSRF check. A live stream outlasts that check, and has to end when its token is revoked or its user's
roles change. So `routes/events.py` checks with `Authenticator.make_rights_check` before it sends, and runs
`Authenticator.wait_for_rights_change` to end a stream that is idle.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING

from fastapi import Request

from osprotocol._foundation.clock import Clock
from osprotocol._foundation.ids import Ids
from osprotocol._foundation.tasks import start_task
from osprotocol._services.accounts.users import RIGHTS_VERSION
from osprotocol.engine import Acting, acting
from osprotocol.errors import NotSignedInError, OSProtocolError
from osprotocol.server.auth import csrf
from osprotocol.server.auth.passwords import Passwords
from osprotocol.server.auth.permissions import Permission, Principal
from osprotocol.server.auth.rate_limit import RateLimiter, address_of
from osprotocol.server.auth.sessions import Sessions
from osprotocol.server.sso.proxy import comes_from, parse_network
from osprotocol.server.sso.single_sign_on import SingleSignOn

if TYPE_CHECKING:
    from osprotocol._services.services import Services
    from osprotocol.protocol.http import TokenInfo
    from osprotocol.server.settings import ServerSettings

_SERVER_KEY_SETTING = "server_key"
_MAX_TOKEN_CHARACTERS = 200


class Authenticator:
    """Authenticates requests. Each server has a single instance, which a route gets with `authenticator_of`.

    Attributes:
        settings: the server's configuration.
        services: the stored users, tokens, sessions and settings.
        clock: decides when sessions expire.
        sessions: the browser sessions.
        rate_limiter: the rate limits. The argument `throttle` replaces the default.
        passwords: hashes and verifies passwords.
        sso: single sign-on, through an identity provider or an authenticating proxy.
    """

    def __init__(self, settings: ServerSettings, services: Services, throttle: RateLimiter | None = None) -> None:
        self.settings, self.services = settings, services
        self._server_key: bytes | None = None
        self.clock: Clock = services.clock
        self.rate_limiter = throttle or RateLimiter()
        self.passwords = Passwords()
        self.sso = SingleSignOn(settings, services, self.clock)
        self._rights_changed = asyncio.Event()
        """Set and replaced whenever this process changes someone's rights."""
        self._version_read: asyncio.Task[str | None] | None = None
        """A read of `RIGHTS_VERSION` that is scheduled but has not begun, so that streams can still share it."""
        self.sessions = Sessions(services, settings, self.clock, self.notify_rights_changed)

    async def identify(self, request: Request) -> Principal | None:
        """Authenticate a request and count it against the rate limits. Return None without a token or a valid session.

        Raises:
            NotSignedInError: the token is invalid.
            NotPermittedError: a write has a session cookie but no valid CSRF token.
            TooManyRequestsError: a rate limit is exceeded.
        """
        try:
            principal = await self._find_principal(request)
        # Only failures count against the address, because valid callers may share an address with an attacker.
        except NotSignedInError:
            self.rate_limiter.spend("requests with a wrong token", self.client_address(request))
            raise
        if principal is None:
            if self.sessions.cookie_name(request) in request.cookies:
                self.rate_limiter.spend("requests with a wrong token", self.client_address(request))
            return None
        # Each token has its own limit (`via` is "token ID"), while all sessions of a user share one.
        limit_key = principal.via if principal.session is None else principal.name
        self.rate_limiter.check_request(limit_key, request.method, request.url.path)
        if principal.session is not None:
            # Browsers attach cookies automatically, so only sessions need a CSRF token. Pages read it with
            # `csrf_token`.
            request.state.csrf = csrf.make_token(await self.server_key(), principal.session)
            if request.method not in csrf.SAFE_METHODS:
                await csrf.check_token(request, request.state.csrf)
        return principal

    async def current_principal(self, request: Request) -> Principal | None:
        """Authenticate a request again; return None if its credentials are missing or no longer valid.

        Unlike `identify`, this applies no rate limit and no CSRF check.
        """
        try:
            return await self._find_principal(request)
        except NotSignedInError:
            return None

    async def wait_for_rights_change(self, request: Request, principal: Principal, interval_s: float) -> None:
        """Wait until a principal's credentials become invalid or its rights change.

        Args:
            request: carries the credentials.
            principal: the principal to compare with.
            interval_s: how often to poll. Only changes by this process end the wait earlier.
        """
        while True:
            # Take the event before the check, so that a change during the check is not missed.
            change = self._rights_changed
            with suppress(OSProtocolError):  # A failed read is no reason to end a stream. The next round tries again.
                if await self.current_principal(request) != principal:
                    return
            with suppress(TimeoutError):
                async with asyncio.timeout(interval_s):
                    await change.wait()

    def make_rights_check(self, request: Request, principal: Principal) -> Callable[[], Awaitable[bool]]:
        """Return a function that a stream calls before it sends, to check that its principal's rights are unchanged.

        The stored setting `RIGHTS_VERSION` gets a new value whenever any process changes a user or revokes a token. The
        function reads that setting, sharing the read with other streams, and authenticates again only if the value has
        changed.
        """
        checked_version: str | None = None

        async def is_unchanged() -> bool:
            nonlocal checked_version
            if self._version_read is None:
                self._version_read = start_task(self._read_version())
            # The shield keeps a stream that ends from cancelling the read that other streams wait for.
            version = await asyncio.shield(self._version_read)
            if version != checked_version:
                with suppress(OSProtocolError):  # A failed read does not end the stream. The next call checks again.
                    if await self.current_principal(request) != principal:
                        return False
                    checked_version = version
            return True

        return is_unchanged

    async def _read_version(self) -> str | None:
        """Return the stored `RIGHTS_VERSION`; None if it is not set or cannot be read."""
        # A caller that arrives after this read has begun may know of a newer commit, so it must start a new read.
        self._version_read = None
        try:
            return await self.services.settings.get(RIGHTS_VERSION)
        except OSProtocolError:
            return None

    def notify_rights_changed(self) -> None:
        """Make streams check their principal's rights immediately. Call it after changing users or tokens."""
        self._rights_changed.set()
        self._rights_changed = asyncio.Event()

    def client_address(self, request: Request) -> str:
        """Return the client address that rate limits use for a request."""
        is_proxy = comes_from(request, map(parse_network, self.settings.proxy_from))
        return address_of(request.scope, self.settings.public_url is not None, is_proxy=is_proxy)

    async def _find_principal(self, request: Request) -> Principal | None:
        """Return the principal of the request's bearer token, or else of its session; None if it has neither.

        Raises:
            NotSignedInError: the request has an ``Authorization`` header without a valid token.
        """
        # An authenticating proxy names the signed-in account with each request. This is None without such a proxy.
        proxy_account = self.sso.proxy_account(request)
        authorizations = request.headers.getlist("authorization")
        if proxy_account is not None:
            # Behind such a proxy, Basic credentials are meant for the proxy, so they are ignored.
            authorizations = [header for header in authorizations if not header.lower().startswith("basic ")]
        if authorizations:
            token = await self._token_of(authorizations)
            return Principal.of(token, f"token {token.id}", self.settings)
        session = await self.sessions.find(request)
        if session is None:
            return None
        # End a session that belongs to someone other than the account that the proxy names.
        if proxy_account is not None and not await self.sso.is_account_of(proxy_account, session.user.name):
            await self.sessions.end(session)
            return None
        return Principal.of(session.user, "session", self.settings, session=session.hash)

    async def _token_of(self, authorizations: list[str]) -> TokenInfo:
        """Return the token in the ``Authorization`` headers, of which there must be exactly one.

        Raises:
            NotSignedInError: the headers are malformed, or the token is unknown, expired or revoked.
        """
        scheme, _, secret = authorizations[0].partition(" ")
        secret = secret.strip()
        token: TokenInfo | None = None
        if len(authorizations) == 1 and scheme.lower() == "bearer" and len(secret) <= _MAX_TOKEN_CHARACTERS:
            token = await self.services.tokens.find(secret)
        if token is None:
            raise NotSignedInError("the token is unknown, expired or revoked")
        return token

    async def server_key(self) -> bytes:
        """Return the server's signing key, creating it on first use. All servers of one database share it."""
        if self._server_key is None:
            # With `only_new`, an existing key is kept and returned, so servers that start together agree on one key.
            text = await self.services.settings.set(_SERVER_KEY_SETTING, Ids().secret(), only_new=True)
            self._server_key = text.encode()
        return self._server_key


def authenticator_of(request: Request) -> Authenticator:
    """Return the server's authenticator."""
    authenticator: Authenticator = request.app.state.authenticator
    return authenticator


def csrf_token(request: Request) -> str:
    """Return the value for the form field ``csrf`` and the header ``X-CSRF-Token``; empty without a session."""
    token: str = getattr(request.state, "csrf", "")
    return token


@contextmanager
def acting_as(principal: Principal, reply_key: str | None = None, reply_digest: str = "") -> Iterator[None]:
    """Attribute each write inside the block to a principal, in the same commit as the write.

    This sets the context variable `acting`, which the engine reads.

    Args:
        principal: the caller.
        reply_key: the scope and key of the request's ``Idempotency-Key``; None if it has none. The engine rejects a
            second change under the same key.
        reply_digest: the digest of the request that carried the key.
    """
    may_answer = principal.may(Permission.ANSWER)
    reset_token = acting.set(
        Acting(principal.name, principal.via, reply_key, reply_digest, may_answer, principal.strict)
    )
    try:
        yield
    finally:
        acting.reset(reset_token)
