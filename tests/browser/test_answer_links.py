"""Answering from a message, in a browser in which nobody is signed in."""

import re
from typing import Any

import pytest
from playwright.async_api import Page, Request, expect

from osprotocol import Execution
from tests.browser import flows
from tests.browser.desk import Desk, until_open
from tests.browser.gestures import PASSWORD, ada_with_password, asked, decide, sign_in_with

PHONE: dict[str, Any] = {"viewport": {"width": 390, "height": 844}, "is_mobile": True, "has_touch": True}


async def link_to(desk: Desk, execution: Execution[Any], name: str = "ada") -> str:
    """The address in a message to a person."""
    await desk.person(name)
    request = execution.requests[0].id
    return f"/requests/{request}?code={await desk.services.links.create_answer(name, request)}"


async def test_somebody_answers_on_a_phone(desk: Desk) -> None:
    """From the link to the receipt: no sign-in, no script, no cookie, and no request that tells the code."""
    execution = await asked(desk, payload={"url": "https://example.org/" + "a" * 200, "amount": flows.BIG})
    link = await link_to(desk, execution)
    window, seen = await desk.window(**PHONE), list[Request]()
    window.on("request", lambda request: seen.append(request))
    page = await window.new_page()
    await page.goto(link)
    await expect(page.get_by_role("main")).to_contain_text("You answer as ada. Not you? Sign in.")
    assert await page.evaluate("document.scrollingElement.scrollWidth") <= 390
    await decide(page, "Approve")
    await expect(page.get_by_role("heading", name="You approved this")).to_be_visible()
    assert (await execution.result).startswith("approved by ada")
    await page.goto(link)
    await expect(page.get_by_role("main")).not_to_contain_text(str(flows.BIG))
    assert await window.cookies() == []
    code = link.partition("code=")[2]
    loaded = [one for one in seen if one.resource_type not in ("document", "other")]
    assert {one.resource_type for one in loaded} == {"stylesheet"}
    assert not [one.url for one in seen if code in (await one.all_headers()).get("referer", "")]


@pytest.mark.parametrize("script", ["form.submit()", "form.requestSubmit()", "approve.click()"])
async def test_a_scanner_that_runs_scripts_answers_nothing(desk: Desk, script: str) -> None:
    """It opens the link and submits the form in each way that there is. After it, the person still answers."""
    desk.watch.allow("403")
    execution = await asked(desk)
    link = await link_to(desk, execution)
    page = await (await desk.window()).new_page()
    await page.goto(link)
    approve = "const approve = document.querySelector('[value=approve]'), form = approve.form"
    browser = await page.context.new_cdp_session(page)  # `page.evaluate` would count as a click of the person
    async with page.expect_navigation():
        await browser.send("Runtime.evaluate", {"expression": f"{{ {approve}; {script}; }}"})
    await expect(page.get_by_role("main")).to_contain_text("press a button")
    assert not (await execution.refresh()).requests[0].responses
    await page.goto(link)
    await decide(page, "Approve")
    assert (await execution.result).startswith("approved by ada")


async def test_a_keyboard_answers_too(desk: Desk) -> None:
    """Enter on a button, and in the field of an input."""
    execution = await asked(desk)
    page = await (await desk.window()).new_page()
    await page.goto(await link_to(desk, execution))
    await page.get_by_role("link", name="Reject…").press("Enter")
    async with page.expect_event("load"):
        await page.get_by_role("button", name="Reject").press("Enter")
    assert (await execution.result).startswith("rejected by ada")
    question = await desk.client.create_run(flows.ask_for_even).start()
    await until_open(question)
    await page.goto(await link_to(desk, question))
    await page.locator("form[action$=answer] input[type=text]").first.fill("4")
    await page.keyboard.press("Enter")
    assert await question.result == 4


async def follow(page: Page, desk: Desk, link: str) -> None:
    """As from a mail that is read on another site."""
    await page.goto(f"data:text/html,<a href='{desk.server.url}{link}'>look</a>")
    await page.get_by_role("link").click()


async def test_a_signed_in_browser_answers_as_itself(desk: Desk) -> None:
    """Although it keeps its session from other sites."""
    execution = await asked(desk)
    link = await link_to(desk, execution)
    page = await desk.sign_in("ben")
    await follow(page, desk, link)
    await expect(page.locator("#me > summary")).to_have_text("ben")
    await expect(page.get_by_role("main")).not_to_contain_text("You answer as")
    await decide(page, "Approve")
    assert (await execution.result).startswith("approved by ben")
    other = await asked(desk)
    stranger = await (await desk.window()).new_page()
    await follow(stranger, desk, await link_to(desk, other))
    await expect(stranger).to_have_url(re.compile("again=1$"))
    await decide(stranger, "Approve")
    assert (await other.result).startswith("approved by ada")


async def test_two_votes_need_a_sign_in_that_comes_back(desk: Desk) -> None:
    """The page shows the request, and then the same request with its buttons."""
    await ada_with_password(desk)
    execution = await asked(desk, approvals=2)
    page = await (await desk.window(**PHONE)).new_page()
    await page.goto(await link_to(desk, execution))
    await expect(page.get_by_role("link", name=re.compile("Approve|Reject"))).to_have_count(0)
    await page.get_by_role("link", name="Sign in to answer").click()
    await sign_in_with(page, "ada", PASSWORD)
    await expect(page).to_have_url(re.compile(f"/requests/{execution.requests[0].id}$"))
    await decide(page, "Approve")
    await expect(page.get_by_role("main")).to_contain_text("You approved this")
