"""Addresses for notifications over HTTP: one's own, and for admins those of others."""

import pytest

from tests.mailing import MailServer
from tests.server.routes.approvers import mailing, sent

MAIL = {"channel": "mail", "to": "ann@example.org", "afterMs": 600_000, "outcomes": True}


async def test_a_person_chooses_addresses_and_tries_them() -> None:
    """In a browser: a token that leaked must not lead notifications, with their links, to somebody else."""
    async with MailServer() as mail, mailing(mail) as it:
        status, refusal = await sent(it, "approver", "PUT", "/me/reach", {"addresses": [MAIL]})
        assert (status, refusal["code"]) == (403, "not-permitted")
        browser = await it.browser("approver")
        answer = await browser.put("/api/v1/me/reach", json={"addresses": [MAIL]})
        assert answer.json() == {
            "owner": "approver",
            "addresses": [MAIL | {"problems": False}],
            "failing": [],
            "channels": ["mail"],
            "unconfirmed": [],
        }
        assert (await sent(it, "approver", "GET", "/me/reach"))[1] == answer.json()
        assert (await browser.post("/api/v1/me/reach/test")).json()["items"] == [
            {"channel": "mail", "to": "ann@example.org", "ok": True, "problem": None}
        ]
        assert (await mail.next())["To"] == "ann@example.org"


async def test_an_admin_chooses_the_addresses_of_others() -> None:
    """Also those of groups, and of requests that name nobody."""
    async with MailServer() as mail, mailing(mail) as it:
        for owner in ("approver", "@finance", "*"):
            assert (await sent(it, "operator", "PUT", f"/reach/{owner}", {"addresses": []}))[0] == 403
            status, reach = await sent(it, "admin", "PUT", f"/reach/{owner}", {"addresses": [MAIL]})
            assert (status, reach["owner"], len(reach["addresses"])) == (200, owner, 1)
        listed = (await sent(it, "admin", "GET", "/reach"))[1]["items"]
        assert [one["owner"] for one in listed] == ["*", "@finance", "approver"]
        assert (await sent(it, "admin", "POST", "/reach/*/test", {}))[1]["items"][0]["ok"]
        assert (await sent(it, "admin", "PUT", "/reach/nobody", {"addresses": []}))[0] == 404


async def test_test_notifications_are_limited() -> None:
    """They go wherever somebody wants."""
    async with MailServer() as mail, mailing(mail) as it:
        answers = [(await sent(it, "approver", "POST", "/me/reach/test", {}))[0] for _ in range(11)]
        assert answers == [200] * 10 + [429]


@pytest.mark.slow
async def test_metrics_say_how_people_keep_up() -> None:
    """Tries by channel, and the time until decisions."""
    async with MailServer() as mail, mailing(mail) as it:
        await sent(it, "admin", "PUT", "/reach/*", {"addresses": [MAIL]})
        await sent(it, "admin", "POST", "/reach/*/test", {})
        run = await it.start("operator", "decides", ["approver"])
        await it.client.clock.advance(60)
        await sent(it, "approver", "POST", f"/requests/{(await it.question(run)).id}/approve", {})
        async with it.http("viewer") as http:
            text = (await http.get("/metrics")).text
        assert 'osp_notification_tries_total{channel="mail",outcome="accepted"} 1.0' in text
        assert 'osp_decision_wait_seconds{outcome="approved",workflow="decides"} 60.0' in text
        assert "osp_requests_late 0.0" in text
