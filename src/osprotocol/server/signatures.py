"""Verifies the HMAC signatures of incoming webhooks, and signs outgoing webhooks.

A *scheme* is a sender's way of signing with a shared secret: Standard Webhooks (also used by Svix), Stripe or GitHub.
`routes/receivers.py` calls `check_signature` with the scheme of its receiver. `outbound/webhooks.py` calls `sign`,
which always uses Standard Webhooks.
"""

import base64
import hashlib
import hmac
from collections.abc import Callable, Mapping

from osprotocol._services.webhooks.endpoints import SECRET_PREFIX
from osprotocol._values.json import decode_or, digest
from osprotocol.errors import InvalidOptionError, InvalidSignatureError

_TOLERANCE_S = 300
"""How far a signed timestamp may differ from the server's clock, in either direction."""
_INVALID_TIMESTAMP = -(10**12)
"""Stands for a missing or malformed timestamp. It lies so far in the past that the tolerance check rejects it."""


def _verify_standard(secret: str, headers: Mapping[str, str], body: bytes) -> tuple[str, int]:
    """Verify a Standard Webhooks signature of the id, timestamp and body. Svix uses other header names."""
    prefix = "webhook" if "webhook-signature" in headers else "svix"
    delivery_id, timestamp, signatures = (
        headers.get(f"{prefix}-{name}", "") for name in ("id", "timestamp", "signature")
    )
    _require_match(sign(secret, delivery_id, timestamp, body), signatures.split())
    return delivery_id or digest(body), _parse_timestamp(timestamp)


def _verify_stripe(secret: str, headers: Mapping[str, str], body: bytes) -> tuple[str, int]:
    """Verify a Stripe signature of the timestamp and body. The delivery's id is the event's ``id`` in the body."""
    # The header has the form "t=TIMESTAMP,v1=SIGNATURE", possibly with several v1 entries.
    parts = [part.partition("=") for part in headers.get("stripe-signature", "").split(",")]
    timestamp = next((value for name, _, value in parts if name.strip() == "t"), "")
    expected = hmac.new(secret.encode(), f"{timestamp}.".encode() + body, hashlib.sha256).hexdigest()
    _require_match(expected, [value for name, _, value in parts if name.strip() == "v1"])
    event = decode_or(body.decode("utf-8-sig", "replace"), dict, {})
    return str(event.get("id") or digest(body)), _parse_timestamp(timestamp)


def _verify_github(secret: str, headers: Mapping[str, str], body: bytes) -> tuple[str, None]:
    """Verify a GitHub signature. It covers only the body, so the body's digest is the only id that cannot be forged."""
    expected = hmac.new(secret.encode(), body, hashlib.sha256).hexdigest()
    _require_match(f"sha256={expected}", [headers.get("x-hub-signature-256", "")])
    return digest(body), None


SCHEMES: dict[str, Callable[[str, Mapping[str, str], bytes], tuple[str, int | None]]] = {
    "standard": _verify_standard,
    "stripe": _verify_stripe,
    "github": _verify_github,
}
"""The verifier of each scheme. It takes the secret, headers and body, and raises `InvalidSignatureError` on a mismatch.

It returns an id for the delivery that the signature covers, and the signed Unix time in seconds, or None if the scheme
signs no time.
"""


def check_signature(scheme: str, secret: str, headers: Mapping[str, str], body: bytes, now_s: int) -> str:
    """Verify a delivery's signature, and return its signed id, by which repeated deliveries are recognized.

    Raises:
        InvalidSignatureError: the signature is missing or wrong, or its timestamp is too far from `now_s`.
    """
    signed_id, signed_at_s = SCHEMES[scheme](secret, headers, body)
    if signed_at_s is not None and abs(now_s - signed_at_s) > _TOLERANCE_S:
        raise InvalidSignatureError(f"its time differs by {abs(now_s - signed_at_s)} seconds from the server's clock")
    return signed_id


def sign(secret: str, id: str, timestamp: str, body: bytes) -> str:
    """Return the Standard Webhooks signature of a message.

    Args:
        secret: the shared secret, ``whsec_...``.
        id: the message's id.
        timestamp: the Unix time of this delivery attempt, in seconds.
        body: the message's body.
    """
    signature = hmac.digest(decode_secret(secret), f"{id}.{timestamp}.".encode() + body, "sha256")
    return f"v1,{base64.b64encode(signature).decode()}"


def decode_secret(secret: str) -> bytes:
    """Return the HMAC key in a Standard Webhooks secret. The prefix and the base64 padding are optional.

    Raises:
        InvalidOptionError: the secret is not base64.
    """
    text = secret.removeprefix(SECRET_PREFIX)
    try:
        return base64.b64decode(text.rstrip("="), validate=True, padded=False)
    except ValueError:
        raise InvalidOptionError("secret", "must be a Standard Webhooks secret in base64: whsec_...") from None


def _require_match(expected: str, received: list[str]) -> None:
    """Raise `InvalidSignatureError` unless a received signature equals the expected one, compared in constant time."""
    if not any(hmac.compare_digest(signature.encode(), expected.encode()) for signature in received):
        raise InvalidSignatureError("it does not match the body and the secret" if any(received) else "it is missing")


def _parse_timestamp(text: str) -> int:
    return int(text) if text.isascii() and text.isdigit() and len(text) < 15 else _INVALID_TIMESTAMP
