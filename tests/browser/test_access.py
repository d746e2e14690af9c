"""Pages that everybody can use: axe-core finds nothing serious, light or dark."""

import re
from collections.abc import Iterator

import pytest
from axe_playwright_python.base import AXE_SCRIPT  # type: ignore[import-untyped]
from playwright.async_api import expect

from tests.browser import flows
from tests.browser.accessibility import violations
from tests.browser.conftest import opened_desk
from tests.browser.desk import EVERY_ROLE, Desk, until_open
from tests.browser.gestures import asked, press, request_path
from tests.browser.house import House
from tests.server import families

COLOURS = {"type": "rule", "values": ["color-contrast", "link-in-text-block"]}


async def furnish(desk: Desk) -> dict[str, str]:
    """Runs in every state; gives the addresses of every page."""
    done = await desk.client.create_run(flows.many_steps, 9).start()
    failed = await desk.client.create_run(flows.say, flows.Says(text="the disk is full", end="fail")).start()
    await done.wait()
    await failed.wait()
    retried = await desk.client.create_run(flows.say, flows.Says(text="the disk is full", end="fail")).start()
    await retried.wait()
    await (await retried.retry()).wait()
    cancelled = await desk.client.create_run(flows.wait_a_day).start()
    await cancelled.cancel("ordered twice", by="ben")
    paused = await desk.client.create_run(flows.wait_a_day).start()
    await paused.pause("until Monday", by="ben")
    waiting = await desk.client.create_run(flows.mixed, "leaflet").start()
    await until_open(waiting)
    form = await desk.client.create_run(flows.ask_for_order).start()
    await until_open(form)
    decided = await asked(desk)
    decided_path = request_path(decided)
    await decided.reject("too early", by="ben")
    await decided.wait()
    nightly = desk.client.create_run(flows.wait_a_day)
    await desk.client.schedule("nightly", "0 2 * * *", nightly, zone="Europe/Berlin", by="ben")
    resting = await desk.client.schedule("resting", "@hourly", nightly)
    await resting.pause(by="ben")
    await resting.trigger()
    await (await desk.client.schedule("replacing", "@yearly", nightly, overlap="cancel")).trigger()
    labels = {"note": "x" * 250, "empty": "", **{f"name-{number}": "value" for number in range(9)}}
    await desk.client.start(flows.wait_a_day.with_options(labels=labels))
    parent = await desk.client.start(families.fan_out, families.tenants(7))
    pages = {
        "today": "/",
        "parent": f"/runs/{parent.id}",
        "find": "/find?q=order",
        "sheet": "/runs?sheet=keys",
        "runs": "/runs",
        "failures": "/runs?status=failed&continued=too",
        "long label": f"/runs?label=note={labels['note']}",
        "no runs": "/runs?text=nothing-has-this",
        "inbox": "/inbox",
        "approval": request_path(waiting),
        "form": request_path(form),
        "receipt": decided_path,
        "workflows": "/workflows",
        "workflow": "/workflows/order",
        "start": "/workflows/order/start",
        "schedules": "/schedules",
        "schedule": "/schedules/nightly",
        "paused schedule": "/schedules/resting",
        "schedule that cancels": "/schedules/replacing?sheet=run-replacing",
        "workers": "/workers",
        "worker": f"/workers/{(await desk.client.workers())[0].id}",
        "audit": "/audit",
        "settings": "/settings",
    }
    tabs = ("timeline", "logs", "values", "requests", "events", "audit")
    pages |= {f"run, {tab}": f"/runs/{waiting.id}?tab={tab}" for tab in tabs}
    for name, execution in (
        ("done", done),
        ("failed", failed),
        ("retried", retried),
        ("cancelled", cancelled),
        ("paused", paused),
    ):
        pages[f"{name} run"] = f"/runs/{execution.id}"
    pages["step"] = f"/runs/{done.id}?group=1&step=2"
    pages["step beside a request"] = f"/runs/{waiting.id}?step=2"
    pages["cancel"] = f"/runs/{waiting.id}?sheet=cancel"
    return pages


Furnished = tuple[Desk, dict[str, str]]


@pytest.fixture(scope="module")
def furnished_desk(house: House, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Furnished]:
    """A desk with runs in every state, and the addresses of its pages."""
    with opened_desk(house, tmp_path_factory.mktemp("furnished")) as desk:
        yield desk, house.run(furnish(desk))


@pytest.fixture
def furnished(house: House, furnished_desk: Furnished) -> Iterator[Furnished]:
    """The same desk for every test here, since they only look; each has windows of its own."""
    desk, _ = furnished_desk
    yield furnished_desk
    house.run(desk.close_windows())
    assert not desk.watch.problems


@pytest.mark.parametrize("part", range(3))
async def test_axe_finds_nothing_serious(furnished: Furnished, part: int) -> None:
    """On every page, in light and in dark; in three parts, so that they can be done beside each other."""
    desk, pages = furnished
    desk.watch.allow("404")
    page = await desk.sign_in("ada", bypass_csp=True, reduced_motion="reduce")
    stranger = await (await desk.window(bypass_csp=True, reduced_motion="reduce")).new_page()
    looks = [(page, path) for path in pages.values()] + [(stranger, "/sign-in"), (stranger, "/nothing-is-here")]
    found = []
    for window, path in looks[part::3]:
        await window.emulate_media(color_scheme="light")
        await window.goto(path)
        await window.evaluate(AXE_SCRIPT)
        found += await violations(window)
        await window.emulate_media(color_scheme="dark")
        found += await violations(window, COLOURS)
    assert not found, "\n".join(found)


async def test_every_page_has_landmarks_a_title_and_one_heading(furnished: Furnished) -> None:
    """A screen reader's user finds the content, the navigation and what the page is about."""
    desk, pages = furnished
    page = await desk.sign_in("ada", java_script_enabled=False)
    wrong = []
    for name, path in pages.items():
        await page.goto(path)
        counts = [await page.get_by_role("main").count(), await page.get_by_role("banner").count()]
        counts += [await page.get_by_role("navigation", name="Main").count(), await page.locator("h1").count()]
        if counts != [1, 1, 1, 1] or not await page.title():
            wrong.append((name, counts))
    assert not wrong


async def test_no_page_scrolls_sideways(furnished: Furnished) -> None:
    """Neither on a phone nor at 200 % of a small screen."""
    desk, pages = furnished
    page = await desk.sign_in("ada", viewport={"width": 640, "height": 800})
    wide = {}
    for name, path in pages.items():
        await page.goto(path)
        for width in (640, 390):
            await page.set_viewport_size({"width": width, "height": 800})
            measured: int = await page.evaluate("document.scrollingElement.scrollWidth")
            if measured > width:
                wide[name, width] = measured
    assert not wide


async def test_the_page_that_asks_before_many_are_retried_is_for_everybody(desk: Desk) -> None:
    """With one that was retried already, on a phone."""
    runs = [await desk.client.create_run(flows.say, flows.Says(text="full", end="fail")).start() for _ in range(3)]
    for execution in runs:
        await execution.wait()
    await (await runs[0].retry()).wait()
    page = await desk.sign_in("ada", viewport={"width": 390, "height": 844}, bypass_csp=True, reduced_motion="reduce")
    await page.goto("/runs")
    for execution in runs:
        await page.get_by_role("checkbox", name=re.compile(execution.id)).check()
    await press(page, "Retry")
    await expect(page.get_by_role("heading", level=1)).to_have_text("Retry 2 runs?")
    await page.evaluate(AXE_SCRIPT)
    assert not await violations(page)
    assert await page.evaluate("document.scrollingElement.scrollWidth") == 390


async def test_settings_with_tokens_and_people_fit_a_phone(desk: Desk) -> None:
    """Their tables scroll inside themselves."""
    await desk.person("Bartholomew Maximilian Longname")
    for label in ("laptop", "a" * 60):
        await desk.services.tokens.add("Bartholomew Maximilian Longname", label, EVERY_ROLE, by="test")
    page = await desk.sign_in("ada", viewport={"width": 390, "height": 844}, is_mobile=True, has_touch=True)
    await page.goto("/settings")
    assert await page.evaluate("document.scrollingElement.scrollWidth") == 390


async def test_a_long_length_in_the_timeline_fits_a_phone(desk: Desk) -> None:
    """Two units and a mark for what goes on need more than one line then."""
    execution = await desk.client.create_run(flows.wait_a_day).start()
    page = await desk.sign_in("ada", viewport={"width": 390, "height": 844}, is_mobile=True, has_touch=True)
    await page.goto(f"/runs/{execution.id}")
    await page.locator(".wf-row .wf-length").first.evaluate("element => element.textContent = '23 h 59 min…'")
    assert await page.evaluate("document.scrollingElement.scrollWidth") == 390


async def test_the_theme_can_be_chosen(desk: Desk) -> None:
    """Dark on a light system, kept on the next page."""
    page = await desk.sign_in("ada", color_scheme="light")
    await page.goto("/settings")
    await page.get_by_label("Dark").check()
    await expect(page.locator("html")).to_have_attribute("data-theme", "dark")
    await page.goto("/runs")
    assert await page.evaluate("getComputedStyle(document.documentElement).colorScheme") == "dark"


async def test_the_theme_can_be_chosen_without_script(desk: Desk) -> None:
    """Its form has a button."""
    page = await desk.sign_in("ada", color_scheme="light", java_script_enabled=False)
    await page.goto("/settings")
    await page.get_by_label("Dark").check()
    await page.get_by_role("region", name="Theme").get_by_role("button", name="Save").click()
    await expect(page.locator("html")).to_have_attribute("data-theme", "dark")
