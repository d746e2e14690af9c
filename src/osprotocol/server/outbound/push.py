"""Web Push: one-line notifications on a person's phone or browser, even while no page is open.

A message is encrypted for the browser (RFC 8291), so that its vendor's push service cannot read it, and signed with
this server's key (RFC 8292), so that nobody else can send to that browser.
"""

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
"""The record size in the header of an encrypted message. Each message is sent as a single record."""
_SALT_BYTES: Final = 16
_SECRET_BYTES: Final = 16
"""The length of a subscription's authentication secret."""
_TTL_S: Final = 24 * 3_600
"""How long a push service keeps a message for a phone that is off."""
_SIGNATURE_LIFETIME_S: Final = 12 * 3_600
_CURVE_ORDER: Final = 0xFFFFFFFF00000000FFFFFFFFFFFFFFFFBCE6FAADA7179E84F3B9CAC2FC632551
"""The order of the curve P-256; a private key is a number below it."""


def public_key(secret: str) -> str:
    """Return the public key that browsers subscribe with. It is derived from the server's secret."""
    return _base64url_encode(_public_bytes(_server_key(secret)))


def check_keys(key: str, auth: str) -> None:
    """Validate the keys of a browser's push subscription.

    Args:
        key: the browser's public key (``p256dh``), in URL-safe base64.
        auth: the browser's authentication secret, in URL-safe base64.

    Raises:
        InvalidOptionError: either is not valid.
    """
    try:
        ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), _base64url_decode(key))
        is_valid = len(_base64url_decode(auth)) == _SECRET_BYTES
    except ValueError, UnsupportedAlgorithm:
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
        text: the notification's single line of text.
        link: a path on the server, or a URL below its address.
        secret: the server's secret, as passed to `public_key`.
        address: the server's URL.
        now: microseconds since 1970.
        private: whether the push service may be in the server's private network.
        proxy: the proxy through which to call the push service, if any.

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
    sealed = encrypt_message(body, device.key, device.auth, ec.generate_private_key(ec.SECP256R1()), salt)
    poster = Poster(private=private, proxy=proxy, is_for_push=True)
    try:
        return await poster.post(device.endpoint, headers, sealed)
    finally:
        await poster.close()


def encrypt_message(text: bytes, key: str, auth: str, ephemeral_key: ec.EllipticCurvePrivateKey, salt: bytes) -> bytes:
    """Encrypt a message for a browser as RFC 8291 specifies, and return the body to post.

    Args:
        text: the message.
        key: the browser's public key, in URL-safe base64.
        auth: the browser's authentication secret, in URL-safe base64.
        ephemeral_key: a new private key, which must be used only once.
        salt: random bytes, which must be used only once.
    """
    browser_key = _base64url_decode(key)
    shared_secret = ephemeral_key.exchange(
        ec.ECDH(), ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), browser_key)
    )
    key_material = _hkdf(
        _base64url_decode(auth), shared_secret, b"WebPush: info\0" + browser_key + _public_bytes(ephemeral_key), 32
    )
    content_key = _hkdf(salt, key_material, b"Content-Encoding: aes128gcm\0", 16)
    nonce = _hkdf(salt, key_material, b"Content-Encoding: nonce\0", 12)
    header = (
        salt
        + _RECORD_BYTES.to_bytes(4, "big")
        + bytes((len(_public_bytes(ephemeral_key)),))
        + _public_bytes(ephemeral_key)
    )
    # The byte 2 is the padding delimiter that marks the last record.
    return header + AESGCM(content_key).encrypt(nonce, text + b"\2", None)


def _hkdf(salt: bytes, secret: bytes, info: bytes, length: int) -> bytes:
    return HKDF(hashes.SHA256(), length, salt, info).derive(secret)


def _vapid_header(key: ec.EllipticCurvePrivateKey, endpoint: str, address: str, now_s: int) -> str:
    """Return the Authorization header that identifies this server to a push service: a signed JWT (VAPID, RFC 8292).

    `address` is the server's URL, which serves as the contact. Apple rejects a contact that is not an https URL.
    """
    audience, contact = urlsplit(endpoint), urlsplit(address)
    claims = {
        "aud": f"{audience.scheme}://{audience.netloc}",
        "exp": now_s + _SIGNATURE_LIFETIME_S,
        "sub": f"https://{contact.netloc}",
    }
    token = ".".join(_base64url_encode(json.dumps(part).encode()) for part in ({"typ": "JWT", "alg": "ES256"}, claims))
    # The library returns a DER signature, but a JWT needs its two numbers as 32 bytes each.
    r, s = decode_dss_signature(key.sign(token.encode(), ec.ECDSA(hashes.SHA256())))
    signature = _base64url_encode(r.to_bytes(32, "big") + s.to_bytes(32, "big"))
    return f"vapid t={token}.{signature}, k={_base64url_encode(_public_bytes(key))}"


def _server_key(secret: str) -> ec.EllipticCurvePrivateKey:
    """Derive the server's signing key from its secret, so that the key is always the same and need not be stored."""
    number = int.from_bytes(_hkdf(b"", secret.encode(), b"osprotocol web push", 40), "big")
    return ec.derive_private_key(number % (_CURVE_ORDER - 1) + 1, ec.SECP256R1())


def _public_bytes(key: ec.EllipticCurvePrivateKey) -> bytes:
    """Return the public half of a key as an uncompressed curve point, the form that Web Push uses."""
    return key.public_key().public_bytes(Encoding.X962, PublicFormat.UncompressedPoint)


def _base64url_encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data, padded=False).decode()


def _base64url_decode(text: str) -> bytes:
    return base64.urlsafe_b64decode(text)
