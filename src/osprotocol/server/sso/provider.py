"""The provider at which people sign in (OpenID Connect): where it sends them, and whom it sends back."""

from __future__ import annotations

import hmac
from collections.abc import Mapping
from contextlib import suppress
from typing import TYPE_CHECKING, Any
from urllib.parse import quote, urlencode, urlsplit

from osprotocol._clock import US_PER_S, Clock, monotonic_s
from osprotocol._http.address import is_loopback
from osprotocol._http.documents import fetch
from osprotocol._invisible import replace_invisible
from osprotocol._services.accounts.sso import Account
from osprotocol.errors import EngineError
from osprotocol.server.settings import ProviderSettings
from osprotocol.server.sso.visit import Visit

if TYPE_CHECKING:
    from joserfc.jwk import KeySet

BACK = "/sign-in/sso/back"
"""Where the provider sends browsers."""
_SCOPES = ("openid", "email", "profile", "groups")
_VERIFIED = ("email_verified", "xms_edov")
_KEPT_S = 3_600
_ENDPOINTS = ("authorization_endpoint", "token_endpoint", "jwks_uri")


class Provider:
    """One provider. What it publishes is fetched when somebody signs in, and again after an hour.

    Args:
        settings: where it is, and who this server is to it.
        back: the address to which it sends browsers; the provider has to know it.
        clock: the time by which its tokens expire.
    """

    def __init__(self, settings: ProviderSettings, back: str, clock: Clock) -> None:
        self._host = urlsplit(settings.issuer).netloc
        self._settings = settings
        self._back = back
        self._clock = clock
        self._about: dict[str, Any] = {}
        self._keys: KeySet | None = None
        self._read_at = 0.0

    async def way(self, visit: Visit) -> str:
        """The address at which a person signs in.

        Raises:
            EngineError: the provider cannot be asked, or describes itself wrongly.
        """
        about = await self._describe()
        known = about.get("scopes_supported")
        query = {
            "response_type": "code",
            "client_id": self._settings.client,
            "redirect_uri": self._back,
            # Some refuse a scope that they do not have.
            "scope": " ".join(one for one in _SCOPES if one == "openid" or not isinstance(known, list) or one in known),
            "state": visit.state,
            "nonce": visit.nonce,
            "code_challenge": visit.challenge,
            "code_challenge_method": "S256",
        }
        address = str(about["authorization_endpoint"])
        return f"{address}{'&' if '?' in address else '?'}{urlencode(query)}"

    async def account(self, visit: Visit, answer: Mapping[str, str]) -> Account:
        """Who signed in, from the query with which a browser came back.

        Raises:
            EngineError: the provider did not say so, or what it says proves nothing.
        """
        about = await self._describe()
        if not hmac.compare_digest(answer.get("state", "").encode(), visit.state.encode()):
            raise self._wrong("the answer belongs to another sign-in; try again")
        if answer.get("iss", about["issuer"]) != about["issuer"]:
            raise self._wrong("the answer comes from another provider")
        if "error" in answer:
            raise self._wrong(f"refused the sign-in ({_reason(answer)})")
        tokens = await self._redeem(about, answer.get("code", ""), visit)
        claims = await self._check(about, tokens.get("id_token"), visit)
        if "email" not in claims or self._settings.groups not in claims:
            claims = await self._ask_more(about, tokens, claims)
        groups = claims.get(self._settings.groups)
        groups = [groups] if isinstance(groups, str) else groups
        return Account(
            issuer=about["issuer"],
            subject=claims["sub"],
            address=claims["email"] if _is_verified(claims) else None,
            groups=tuple(one for one in groups if isinstance(one, str)) if isinstance(groups, list) else None,
        )

    async def _describe(self) -> dict[str, Any]:
        """What the provider publishes about itself."""
        if self._about and monotonic_s() - self._read_at < _KEPT_S:
            return self._about
        issuer = self._settings.issuer.rstrip("/")
        about = await self._get(f"{issuer}/.well-known/openid-configuration")
        named = about.get("issuer")
        if not isinstance(named, str) or named.rstrip("/") != issuer:
            raise self._wrong(f"calls itself {str(named)[:200]!r}, not {issuer!r}; use that name for --sso")
        for name in _ENDPOINTS:
            check_safe(about.get(name), issuer)
        self._about, self._keys, self._read_at = about, None, monotonic_s()
        return about

    async def _redeem(self, about: dict[str, Any], code: str, visit: Visit) -> dict[str, Any]:
        form = {
            "grant_type": "authorization_code",
            "code": code,
            "redirect_uri": self._back,
            "code_verifier": visit.verifier,
        }
        client, secret = self._settings.client, self._settings.secret
        auth: tuple[str, str] | None = (quote(client, safe=""), quote(secret, safe=""))
        if "client_secret_basic" not in about.get("token_endpoint_auth_methods_supported", ["client_secret_basic"]):
            form |= {"client_id": client, "client_secret": secret}
            auth = None
        status, answer = await fetch(about["token_endpoint"], form=form, auth=auth)
        if status != 200:
            raise self._wrong(f"did not confirm the sign-in ({_reason(answer) or status})")
        return answer

    async def _check(self, about: dict[str, Any], token: object, visit: Visit) -> dict[str, Any]:
        """What its ID token says. Keys that do not fit are fetched again, since a provider changes them at any time."""
        from osprotocol.server.sso.id_token import Expected, UnknownKeyError, WrongTokenError, read_claims, read_keys

        now_s = self._clock.now() // US_PER_S
        expected = Expected(about["issuer"], self._settings.client, visit.nonce, now_s)
        try:
            if self._keys is not None:
                with suppress(UnknownKeyError):
                    return read_claims(token, self._keys, expected)
            self._keys = read_keys(await self._get(about["jwks_uri"]))
            return read_claims(token, self._keys, expected)
        except WrongTokenError as error:
            raise self._wrong(str(error)) from None

    async def _ask_more(self, about: dict[str, Any], tokens: dict[str, Any], claims: dict[str, Any]) -> dict[str, Any]:
        """The claims with those that are not in the ID token, for some providers keep it short."""
        address, token = about.get("userinfo_endpoint"), tokens.get("access_token")
        if address is None or not isinstance(token, str):
            return claims
        check_safe(address, self._settings.issuer)
        more = await self._get(address, token)
        if more.get("sub") != claims["sub"]:
            raise self._wrong("tells of another person than it signed in")
        if "email" in claims:  # what is said there of an address is said of the one there
            more = {name: value for name, value in more.items() if name not in _VERIFIED}
        return {**more, **claims}

    async def _get(self, address: str, token: str | None = None) -> dict[str, Any]:
        status, document = await fetch(address, token=token)
        if status != 200:
            raise self._wrong(f"answered {status} for {urlsplit(address).path}")
        return document

    def _wrong(self, problem: str) -> EngineError:
        return EngineError(self._host, problem)


def check_safe(address: object, issuer: str) -> None:
    """Refuse an address of a provider where others could read or change what is sent.

    Raises:
        EngineError: it is not https, unless all of it is on this machine.
    """
    try:
        parts = urlsplit(address if isinstance(address, str) else "")
        is_good = bool(parts.hostname) and (
            parts.scheme == "https"
            or (parts.scheme == "http" and is_loopback(parts.hostname or "") and issuer.startswith("http:"))
        )
    except ValueError:
        is_good = False
    if not is_good:
        raise EngineError(urlsplit(issuer).netloc, f"names the address {str(address)[:200]!r}, which is not https")


def _is_verified(claims: Mapping[str, Any]) -> bool:
    """Whether the provider says so. Entra ID says it of the domain, and only under another name."""
    said = next((claims[name] for name in _VERIFIED if name in claims), False)
    return isinstance(claims.get("email"), str) and said in (True, "true", "1")


def _reason(answer: Mapping[str, Any]) -> str:
    """Why a provider refused, in its own words."""
    said = ": ".join(str(answer[name])[:200] for name in ("error", "error_description") if answer.get(name))
    return replace_invisible(said, lambda _: " ")
