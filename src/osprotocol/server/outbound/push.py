"""Web Push: one line for a person's phone or browser, also while no page is open.

A message is encrypted for the browser (RFC 8291), so that the push service of its maker cannot read it, and signed with
the key of this server (RFC 8292), so that nobody else can send to that browser.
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

from osprotocol._clock import US_PER_S
from osprotocol._ids import Ids
from osprotocol._services.background import SendResult
from osprotocol._services.notifications.devices import Device
from osprotocol.errors import InvalidOptionError
from osprotocol.server.outbound.http import Poster

_TEXT_CHARACTERS: Final = 500
_RECORD_BYTES: Final = 4_096
_SALT_BYTES: Final = 16
_SECRET_BYTES: Final = 16
_KEPT_S: Final = 24 * 3_600
"""How long a push service keeps a message for a phone that is off."""
_SIGNED_S: Final = 12 * 3_600
_KEYS: Final = 0xFFFFFFFF00000000FFFFFFFFFFFFFFFFBCE6FAADA7179E84F3B9CAC2FC632551
"""The order of the curve P-256; a private key is a number below it."""
_NOT_FOUND: Final = "answered 404"


def public_key(secret: str) -> str:
    """What browsers need to know of the key of a server, which is made from its secret."""
    return _text(_point(_own_key(secret)))


def check_keys(key: str, auth: str) -> None:
    """Refuse what no browser gives for messages to it.

    Raises:
        InvalidOptionError: one of them is not valid.
    """
    try:
        ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), _bytes(key))
        is_valid = len(_bytes(auth)) == _SECRET_BYTES
    except (ValueError, UnsupportedAlgorithm):
        is_valid = False
    if not is_valid:
        raise InvalidOptionError("device", "the keys of the browser are not valid; reload the page and try again")


async def push(
    device: Device, text: str, link: str, *, secret: str, address: str, now: int, private: bool = False
) -> SendResult:
    """Show a line on a device; it leads to a page when it is tapped.

    Args:
        device: where.
        text: one line.
        link: a path of the server, or a URL below its address.
        secret: of the server, the one behind `public_key`.
        address: of the server.
        now: microseconds since 1970.
        private: whether the push service may be inside the network of the server.

    Returns:
        What came of it. If `is_gone`, the browser wants no more messages: remove the device.
    """
    body = json.dumps({"text": text[:_TEXT_CHARACTERS], "link": link}).encode()
    headers = {
        "Authorization": _signed(_own_key(secret), device.endpoint, address, now // US_PER_S),
        "Content-Encoding": "aes128gcm",
        "Content-Type": "application/octet-stream",
        "TTL": str(_KEPT_S),
        "Urgency": "high",
    }
    salt = Ids().bits(8 * _SALT_BYTES).to_bytes(_SALT_BYTES, "big")
    sealed = seal(body, device.key, device.auth, ec.generate_private_key(ec.SECP256R1()), salt)
    poster = Poster(private=private)
    try:
        answer = await poster.post(device.endpoint, headers, sealed)
    finally:
        await poster.close()
    problem = None if answer.problem is None else answer.problem.partition(";")[0]  # then comes advice for webhooks
    return answer._replace(problem=problem, is_gone=answer.is_gone or problem == _NOT_FOUND)


def seal(text: bytes, key: str, auth: str, ours: ec.EllipticCurvePrivateKey, salt: bytes) -> bytes:
    """Encrypt a message for a browser, with a key and a salt that are used once."""
    theirs = _bytes(key)
    shared = ours.exchange(ec.ECDH(), ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), theirs))
    secret = _derived(_bytes(auth), shared, b"WebPush: info\0" + theirs + _point(ours), 32)
    content_key = _derived(salt, secret, b"Content-Encoding: aes128gcm\0", 16)
    nonce = _derived(salt, secret, b"Content-Encoding: nonce\0", 12)
    head = salt + _RECORD_BYTES.to_bytes(4, "big") + bytes((len(_point(ours)),)) + _point(ours)
    return head + AESGCM(content_key).encrypt(nonce, text + b"\2", None)


def _derived(salt: bytes, secret: bytes, what: bytes, length: int) -> bytes:
    return HKDF(hashes.SHA256(), length, salt, what).derive(secret)


def _signed(key: ec.EllipticCurvePrivateKey, endpoint: str, address: str, now: int) -> str:
    """The header that says to a push service who sends. Apple refuses a contact that is no https URL."""
    where, contact = urlsplit(endpoint), urlsplit(address)
    claims = {"aud": f"{where.scheme}://{where.netloc}", "exp": now + _SIGNED_S, "sub": f"https://{contact.netloc}"}
    token = ".".join(_text(json.dumps(part).encode()) for part in ({"typ": "JWT", "alg": "ES256"}, claims))
    r, s = decode_dss_signature(key.sign(token.encode(), ec.ECDSA(hashes.SHA256())))
    return f"vapid t={token}.{_text(r.to_bytes(32, 'big') + s.to_bytes(32, 'big'))}, k={_text(_point(key))}"


def _own_key(secret: str) -> ec.EllipticCurvePrivateKey:
    number = int.from_bytes(_derived(b"", secret.encode(), b"osprotocol web push", 40), "big")
    return ec.derive_private_key(number % (_KEYS - 1) + 1, ec.SECP256R1())


def _point(key: ec.EllipticCurvePrivateKey) -> bytes:
    return key.public_key().public_bytes(Encoding.X962, PublicFormat.UncompressedPoint)


def _text(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def _bytes(text: str) -> bytes:
    return base64.urlsafe_b64decode(text + "=" * (-len(text) % 4))
