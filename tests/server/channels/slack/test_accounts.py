"""A Slack account votes for a user only after that user has proved to own it."""

from datetime import timedelta
from urllib.parse import parse_qsl, quote, urlsplit

import pytest

from osprotocol.protocol.reach import Address
from tests.server.channels.slack.desk import ANN, BO, EVE, Desk, desk
from tests.slacking import Call, buttons

pytestmark = pytest.mark.slow

STORED_BY_A_RELEASE = f'[{{"channel":"slack","to":"{EVE}","afterMs":0,"outcomes":false}}]'


async def first_click(it: Desk) -> tuple[Call, dict[str, str]]:
    """The user ``approver`` has EVE as an address, which presses Approve. Gives the message and the link's fields."""
    await it.it.services.database.write(
        lambda transaction: transaction.execute("put_reach", "approver", STORED_BY_A_RELEASE)
    )
    await it.ask("approver")
    [message] = await it.look()
    await it.press(message, "Approve", EVE)
    told = await it.slack.next("chat.postEphemeral")
    assert told["user"] == EVE
    link = urlsplit(buttons(told)["Confirm account"]["url"])
    assert link.path == "/settings/slack"
    return message, dict(parse_qsl(link.query))


async def voters(it: Desk) -> list[str]:
    return [one.by for request in await it.it.client.requests(open=None) for one in request.responses]


async def test_an_address_of_a_release_gets_messages_and_votes_once_it_is_confirmed() -> None:
    async with desk() as it:
        message, link = await first_click(it)
        assert "code=" not in buttons(message)["Open"]["url"]
        browser = await it.it.browser("approver")
        assert "is not confirmed" in (await browser.get("/settings")).text
        async with it.it.http() as from_slack:  # a link from another site comes without the cookie
            sign_in = (await from_slack.get("/settings/slack", params=link)).headers["location"]
        assert "Is this your Slack account?" in (await browser.get(sign_in, follow_redirects=True)).text
        await it.press(message, "Approve", EVE)
        assert await voters(it) == []
        assert (await browser.post("/settings/slack", data=link)).status_code == 200
        [record] = await it.it.services.audit_log.entries(limit=1)
        assert (record.action, record.by, record.via) == ("slack.confirm", "approver", "session")
        await it.press(message, "Approve", EVE)
        assert await voters(it) == ["approver"]
        assert (await browser.post("/settings/slack", data=link)).status_code == 400


async def test_nobody_else_can_use_the_link() -> None:
    """Not a user to whom it was passed on, not a token, and not whoever has only the link."""
    async with desk() as it, it.it.http() as nobody, it.it.http("approver") as token:
        message, link = await first_click(it)
        assert (await (await it.it.browser("ann")).post("/settings/slack", data=link)).status_code == 400
        assert (await token.post("/settings/slack", data=link)).status_code == 403
        assert (await nobody.get("/settings/slack", params=link)).status_code == 303
        for request_id in (quote(f"slack/{EVE}", safe=""), (await it.it.client.requests()).items[0].id):
            assert (await nobody.get(f"/requests/{request_id}", params={"code": link["proof"]})).status_code != 200
        assert await it.it.services.links.redeem_sign_in(link["proof"]) is None
        await it.press(message, "Approve", EVE)
        assert await voters(it) == []


@pytest.mark.parametrize("why", ["expired", "another account", "address removed"])
async def test_a_link_confirms_its_own_account_for_ten_minutes(why: str) -> None:
    async with desk() as it:
        _, link = await first_click(it)
        if why == "expired":
            await it.it.client.clock.advance(timedelta(minutes=10))
        else:
            await it.reach("approver", "U0OTHER0")
        link |= {"member": "U0OTHER0"} if why == "another account" else {}
        assert (await (await it.it.browser("approver")).post("/settings/slack", data=link)).status_code == 400
        assert await it.it.services.slack_accounts.confirmed("approver") == ()


@pytest.mark.parametrize("end", ["removed", "changed", "disabled", "company account"])
async def test_the_proof_ends_and_does_not_come_back(end: str) -> None:
    """The links in the messages to that account end too."""
    async with desk() as it, it.it.http() as nobody:
        services = it.it.services
        await it.ask("ann")
        [message] = await it.look()
        link = buttons(message)["Open"]["url"]
        assert (await nobody.get(link)).status_code == 200
        if end == "disabled":
            await services.users.change("ann", disabled=True, by="root")
        elif end == "company account":
            await services.users.change("ann", account="ann@example.org", by="root")
        else:
            await it.reach("ann", *([EVE] if end == "changed" else []))
        await services.users.change("ann", disabled=False, by="root")
        await it.reach("ann", ANN)
        await it.press(message, "Approve", ANN)
        assert await voters(it) == []
        assert (await nobody.get(link)).status_code != 200
        ended = [one.detail for one in await services.audit_log.entries() if one.action == "slack.end"]
        assert ended == [{"user": "ann", "member": ANN}]


async def test_the_proof_outlasts_changes_to_other_addresses() -> None:
    async with desk() as it:
        addresses = [Address(channel="slack", to=EVE), Address(channel="slack", to=BO, after_ms=60_000)]
        assert (await it.it.services.addresses.set("bo", addresses, by="root")).unconfirmed == (EVE,)
        assert await it.it.services.slack_accounts.confirmed("bo") == (BO,)
