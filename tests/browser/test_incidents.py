"""On call: each incident shows on Today, and is handled from there, on a desktop and on a phone."""

import asyncio
import re
from contextlib import closing

import apsw
import pytest
from axe_playwright_python.base import AXE_SCRIPT
from playwright.async_api import expect

from osprotocol import Context, connect, step, task, workflow
from osprotocol._foundation.clock import SystemClock
from tests.browser.accessibility import violations
from tests.browser.desk import until_open
from tests.server.incidents import HOURLY, history_sql


@pytest.fixture(params=[1280, 390], ids=["desktop", "phone"])
def viewport(request):
    return {"width": request.param, "height": 844}


async def check_look(page, picture):
    await page.screenshot(path=picture, full_page=True)
    assert await page.evaluate("document.documentElement.scrollWidth <= innerWidth")
    await page.evaluate(AXE_SCRIPT)
    assert await violations(page) == []


async def stop_by_a_deploy(desk):
    deployed = []

    @step
    async def check_fraud() -> None: ...

    @workflow(name="payout")
    async def payout(ctx: Context) -> None:
        if deployed:
            await ctx.step(check_fraud)
        await ctx.wait_for_approval("Pay?")

    async with connect(desk.database) as client:
        run = await client.start(payout)
        await until_open(run)
    deployed.append(True)
    await (await desk.client.get(run.id)).approve(by="ada")


async def test_incidents_show_on_today_and_end_from_there(idle_desk, viewport, tmp_path):
    desk, is_up = idle_desk, asyncio.Event()

    @task(name="sync_contact", retry=HOURLY)
    async def sync_contact(number: int) -> None:
        if not is_up.is_set():
            raise ConnectionError("CRM is down")

    @task(name="export_report", queue="exports")
    async def export_report(number: int) -> None:
        await asyncio.Event().wait()

    await stop_by_a_deploy(desk)
    ids = await desk.client.start_many(sync_contact, range(3))
    await desk.client.start_many(export_report, range(121))
    page = await desk.sign_in("ada", viewport=viewport)
    async with connect(desk.database), connect(desk.database, queues="exports", concurrency=1, grace=0):
        await page.goto("/today")
        retrying, backlog, stopped = (page.locator(f"[data-id^={one}-]") for one in ("retrying", "backlog", "stopped"))
        await expect(retrying).to_contain_text(
            re.compile(r"3\s+Retrying: .*CRM is down.*first failed.*next try in", re.S)
        )
        await expect(backlog).to_contain_text(re.compile(r"120\s+are waiting for a free worker, the oldest for"))
        await expect(stopped).to_contain_text(re.compile(r"1\s.*check_fraud.*stopped", re.S))
        await check_look(page, tmp_path / "today.png")

        await page.get_by_role("button", name="Pause queue exports").click()
        await expect(page.locator("[data-id^=paused-]")).to_contain_text("Queue exports is paused")
        await expect(backlog).to_have_count(0)
        await page.screenshot(path=tmp_path / "paused.png", full_page=True)

        await retrying.get_by_role("link", name="CRM is down").click()
        await expect(page.locator("tbody tr", has_text=re.compile("next try in.*CRM is down"))).to_have_count(3)
        await page.screenshot(path=tmp_path / "list.png")
        await page.goto("/workflows")
        await expect(page.locator("tr", has_text="export_report")).to_contain_text("queue paused")
        await page.screenshot(path=tmp_path / "workflows.png")
        await page.goto(f"/runs/{ids[0]}")
        await expect(page.get_by_role("main")).to_contain_text(re.compile("Retrying, next try in.*CRM is down", re.S))
        await page.screenshot(path=tmp_path / "run.png")
        is_up.set()
        await page.get_by_role("button", name="Retry now").click()
        await (await desk.client.get(ids[0])).result

        page = await page.context.new_page()
        await page.goto("/today")
        await page.get_by_role("link", name="Retry now…").click()
        await page.get_by_role("button", name="Retry 2 runs now").click()
        await expect(page.get_by_role("heading", level=1)).to_have_text("2 runs woken")
        for run_id in ids:
            await (await desk.client.get(run_id)).result


async def test_the_page_of_a_workflow_names_the_step_that_became_slow(idle_desk, viewport, tmp_path):
    with closing(apsw.Connection(str(idle_desk.database))) as database:
        database.set_busy_timeout(60_000)
        database.execute(history_sql(SystemClock().now(), 1, 600, 280))
    page = await idle_desk.sign_in("ada", viewport=viewport)
    await page.goto("/workflows/billing")
    for name in ("Throughput", "Failures", "Duration"):
        await expect(page.get_by_role("region", name=name).locator(".chart-part").first).to_be_visible()
    steps = page.get_by_role("region", name="Steps").locator("tbody tr")
    await expect(steps).to_have_text(
        [re.compile(r"charge.*2\.0 s slower", re.S), re.compile(r"render(\s*900 ms){3}\s*$")]
    )
    await check_look(page, tmp_path / "workflow.png")


async def test_each_workflow_of_a_backlog_can_be_paused_from_its_one_row(idle_desk, viewport, tmp_path):
    async def never_ends(number: int) -> None:
        await asyncio.Event().wait()

    tasks = [task(name=name, queue="media")(never_ends) for name in ("crop_photo", "encode_clip")]
    for one in tasks:
        await idle_desk.client.start_many(one, range(101))
    page = await idle_desk.sign_in("ada", viewport=viewport)
    async with connect(idle_desk.database, queues="media", concurrency=1, grace=0):
        await page.goto("/today")
        backlog = page.locator("[data-id^=backlog-]")
        await expect(backlog).to_contain_text(re.compile(r"201\s+are waiting for a free worker"))
        await check_look(page, tmp_path / "today.png")
        await backlog.get_by_role("button", name="Pause workflow crop_photo").click()
        await expect(page.locator("[data-id^=paused-]")).to_contain_text("Workflow crop_photo is paused")
