"""An OpenID Connect provider in the test's process, which can be told to lie."""

import asyncio
import hashlib
import hmac
import json
from base64 import b64decode, urlsafe_b64encode
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import parse_qsl, unquote, urlsplit

import httpx2
from joserfc import jwt
from joserfc.jwk import ECKey

from osprotocol._foundation.clock import US_PER_S
from osprotocol.server.settings import ProviderSettings, ServerSettings
from tests.server.security.world import BASE, World, world

CLIENT, SECRET = "osp", "a+secret/with:signs"


def text(data: bytes) -> str:
    return urlsafe_b64encode(data).rstrip(b"=").decode()


def new_key(kid: str | None = "1") -> ECKey:
    return ECKey.generate_key("P-256", {} if kid is None else {"kid": kid})


@dataclass
class Issuer:
    """The provider.

    Attributes:
        about: what differs in its metadata.
        person: claims of whoever signs in.
        hidden: claims that only the userinfo endpoint tells.
        lie: makes the ID token from its honest claims.
        asked: paths that were asked for.
        silent: takes connections and says nothing.
        listening: its port.
    """

    it: World
    url: str = ""
    back: str = ""
    key: ECKey = field(default_factory=new_key)
    about: dict[str, Any] = field(default_factory=dict)
    person: dict[str, Any] = field(default_factory=dict)
    hidden: dict[str, Any] = field(default_factory=dict)
    lie: Callable[[dict[str, Any]], str] | None = None
    asked: list[str] = field(default_factory=list)
    silent: bool = False
    listening: asyncio.Server = field(init=False)
    codes: dict[str, dict[str, str]] = field(default_factory=dict)

    def sign(self, claims: dict[str, Any], **header: Any) -> str:
        named = {} if self.key.kid is None else {"kid": self.key.kid}
        return jwt.encode({"alg": "ES256", **named, **header}, claims, self.key)

    def approve(self, way: str) -> dict[str, str]:
        """What the person's browser comes back with after signing in at `way`."""
        query = dict(parse_qsl(urlsplit(way).query))
        assert way.startswith(f"{self.url}/authorize?")
        assert query["redirect_uri"] == self.back
        assert query["response_type"] == "code"
        code = f"code{len(self.codes)}"
        self.codes[code] = query
        return {"code": code, "state": query["state"], "iss": self.url}

    def answer(self, path: str, headers: dict[str, str], body: str) -> tuple[int, Any]:
        self.asked.append(path)
        if path == "/.well-known/openid-configuration":
            paths = {"authorization_endpoint": "authorize", "token_endpoint": "token", "jwks_uri": "keys"}
            named = {name: f"{self.url}/{path}" for name, path in (*paths.items(), ("userinfo_endpoint", "userinfo"))}
            return 200, {"issuer": self.url, **named, **self.about}
        if path == "/keys":
            return 200, {"keys": [self.key.as_dict(private=False, use="sig"), {"kty": "new", "kid": "9"}]}
        if path == "/userinfo":
            return 200, {"sub": self.person["sub"], **self.hidden} if headers["authorization"] == "Bearer a" else {}
        return self.redeem(headers, dict(parse_qsl(body)))

    def redeem(self, headers: dict[str, str], form: dict[str, str]) -> tuple[int, Any]:
        client, _, secret = b64decode(headers.get("authorization", "")[6:]).decode().partition(":")
        given = (unquote(client), unquote(secret)) if client else (form.get("client_id"), form.get("client_secret"))
        query = self.codes.pop(form["code"], None)
        if given != (CLIENT, SECRET):
            return 401, {"error": "invalid_client"}
        verified = text(hashlib.sha256(form["code_verifier"].encode()).digest())
        if query is None or query["code_challenge"] != verified or form["redirect_uri"] != self.back:
            return 400, {"error": "invalid_grant", "error_description": "the code is\nnot valid"}
        now = self.it.client.clock.now() // US_PER_S
        claims = {"iss": self.url, "aud": CLIENT, "iat": now, "exp": now + 300, "nonce": query["nonce"], **self.person}
        return 200, {"access_token": "a", "id_token": (self.lie or self.sign)(claims)}

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if self.silent:
            await reader.read()
            writer.close()
            return
        head = (await reader.readuntil(b"\r\n\r\n")).decode()
        request, *lines = head.strip().split("\r\n")
        headers = {name.lower(): value for name, _, value in (line.partition(": ") for line in lines)}
        body = (await reader.readexactly(int(headers.get("content-length", 0)))).decode()
        status, found = self.answer(urlsplit(request.split()[1]).path, headers, body)
        content = found if isinstance(found, bytes) else json.dumps(found).encode()
        writer.write(f"HTTP/1.1 {status} -\r\nContent-Length: {len(content)}\r\nConnection: close\r\n\r\n".encode())
        writer.write(content)
        await writer.drain()
        writer.close()


@dataclass
class Sso:
    """A server whose people sign in at a provider.

    Attributes:
        browser: somebody's, with cookies.
    """

    it: World
    issuer: Issuer
    browser: httpx2.AsyncClient

    async def leave(self, there: str = "/runs") -> str:
        """Follow the link of the sign-in page; gives the address at the provider."""
        answer = await self.browser.get("/sign-in/sso", params={"next": there})
        assert answer.status_code == 303, answer.text
        return answer.headers["location"]

    async def come_back(self, back: dict[str, str]) -> httpx2.Response:
        return await self.browser.get("/sign-in/sso/back", params=back, headers={"Sec-Fetch-Site": "cross-site"})

    async def sign_in(self, there: str = "/runs", **person: Any) -> httpx2.Response:
        """Sign in as the person of the provider, whose claims change to these."""
        self.issuer.person |= person
        return await self.come_back(self.issuer.approve(await self.leave(there)))

    async def me(self) -> Any:
        """Who is signed in; None if nobody is."""
        answer = await self.browser.get("/api/v1/me")
        return answer.json() if answer.status_code == 200 else None


@asynccontextmanager
async def sso(*rules: tuple[str, str | None], prefix: str = "", **more: Any) -> AsyncIterator[Sso]:
    """A server, and a provider at which Ann can sign in."""
    issuer = Issuer(it=None)  # type: ignore[arg-type]
    issuer.listening = await asyncio.start_server(issuer.serve, "127.0.0.1", 0)
    issuer.url = f"http://127.0.0.1:{issuer.listening.sockets[0].getsockname()[1]}"
    issuer.back = f"{BASE}{prefix}/sign-in/sso/back"
    issuer.person = {"sub": "a1", "email": "ann@example.org", "email_verified": True, "groups": ["finance", "dev"]}
    provider = ProviderSettings(issuer.url, CLIENT, SECRET)
    settings = ServerSettings(public_url=BASE + prefix, provider=provider, group_roles=rules, **more)
    async with issuer.listening, world(settings) as it, it.http() as browser:
        issuer.it = it
        yield Sso(it, issuer, browser)


def signed_with_public_key(key: ECKey, claims: dict[str, Any]) -> str:
    """An ID token whose secret is the public key, which everybody has."""
    told = ".".join(text(json.dumps(part).encode()) for part in ({"alg": "HS256", "kid": key.kid}, claims))
    return f"{told}.{text(hmac.digest(key.as_pem(private=False), told.encode(), 'sha256'))}"
