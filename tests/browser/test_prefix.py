"""The console under a path, behind a real nginx that strips the path or keeps it."""

import re
from urllib.parse import parse_qs, urlsplit

import pytest
from playwright.async_api import expect

from osprotocol import connect
from osprotocol.server.serve import make_known
from tests.browser import flows
from tests.browser.desk import EVERY_ROLE, PATIENCE_MS, Watch, sign_out, until_open
from tests.browser.gestures import decide
from tests.deploy.nginx import (
    MOUNTS,
    keys,  # noqa: F401 - a fixture
    site,
)
from tests.served import Served
from tests.server.outbound.subscriptions import SUBSCRIBED
from tests.services.opening import ahead

TARGETS = """() => ["href", "src", "action", "formaction"].flatMap((name) =>
  [...document.querySelectorAll(`[${name}]`)].map((one) =>
    [new URL(one.getAttribute(name), location).href, one.localName === "a"]))"""
DOWNLOAD = re.compile(r"/files/|\.txt|\.ndjson")


async def signed_in(window, served, base):
    await served.services.users.add("ada", EVERY_ROLE, by="tests")
    code = await served.services.links.create_sign_in("ada", ahead(served.services), by="tests")
    window.set_default_timeout(PATIENCE_MS)
    page = await window.new_page()
    await page.goto(f"{base}sign-in?code={code}&next=/settings")
    await page.get_by_role("button", name="Sign in with this link").click()
    await page.wait_for_url(f"{base}settings")
    return page


async def crawl(page, base):
    """Opens each page and tab that links lead to; returns every address on them."""
    found, seen, waiting = set(), set(), [base]
    while waiting:
        address = waiting.pop()
        assert (await (page.request.get if DOWNLOAD.search(address) else page.goto)(address)).ok, address
        for target, is_link in await page.evaluate(TARGETS):
            found.add(target)
            parts = urlsplit(target)
            query = parse_qs(parts.query)
            # Of all the workflows that tests have defined, one is enough.
            kind = re.sub(r"/workflows/[^/]+", "/workflows/", parts.path), str(query.get("tab")), "step" in query
            if is_link and target.startswith(base) and kind not in seen:
                seen.add(kind)
                waiting.append(target.partition("#")[0])
    return found


@pytest.mark.parametrize(("prefix", "strips"), MOUNTS)
async def test_no_request_and_no_link_leaves_the_prefix(browser, tmp_path, keys, prefix, strips):  # noqa: F811
    async with (
        site(tmp_path, keys, prefix, strips) as it,
        await browser.new_context(ignore_https_errors=True) as window,
    ):
        base, requested, watch = str(it.http.base_url), set(), Watch()
        watch.on(window)
        window.on("request", lambda request: requested.add(request.url))
        page = await signed_in(window, it.served, base)
        failing = await it.client.create_run(flows.say, flows.Says(text="no", end="fail")).start()
        async for _ in failing.events():
            pass
        await it.client.schedule("leap-day", "0 0 29 2 *", it.client.create_run(flows.wait_a_day))

        await page.goto(f"{base}runs")
        await expect(page.locator("#live")).to_have_attribute("data-state", "live")
        run = await it.client.create_run(flows.ask_about_file).start()
        await until_open(run)
        await expect(page.locator("#inbox-count")).to_contain_text("1")

        linked = await crawl(page, base)
        assert {f"{base}schedules/leap-day", f"{base}runs/{failing.id}/retry", f"{base}settings/webhooks"} <= linked
        assert any("/files/" in one for one in linked)

        await page.goto(f"{base}inbox")
        await page.get_by_role("link", name="Find anything").click()
        await page.get_by_role("searchbox", name="Find anything").fill(run.id)
        await page.locator(f"[data-found] a[href$='{run.id}']").first.click()
        await page.wait_for_url(f"{base}runs/{run.id}")
        await expect(page.get_by_role("main")).to_contain_text('href="/runs"')
        await decide(page, "Approve")
        await page.wait_for_url(re.compile("was="))
        assert await run.result
        assert not watch.problems
        await sign_out(page)
        await page.wait_for_url(f"{base}sign-in")
    assert not [one for one in requested | linked if not one.startswith(base) or one.startswith(base + prefix[1:])]


async def test_the_service_worker_and_the_stream_belong_to_the_prefix(browser, tmp_path):
    """Without TLS, since a browser takes no service worker from a site whose certificate it does not trust."""
    async with (
        connect(tmp_path / "runs.db") as client,
        Served(client, public_url="http://127.0.0.1/ops") as served,
        await browser.new_context(permissions=["notifications"]) as window,
    ):
        await make_known(served.services, f"{served.url}/ops")
        await window.add_init_script(SUBSCRIBED)
        page = await signed_in(window, served, f"{served.url}/ops/")
        await page.get_by_role("button", name="Turn on for this device").click()
        await page.wait_for_url(re.compile("done=saved"))
        assert await page.evaluate("navigator.serviceWorker.ready.then((it) => it.scope)") == f"{served.url}/ops/"
        await expect(page.locator("#live")).to_have_attribute("data-state", "live")
        locks = await page.evaluate("navigator.locks.query()")
        assert {one["name"] for one in locks["held"]} == {"osprotocol/ops-stream"}
