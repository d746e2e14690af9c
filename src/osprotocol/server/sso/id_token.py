"""What a provider signed: who somebody is, for this server and this sign-in only."""

from __future__ import annotations

from typing import Any, NamedTuple

from joserfc import jwt
from joserfc.errors import JoseError
from joserfc.jwk import KeySet
from joserfc.jws import JWSRegistry

ALGORITHMS = ("RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512", "Ed25519")
"""Only those with a key pair: with a shared secret, everybody who knows the public key could sign."""
_LEEWAY_S = 60


class _Registry(JWSRegistry):
    """Takes the token of somebody with many groups. It came from the provider itself, which bounds it already."""

    max_header_length = 65_536
    max_payload_length = 1_048_576


_REGISTRY = _Registry(algorithms=ALGORITHMS, strict_check_header=False)


class Expected(NamedTuple):
    """What the ID token of a sign-in has to say.

    Attributes:
        issuer: the provider.
        client: the id of this server there.
        nonce: of the sign-in.
        now_s: seconds since 1970, by which it is judged.
    """

    issuer: str
    client: str
    nonce: str
    now_s: int


class WrongTokenError(Exception):
    """The ID token does not prove anything here."""


class UnknownKeyError(WrongTokenError):
    """None of the keys fits, so there may be newer ones."""


def read_keys(document: dict[str, Any]) -> KeySet:
    """The keys of a provider, as it publishes them.

    Raises:
        WrongTokenError: there are none that can be used.
    """
    try:
        return KeySet.import_key_set(document)  # type: ignore[arg-type]
    except (JoseError, ValueError, TypeError, KeyError) as error:
        raise WrongTokenError(f"its keys cannot be used ({error})") from None


def read_claims(token: object, keys: KeySet, expected: Expected) -> dict[str, Any]:
    """What an ID token says, if the provider signed it for this sign-in.

    Args:
        token: as it came.
        keys: those of the provider, whatever key the token names or brings.
        expected: what it has to say.

    Raises:
        UnknownKeyError: no key fits the signature.
        WrongTokenError: anything else is wrong with it.
    """
    if not isinstance(token, str):
        raise WrongTokenError("it sent no ID token")
    try:
        claims = jwt.decode(token, keys, registry=_REGISTRY).claims
    except (JoseError, ValueError, TypeError, KeyError) as error:
        # Also of a signature that is wrong: a provider may change its only key without giving it a name.
        raise UnknownKeyError(f"the signature of its ID token is not valid ({error})") from None
    rules = jwt.JWTClaimsRegistry(
        now=expected.now_s,
        leeway=_LEEWAY_S,
        # Google names itself with or without the scheme.
        iss={"essential": True, "values": [expected.issuer, expected.issuer.partition("://")[2]]},
        aud={"essential": True, "value": expected.client},
        sub={"essential": True},
        exp={"essential": True},
        iat={"essential": True},
        nonce={"essential": True, "value": expected.nonce},
    )
    try:
        rules.validate(claims)
    except JoseError as error:
        raise WrongTokenError(f"its ID token is not valid ({error})") from None
    # With several audiences, the one that it was made for is named.
    is_shared = claims["aud"] not in (expected.client, [expected.client])
    if claims.get("azp", None if is_shared else expected.client) != expected.client:
        raise WrongTokenError("its ID token was made for another application")
    return claims
