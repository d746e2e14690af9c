"""Operators act on runs: one from its page, many from the list, or from a terminal with what the page offers."""

import asyncio
import os
import re
import shlex
import sys
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from playwright.async_api import expect

from osprotocol import RunStatus
from osprotocol.server.console.pages import bulk_actions
from tests.browser import flows
from tests.browser.desk import EVERY_ROLE, Desk
from tests.browser.gestures import asked, press


async def test_many_runs_are_cancelled_after_one_question(desk: Desk) -> None:
    """The list offers what applies to the marked ones; one that is over is left alone."""
    sleeping = [await desk.client.create_run(flows.wait_a_day).start() for _ in range(2)]
    over = await desk.client.create_run(flows.many_steps, 1).start()
    await over.wait()
    page = await desk.sign_in("ada")
    await page.goto("/runs")
    for run_id in (*(run.id for run in sleeping), over.id):
        await page.get_by_role("checkbox", name=re.compile(run_id)).check()
    actions = page.get_by_role("region", name="Runs").get_by_role("button")
    assert [(await button.inner_text()).strip() for button in await actions.all()] == ["Pause", "Cancel…"]
    await press(page, "Cancel")
    await expect(page.get_by_role("heading", level=1)).to_have_text("Cancel 2 runs?")
    await press(page, "Cancel 2 runs")
    await expect(page.get_by_role("heading", level=1)).to_have_text(re.compile("^2 runs cancel|^1 run cancel"))
    assert [await run.wait() for run in sleeping] == [RunStatus.CANCELLED] * 2
    assert over.status is RunStatus.COMPLETED


async def test_all_failures_of_one_reason_are_retried_from_the_first_page(
    desk: Desk, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Two clicks, and the result is there, also if it takes several portions. What fails meanwhile is left alone."""
    runs = [await desk.client.create_run(flows.say, flows.Says(text="full", end="fail")).start() for _ in range(5)]
    for execution in runs:
        await execution.wait()
    page = await desk.sign_in("ada")
    await page.goto("/")
    await expect(page.get_by_role("heading", level=1)).to_have_text("5 runs failed in 24 hours, all for one reason.")
    await page.get_by_role("link", name="Retry all 5").click()
    late = await desk.client.create_run(flows.say, flows.Says(text="full", end="fail")).start()
    await late.wait()
    await expect(page.get_by_role("heading", level=1)).to_have_text(re.compile("^6 runs failed"))
    monkeypatch.setattr(bulk_actions, "BATCH_SIZE", 2)
    await page.get_by_role("dialog", name="Retry 5 runs?").get_by_role("button", name="Retry 5 runs").click()
    await expect(page.get_by_role("heading", level=1)).to_have_text("5 runs retried")
    assert [(await execution.refresh()).snapshot.successor is None for execution in (*runs, late)] == [False] * 5 + [
        True
    ]


async def test_a_column_of_the_chart_leads_to_its_runs(desk: Desk) -> None:
    """And the button says which time it is."""
    execution = await desk.client.create_run(flows.many_steps, 1).start()
    await execution.wait()
    page = await desk.sign_in("ada")
    for path in ("/", "/runs"):
        await page.goto(path)
        await page.get_by_role("link", name=re.compile("1 completed$")).click()
        await expect(page.locator(f"tr[data-id='{execution.id}']")).to_be_visible()
        await expect(page.locator("summary").filter(has_text="Time: ended")).to_be_visible()


async def test_a_failed_run_is_retried_from_its_page(desk: Desk) -> None:
    """Retry leads to the new run, which names its origin."""
    failed = await desk.client.create_run(flows.say, flows.Says(text="out of paper", end="fail")).start()
    await failed.wait()
    page = await desk.sign_in("ada")
    await page.goto(f"/runs/{failed.id}")
    await expect(page.get_by_role("main")).to_contain_text("out of paper")
    await press(page, "Retry")
    await page.wait_for_url(lambda address: "/runs/" in address and failed.id not in address)
    new = next(run for run in (await desk.client.runs()).items if run.id in page.url)
    assert new.origin is not None
    assert new.origin.run_id == failed.id


async def test_the_offered_command_does_what_it_says(desk: Desk) -> None:
    """“Copy” gives a line that works in a terminal, with a token in the environment."""
    execution = await desk.client.create_run(flows.wait_a_day).start()
    page = await desk.sign_in("ada")
    _, token = await desk.services.tokens.add(
        "ada", "test", EVERY_ROLE, expires_at=datetime.now(UTC) + timedelta(hours=1), by="ada"
    )
    await page.goto(f"/runs/{execution.id}")
    await page.get_by_role("link", name="Copy…").click()
    offered = await page.get_by_role("dialog", name="Copy").locator("code").all_inner_texts()
    (line,) = [text for text in offered if text.startswith("osp ")]
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    process = await asyncio.create_subprocess_exec(
        *shlex.split(line), env={**os.environ, "PATH": path, "OSP_TOKEN": token}, stdout=asyncio.subprocess.PIPE
    )
    output, _ = await process.communicate()
    assert process.returncode == 0
    assert execution.id in output.decode()


async def test_a_viewer_gets_no_buttons(desk: Desk) -> None:
    """Somebody who may only look sees the run and nothing that changes it."""
    execution = await asked(desk)
    page = await desk.sign_in("vera", ("viewer",))
    for path in ("/runs", f"/runs/{execution.id}"):
        await page.goto(path)
        await expect(page.locator("main .status:visible", has_text="awaiting")).to_be_visible()
        for name in ("Pause", "Cancel", "Retry", "Fork", "Approve", "Start"):
            await expect(page.get_by_role("main").get_by_role("button", name=re.compile(f"^{name}"))).to_have_count(0)


async def test_a_step_shows_what_came_of_it(desk: Desk) -> None:
    """A click on a bar of the timeline shows its result, every digit of it."""
    execution = await desk.client.create_run(flows.echo_all, [str(flows.BIG), "two"]).start()
    await execution.wait()
    page = await desk.sign_in("ada")
    await page.goto(f"/runs/{execution.id}")
    await page.locator(".wf-list").get_by_role("link", name=re.compile("^echo")).first.click()
    await expect(page.locator("#detail")).to_contain_text(str(flows.BIG))


async def test_the_failed_one_of_many_steps_is_in_sight(desk: Desk) -> None:
    """With its line of code and its details; another step takes their place, and Escape leads back to its row."""
    execution = await desk.client.create_run(flows.import_all, 40).start()
    await execution.wait()
    page = await desk.sign_in("ada")
    await page.goto(f"/runs/{execution.id}")
    for text in ("row 31 has no amount", "in import_one", "raise ValueError", "30 steps are done"):
        await expect(page.get_by_role("region", name="row 31 has no amount")).to_contain_text(text)
    rows = page.locator(".wf-list a[data-row]")
    await expect(rows).to_have_count(2)
    detail = page.locator("#detail")
    await expect(detail).to_be_in_viewport()
    await expect(detail).to_contain_text('"number": 31')
    await page.get_by_role("link", name="Show the other 30").click()
    await rows.nth(4).click()
    await expect(detail).to_be_focused()
    await expect(detail).to_contain_text("completed")
    await expect(detail).to_be_in_viewport()
    await page.keyboard.press("Escape")
    await expect(rows.nth(4)).to_be_focused()


async def test_details_are_in_the_row_on_a_phone(desk: Desk) -> None:
    """Where the finger is."""
    execution = await desk.client.create_run(flows.many_steps, 3).start()
    await execution.wait()
    page = await desk.sign_in("ada", viewport={"width": 390, "height": 844}, is_mobile=True, has_touch=True)
    await page.goto(f"/runs/{execution.id}")
    rows = page.locator(".wf-list a[data-row]")
    await rows.nth(1).tap()
    places = [await one.bounding_box() for one in (rows.nth(1), page.locator("#detail"), rows.nth(2))]
    tops = [place["y"] for place in places if place is not None]
    assert len(tops) == 3
    assert tops == sorted(tops)
