"""Payloads in a real browser: what nobody touches stays, numbers are read in its language, bulk approval."""

import asyncio
import datetime as dt
import re
from decimal import Decimal
from typing import Any

import pytest
from playwright.async_api import Page, expect
from pydantic import BaseModel

from osprotocol import Context, Execution, workflow
from tests.browser.desk import Desk, until_open
from tests.browser.gestures import open_sheet, press, request_path
from tests.server.console.models import exactly, generated


class Payment(BaseModel):
    payee: str
    amount: Decimal
    currency: str = "EUR"
    due: dt.date | None = dt.date(2030, 1, 15)


@workflow(name="edit-generated")
async def edit_generated(ctx: Context, seed: int) -> str:
    value = generated(seed)
    return exactly((await ctx.wait_for_approval("Fine?", payload=value, edit=type(value))).value)


@workflow(name="edit-payment")
async def pay(ctx: Context, payee: str, required: int = 1) -> Payment:
    payment = Payment(payee=payee, amount=Decimal("500.10"))
    return (await ctx.wait_for_approval(f"Pay {payee}?", payload=payment, edit=Payment, required=required)).value


async def started(desk: Desk, flow: Any, *arguments: Any) -> Execution[Any]:
    execution = await desk.client.create_run(flow, *arguments).start()
    await until_open(execution)
    return execution


async def open_form(page: Page, execution: Execution[Any]) -> None:
    await page.goto(f"{request_path(execution)}?sheet=approve")
    await page.get_by_text("Change it before").click()


@pytest.mark.parametrize(("has_script", "seeds"), [(True, range(4)), (False, range(4, 8))], ids=["script", "none"])
async def test_generated_payloads_keep_every_field_but_the_edited_one(
    desk: Desk, has_script: bool, seeds: range
) -> None:
    """The workflow gets the same Python value."""
    page = await desk.sign_in(java_script_enabled=has_script, locale="de-DE", timezone_id="Asia/Kolkata")
    for seed in seeds:
        execution = await started(desk, edit_generated, seed)
        await open_form(page, execution)
        await page.get_by_label("Counter").fill("2")
        for box in await page.locator("[data-viewed]").all():
            await box.check()
        async with page.expect_event("load"):  # `expect_navigation` also ends when a script rewrites the address
            await press(page, "Approve")
        assert await execution.result == exactly(generated(seed).model_copy(update={"counter": 2})), seed


async def test_an_amount_with_two_meanings_is_asked_about_and_the_change_is_named(desk: Desk) -> None:
    """Nothing that was typed is lost, and the next approver confirms the new amount."""
    desk.watch.allow("422")
    execution, page = await started(desk, pay, "Acme", 2), await desk.sign_in("ada", locale="de-DE")
    await open_form(page, execution)
    await expect(page.get_by_label("Amount")).to_have_value("500,10")
    await page.get_by_label("Amount").fill("1.250")
    await press(page, "Approve")
    await expect(page.get_by_role("alert")).to_contain_text("type 1250 or 1,25")
    await expect(page.get_by_label("Amount")).to_have_value("1.250")
    await page.get_by_label("Amount").fill("1.250,00")
    await press(page, "Approve")
    change = "Amount: 500.10 EUR → 1,250.00 EUR"
    await expect(page.get_by_label("Outcome")).to_contain_text(change)
    other = await desk.sign_in("ben")
    await other.goto("/inbox")
    await expect(other.locator(".ask")).to_contain_text(change)
    await expect(other.locator(".asked-title")).to_contain_text(change)
    await expect(await open_sheet(other, "Approve")).to_contain_text(change)


async def test_a_half_typed_date_is_not_sent_as_none(desk: Desk) -> None:
    """The browser would send an empty text for it."""
    execution, page = await started(desk, pay, "Acme"), await desk.sign_in(java_script_enabled=False)
    await open_form(page, execution)
    await page.get_by_label("Due").press("Backspace")
    await press(page, "Approve")
    await expect(page.get_by_label("Due")).to_be_focused()
    await page.get_by_label("Due").fill("2030-02-15")
    await press(page, "Approve")
    assert (await execution.result).due == dt.date(2030, 2, 15)


@pytest.mark.parametrize(("has_script", "number"), [(True, 50), (False, 2)], ids=["script", "none"])
async def test_all_approvals_take_three_clicks(desk: Desk, has_script: bool, number: int) -> None:
    """With their total in sight before the last one."""
    executions = await asyncio.gather(*(started(desk, pay, f"supplier {one}") for one in range(number)))
    page = await desk.sign_in(java_script_enabled=has_script)
    await page.goto("/inbox")
    await page.get_by_role("checkbox" if has_script else "link", name="Select all").click()
    await page.get_by_role("button", name="Approve…").click()
    await expect(page.locator(".totals")).to_contain_text(f"{Decimal('500.10') * number:,} EUR")
    await page.get_by_role("button", name="Approve the selected").click()
    await expect(page.get_by_role("heading", level=1)).to_have_text(f"{number} of {number} decisions recorded")
    assert {(await execution.result).amount for execution in executions} == {Decimal("500.10")}


async def test_select_all_leaves_out_what_arrives_or_changes_afterwards(desk: Desk) -> None:
    """A tick is for the version that was in the list."""
    _, changed = await started(desk, pay, "kept"), await started(desk, pay, "changed", 2)
    page = await desk.sign_in("ada")
    await page.goto("/inbox")
    await page.get_by_label("Select all").check()
    await changed.approve(value=Payment(payee="changed", amount=Decimal(95_000)), by="ben")
    await started(desk, pay, "late")
    await page.get_by_role("button", name=re.compile("1 new question")).click()
    await expect(page.locator(".ask")).to_have_count(3)
    await expect(page.locator("#selected-count")).to_have_text("1 selected")
    await page.get_by_role("button", name="Approve…").click()
    await expect(page.locator(".confirm > li")).to_have_text([re.compile("Pay kept")])


async def test_a_total_is_only_shown_for_the_requests_that_are_ticked(desk: Desk) -> None:
    """Updating it decides nothing."""
    executions = [await started(desk, pay, payee) for payee in ("one", "two")]
    page = await desk.sign_in(java_script_enabled=False)
    await page.goto("/inbox?select=all")
    await page.get_by_role("button", name="Approve…").click()
    await page.get_by_label("Pay two?").uncheck()
    await expect(page.locator(".totals")).to_be_hidden()
    await press(page, "Update the total")
    await expect(page.locator(".totals")).to_have_text("500.10 EUR total of 1 request")
    assert [len((await execution.refresh()).requests) for execution in executions] == [1, 1]
