"""An operator looks at the workers, runs a schedule now, and follows a label."""

import re

from playwright.async_api import expect

from osprotocol import RunStatus, connect
from tests.browser import flows
from tests.browser.desk import Desk


async def test_stopped_workers_stay_unfolded_when_the_page_is_renewed(desk: Desk) -> None:
    page = await desk.sign_in()
    async with connect(desk.database):
        async with connect(desk.database):
            pass
        await page.clock.install()
        await page.goto("/workers")
        await page.get_by_text("1 stopped worker").click()
    await page.clock.run_for(11_000)
    await expect(page.get_by_role("table", name="Stopped workers").get_by_role("link")).to_have_count(2)


async def test_a_double_click_on_run_now_starts_one_run(desk: Desk) -> None:
    await desk.client.schedule("yearly", "@yearly", desk.client.create_run(flows.wait_a_day), overlap="allow")
    page = await desk.sign_in()
    await page.goto("/schedules")
    await page.get_by_role("button", name="Run now yearly").dblclick()
    await expect(page).to_have_url(re.compile("/runs/"))
    assert [run.id for run in (await desk.client.runs()).items] == re.findall(r"/runs/(\w+)", page.url)


async def test_run_now_asks_before_it_cancels_a_run(desk: Desk) -> None:
    run = desk.client.create_run(flows.wait_a_day)
    earlier = await (await desk.client.schedule("shop.yearly", "@yearly", run, overlap="cancel")).trigger()
    page = await desk.sign_in()
    await page.goto("/schedules")
    await page.get_by_text("Run now…").click()
    await page.get_by_role("dialog").get_by_role("button", name="Cancel it and run now").click()
    assert await earlier.wait() is RunStatus.CANCELLED


async def test_a_click_on_a_label_filters_the_list(desk: Desk) -> None:
    for customer in ("acme", "globex"):
        await desk.client.start(flows.wait_a_day.with_options(labels={"customer": customer}))
    page = await desk.sign_in()
    await page.goto("/runs")
    await page.get_by_role("link", name="customer = acme").click()
    await expect(page.locator("#runs tbody .cell-labels")).to_have_text(["customer = acme"])
