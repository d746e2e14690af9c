"""deploy/nginx.conf in a real nginx on loopback, with TLS, on a public port other than 443."""

# ruff: noqa: F811 - a fixture is imported
import re
import ssl
from contextlib import aclosing

import httpx2
import pytest

from osprotocol import Context, connect, workflow
from tests.deploy.nginx import (
    MOUNTS,
    keys,  # noqa: F401 - a fixture
    site,
)
from tests.patience import PATIENCE_S
from tests.services.opening import ahead


@workflow(name="behind_nginx")
async def measure(ctx: Context, text: str) -> int:
    await ctx.wait_for_approval("Measure?")
    return len(text)


async def asked(run):
    async with aclosing(run.events()) as events:
        while (await anext(events)).type != "request.opened":
            pass


async def submit(http, page, **fields):
    """Posts a page's form as a browser does."""
    hidden = dict(re.findall(r'type="hidden" name="(\w+)" value="([^"]*)"', page.text))
    origin = {"Origin": str(http.base_url).rstrip("/")}
    return await http.post(page.url.path, data=hidden | fields, headers=origin, follow_redirects=True)


async def sign_in(it):
    code = await it.served.services.links.create_sign_in("ann", ahead(it.served.services), by="tests")
    return code, await submit(it.http, await it.http.get("/sign-in", params={"code": code}))


async def test_a_person_signs_in_with_a_secure_cookie(tmp_path, keys):
    async with site(tmp_path, keys) as it:
        await sign_in(it)
        assert (await it.http.get("/runs")).status_code == 200
        assert {cookie.secure for cookie in it.http.cookies.jar} == {True}


async def test_the_access_log_has_no_secret_of_a_link(tmp_path, keys):
    async with site(tmp_path, keys) as it:
        code, _ = await sign_in(it)
    log = (tmp_path / "osp.log").read_text()
    assert ("GET /sign-in" in log, code in log) == (True, False)


async def test_an_input_of_several_megabytes_arrives(tmp_path, keys):
    async with site(tmp_path, keys) as it:
        body = {"workflow": "behind_nginx", "input": {"text": "x" * 3_000_000}}
        run = await it.client.get((await it.http.post("/api/v1/runs", json=body, headers=it.bearer)).json()["id"])
        await asked(run)
        await run.approve(by="bo")
        assert await run.result == 3_000_000


async def test_a_live_stream_delivers_events_while_it_is_open(tmp_path, keys):
    async with site(tmp_path, keys) as it:
        run = await measure.start("x")
        await asked(run)
        headers = it.bearer | {"Accept": "text/event-stream"}
        async with it.http.stream("GET", "/api/v1/events", headers=headers) as stream:
            await run.approve(by="bo")
            lines = stream.aiter_lines()
            while "run.completed" not in (line := await anext(lines)) or run.id not in line:
                pass
            await lines.aclose()
        assert stream.status_code == 200


async def test_the_audit_log_has_the_real_address_of_a_client(tmp_path, keys):
    trusted = ssl.create_default_context(cafile=keys / "runs.pem")
    transport = httpx2.AsyncHTTPTransport(verify=trusted, local_address="127.0.0.2")
    async with (
        site(tmp_path, keys) as it,
        httpx2.AsyncClient(base_url=it.http.base_url, transport=transport, timeout=PATIENCE_S) as http,
    ):
        http.headers["X-Forwarded-For"] = "192.0.2.9"
        await submit(http, await http.get("/sign-in"), name="ann", password="an outdated password")
        assert "127.0.0.2" in str(await it.served.services.audit_log.entries(limit=1))


@pytest.mark.parametrize(("prefix", "strips"), MOUNTS)
async def test_a_client_follows_a_run_under_a_prefix(tmp_path, keys, monkeypatch, prefix, strips):
    monkeypatch.setenv("SSL_CERT_FILE", str(keys / "runs.pem"))
    async with (
        site(tmp_path, keys, prefix, strips) as it,
        connect(str(it.http.base_url), token=(await it.served.token_of("ann")).secret) as remote,
    ):
        run = await remote.create_run(measure, "x" * 3_000_000).start()
        await asked(run)
        await run.approve()
        assert await run.result == 3_000_000
