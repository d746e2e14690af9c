"""Authentication: resolve a bearer token or a browser session to a `Principal`."""

from __future__ import annotations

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
from osprotocol.server.sso.company import Company
from osprotocol.server.sso.proxy import comes_from, network_of

if TYPE_CHECKING:
    from osprotocol._services.services import Services
    from osprotocol.protocol.http import TokenInfo
    from osprotocol.server.settings import ServerSettings

_SERVER_KEY_SETTING = "server_key"
_MAX_TOKEN_CHARACTERS = 200


class Authenticator:
    """Authenticates requests. Each server has one, which a route gets with `authenticator_of`.

    Attributes:
        settings, services: those of the server.
        clock: decides when sessions expire.
        sessions: the browser sessions.
        rate_limiter: the rate limits.
        passwords: hashes and verifies passwords.
        company: single sign-on.
    """

    def __init__(self, settings: ServerSettings, services: Services, throttle: RateLimiter | None = None) -> None:
        self.settings, self.services = settings, services
        self._key: bytes | None = None
        self.clock: Clock = services.clock
        self.rate_limiter = throttle or RateLimiter()
        self.passwords = Passwords()
        self.company = Company(settings, services, self.clock)
        self._rights_changed = asyncio.Event()
        self._version_read: asyncio.Task[str | None] | None = None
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
        except NotSignedInError:  # only failures count per address: valid callers may share one with an attacker
            self.rate_limiter.spend("requests with a wrong token", self.address(request))
            raise
        if principal is None:
            if self.sessions.cookie_name(request) in request.cookies:
                self.rate_limiter.spend("requests with a wrong token", self.address(request))
            return None
        limit_key = principal.via if principal.session is None else principal.name
        self.rate_limiter.check_request(limit_key, request.method, request.url.path)
        if principal.session is not None:
            request.state.csrf = csrf.make_token(await self.server_key(), principal.session)
            if request.method not in csrf.SAFE_METHODS:
                await csrf.check_token(request, request.state.csrf)
        return principal

    async def current_principal(self, request: Request) -> Principal | None:
        """Return the request's principal as of now, or None. Applies no rate limit and no CSRF check."""
        try:
            return await self._find_principal(request)
        except NotSignedInError:
            return None

    async def wait_for_rights_change(self, request: Request, principal: Principal, interval_s: float) -> None:
        """Wait until a principal's credentials become invalid or its rights change.

        Args:
            request: carries the credentials.
            principal: the principal to compare with.
            interval_s: how often to check when no change is announced.
        """
        while True:
            change = self._rights_changed
            with suppress(OSProtocolError):  # retried later; a failed read is no reason to end a stream
                if await self.current_principal(request) != principal:
                    return
            with suppress(TimeoutError):
                async with asyncio.timeout(interval_s):
                    await change.wait()

    def watch(self, request: Request, principal: Principal) -> Callable[[], Awaitable[bool]]:
        """Return a check that a stream makes before it sends: whether its principal's rights are unchanged.

        The check sees changes by other processes immediately, at the cost of one read that all streams share.
        """
        checked_version: str | None = None

        async def is_unchanged() -> bool:
            nonlocal checked_version
            if self._version_read is None:
                self._version_read = start_task(self._read_version())
            version = await asyncio.shield(self._version_read)
            if version != checked_version:
                with suppress(OSProtocolError):  # as in `wait_for_rights_change`
                    if await self.current_principal(request) != principal:
                        return False
                    checked_version = version
            return True

        return is_unchanged

    async def _read_version(self) -> str | None:
        self._version_read = None  # a later caller may know of a newer commit, so it needs a new read
        try:
            return await self.services.settings.get(RIGHTS_VERSION)
        except OSProtocolError:
            return None

    def notify_rights_changed(self) -> None:
        """Make streams check their principal's rights immediately. Call it after changing users or tokens."""
        self._rights_changed.set()
        self._rights_changed = asyncio.Event()

    def address(self, request: Request) -> str:
        """Return the client address that rate limits use for a request."""
        is_proxy = comes_from(request, map(network_of, self.settings.proxy_from))
        return address_of(request.scope, self.settings.public_url is not None, is_proxy=is_proxy)

    async def _find_principal(self, request: Request) -> Principal | None:
        proxy_account = self.company.named_by_proxy(request)
        authorizations = [
            one
            for one in request.headers.getlist("authorization")
            if proxy_account is None or not one.lower().startswith("basic ")  # the proxy's own credentials
        ]
        if authorizations:
            token = await self._token_of(authorizations)
            return Principal.of(token, f"token {token.id}", self.settings)
        session = await self.sessions.find(request)
        if session is None:
            return None
        if proxy_account is not None and not await self.company.is_account_of(proxy_account, session.user.name):
            await self.sessions.end(session)
            return None
        return Principal.of(session.user, "session", self.settings, session=session.hash)

    async def _token_of(self, authorizations: list[str]) -> TokenInfo:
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
        if self._key is None:
            text = await self.services.settings.set(_SERVER_KEY_SETTING, Ids().secret(), only_new=True)
            self._key = text.encode()
        return self._key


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

    Args:
        principal: the caller.
        reply_key: the scope and key of an ``Idempotency-Key``.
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
