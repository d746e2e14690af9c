"""People who leave, and guards without effect: on the pages and in the API."""

from typing import Any

from osprotocol import Context, workflow
from tests.server.console.reading import form_in
from tests.server.console.visits import text_of
from tests.server.security.world import World, world


@workflow(name="page-leaving")
async def leaving(ctx: Context, who: dict[str, Any]) -> bool:
    schema = {"type": "object", "properties": {"amount": {"type": "integer"}}}
    return (await ctx.wait_for_approval("Pay Acme?", payload={"amount": 5}, edit=schema, **who)).approved


async def asked(made: World, **who: Any) -> str:
    return (await made.question(await made.start("operator", "page-leaving", {"who": who}))).id


async def test_disabling_leads_to_the_stranded_requests_and_reassigns_them() -> None:
    async with world() as made:
        await made.add_person("second", "approver")
        request, admin = await asked(made, approvers=["approver"]), await made.browser("admin")
        disabled = await admin.post("/settings/users/approver", data={"action": "disable"})
        page = (await admin.get(disabled.headers["location"])).text
        assert all(words in text_of(page) for words in ("Pay Acme?", "Cannot be decided", "approver is disabled"))
        assert "approver is disabled" in text_of((await admin.get(f"/requests/{request}")).text)
        form = dict(form_in(page, "/settings/reassign"))
        wrong = await admin.post("/settings/reassign", data={**form, "to": "operator"})
        assert (wrong.status_code, "does not have the role approver" in text_of(wrong.text)) == (400, True)
        done = await admin.post("/settings/reassign", data={**form, "to": "second"})
        assert "second now answers 1 request for approver" in text_of(done.text)
        inbox = text_of((await (await made.browser("second")).get("/inbox")).text)
        assert "An admin reassigned this from approver to second" in inbox
        assert ("cannot be decided" in inbox, "approver has not voted" in inbox) == (False, False)


async def test_the_api_lists_stranded_requests_and_only_admins_reassign() -> None:
    async with world() as made:
        await made.add_person("second", "approver")
        request, admin = await asked(made, approvers=["approver"]), made.http("admin")
        changed = await admin.patch("/api/v1/users/approver", json={"disabled": True})
        assert [one["requestId"] for one in changed.json()["stranded"]] == [request]
        body = {"from": "approver", "to": "second", "requestId": request}
        assert (await made.http("second").post("/api/v1/requests/reassign", json=body)).status_code == 403
        for _ in range(2):
            done = await admin.post("/api/v1/requests/reassign", json=body)
            assert [one["outcome"] for one in done.json()["items"]] == ["reassigned"]
        (record,) = [one for one in await made.services.audit_log.entries() if one.action == "request.reassign"]
        assert (record.by, record.request_id) == ("admin", request)


async def test_a_named_starter_never_replaces_the_person_of_the_token() -> None:
    async with world() as made:
        body = {"workflow": "page-leaving", "input": {"who": {}}, "options": {"by": "approver"}}
        run_id = (await made.http("operator").post("/api/v1/runs", json=body)).json()["id"]
        await made.client.clock.settle()
        assert (await made.question(run_id)).started_by == ("operator", "approver")


async def test_the_page_names_a_guard_without_effect() -> None:
    async with world() as made:
        page = await (await made.browser("approver")).get(f"/requests/{await asked(made, not_by=['anne'])}")
        assert "not_by names anne, but no user" in text_of(page.text)


async def test_the_page_says_that_a_change_needs_another_person() -> None:
    async with world() as made:
        await made.add_person("second", "approver")
        request, browser = await asked(made, four_eyes=True), await made.browser("approver")
        assert "another person must approve a change" in text_of((await browser.get(f"/requests/{request}")).text)
        await made.http("approver").post(f"/api/v1/requests/{request}/approve", json={"value": {"amount": 9}})
        text = text_of((await browser.get(f"/requests/{request}")).text)
        assert all(words in text for words in ("1 of 2 approvals", "Other people must vote too"))
