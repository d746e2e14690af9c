"""Approvers see who asked, and can narrow their inbox."""

import html
import re

import pytest

from osprotocol.server import eligibility
from osprotocol.server.channels.messages import compose_message
from osprotocol.server.console.pages import inbox
from tests.notifying import asking, office
from tests.server.console.visits import asked, listed, text_of
from tests.server.security.world import world


async def test_pages_name_every_starter_and_report_the_unknown_one():
    async with world() as it:
        run = await asking.with_options(by=["operator", "aberg"]).start({"four_eyes": True})
        await it.client.clock.settle()
        browser = await it.browser("approver")
        for path in ("/inbox", f"/runs/{run.id}", f"/requests/{run.requests[0].id}"):
            text = text_of((await browser.get(path)).text).lower()
            assert "started by operator and aberg" in text
            assert "excludes no user for the starter aberg" in text


async def test_a_message_and_a_summary_name_every_starter():
    async with office() as it:
        for approvers in (["ann", "bo"], ["bo"]):
            await asking.with_options(by=["shop", "cy"]).start({"approvers": approvers})
        await it.client.clock.settle()
        await it.look()
        texts = [compose_message(one, "", ["link"] * one.size).text for one in it.sent]
        assert sorted(text.count("started by shop and cy") for text in texts) == [1, 2]


@pytest.mark.slow
async def test_the_filter_finds_requests_beyond_a_full_inbox_and_stays_while_paging(client, monkeypatch):
    async with world(given=client) as it:
        given = [("guarded", "x"), ("guarded", "y"), ("secluded", "Müller & Co"), *[("guarded", "Müller & Co")] * 2]
        ids = [(await asked(it, *one)).id for one in given]
        browser = await it.browser("approver")
        monkeypatch.setattr(eligibility, "MAX_INBOX_REQUESTS", 2)
        monkeypatch.setattr(inbox, "_PAGE_SIZE", 1)
        first = (await browser.get("/inbox", params={"workflow": "guarded", "text": "& MÜLLER"})).text
        second = (await browser.get(html.unescape(re.search(r'href="([^"]+)">More', first)[1]))).text
        assert listed(first) + listed(second) == ids[3:]


async def test_the_filter_shows_no_hidden_workflow(client):
    async with world(given=client) as it:
        await asked(it, "secluded", "x")
        await it.services.users.change("viewer", workflows=["guarded"], by="admin")
        for person, name in (("viewer", "secluded"), ("viewer", "*"), ("approver", "\0")):
            page = await (await it.browser(person)).get("/inbox", params={"view": "all", "workflow": name})
            assert listed(page.raise_for_status().text) == []
