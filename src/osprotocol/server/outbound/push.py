"""Web Push: one-line notifications on a person's phone or browser, even while no page is open.

A message is encrypted for the browser (RFC 8291), so that its vendor's push service cannot read it, and signed with
this server's key (RFC 8292), so that nobody else can send to that browser.
"""

from __future__ import annotations

import base64
import json
from typing import Final
from urllib.parse import urlsplit

from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.utils import decode_dss_signature
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from osprotocol._foundation.clock import US_PER_S
from osprotocol._foundation.ids import Ids
from osprotocol._services.background import SendResult
from osprotocol._services.notifications.devices import Device
from osprotocol.errors import InvalidOptionError
from osprotocol.server.outbound.http import Poster
from osprotocol.server.outbound.proxy import OutgoingProxy

_MAX_TEXT_CHARACTERS: Final = 500
_RECORD_BYTES: Final = 4_096
_SALT_BYTES: Final = 16
_SECRET_BYTES: Final = 16
_TTL_S: Final = 24 * 3_600
"""How long a push service keeps a message for a phone that is off."""
_SIGNATURE_LIFETIME_S: Final = 12 * 3_600
_CURVE_ORDER: Final = 0xFFFFFFFF00000000FFFFFFFFFFFFFFFFBCE6FAADA7179E84F3B9CAC2FC632551
"""The order of the curve P-256; a private key is a number below it."""


def public_key(secret: str) -> str:
    """Return the public key that browsers subscribe with. It is derived from the server's secret."""
    return _encode(_point(_server_key(secret)))


def check_keys(key: str, auth: str) -> None:
    """Validate the keys of a browser's push subscription.

    Raises:
        InvalidOptionError: one of them is not valid.
    """
    try:
        ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), _decode(key))
        is_valid = len(_decode(auth)) == _SECRET_BYTES
    except (ValueError, UnsupportedAlgorithm):
        is_valid = False
    if not is_valid:
        raise InvalidOptionError("device", "the keys of the browser are not valid; reload the page and try again")


async def push(
    device: Device,
    text: str,
    link: str,
    *,
    secret: str,
    address: str,
    now: int,
    private: bool = False,
    proxy: OutgoingProxy | None = None,
) -> SendResult:
    """Show a notification on a device; tapping it opens a page.

    Args:
        device: the recipient.
        text: one line.
        link: a path on the server, or a URL below its address.
        secret: the server's secret, as passed to `public_key`.
        address: the server's URL.
        now: microseconds since 1970.
        private: whether the push service may be in the server's private network.
        proxy: through which to call it.

    Returns:
        The result. If `is_gone`, the browser has unsubscribed: remove the device.
    """
    body = json.dumps({"text": text[:_MAX_TEXT_CHARACTERS], "link": link}).encode()
    headers = {
        "Authorization": _vapid_header(_server_key(secret), device.endpoint, address, now // US_PER_S),
        "Content-Encoding": "aes128gcm",
        "Content-Type": "application/octet-stream",
        "TTL": str(_TTL_S),
        "Urgency": "high",
    }
    salt = Ids().bits(8 * _SALT_BYTES).to_bytes(_SALT_BYTES, "big")
    sealed = seal(body, device.key, device.auth, ec.generate_private_key(ec.SECP256R1()), salt)
    poster = Poster(private=private, proxy=proxy, is_for_push=True)
    try:
        return await poster.post(device.endpoint, headers, sealed)
    finally:
        await poster.close()


def seal(text: bytes, key: str, auth: str, ours: ec.EllipticCurvePrivateKey, salt: bytes) -> bytes:
    """Encrypt a message for a browser. The key `ours` and the salt must be used only once."""
    theirs = _decode(key)
    shared = ours.exchange(ec.ECDH(), ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), theirs))
    secret = _hkdf(_decode(auth), shared, b"WebPush: info\0" + theirs + _point(ours), 32)
    content_key = _hkdf(salt, secret, b"Content-Encoding: aes128gcm\0", 16)
    nonce = _hkdf(salt, secret, b"Content-Encoding: nonce\0", 12)
    header = salt + _RECORD_BYTES.to_bytes(4, "big") + bytes((len(_point(ours)),)) + _point(ours)
    return header + AESGCM(content_key).encrypt(nonce, text + b"\2", None)


def _hkdf(salt: bytes, secret: bytes, info: bytes, length: int) -> bytes:
    return HKDF(hashes.SHA256(), length, salt, info).derive(secret)


def _vapid_header(key: ec.EllipticCurvePrivateKey, endpoint: str, address: str, now: int) -> str:
    """Return the VAPID header, which identifies the sender. Apple rejects a contact that is not an https URL."""
    audience, contact = urlsplit(endpoint), urlsplit(address)
    claims = {
        "aud": f"{audience.scheme}://{audience.netloc}",
        "exp": now + _SIGNATURE_LIFETIME_S,
        "sub": f"https://{contact.netloc}",
    }
    token = ".".join(_encode(json.dumps(part).encode()) for part in ({"typ": "JWT", "alg": "ES256"}, claims))
    r, s = decode_dss_signature(key.sign(token.encode(), ec.ECDSA(hashes.SHA256())))
    return f"vapid t={token}.{_encode(r.to_bytes(32, 'big') + s.to_bytes(32, 'big'))}, k={_encode(_point(key))}"


def _server_key(secret: str) -> ec.EllipticCurvePrivateKey:
    number = int.from_bytes(_hkdf(b"", secret.encode(), b"osprotocol web push", 40), "big")
    return ec.derive_private_key(number % (_CURVE_ORDER - 1) + 1, ec.SECP256R1())


def _point(key: ec.EllipticCurvePrivateKey) -> bytes:
    return key.public_key().public_bytes(Encoding.X962, PublicFormat.UncompressedPoint)


def _encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def _decode(text: str) -> bytes:
    return base64.urlsafe_b64decode(text + "=" * (-len(text) % 4))
