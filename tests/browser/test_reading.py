"""People read before they decide: nothing folded is approved unseen, nothing moves while they read."""

import re
import zlib

from playwright.async_api import Page, expect

from osprotocol import Context, File, Link, workflow
from tests.browser.desk import Desk, until_open
from tests.browser.gestures import asked, decide, open_sheet, press, request_path

LONG = {"text": "word " * 400, "rows": [{"name": f"row {number}", "amount": number} for number in range(40)]}


def tick(page: Page) -> re.Pattern[str]:
    return re.compile("I have seen all of it")


async def test_approving_what_is_folded_waits_for_a_look(desk: Desk) -> None:
    """Approve moves to the box that asks; the run still waits."""
    execution = await asked(desk, payload=LONG)
    page = await desk.sign_in("ada")
    await page.goto(request_path(execution))
    await decide(page, "Approve")
    await expect(page.get_by_role("checkbox", name=tick(page))).to_be_focused()
    assert not execution.status.is_final


async def test_opening_everything_ticks_the_box(desk: Desk) -> None:
    """Whoever has opened each folded part need not say so."""
    execution = await asked(desk, payload=LONG)
    page = await desk.sign_in("ada")
    await page.goto(request_path(execution))
    for part, is_all in (("… Show all", False), ("more rows", True)):
        await page.get_by_text(part).click()
        sheet = await open_sheet(page, "Approve")
        await expect(sheet.get_by_role("checkbox", name=tick(page))).to_be_checked(checked=is_all)
        if not is_all:
            await sheet.get_by_role("link", name="Back").click()
    await press(page, "Approve")
    assert (await execution.result).startswith("approved by ada")


async def test_without_script_the_server_asks_for_the_look(desk: Desk) -> None:
    """The tick is all that it takes."""
    desk.watch.allow("422")
    execution = await asked(desk, payload=LONG)
    page = await desk.sign_in("ada", java_script_enabled=False)
    await page.goto(request_path(execution))
    await decide(page, "Approve")
    await expect(page.get_by_role("dialog")).to_contain_text("Part of the data is collapsed")
    await page.get_by_role("checkbox", name=tick(page)).check()
    await press(page, "Approve")
    assert (await execution.result).startswith("approved by ada")


async def test_both_buttons_are_in_sight_above_a_long_payload(desk: Desk) -> None:
    """On a wide screen and on a phone, without scrolling."""
    execution = await asked(desk, payload=LONG)
    for width, height in ((1280, 820), (390, 800)):
        page = await desk.sign_in("ada", viewport={"width": width, "height": height})
        for path in (request_path(execution), f"/inbox?at={execution.requests[0].id}"):
            await page.goto(path)
            for name in ("Approve", "Reject"):
                await expect(page.get_by_role("link", name=f"{name}…")).to_be_in_viewport(ratio=1)


async def test_the_list_of_questions_waits_for_a_click(desk: Desk) -> None:
    """A button tells of a new one; the others stay where they are, also when the new one is more urgent."""
    first = await asked(desk, question="first")
    page = await desk.sign_in("ada")
    await page.goto("/inbox")
    sheet = await open_sheet(page, "Reject")
    await sheet.get_by_label(re.compile("^Reason")).fill("half a sentence")
    await sheet.get_by_role("link", name="Back").click()
    await asked(desk, question="second", timeout_ms=3_600_000)
    button = page.get_by_role("button", name="1 new question")
    await expect(button).to_be_visible()
    await expect(page.locator(".ask")).to_have_count(1)
    await button.click()
    await expect(page.locator(".ask-prompt")).to_have_text(["second", "first"])
    await expect(button).to_be_hidden()
    await expect(page.locator(".ask.current")).to_contain_text("first")
    sheet = await open_sheet(page, "Reject")
    await expect(sheet.get_by_label(re.compile("^Reason"))).to_have_value("half a sentence")
    assert not first.status.is_final


async def test_a_question_that_somebody_else_answers_stays_in_its_place(desk: Desk) -> None:
    """Marked as over, until the reader goes on."""
    await asked(desk, question="first")
    second = await asked(desk, question="second")
    page = await desk.sign_in("ada")
    await page.goto("/inbox")
    await second.approve(by="ben")
    await expect(page.locator(".ask.is-gone")).to_contain_text("second")
    await expect(page.locator(".ask-prompt")).to_have_text(["first", "second"])


async def test_an_answer_typed_meanwhile_survives_the_news(desk: Desk) -> None:
    """One of two votes comes: the page says so, waits, and keeps the reason when it goes on."""
    execution = await asked(desk, approvals=2)
    page = await desk.sign_in("ada")
    await page.goto(request_path(execution))
    sheet = await open_sheet(page, "Approve")
    await sheet.get_by_label(re.compile("^Reason")).fill("looks good")
    await execution.approve(by="ben")
    await expect(page.get_by_role("link", name="Approve…")).to_be_hidden()
    await page.get_by_role("link", name="Show the new version").click()
    await expect(page.get_by_role("main")).to_contain_text("1 of 2 approvals")
    sheet = await open_sheet(page, "Approve")
    await expect(sheet.get_by_label(re.compile("^Reason"))).to_have_value("looks good")
    await press(page, "Approve")
    assert (await execution.result).startswith("approved by")


def picture(width: int, height: int) -> bytes:
    """A striped PNG."""

    def chunk(kind: bytes, data: bytes) -> bytes:
        return len(data).to_bytes(4) + kind + data + zlib.crc32(kind + data).to_bytes(4)

    rows = b"".join(b"\0" + bytes([255 if row // 40 % 2 else 200]) * width for row in range(height))
    header = width.to_bytes(4) + height.to_bytes(4) + bytes([8, 0, 0, 0, 0])
    return b"\x89PNG\r\n\x1a\n" + chunk(b"IHDR", header) + chunk(b"IDAT", zlib.compress(rows)) + chunk(b"IEND", b"")


@workflow(name="browser-documents")
async def documents(ctx: Context) -> None:
    scan, terms = File(picture(1_200, 800), "scan.png"), File(b"<script>alert(1)</script>", "Bedingungen März.html")
    order = Link("https://erp.example.com/orders/17", "Order 17")
    await ctx.wait_for_approval("Pay?", payload={"amount": 500, "order": order, "terms": terms, "scan": scan})


async def test_a_picture_fits_a_phone_and_a_web_page_is_downloaded(desk: Desk) -> None:
    execution = await desk.client.start(documents)
    await until_open(execution)
    page = await desk.sign_in("ada", viewport={"width": 390, "height": 800}, color_scheme="dark")
    await page.goto(request_path(execution))
    await expect(page.locator(".document img")).to_have_js_property("naturalWidth", 1_200)
    assert await page.evaluate("document.documentElement.scrollWidth") <= 390
    async with page.expect_download() as downloading:
        await page.get_by_role("link", name="Bedingungen").click()
    assert (await downloading.value).suggested_filename == "Bedingungen März.html"
