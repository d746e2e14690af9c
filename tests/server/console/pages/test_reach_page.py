"""Notifications in the console: a section of the settings, and a word on requests that reach nobody."""

import pytest

from tests.mailing import MailServer
from tests.server.console.reading import form_in
from tests.server.routes.approvers import asked, mailing
from tests.server.security.world import World, world

PATH = "/settings/reach"
ANN = {"channel": "mail", "to": "ann@example.org", "after": "10"}


async def page_after(it: World, person: str, **sent: str) -> str:
    """What comes of a form of the section."""
    browser = await it.browser(person)
    csrf = dict(form_in((await browser.get("/settings")).text, PATH))["csrf"]
    return (await browser.post(PATH, data={"csrf": csrf, **sent}, follow_redirects=True)).text


async def test_an_address_is_added_tried_and_removed_without_script() -> None:
    async with MailServer() as mail, mailing(mail) as it:
        page = await page_after(it, "approver", action="add", **ANN)
        assert "ann@example.org" in page
        assert "after 10 min" in page
        assert "Sent a test to" in await page_after(it, "approver", action="test", owner="approver")
        assert (await mail.next())["To"] == "ann@example.org"
        page = await page_after(it, "approver", action="remove", **ANN)
        assert "You get no notifications of requests yet" in page


async def test_a_wrong_address_comes_back_with_what_was_typed() -> None:
    """And says what is wrong."""
    async with MailServer() as mail, mailing(mail) as it:
        page = await page_after(it, "approver", action="add", **ANN | {"to": "ann"})
        assert "use an e-mail address" in page
        assert ("to", "ann") in form_in(page, PATH)


async def test_only_admins_choose_for_others() -> None:
    async with MailServer() as mail, mailing(mail) as it:
        assert "@finance" in await page_after(it, "admin", action="add", owner="@finance", **ANN)
        assert "not allowed" in await page_after(it, "approver", action="add", owner="@finance", **ANN)
        assert "@finance" not in await page_after(it, "approver", action="add", **ANN)


@pytest.mark.slow
async def test_a_request_names_who_was_not_notified() -> None:
    """Not if the server has no channels."""
    async with MailServer() as mail, mailing(mail) as it:
        request = await asked(it, "approver", "@finance")
        browser = await it.browser("operator")
        told = "Not notified, because no address is known"
        assert told in (await browser.get(f"/requests/{request}")).text
        await page_after(it, "admin", action="add", owner="approver", **ANN)
        await page_after(it, "admin", action="add", owner="@finance", **ANN)
        assert told not in (await browser.get(f"/requests/{request}")).text
    async with world() as it:
        browser = await it.browser("operator")
        assert told not in (await browser.get(f"/requests/{await asked(it, 'approver')}")).text
        assert "Notifications" not in (await browser.get("/settings")).text
