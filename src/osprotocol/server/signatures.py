"""Signatures of webhooks: whether what came in is from the service that knows the secret, and those of our own."""

from __future__ import annotations

import base64
import hashlib
import hmac
from collections.abc import Callable, Mapping

from osprotocol._foundation.encodings import as_utf8
from osprotocol._services.webhooks.endpoints import SECRET_PREFIX
from osprotocol._values.json import decode_or, digest
from osprotocol.errors import InvalidOptionError, InvalidSignatureError

_TOLERANCE_S = 300
"""How old, or how far ahead, a signature with a time may be."""
_NEVER = -(10**12)


def _standard(secret: str, headers: Mapping[str, str], body: bytes) -> tuple[str, int]:
    """Standard Webhooks: id, time and body are signed. Svix has its own names for the headers."""
    prefix = "webhook" if "webhook-signature" in headers else "svix"
    told, at, given = (headers.get(f"{prefix}-{name}", "") for name in ("id", "timestamp", "signature"))
    _match((sign(secret, told, at, body),), given.split())
    return told or digest(body), _seconds(at)


def _stripe(secret: str, headers: Mapping[str, str], body: bytes) -> tuple[str, int]:
    """Stripe: time and body are signed; the event names itself."""
    parts = [part.partition("=") for part in headers.get("stripe-signature", "").split(",")]
    at = next((value for name, _, value in parts if name.strip() == "t"), "")
    expected = hmac.new(secret.encode(), f"{at}.".encode() + body, hashlib.sha256).hexdigest()
    _match((expected,), [value for name, _, value in parts if name.strip() == "v1"])
    event = decode_or(as_utf8(body).decode("utf-8", "replace"), dict, {})
    return str(event.get("id") or digest(body)), _seconds(at)


def _github(secret: str, headers: Mapping[str, str], body: bytes) -> tuple[str, None]:
    """GitHub: the body alone is signed, so its digest is the only name that nobody can change."""
    expected = hmac.new(secret.encode(), body, hashlib.sha256).hexdigest()
    _match((f"sha256={expected}",), [headers.get("x-hub-signature-256", "")])
    return digest(body), None


SCHEMES: dict[str, Callable[[str, Mapping[str, str], bytes], tuple[str, int | None]]] = {
    "standard": _standard,
    "stripe": _stripe,
    "github": _github,
}


def check_signature(scheme: str, secret: str, headers: Mapping[str, str], body: bytes, now_s: int) -> str:
    """The delivery's own id, if the signature is right and of these minutes.

    Raises:
        InvalidSignatureError: it is not.
    """
    told, at = SCHEMES[scheme](secret, headers, body)
    if at is not None and abs(now_s - at) > _TOLERANCE_S:
        raise InvalidSignatureError(f"its time differs by {abs(now_s - at)} seconds from the server's clock")
    return told


def sign(secret: str, id: str, at: str, body: bytes) -> str:
    """The signature of Standard Webhooks for a message.

    Args:
        secret: ``whsec_...``
        id: of the message.
        at: seconds since 1970, of this try.
        body: of the message.
    """
    return f"v1,{base64.b64encode(hmac.digest(key_of(secret), f'{id}.{at}.'.encode() + body, 'sha256')).decode()}"


def key_of(secret: str) -> bytes:
    """The key in a secret of Standard Webhooks.

    Raises:
        InvalidOptionError: it is none.
    """
    text = secret.removeprefix(SECRET_PREFIX)
    try:
        return base64.b64decode(text + "=" * (-len(text) % 4), validate=True)
    except ValueError:
        raise InvalidOptionError("secret", "must be a Standard Webhooks secret in base64: whsec_...") from None


def _match(expected: tuple[str, ...], given: list[str]) -> None:
    if not any(hmac.compare_digest(one.encode(), other.encode()) for one in given for other in expected):
        raise InvalidSignatureError("it does not match the body and the secret" if any(given) else "it is missing")


def _seconds(text: str) -> int:
    return int(text) if text.isascii() and text.isdigit() and len(text) < 15 else _NEVER
