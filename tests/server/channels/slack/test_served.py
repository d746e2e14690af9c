"""Slack as `osp serve` uses it: a message, and a vote that comes back on the connection that the server opened."""

from pathlib import Path

import pytest

from osprotocol import connect
from osprotocol.protocol.reach import Address
from osprotocol.server.channels.slack import socket
from osprotocol.server.serve import serving
from osprotocol.server.settings import ServerSettings
from tests.notifying import asking
from tests.services.opening import services_of
from tests.slacking import FakeSlack, click, text_of

ANN = "U0ANN000"


async def test_a_person_approves_a_request_in_slack(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Also after the connection was lost. The message says so afterwards, and the database has no token."""
    monkeypatch.setattr(socket, "_CHECK_INTERVAL_S", 0.05)
    async with FakeSlack() as slack, connect(tmp_path / "runs.db") as client:
        services = services_of(client)
        async with serving(client, services, ServerSettings(port=0, channels=(slack.settings,))):
            await services.users.add("ann", ["approver"], by="setup")
            await services.addresses.set("ann", [Address(channel="slack", to=ANN)], by="setup")
            await services.slack_accounts.confirm("ann", ANN, await services.slack_accounts.create_code("ann", ANN))
            run = await asking.start({"approvers": ["ann"]}, "Pay 500?")
            message = await slack.next("chat.postMessage")
            await slack.hang_up()
            await slack.press(click(message, "Approve", ANN))
            assert await run.result() == "approved"
            assert "ann approved this" in text_of(await slack.next("chat.update"))
        stored = b"".join(file.read_bytes() for file in tmp_path.iterdir())
        assert ANN.encode() in stored
        assert b"xoxb" not in stored
        assert b"xapp" not in stored
