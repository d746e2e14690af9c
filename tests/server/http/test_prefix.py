"""A server whose public URL has a path."""

import re

import pytest

from osprotocol.errors import InvalidOptionError, StoreError
from osprotocol.server.settings import ProxySettings, ServerSettings
from tests.server.security.starting import check
from tests.server.security.world import BASE, OURS, world
from tests.services.opening import ahead

pytestmark = pytest.mark.slow

OPS = ServerSettings(public_url=f"{BASE}/ops/")
CROSS_SITE = {"Sec-Fetch-Site": "cross-site"}


def first_segments(page):
    return set(re.findall(r'(?:href|src|action)="(/[^/"]*)', page.text))


@pytest.mark.parametrize("path", ["/", "/ops", "/ops/", "/tools/runs", "/run", "/mcp-runs", "/~ann/v1.2"])
async def test_a_prefix_is_accepted(path):
    assert not await check(ServerSettings(public_url=f"https://example.com{path}"))


@pytest.mark.parametrize(
    ("path", "problem"),
    [
        *((one, "collides") for one in ("/runs", "/api/ops", "/static/", "/metrics", "/mcp", "/.well-known")),
        *((one, "is not valid") for one in ("//ops", "/ops//", "/a/../b", "/.", "/a b", "/a%20b", "/ü", "/a;b")),
        *((one, "query or fragment") for one in ("/ops?", "/ops#top")),
    ],
)
async def test_a_prefix_is_refused(path, problem):
    with pytest.raises(InvalidOptionError, match=problem):
        await check(ServerSettings(public_url=f"https://example.com{path}"))


async def test_paths_answer_with_and_without_the_prefix():
    """`/runs` only looks as if it began with `/run`."""
    async with world(ServerSettings(public_url=f"{BASE}/run")) as it, it.http("admin") as http:
        for path in ("", "/", "/healthz", "/readyz", "/metrics", "/runs"):
            assert [(await http.get(one + path)).status_code for one in ("", "/run")] == [200, 200], path


async def test_addresses_for_programs_have_the_prefix():
    async with world(OPS) as it, it.http("operator") as http:
        started = await http.post("/ops/api/v1/runs", json={"workflow": "echoing", "input": 1})
        assert started.headers["location"] == f"/ops/api/v1/runs/{started.json()['id']}"
        assert (await http.get("/ops/api/v1/openapi.json")).json()["servers"] == [{"url": "/ops"}]
        assert f'"{BASE}/ops/a2a"' in (await http.get("/ops/.well-known/agent-card.json")).text
        manifest = await http.get("/ops/app.webmanifest")
        assert set(re.findall(r'"(/[^/"]*)', manifest.text)) == {"/ops"}


async def test_next_never_leads_out_of_the_prefix():
    async with world(OPS) as it:
        browser = await it.browser("viewer")
        for there in ("/../shop", "/runs/%2E%2e/.%2e/shop", "/..%2fshop", "/..?a", "/..#a", "//shop", "shop"):
            assert (await browser.get("/ops/sign-in", params={"next": there})).headers["location"] == "/ops/"


async def test_servers_on_one_host_have_protected_cookies_of_their_own():
    names = set()
    for path in ("", "/a/b", "/a_b"):
        async with world(ServerSettings(public_url=f"https://example.com{path}")) as it, it.http() as http:
            code = await it.services.links.create_sign_in("viewer", ahead(it.services))
            cookie = (await http.post("/sign-in", data={"code": code}, headers=OURS)).headers["set-cookie"]
            assert cookie.startswith("__Host-")
            assert {"HttpOnly", "Path=/", "SameSite=strict", "Secure"} <= set(cookie.split("; "))
            names.add(cookie.partition("=")[0])
    assert len(names) == 3


async def test_a_sign_in_by_proxy_stays_under_the_prefix():
    proxy = ProxySettings("Remote-User", None, ("127.0.0.1",))
    settings = ServerSettings(public_url=OPS.public_url, proxy=proxy, group_roles=(("viewer", None),))
    async with world(settings) as it, it.http() as http:
        address = "/ops/runs"
        for _ in range(4):
            answer = await http.get(address, headers={"Remote-User": "ann"} | CROSS_SITE)
            address = answer.headers.get("location") or answer.headers["refresh"].removeprefix("0; url=")
            assert address.startswith("/ops/")
        assert address == "/ops/runs"


async def test_an_answer_link_stays_under_the_prefix():
    async with world(OPS) as it, it.http() as http:
        request = await it.question(await it.start("operator", "guarded", "news"))
        link = f"/ops/requests/{request.id}?code={await it.services.links.create_answer('approver', request.id)}"
        page = await http.get(link, headers=CROSS_SITE)
        assert (page.headers["refresh"], first_segments(page)) == (f"0; url={link}&again=1", {"/ops"})


async def test_the_outage_page_stays_under_the_prefix(monkeypatch):
    async def fail(*_):
        raise StoreError("the database", "no answer")

    async with world(OPS) as it, it.http("viewer") as http:
        monkeypatch.setattr("osprotocol.server.eligibility.inbox_count", fail)
        page = await http.get("/ops/runs")
        assert (page.headers["osp-database"], first_segments(page)) == ("unavailable", {"/ops"})
