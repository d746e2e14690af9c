"""Messages to browsers: encrypted for them, signed by the server, and what comes of them."""

import base64
import json

import pytest
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.utils import encode_dss_signature

from osprotocol._services.notifications.devices import Device
from osprotocol.errors import InvalidOptionError
from osprotocol.server.outbound.push import check_keys, encrypt_message, public_key, push
from tests.receiving import Receiving
from tests.server.outbound.subscriptions import AUTH, BROWSER

# The example of RFC 8291, section 5.
TEXT = b"When I grow up, I want to be a watermelon"
OURS = "yfWPiYE-n46HLnH0KqZOF1fJJU3MYrct3AELtAQ-oRw"
SALT = "DGv6ra1nlYgDCS1FRnbzlw"
SEALED = (
    "DGv6ra1nlYgDCS1FRnbzlwAAEABBBP4z9KsN6nGRTbVYI_c7VJSPQTBtkgcy27mlmlMoZIIgDll6e3vCYLocInmYWAmS6TlzAC8wEqKK6PBru3jl"
    "7A_yl95bQpu6cVPTpK4Mqgkf1CXztLVBSt2Ks3oZwbuwXPXLWyouBWLVWGNWQexSgSxsj_Qulcy4a-fN"
)


def data(text: str) -> bytes:
    return base64.urlsafe_b64decode(text + "=" * (-len(text) % 4))


def test_a_message_is_sealed_as_the_standard_says() -> None:
    """Byte for byte as in its example."""
    ours = ec.derive_private_key(int.from_bytes(data(OURS), "big"), ec.SECP256R1())
    assert encrypt_message(TEXT, BROWSER, AUTH, ours, data(SALT)) == data(SEALED)


async def test_a_push_service_learns_who_sends_and_not_what() -> None:
    """The signature is of the server's key, for this service and half a day."""
    async with Receiving(201) as service:
        device = Device("x", "ann", "phone", service.url, BROWSER, AUTH, 0)
        answer = await push(
            device, "Pay?", "/requests/1", secret="s", address="https://runs.example", now=0, private=True
        )
        received = await service.next()
    assert answer.problem is None
    assert b"Pay" not in received.body
    token, _, shown = received.headers["authorization"].removeprefix("vapid t=").partition(", k=")
    assert shown == public_key("s")
    signed, _, signature = token.rpartition(".")
    r, s = (int.from_bytes(part, "big") for part in (data(signature)[:32], data(signature)[32:]))
    sender = ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), data(shown))
    sender.verify(encode_dss_signature(r, s), signed.encode(), ec.ECDSA(hashes.SHA256()))
    claims = json.loads(data(signed.split(".")[1]))
    assert claims == {"aud": f"http://127.0.0.1:{service.port}", "exp": 43_200, "sub": "https://runs.example"}


@pytest.mark.parametrize(("status", "is_gone"), [(404, True), (410, True), (500, False), (302, False)])
async def test_a_browser_that_wants_no_more_is_gone(status: int, is_gone: bool) -> None:
    """Services say that in two ways."""
    async with Receiving(status) as service:
        device = Device("x", "ann", "phone", service.url, BROWSER, AUTH, 0)
        answer = await push(device, "Pay?", "/", secret="s", address="https://runs.example", now=0, private=True)
    assert (answer.problem, answer.is_gone) == (f"answered {status}", is_gone)


@pytest.mark.parametrize(("key", "auth"), [("", AUTH), (BROWSER, ""), (BROWSER[:-2], AUTH), ("ä", AUTH), (AUTH, AUTH)])
def test_keys_that_no_browser_gives_are_rejected(key: str, auth: str) -> None:
    """Before they are kept."""
    check_keys(BROWSER, AUTH)
    with pytest.raises(InvalidOptionError, match="keys of the browser"):
        check_keys(key, auth)
