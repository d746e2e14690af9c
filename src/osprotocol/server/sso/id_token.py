"""Verifies OpenID Connect ID tokens, the signed JWTs in which a provider states who has signed in.

A token is accepted only if the provider has signed it, for this server and for this particular sign-in. `provider.py`
imports this module lazily, because the library ``joserfc`` comes with the optional extra ``sso``.
"""

from typing import Any, NamedTuple

from joserfc import jwt
from joserfc.errors import JoseError
from joserfc.jwk import KeySet
from joserfc.jws import JWSRegistry

ALGORITHMS = ("RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512", "Ed25519")
"""The accepted signature algorithms, all asymmetric. With HMAC, anyone could use the public key as the secret and
sign."""
_LEEWAY_S = 60
"""The tolerated difference between the provider's clock and the server's."""


class _LargeTokenRegistry(JWSRegistry):
    """Raises joserfc's size limits, so that the token of a person with many groups is accepted.

    This is safe because the token comes directly from the provider, not from the browser.
    """

    max_header_length = 65_536
    max_payload_length = 1_048_576


_REGISTRY = _LargeTokenRegistry(algorithms=ALGORITHMS, strict_check_header=False)


class ExpectedClaims(NamedTuple):
    """The values that the claims of an ID token are checked against.

    Attributes:
        issuer: the provider's issuer URL.
        client_id: this server's client id at the provider.
        nonce: the nonce that was sent when the sign-in began.
        now_s: the current Unix time in seconds, for checking expiry.
    """

    issuer: str
    client_id: str
    nonce: str
    now_s: int


class WrongTokenError(Exception):
    """The ID token is missing or invalid, or the provider's keys cannot be used to verify it."""


class UnknownKeyError(WrongTokenError):
    """No known key verifies the token. The provider may have rotated its keys, so fetching them again may help."""


def read_keys(document: dict[str, Any]) -> KeySet:
    """Return the public keys in a provider's JSON Web Key Set document.

    Raises:
        WrongTokenError: the document cannot be imported as a key set.
    """
    try:
        return KeySet.import_key_set(document)  # type: ignore[arg-type]
    except (JoseError, ValueError, TypeError, KeyError) as error:
        raise WrongTokenError(f"its keys cannot be used ({error})") from None


def verify_id_token(token: object, keys: KeySet, expected: ExpectedClaims) -> dict[str, Any]:
    """Verify an ID token, and return its claims.

    Args:
        token: the unchecked ``id_token`` field of the provider's response.
        keys: the provider's published keys. A key that the token embeds or links to is never used.
        expected: the values that the claims must match.

    Raises:
        UnknownKeyError: the token cannot be decoded, or none of the keys verifies its signature.
        WrongTokenError: the token is missing, or its claims are invalid.
    """
    if not isinstance(token, str):
        raise WrongTokenError("it sent no ID token")
    try:
        claims = jwt.decode(token, keys, registry=_REGISTRY).claims
    except (JoseError, ValueError, TypeError, KeyError) as error:
        # A wrong signature counts as an unknown key too, because a provider may replace its only key without using key
        # ids.
        raise UnknownKeyError(f"the signature of its ID token is not valid ({error})") from None
    rules = jwt.JWTClaimsRegistry(
        now=expected.now_s,
        leeway=_LEEWAY_S,
        # Google sends its issuer with or without the URL scheme.
        iss={"essential": True, "values": [expected.issuer, expected.issuer.partition("://")[2]]},
        aud={"essential": True, "value": expected.client_id},
        sub={"essential": True},
        exp={"essential": True},
        iat={"essential": True},
        nonce={"essential": True, "value": expected.nonce},
    )
    try:
        rules.validate(claims)
    except JoseError as error:
        raise WrongTokenError(f"its ID token is not valid ({error})") from None
    # The claim "azp" (authorized party) names the client that the token was issued to. It is required if the token has
    # several audiences, and must be this server whenever it is present.
    has_other_audiences = claims["aud"] not in (expected.client_id, [expected.client_id])
    if claims.get("azp", None if has_other_audiences else expected.client_id) != expected.client_id:
        raise WrongTokenError("its ID token was made for another application")
    return claims
