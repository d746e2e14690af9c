"""People find their way: by one field, by the menu, and by the bar of a phone."""

import re

from playwright.async_api import expect

from tests.browser.desk import Desk
from tests.browser.gestures import asked


async def test_a_run_is_found_by_keys_alone(desk: Desk) -> None:
    """Ctrl K, some words, Enter: the run is open, and Ctrl K works while one types elsewhere."""
    execution = await asked(desk, question="Halvorsen?")
    page = await desk.sign_in("ada")
    await page.goto("/runs")
    await page.get_by_label("Text").focus()
    await page.keyboard.press("Control+k")
    dialog = page.get_by_role("dialog", name="Find anything")
    await expect(dialog.get_by_role("searchbox")).to_be_focused()
    await page.keyboard.type(execution.id[-12:])
    await expect(dialog.locator(f"a[href='/runs/{execution.id}']")).to_be_visible()
    await page.keyboard.press("Enter")
    await page.wait_for_url(f"**/runs/{execution.id}")


async def test_a_phone_has_the_ways_at_the_bottom(desk: Desk) -> None:
    """With the number of what waits, until a page has buttons of its own there."""
    await asked(desk)
    page = await desk.sign_in("ada", viewport={"width": 390, "height": 844}, is_mobile=True, has_touch=True)
    await page.goto("/runs")
    bar = page.get_by_role("navigation", name="Main")
    box = await bar.bounding_box()
    assert box is not None
    assert round(box["y"] + box["height"]) == 844
    await bar.get_by_role("link", name=re.compile("Inbox")).tap()
    await expect(bar).to_be_visible()
    await page.get_by_role("main").get_by_role("link", name=re.compile("ask")).first.tap()
    await expect(page.get_by_role("link", name="Approve…")).to_be_in_viewport(ratio=1)
    await expect(bar).to_be_hidden()


async def test_the_focus_follows_the_keys(desk: Desk) -> None:
    """Enter leads to the heading of the run, Escape back to its row."""
    execution = await asked(desk)
    await asked(desk, question="newer")
    page = await desk.sign_in("ada")
    await page.goto("/runs")
    for key in ("j", "j", "Enter"):
        await page.keyboard.press(key)
    await page.wait_for_url(f"**/runs/{execution.id}")
    await expect(page.locator("h1")).to_be_focused()
    await page.keyboard.press("Escape")
    await page.wait_for_url("**/runs")
    await expect(page.locator(f"a[href='/runs/{execution.id}']")).to_be_focused()


async def test_a_sheet_that_the_address_opens_is_closed_like_any_other(desk: Desk) -> None:
    """And stays closed when the page is loaded again."""
    page = await desk.sign_in("ada")
    await page.goto("/runs?since=24h&sheet=keys")
    sheet = page.get_by_role("dialog", name="Keyboard shortcuts")
    await expect(sheet).to_be_visible()
    await page.keyboard.press("Escape")
    await expect(sheet).to_be_hidden()
    await expect(page).to_have_url(re.compile(r"/runs\?since=24h$"))
