"""Who is asking: a bearer token or a browser's session becomes a `Principal`."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING

from fastapi import Request

from osprotocol._clock import Clock
from osprotocol._ids import Ids
from osprotocol._services.accounts.users import RIGHTS_VERSION
from osprotocol.engine import Acting, acting
from osprotocol.errors import NotSignedInError, OSProtocolError
from osprotocol.server.auth import csrf
from osprotocol.server.auth.passwords import Passwords
from osprotocol.server.auth.permissions import Permission, Principal
from osprotocol.server.auth.rate_limit import Throttle, address_of
from osprotocol.server.auth.sessions import Sessions
from osprotocol.server.sso.company import Company

if TYPE_CHECKING:
    from osprotocol._services.services import Services
    from osprotocol.protocol.http import TokenInfo
    from osprotocol.server.settings import ServerSettings

_KEY = "server_key"
_TOKEN_CHARACTERS = 200


class Gate:
    """Knows everybody who asks. One for a server; a route reaches it with `gate_of`.

    Attributes:
        settings, services: of the server.
        clock: the time by which sessions end.
        sessions: the signed-in browsers.
        throttle: who asked how often.
        passwords: checks them.
        company: how its people sign in.
    """

    def __init__(self, settings: ServerSettings, services: Services, throttle: Throttle | None = None) -> None:
        self.settings, self.services = settings, services
        self._key: bytes | None = None
        self.clock: Clock = services.clock
        self.throttle = throttle or Throttle()
        self.passwords = Passwords()
        self.company = Company(settings, services, self.clock)
        self._change = asyncio.Event()
        self._next_version: asyncio.Task[str | None] | None = None
        self.sessions = Sessions(services, settings, self.clock, self.changed)

    async def identify(self, request: Request) -> Principal | None:
        """Who asks; None when neither a token nor a session was sent.

        Raises:
            NotSignedInError: the token is not good.
            NotPermittedError: a change came with a cookie but without the token of our own page.
            TooManyRequestsError: asked too often.
        """
        try:
            principal = await self._find(request)
        except NotSignedInError:  # what does open something is never refused for the address that others use too
            self.throttle.spend("requests with a wrong token", self.address(request))
            raise
        if principal is None:
            if self.sessions.cookie_name(request) in request.cookies:
                self.throttle.spend("requests with a wrong token", self.address(request))
            return None
        counted = principal.via if principal.session is None else principal.name
        self.throttle.check_request(counted, request.method, request.url.path)
        if principal.session is not None:
            request.state.csrf = csrf.make_token(await self.server_key(), principal.session)
            if request.method not in csrf.SAFE_METHODS:
                await csrf.check_token(request, request.state.csrf)
        return principal

    async def still(self, request: Request) -> Principal | None:
        """Who asks, asked again; None when no longer."""
        try:
            return await self._find(request)
        except NotSignedInError:
            return None

    async def rights_change(self, request: Request, who: Principal, every_s: float) -> None:
        """Return when somebody may not read any more, or sees something else than before.

        Args:
            request: by which they are known.
            who: they, as they were.
            every_s: how often it is asked without having been told of a change.
        """
        while True:
            change = self._change
            with suppress(OSProtocolError):  # asked again later; what cannot be read is no reason to end a stream
                if await self.still(request) != who:
                    return
            with suppress(TimeoutError):
                async with asyncio.timeout(every_s):
                    await change.wait()

    def watch(self, request: Request, who: Principal) -> Callable[[], Awaitable[bool]]:
        """A check for a stream to make before it sends: whether somebody still has the rights that it began with.

        It notices the changes of other processes at once, for one read that all streams share.
        """
        checked: str | None = None

        async def is_unchanged() -> bool:
            nonlocal checked
            if self._next_version is None:
                self._next_version = asyncio.create_task(self._read_version())
            version = await asyncio.shield(self._next_version)
            if version != checked:
                with suppress(OSProtocolError):  # as in `rights_change`
                    if await self.still(request) != who:
                        return False
                    checked = version
            return True

        return is_unchanged

    async def _read_version(self) -> str | None:
        self._next_version = None  # whoever asks from now on may know of a later commit
        try:
            return await self.services.settings.get(RIGHTS_VERSION)
        except OSProtocolError:
            return None

    def changed(self) -> None:
        """Somebody's rights changed: streams ask again at once. Call it after a change of people or tokens."""
        self._change.set()
        self._change = asyncio.Event()

    def address(self, request: Request) -> str:
        """Where a request came from, as limits count it."""
        return address_of(request.scope, self.settings.public_url is not None)

    async def _find(self, request: Request) -> Principal | None:
        proxied = self.company.named_by_proxy(request)
        authorizations = [
            one
            for one in request.headers.getlist("authorization")
            if proxied is None or not one.lower().startswith("basic ")  # what the proxy itself asked for
        ]
        if authorizations:
            token = await self._token_of(authorizations)
            return Principal.of(token, f"token {token.id}", self.settings)
        found = await self.sessions.find(request)
        if found is None:
            return None
        if proxied is not None and not await self.company.is_account_of(proxied, found.user.name):
            await self.sessions.end(found)
            return None
        return Principal.of(found.user, "session", self.settings, session=found.hash)

    async def _token_of(self, authorizations: list[str]) -> TokenInfo:
        scheme, _, secret = authorizations[0].partition(" ")
        secret = secret.strip()
        token: TokenInfo | None = None
        if len(authorizations) == 1 and scheme.lower() == "bearer" and len(secret) <= _TOKEN_CHARACTERS:
            token = await self.services.tokens.find(secret)
        if token is None:
            raise NotSignedInError("the token is unknown, expired or revoked")
        return token

    async def server_key(self) -> bytes:
        """What the server proves by that it made something. All servers of the same runs have the same."""
        if self._key is None:
            text = await self.services.settings.set(_KEY, Ids().secret(), only_new=True)
            self._key = text.encode()
        return self._key


def gate_of(request: Request) -> Gate:
    """The server's gate."""
    gate: Gate = request.app.state.gate
    return gate


def csrf_token(request: Request) -> str:
    """What a form's hidden field ``csrf`` and the header ``X-CSRF-Token`` have to carry; empty without a session."""
    token: str = getattr(request.state, "csrf", "")
    return token


@contextmanager
def acting_as(principal: Principal, reply_key: str | None = None, reply_digest: str = "") -> Iterator[None]:
    """Everything changed inside the block is done for a person, and recorded so in the same commit.

    Args:
        principal: the person.
        reply_key: scope and key of an ``Idempotency-Key``.
        reply_digest: of the request that the key came with.
    """
    answers = principal.may(Permission.ANSWER)
    mark = acting.set(Acting(principal.name, principal.via, reply_key, reply_digest, answers, principal.strict))
    try:
        yield
    finally:
        acting.reset(mark)
