"""The provider at which people sign in (OpenID Connect): where it sends them, and whom it sends back."""

from __future__ import annotations

import hmac
import logging
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Any
from urllib.parse import quote, urlencode, urlsplit

from osprotocol._foundation.clock import US_PER_S, Clock, monotonic_s
from osprotocol._foundation.invisible import replace_invisible
from osprotocol._http.address import is_loopback
from osprotocol._http.documents import fetch
from osprotocol._lifecycle.votes import identity
from osprotocol._services.accounts.sso import Account, Gap
from osprotocol.errors import EngineError
from osprotocol.server.outbound.proxy import OutgoingProxy, proxy_for
from osprotocol.server.settings import ProviderSettings
from osprotocol.server.sso.visit import Visit

if TYPE_CHECKING:
    from joserfc.jwk import KeySet

BACK = "/sign-in/sso/back"
"""Where the provider sends browsers."""
_OPTIONAL_SCOPES = ("profile", "groups")
"""If the provider rejects the scopes, these are left out one by one, from the end."""
_OVERAGE = (
    "the provider left out the groups of this account, because there are too many (over 200 in Entra ID); an admin "
    "can let it send only 'Groups assigned to the application', or app roles with --sso-groups roles"
)
_VERIFIED = ("email_verified", "xms_edov")
_KEPT_S = 3_600
_ENDPOINTS = ("authorization_endpoint", "token_endpoint", "jwks_uri")

_log = logging.getLogger("osprotocol.server")


class ScopeRejectedError(EngineError):
    """The provider does not give this client one of the scopes; a visit that asks for fewer may succeed."""


class Provider:
    """One provider. What it publishes is fetched when somebody signs in, and again after an hour.

    Args:
        settings: where it is, and who this server is to it.
        back: the address to which it sends browsers; the provider has to know it.
        clock: the time by which its tokens expire.
        rules: pairs of a role and the group that has it. Without any, groups are not read.
        proxy: through which it is called.
    """

    def __init__(
        self,
        settings: ProviderSettings,
        back: str,
        clock: Clock,
        rules: Sequence[tuple[str, str | None]] = (),
        proxy: OutgoingProxy | None = None,
    ) -> None:
        self._rules, self._proxy = rules, proxy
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
        query = {
            "response_type": "code",
            "client_id": self._settings.client,
            "redirect_uri": self._back,
            "scope": " ".join(_scopes(about, visit)),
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
            ScopeRejectedError: begin another visit, with one more scope dropped.
            EngineError: the provider did not say so, or what it says proves nothing.
        """
        about = await self._describe()
        if not hmac.compare_digest(answer.get("state", "").encode(), visit.state.encode()):
            raise self._wrong("the answer belongs to another sign-in; try again")
        if answer.get("iss", about["issuer"]) not in (about["issuer"], about["issuer"].partition("://")[2]):
            raise self._wrong("the answer comes from another provider")
        # Keycloak publishes the scopes of the whole realm, but rejects those that the client lacks.
        if answer.get("error") == "invalid_scope" and set(_scopes(about, visit)) & set(_OPTIONAL_SCOPES):
            raise ScopeRejectedError(self._host, f"refused the sign-in ({_reason(answer)})")
        if "error" in answer:
            raise self._wrong(f"refused the sign-in ({_reason(answer)})")
        tokens = await self._redeem(about, answer.get("code", ""), visit)
        claims = await self._check(about, tokens.get("id_token"), visit)
        claims, gap = await self._complete(about, tokens, claims)
        groups = claims.get(self._settings.groups)
        groups = [groups] if isinstance(groups, str) else groups
        return Account(
            issuer=about["issuer"],
            subject=claims["sub"],
            address=claims["email"] if _is_verified(claims) else None,
            unverified="" if _is_verified(claims) else str(claims.get("email") or ""),
            groups=tuple(one for one in groups if isinstance(one, str)) if isinstance(groups, list) else None,
            gap=gap,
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
        status, answer = await fetch(
            about["token_endpoint"], form=form, auth=auth, proxy=proxy_for(self._proxy, about["token_endpoint"])
        )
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

    async def _complete(
        self, about: dict[str, Any], tokens: dict[str, Any], claims: dict[str, Any]
    ) -> tuple[dict[str, Any], Gap | None]:
        """The claims with those that a short ID token leaves to userinfo, and why some may still be missing.

        Raises:
            EngineError: userinfo tells of another person, or it fails and roles depend on it.
        """
        name, gap = self._settings.groups, None
        address, token = about.get("userinfo_endpoint"), tokens.get("access_token")
        lacks_groups = bool(self._rules) and name not in claims
        lacks_address = "email" not in claims or not any(one in claims for one in _VERIFIED)
        if (lacks_groups or lacks_address) and address is not None and isinstance(token, str):
            try:
                check_safe(address, self._settings.issuer)
                more = await self._get(address, token)
            except EngineError as error:
                if lacks_groups and not _has_overage(claims, name) and any(group for _, group in self._rules):
                    raise
                gap = Gap(f"the userinfo endpoint of the provider failed ({error})", is_lasting=False)
            else:
                if more.get("sub") != claims["sub"]:
                    raise self._wrong("tells of another person than it signed in")
                claims = _merged(claims, more)
        if self._rules and _has_overage(claims, name):
            gap = Gap(_OVERAGE, is_lasting=True)
        if gap is not None:
            _log.warning("sign-in of %r: %s", str(claims.get("email", claims["sub"]))[:200], gap.problem)
        return claims, gap

    async def _get(self, address: str, token: str | None = None) -> dict[str, Any]:
        status, document = await fetch(address, token=token, proxy=proxy_for(self._proxy, address))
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


def _scopes(about: Mapping[str, Any], visit: Visit) -> list[str]:
    """The scopes to ask for. Some providers reject one that they do not list."""
    known = about.get("scopes_supported")
    listed = [one for one in ("email", *_OPTIONAL_SCOPES) if not isinstance(known, list) or one in known]
    dropped = [one for one in reversed(listed) if one in _OPTIONAL_SCOPES][: visit.dropped]
    return ["openid", *(one for one in listed if one not in dropped)]


def _merged(claims: dict[str, Any], more: dict[str, Any]) -> dict[str, Any]:
    """The claims of an ID token with those of userinfo, which can confirm only the address that it names itself."""
    ours, theirs = claims.get("email"), more.get("email")
    is_same = isinstance(ours, str) and isinstance(theirs, str) and identity(ours) == identity(theirs)
    if "email" in claims and (not is_same or any(name in claims for name in _VERIFIED)):
        more = {name: value for name, value in more.items() if name not in _VERIFIED}
    return {**more, **claims}


def _has_overage(claims: Mapping[str, Any], name: str) -> bool:
    """Whether the provider says that the person has groups, in place of listing them."""
    elsewhere = claims.get("_claim_names")
    is_elsewhere = isinstance(elsewhere, dict) and name in elsewhere
    return name not in claims and (is_elsewhere or (name == "groups" and claims.get("hasgroups") in (True, "true")))


def _is_verified(claims: Mapping[str, Any]) -> bool:
    """Whether the provider says so. Entra ID says it of the domain, and only under another name."""
    said = next((claims[name] for name in _VERIFIED if name in claims), False)
    return isinstance(claims.get("email"), str) and said in (True, "true", "1")


def _reason(answer: Mapping[str, Any]) -> str:
    """Why a provider refused, in its own words."""
    said = ": ".join(str(answer[name])[:200] for name in ("error", "error_description") if answer.get(name))
    return replace_invisible(said, lambda _: " ")
