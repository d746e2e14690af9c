"""People who sign in with the account of their company, in a browser, which keeps strict cookies from other sites."""

import asyncio
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from playwright.async_api import expect

from osprotocol.server.serve import serving
from osprotocol.server.settings import ProviderSettings, ProxySettings, ServerSettings
from tests.browser.desk import Desk, sign_out
from tests.npm import FOLDER, NODE

ROLES = (("viewer", None), ("approver", "finance"))


def free_port() -> int:
    """A port that must be known before anybody listens there."""
    with socket.create_server(("127.0.0.1", 0)) as taken:
        return int(taken.getsockname()[1])


@asynccontextmanager
async def provider(back: str) -> AsyncIterator[str]:
    """The provider as a process, at another site than our pages; gives its address."""
    port = free_port()
    process = await asyncio.create_subprocess_exec(
        NODE, Path(__file__).with_name("provider.mjs"), FOLDER, str(port), back,
        stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.DEVNULL,
    )  # fmt: skip
    assert process.stdout is not None
    try:
        assert await process.stdout.readline() == b"listens\n"
        yield f"http://localhost:{port}"
    finally:
        process.kill()
        await process.communicate()


@pytest.mark.provider
@pytest.mark.skipif(
    not (FOLDER / "node_modules" / "oidc-provider").exists(),
    reason="the identity provider is missing; `make test-sign-in` installs it",
)
async def test_somebody_signs_in_at_a_provider(desk: Desk) -> None:
    """From the page that was asked for to that page, with roles and groups; then out, and in again."""
    desk.watch.allow("404")  # the provider has no icon
    port = free_port()
    ours = f"http://127.0.0.1:{port}"
    async with provider(f"{ours}/sign-in/sso/back") as issuer:
        company = ProviderSettings(issuer, "osp", "s" * 40)
        settings = ServerSettings(port=port, public_url=ours, provider=company, group_roles=ROLES)
        async with serving(desk.client, desk.services, settings):
            page = await (await desk.window()).new_page()
            await page.goto(f"{ours}/runs?status=failed")
            await page.get_by_role("link", name="Sign in with your company account").click()
            await page.locator("input[name=login]").fill("ann")
            await page.locator("input[name=password]").fill("any")
            await page.locator("button[type=submit]").click()
            await page.locator("button[type=submit]").click()  # consent
            await expect(page).to_have_url(f"{ours}/runs?status=failed")
            await page.locator("#me > summary").click()
            await page.get_by_role("link", name="Settings").click()
            await expect(page.get_by_role("main")).to_contain_text("dev and finance")
            await expect(page.get_by_role("main")).to_contain_text("approver")
            await sign_out(page)
            await page.get_by_role("link", name="Sign in with your company account").click()
            await expect(page).to_have_url(f"{ours}/inbox")  # where those begin who only answer
            await page.goto("about:blank")


async def test_a_link_of_another_site_leads_through_the_proxy_to_its_page(desk: Desk) -> None:
    """Whom the proxy names sees no sign-in page, and is not sent in circles."""
    settings = ServerSettings(port=0, proxy=ProxySettings("Remote-User", None, ("127.0.0.1",)), group_roles=ROLES)
    async with serving(desk.client, desk.services, settings) as taken:
        window = await desk.window(extra_http_headers={"Remote-User": "ann"})
        page = await window.new_page()
        ours = f"http://127.0.0.1:{taken.port}"
        for _ in range(2):  # without a session, and with one
            await page.goto(f"data:text/html,<a href='{ours}/workflows'>look</a>")
            await page.get_by_role("link").click()
            await expect(page).to_have_url(f"{ours}/workflows")
            await expect(page.locator("#me > summary")).to_have_text("ann")
        await page.goto("about:blank")


async def test_a_link_signs_in_through_a_tunnel_when_the_proxy_is_down(desk: Desk) -> None:
    """Browsers keep a secure cookie of this machine, although the tunnel is plain http."""
    await desk.person("ann")
    settings = ServerSettings(port=0, public_url="https://runs.example.org")
    async with serving(desk.client, desk.services, settings) as taken:
        secret = await desk.services.links.create_sign_in("ann", datetime.now(UTC) + timedelta(minutes=5), by="test")
        page = await (await desk.window()).new_page()
        await page.goto(f"http://127.0.0.1:{taken.port}/sign-in?code={secret}")
        await page.get_by_role("button", name="Sign in with this link").click()
        await expect(page.locator("#me > summary")).to_have_text("ann")
        await page.goto("about:blank")
