"""Who may answer over HTTP: groups, delegation, deputies, and who may see or change that."""

from datetime import timedelta

from osprotocol._foundation.clock import from_datetime, to_iso
from tests.server.routes.approvers import asked, sent
from tests.server.security.world import world


async def test_a_member_sees_and_answers_what_the_group_is_asked() -> None:
    """Groups are changed by admins, and count at once."""
    async with world() as it:
        request = await asked(it, "@finance")
        assert (await sent(it, "approver", "GET", "/requests?mine=true"))[1]["items"] == []
        status, refusal = await sent(it, "approver", "POST", f"/requests/{request}/approve", {})
        assert (status, refusal["code"]) == (403, "not-an-approver")
        assert (await sent(it, "approver", "PATCH", "/users/approver", {"groups": ["finance"]}))[0] == 403
        status, user = await sent(it, "admin", "PATCH", "/users/approver", {"groups": ["finance"]})
        assert (status, user["groups"], user["roles"]) == (200, ["finance"], ["approver"])
        assert (await sent(it, "approver", "GET", "/me"))[1]["groups"] == ["finance"]
        (found,) = (await sent(it, "approver", "GET", "/requests?mine=true"))[1]["items"]
        assert found["id"] == request
        answered = (await sent(it, "approver", "POST", f"/requests/{request}/approve", {}))[1]
        assert (answered["status"], answered["responses"][0]["group"]) == ("approved", "@finance")


async def test_what_others_may_answer_is_not_for_viewers() -> None:
    """It tells who is in which group, as the audit log does."""
    async with world() as it:
        request = await asked(it, "approver")
        path = "/requests?person=approver"
        assert (await sent(it, "viewer", "GET", path))[0] == 403
        assert (await sent(it, "viewer", "GET", "/requests?person=viewer"))[1]["items"] == []
        assert [one["id"] for one in (await sent(it, "operator", "GET", path))[1]["items"]] == [request]


async def test_an_answer_is_handed_only_to_somebody_who_can_sign_in_and_vote() -> None:
    """And only by somebody who could vote."""
    async with world() as it:
        await it.add_person("second", "approver")
        request = await asked(it, "approver")
        path = f"/requests/{request}/delegate"
        assert (await sent(it, "approver", "POST", path, {"to": "nobody"}))[0] == 404
        status, refusal = await sent(it, "approver", "POST", path, {"to": "viewer"})
        assert (status, "does not have the role approver" in refusal["detail"]) == (400, True)
        for person in ("viewer", "operator", "admin"):  # without the role
            assert (await sent(it, person, "POST", path, {"to": "second"}))[0] == 403
        assert (await sent(it, "second", "POST", path, {"to": "approver"}))[0] == 403
        run = request.rpartition("-")[0]
        status, handed = await sent(it, "approver", "POST", f"/runs/{run}/delegate", {"to": "second", "reason": "ill"})
        assert (status, handed["delegations"]) == (
            200,
            [{"by": "approver", "to": "second", "reason": "ill", "reassigned": False}],
        )
        answered = (await sent(it, "second", "POST", f"/requests/{request}/approve", {}))[1]
        assert answered["responses"][0]["onBehalfOf"] == "approver"
        assert (await it.actions())[-2:] == ["request.delegate", "request.vote"]


async def test_a_role_that_is_gone_is_no_longer_anybodys_to_use() -> None:
    """Neither the person's own nor that of whoever they handed it to."""
    async with world() as it:
        await it.add_person("second", "approver")
        request = await asked(it, "approver")
        await sent(it, "approver", "POST", f"/requests/{request}/delegate", {"to": "second"})
        await sent(it, "admin", "PATCH", "/users/approver", {"roles": ["viewer"]})
        assert (await sent(it, "second", "POST", f"/requests/{request}/approve", {}))[0] == 403


async def test_a_token_chooses_no_deputy() -> None:
    """Who stole one could vote long after it was revoked; a browser session can, until the person is back."""
    async with world() as it:
        await it.add_person("second", "approver")
        until = to_iso(from_datetime(it.now + timedelta(days=7)))
        body = {"until": until, "deputy": "second"}
        assert (await sent(it, "approver", "PUT", "/me/away", body))[0] == 403
        browser = await it.browser("approver")
        answer = await browser.put("/api/v1/me/away", json=body)
        assert answer.json()["away"] == {"until": until, "deputy": "second"}
        for wrong in (
            {**body, "deputy": "approver"},
            {**body, "deputy": "viewer"},
            {**body, "until": "2020-01-01T00:00:00Z"},
        ):
            assert (await browser.put("/api/v1/me/away", json=wrong)).status_code == 400
        first, other = await asked(it, "approver"), await asked(it, "approver")
        assert (await sent(it, "second", "POST", f"/requests/{first}/approve", {}))[0] == 200
        assert (await browser.delete("/api/v1/me/away")).status_code == 204
        assert (await sent(it, "second", "POST", f"/requests/{other}/approve", {}))[0] == 403
        await browser.aclose()
