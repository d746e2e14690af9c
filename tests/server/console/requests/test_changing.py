"""Approving with changes on the page of a request, as people without script do it."""

from typing import Any

import pytest
from pydantic import BaseModel

from osprotocol import Context, File, Link, workflow
from osprotocol.protocol.request import Request
from tests.server.console.reading import form_in, send
from tests.server.console.visits import action_of, asked, text_of
from tests.server.security.world import World, world

pytestmark = pytest.mark.slow

SHOWN = {"order": 7, "amount": 500, "pin": "1234", "in_full": True, "note": "kept"}


class Invoice(BaseModel):
    amount: int
    scans: list[File]
    order: Link


INVOICE = Invoice(amount=5, scans=[File(b"%PDF", "scan.pdf", "application/pdf")], order=Link("https://example.org/7"))


@workflow(name="page-invoice")
async def invoice(ctx: Context) -> bool:
    approved = (await ctx.wait_for_approval("Pay?", payload=INVOICE, edit=Invoice)).value
    return bool(approved == INVOICE.model_copy(update={"amount": 6}))


async def page_of(made: World, request: Request, person: str = "approver") -> tuple[Any, str]:
    browser = await made.browser(person)
    return browser, (await browser.get(f"/requests/{request.id}")).text


async def test_what_nobody_touches_is_approved_as_it_is() -> None:
    """The form holds the payload; sending it back is no change, also where a page does not show a field."""
    async with world() as made:
        request = await asked(made, "page-refund")
        browser, page = await page_of(made, request)
        form = dict(form_in(page, action_of(request)))
        assert (form["v/amount"], form["v/in_full"], form["v/pin"]) == ("500", "true", "")
        assert (await send(browser, page, action_of(request), "approve")).status_code == 303
        after = await made.client._engine.find_request(request.id)
        assert (after.status, after.revision, after.payload) == ("approved", 1, SHOWN)


async def test_what_is_typed_in_is_approved() -> None:
    """Also a box that is no longer ticked; what the form does not have stays."""
    async with world() as made:
        request = await asked(made, "page-refund")
        browser, page = await page_of(made, request)
        answer = await send(browser, page, action_of(request), "approve", v__amount="400", v__in_full=[])
        assert answer.status_code == 303
        after = await made.client._engine.find_request(request.id)
        assert (after.status, after.payload, after.original) == (
            "approved", {**SHOWN, "amount": 400, "in_full": False}, SHOWN,
        )  # fmt: skip


async def test_a_change_that_does_not_fit_comes_back() -> None:
    """With what is wrong beside its field, and as it was typed."""
    async with world() as made:
        request = await asked(made, "page-refund")
        browser, page = await page_of(made, request)
        answer = await send(browser, page, action_of(request), "approve", v__amount="0")
        assert answer.status_code == 422
        assert "must be at least 1" in answer.text
        assert dict(form_in(answer.text, action_of(request)))["v/amount"] == "0"
        assert (await made.question(request.run_id)).revision == 1


async def test_enter_in_a_field_decides_nothing() -> None:
    """The first button of the form is the one that Enter presses."""
    async with world() as made:
        request = await asked(made, "page-refund")
        browser, page = await page_of(made, request)
        answer = await send(browser, page, action_of(request), "", v__amount="400")
        assert answer.status_code == 422
        assert dict(form_in(answer.text, action_of(request)))["v/amount"] == "400"
        assert (await made.question(request.run_id)).status == "open"


async def test_the_next_voter_sees_what_was_changed() -> None:
    """Before and after, by whom; an answer to the page from before is refused, and its change forgotten."""
    async with world() as made:
        await made.add_person("bea", "approver")
        request = await asked(made, "page-refund", 2)
        other, old = await page_of(made, request, "bea")
        browser, page = await page_of(made, request)
        await send(browser, page, action_of(request), "approve", v__amount="400")
        late = await send(other, old, action_of(request), "approve", v__amount="300")
        assert late.status_code == 409
        assert dict(form_in(late.text, action_of(request)))["v/amount"] == "400"
        text = text_of(late.text)
        assert "approver changed this. Votes on earlier versions do not count." in text
        assert "approver changed this and approved it" in text
        assert "500" in text
        answer = await send(other, late.text, action_of(request), "approve", viewed="yes")
        assert answer.status_code == 303
        after = await made.client._engine.find_request(request.id)
        assert (after.status, after.payload) == ("approved", {**SHOWN, "amount": 400})


async def test_one_tick_allows_a_tool_for_the_rest_of_the_run() -> None:
    """The form has nothing else: what nobody may change stands above it, and stays."""
    async with world() as made:
        request = await asked(made, "page-tool")
        browser, page = await page_of(made, request)
        assert "Allow all further calls of bash in this run" in page
        assert [name for name, _ in form_in(page, action_of(request)) if name.startswith("v")] == []
        assert (await send(browser, page, action_of(request), "approve", v__rest_of_run="true")).status_code == 303
        after = await made.client._engine.find_request(request.id)
        assert after.payload == {"tool": "bash", "arguments": {"command": "ls"}, "rest_of_run": True}
        await made.client.clock.settle()
        assert await (await made.client.get(request.run_id)).result == [("approver",), ("approver",)]


async def test_the_audit_log_names_each_change_and_no_secret() -> None:
    """Compared with the version that the editor saw."""
    async with world() as made:
        await made.add_person("bea", "approver")
        request = await asked(made, "page-refund", 3)
        for person, typed in (("approver", {"v__amount": "400"}), ("bea", {"v__amount": "300", "v__pin": "9876"})):
            browser, page = await page_of(made, request, person)
            await send(browser, page, action_of(request), "approve", viewed="yes", **typed)
        last = (await made.services.audit_log.entries(request=request.id, limit=1))[0]
        assert last.detail["changes"] == [
            {"field": "Amount", "from": "400", "to": "300"},
            {"field": "Pin", "from": "[redacted]", "to": "[redacted]"},
        ]
        text = text_of((await (await made.browser("admin")).get("/audit")).text)
        assert "bea changed and approved" in text
        assert "(Amount: 400 → 300; Pin changed)" in text


async def test_a_stale_form_does_not_approve_a_change_that_it_did_not_show() -> None:
    """Also if all its visible fields equal the new version."""
    async with world() as made:
        await made.add_person("bea", "approver")
        request = await asked(made, "page-refund", 2)
        other, old = await page_of(made, request, "bea")
        browser, page = await page_of(made, request)
        await send(browser, page, action_of(request), "approve", v__amount="400", v__pin="9876")
        assert (await send(other, old, action_of(request), "approve", v__amount="400")).status_code == 409


async def test_files_and_links_survive_an_edit_of_another_field() -> None:
    """The workflow gets the same content."""
    async with world() as made:
        request = await asked(made, "page-invoice")
        browser, page = await page_of(made, request)
        assert (await send(browser, page, action_of(request), "approve", v__amount="6")).status_code == 303
        await made.client.clock.settle()
        assert await (await made.client.get(request.run_id)).result is True
