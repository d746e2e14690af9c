"""An OpenID Connect client: the authorization code flow with PKCE.

`console/pages/sso.py` drives a sign-in in two requests. First it redirects the browser to the URL from
`Provider.authorization_url`. The provider then redirects the browser to `REDIRECT_PATH` with a code, and
`Provider.account` exchanges the code for an ID token and returns the person's `Account`. A `SignInFlow` holds the
secrets that link the two requests.

*Metadata* is the provider's discovery document, which lists its endpoints. *Claims* are the fields that describe the
person, in the ID token or from the provider's *userinfo* endpoint. A *gap* (`MissingClaims`) says why the address or
groups may be missing, so that they count as unknown rather than empty. The *issuer* is the provider's own URL.
"""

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
from osprotocol._services.accounts.sso import Account, MissingClaims
from osprotocol.errors import EngineError
from osprotocol.server.outbound.proxy import OutgoingProxy, proxy_for
from osprotocol.server.settings import ProviderSettings
from osprotocol.server.sso.flow import SignInFlow

if TYPE_CHECKING:
    from joserfc.jwk import KeySet

REDIRECT_PATH = "/sign-in/sso/back"
"""The path of the redirect URI, to which the provider sends the browser after a sign-in."""
_OPTIONAL_SCOPES = ("profile", "groups")
"""If the provider rejects the requested scopes, these are dropped one by one, starting with the last."""
_OVERAGE_MESSAGE = (
    "the provider left out the groups of this account, because there are too many (over 200 in Entra ID); an admin "
    "can let it send only 'Groups assigned to the application', or app roles with --sso-groups roles"
)
_VERIFIED_CLAIMS = ("email_verified", "xms_edov")
"""The claims that say whether the email address is verified. The second is Entra ID's, and refers to the domain."""
_METADATA_TTL_S = 3_600
"""How long the metadata and the signing keys are cached."""
_REQUIRED_ENDPOINTS = ("authorization_endpoint", "token_endpoint", "jwks_uri")

_log = logging.getLogger("osprotocol.server")


class ScopeRejectedError(EngineError):
    """The provider does not grant this client one of the scopes. A new sign-in with fewer scopes may succeed."""


class Provider:
    """The client for an OpenID Connect provider. It fetches the metadata on demand, and caches it for an hour.

    Args:
        settings: the provider's URL, and this server's credentials there.
        redirect_uri: the full URL of `REDIRECT_PATH`. It must be registered with the provider.
        clock: decides whether an ID token has expired.
        group_roles: (role, group) pairs, where the group None means everyone. Without any, missing groups are neither
            fetched nor reported.
        proxy: the HTTP proxy for requests to the provider, if any.
    """

    def __init__(
        self,
        settings: ProviderSettings,
        redirect_uri: str,
        clock: Clock,
        group_roles: Sequence[tuple[str, str | None]] = (),
        proxy: OutgoingProxy | None = None,
    ) -> None:
        self._group_roles = group_roles
        self._proxy = proxy
        self._host = urlsplit(settings.issuer).netloc
        self._settings = settings
        self._redirect_uri = redirect_uri
        self._clock = clock
        self._metadata: dict[str, Any] = {}
        self._keys: KeySet | None = None
        """The provider's public keys, which verify ID tokens; None until they are needed after each fetch of the
        metadata."""
        self._fetched_at = 0.0

    async def authorization_url(self, flow: SignInFlow) -> str:
        """Return the provider's authorization URL, to which the browser is redirected to sign in.

        Raises:
            EngineError: the provider is unreachable, or its metadata is invalid.
        """
        metadata = await self._discover()
        query = {
            "response_type": "code",
            "client_id": self._settings.client,
            "redirect_uri": self._redirect_uri,
            "scope": " ".join(_scopes(metadata, flow)),
            "state": flow.state,
            "nonce": flow.nonce,
            "code_challenge": flow.challenge,
            "code_challenge_method": "S256",
        }
        endpoint = str(metadata["authorization_endpoint"])
        separator = "&" if "?" in endpoint else "?"
        return f"{endpoint}{separator}{urlencode(query)}"

    async def account(self, flow: SignInFlow, query: Mapping[str, str]) -> Account:
        """Complete a sign-in, and return the person's account. `query` is that of the redirect to `REDIRECT_PATH`.

        Raises:
            ScopeRejectedError: the caller should begin a new sign-in, with one more optional scope dropped.
            EngineError: the provider is unreachable or has rejected the sign-in, or its response fails verification.
        """
        metadata = await self._discover()
        if not hmac.compare_digest(query.get("state", "").encode(), flow.state.encode()):
            raise self._error("the answer belongs to another sign-in; try again")
        # The parameter "iss" is optional. As in the ID token, the issuer may lack its URL scheme.
        issuer = metadata["issuer"]
        _, _, issuer_without_scheme = issuer.partition("://")
        if query.get("iss", issuer) not in (issuer, issuer_without_scheme):
            raise self._error("the answer comes from another provider")
        # Keycloak lists the scopes of the whole realm, but rejects those that the client lacks. A retry can help only
        # while an optional scope is left to drop.
        if query.get("error") == "invalid_scope" and set(_scopes(metadata, flow)) & set(_OPTIONAL_SCOPES):
            raise ScopeRejectedError(self._host, f"refused the sign-in ({_error_text(query)})")
        if "error" in query:
            raise self._error(f"refused the sign-in ({_error_text(query)})")
        tokens = await self._exchange_code(metadata, query.get("code", ""), flow)
        claims = await self._verify_id_token(metadata, tokens.get("id_token"), flow)
        claims, gap = await self._add_userinfo(metadata, tokens, claims)
        is_verified = _has_verified_email(claims)
        return Account(
            issuer=issuer,
            subject=claims["sub"],
            address=claims["email"] if is_verified else None,
            unverified_address="" if is_verified else str(claims.get("email") or ""),
            # The setting `groups` is the name of the claim that lists the groups.
            groups=_group_names(claims.get(self._settings.groups)),
            gap=gap,
        )

    async def _discover(self) -> dict[str, Any]:
        """Return the provider's metadata, from the cache if it is fresh. A new fetch discards the cached keys."""
        if self._metadata and monotonic_s() - self._fetched_at < _METADATA_TTL_S:
            return self._metadata
        issuer = self._settings.issuer.rstrip("/")
        metadata = await self._get(f"{issuer}/.well-known/openid-configuration")
        reported_issuer = metadata.get("issuer")
        if not isinstance(reported_issuer, str) or reported_issuer.rstrip("/") != issuer:
            raise self._error(f"calls itself {str(reported_issuer)[:200]!r}, not {issuer!r}; use that name for --sso")
        for name in _REQUIRED_ENDPOINTS:
            check_secure_url(metadata.get(name), issuer)
        self._metadata = metadata
        self._keys = None
        self._fetched_at = monotonic_s()
        return metadata

    async def _exchange_code(self, metadata: dict[str, Any], code: str, flow: SignInFlow) -> dict[str, Any]:
        """Exchange an authorization code for the provider's response with ``id_token`` and ``access_token``."""
        form = {
            "grant_type": "authorization_code",
            "code": code,
            "redirect_uri": self._redirect_uri,
            "code_verifier": flow.verifier,
        }
        client_id, secret = self._settings.client, self._settings.secret
        # HTTP Basic is the default, and OAuth requires URL-encoding of its two parts. If the provider does not support
        # it, the credentials go in the form.
        auth: tuple[str, str] | None = (quote(client_id, safe=""), quote(secret, safe=""))
        if "client_secret_basic" not in metadata.get("token_endpoint_auth_methods_supported", ["client_secret_basic"]):
            form |= {"client_id": client_id, "client_secret": secret}
            auth = None
        status, tokens = await fetch(
            metadata["token_endpoint"], form=form, auth=auth, proxy=proxy_for(self._proxy, metadata["token_endpoint"])
        )
        if status != 200:
            raise self._error(f"did not confirm the sign-in ({_error_text(tokens) or status})")
        return tokens

    async def _verify_id_token(self, metadata: dict[str, Any], token: object, flow: SignInFlow) -> dict[str, Any]:
        """Verify an ID token, and return its claims.

        If the cached keys do not verify the token, the keys are fetched again, because a provider may rotate them at
        any time.
        """
        # Imported here, because the module needs the optional extra "sso".
        from osprotocol.server.sso.id_token import (
            ExpectedClaims,
            UnknownKeyError,
            WrongTokenError,
            read_keys,
            verify_id_token,
        )

        now_s = self._clock.now() // US_PER_S
        expected = ExpectedClaims(metadata["issuer"], self._settings.client, flow.nonce, now_s)
        try:
            if self._keys is not None:
                with suppress(UnknownKeyError):
                    return verify_id_token(token, self._keys, expected)
            self._keys = read_keys(await self._get(metadata["jwks_uri"]))
            return verify_id_token(token, self._keys, expected)
        except WrongTokenError as error:
            raise self._error(str(error)) from None

    async def _add_userinfo(
        self, metadata: dict[str, Any], tokens: dict[str, Any], claims: dict[str, Any]
    ) -> tuple[dict[str, Any], MissingClaims | None]:
        """Add claims from the userinfo endpoint if the ID token lacks the groups, the address or its verification.

        Returns:
            The claims, and a `MissingClaims` if some may still be missing because userinfo has failed or the provider
            has omitted the groups; otherwise None.

        Raises:
            EngineError: userinfo describes another person, or it fails while roles depend on the missing groups.
        """
        groups_claim = self._settings.groups
        gap = None
        userinfo_url = metadata.get("userinfo_endpoint")
        access_token = tokens.get("access_token")
        lacks_groups = bool(self._group_roles) and groups_claim not in claims
        lacks_address = _lacks_address(claims)
        if (lacks_groups or lacks_address) and userinfo_url is not None and isinstance(access_token, str):
            try:
                check_secure_url(userinfo_url, self._settings.issuer)
                userinfo = await self._get(userinfo_url, access_token)
            except EngineError as error:
                # Fail the sign-in if a rule needs the groups that userinfo should have supplied. If the person has too
                # many groups for the provider to send (an overage), that is reported as a gap below instead.
                roles_need_groups = any(group for _, group in self._group_roles)
                if lacks_groups and roles_need_groups and not _has_overage(claims, groups_claim):
                    raise
                gap = MissingClaims(f"the userinfo endpoint of the provider failed ({error})", is_lasting=False)
            else:
                if userinfo.get("sub") != claims["sub"]:
                    raise self._error("tells of another person than it signed in")
                claims = _merge_userinfo(claims, userinfo)
        if self._group_roles and _has_overage(claims, groups_claim):
            gap = MissingClaims(_OVERAGE_MESSAGE, is_lasting=True)
        if gap is not None:
            _log.warning("sign-in of %r: %s", str(claims.get("email", claims["sub"]))[:200], gap.problem)
        return claims, gap

    async def _get(self, url: str, token: str | None = None) -> dict[str, Any]:
        """Fetch a JSON document from the provider, with an optional bearer token."""
        status, document = await fetch(url, token=token, proxy=proxy_for(self._proxy, url))
        if status != 200:
            raise self._error(f"answered {status} for {urlsplit(url).path}")
        return document

    def _error(self, problem: str) -> EngineError:
        return EngineError(self._host, problem)


def _lacks_address(claims: Mapping[str, Any]) -> bool:
    """Return whether the claims omit the email address, or do not say whether it is verified."""
    return "email" not in claims or not any(claim in claims for claim in _VERIFIED_CLAIMS)


def check_secure_url(url: object, issuer: str) -> None:
    """Require that one of the provider's URLs uses https, so that nobody can read or change the traffic.

    Plain http is allowed only for a loopback address, and only if the issuer uses http too.

    Raises:
        EngineError: the URL is missing, malformed or insecure.
    """
    try:
        parts = urlsplit(url if isinstance(url, str) else "")
        if not parts.hostname:
            is_secure = False
        elif parts.scheme == "http":
            is_secure = is_loopback(parts.hostname) and issuer.startswith("http:")
        else:
            is_secure = parts.scheme == "https"
    except ValueError:
        is_secure = False
    if not is_secure:
        raise EngineError(urlsplit(issuer).netloc, f"names the address {str(url)[:200]!r}, which is not https")


def _scopes(metadata: Mapping[str, Any], flow: SignInFlow) -> list[str]:
    """Return the scopes to request: those that the provider supports, without the optional ones dropped so far.

    Some providers reject a scope that their metadata does not list. If it has no list, all scopes count as supported.
    """
    supported = metadata.get("scopes_supported")
    candidates = [
        scope for scope in ("email", *_OPTIONAL_SCOPES) if not isinstance(supported, list) or scope in supported
    ]
    # With `dropped_scopes` at 1, this is "groups"; at 2, "groups" and "profile".
    dropped = [scope for scope in reversed(candidates) if scope in _OPTIONAL_SCOPES][: flow.dropped_scopes]
    return ["openid", *(scope for scope in candidates if scope not in dropped)]


def _merge_userinfo(claims: dict[str, Any], userinfo: dict[str, Any]) -> dict[str, Any]:
    """Merge userinfo into the claims of an ID token. The token's claims take precedence.

    Userinfo's "verified" flags refer to its own address. So if the token has an address, they are used only if the
    addresses are the same and the token has no such flag itself.
    """
    token_email, userinfo_email = claims.get("email"), userinfo.get("email")
    is_same_email = (
        isinstance(token_email, str)
        and isinstance(userinfo_email, str)
        # `identity` normalizes case and Unicode forms.
        and identity(token_email) == identity(userinfo_email)
    )
    if "email" in claims and (not is_same_email or any(name in claims for name in _VERIFIED_CLAIMS)):
        userinfo = {name: value for name, value in userinfo.items() if name not in _VERIFIED_CLAIMS}
    return {**userinfo, **claims}


def _group_names(claim: object) -> tuple[str, ...] | None:
    """Return the names in the groups claim, which is a list or a single name; None if it is missing or malformed."""
    if isinstance(claim, str):
        return (claim,)
    if isinstance(claim, list):
        return tuple(group for group in claim if isinstance(group, str))
    return None


def _has_overage(claims: Mapping[str, Any], groups_claim: str) -> bool:
    """Return whether the provider has omitted the groups because there are too many, which Entra ID calls an *overage*.

    The provider then lists the claim in ``_claim_names``, or sets ``hasgroups``.
    """
    external_claims = claims.get("_claim_names")
    is_external = isinstance(external_claims, dict) and groups_claim in external_claims
    is_flagged = groups_claim == "groups" and claims.get("hasgroups") in (True, "true")
    return groups_claim not in claims and (is_external or is_flagged)


def _has_verified_email(claims: Mapping[str, Any]) -> bool:
    """Return whether the claims have an email address that the provider has verified."""
    # The first of these claims that is present decides. Providers spell "true" in several ways.
    flag = next((claims[name] for name in _VERIFIED_CLAIMS if name in claims), False)
    return isinstance(claims.get("email"), str) and flag in (True, "true", "1")


def _error_text(response: Mapping[str, Any]) -> str:
    """Return the provider's error and description, shortened and safe to display; empty if there is none."""
    text = ": ".join(str(response[name])[:200] for name in ("error", "error_description") if response.get(name))
    return replace_invisible(text, lambda _: " ")
