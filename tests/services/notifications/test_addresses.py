"""Addresses for notifications: what is stored, and what is refused."""

from pathlib import Path

import pytest

from osprotocol.errors import InvalidNameError, InvalidOptionError, UserNotFoundError
from osprotocol.protocol.reach import Address
from tests.notifying import CHANNELS
from tests.services.opening import opened

ANN = Address(channel="mail", to="ann@example.org")


@pytest.mark.parametrize(
    ("owner", "address", "error"),
    [
        ("nobody", ANN, UserNotFoundError),
        ("@", ANN, InvalidNameError),
        ("ann", Address(channel="none", to="ann"), InvalidOptionError),
        ("ann", Address(channel="mail", to="ann@example.org\nBcc: eve@example.org"), InvalidOptionError),
        ("ann", Address(channel="mail", to="ann@example.org,eve@example.org"), InvalidOptionError),
        ("ann", Address(channel="mail", to=f"{'a' * 64}@{'b' * 190}.org"), InvalidOptionError),
        ("ann", Address(channel="phone", to="topic/other?x=1"), InvalidOptionError),
        ("ann", Address(channel="phone"), InvalidOptionError),
        ("ann", Address(channel="chat", to="ann"), InvalidOptionError),
    ],
)
async def test_what_cannot_be_an_address_is_refused(
    tmp_path: Path, owner: str, address: Address, error: type[Exception]
) -> None:
    """People fill in a part of what an admin configured, and lead no message elsewhere."""
    async with opened(tmp_path) as services:
        await services.addresses.set_channels(CHANNELS)
        await services.users.add("ann", ["approver"], by="setup")
        with pytest.raises(error):
            await services.addresses.set(owner, [address], by="setup")
        assert await services.addresses.all() == []


async def test_the_audit_log_has_the_channels_of_an_address_alone(tmp_path: Path) -> None:
    """The name of a topic may be all that protects it."""
    async with opened(tmp_path) as services:
        await services.addresses.set_channels(CHANNELS)
        await services.users.add("ann", ["approver"], by="setup")
        await services.addresses.set("ANN", [ANN, Address(channel="phone", to="ann-9f2k")], by="root")
        entry = (await services.audit_log.entries())[0]
        assert (entry.action, entry.by, entry.detail) == (
            "reach.set", "root", {"owner": "ann", "channels": ["mail", "phone"]},
        )  # fmt: skip
