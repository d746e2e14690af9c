"""deploy/nginx.conf in a real nginx on loopback, with TLS, on a public port other than 443."""

import asyncio
import re
import ssl
import subprocess
from contextlib import aclosing, asynccontextmanager
from typing import NamedTuple

import httpx2
import pytest

from osprotocol import Context, connect, workflow
from tests.deploy.programs import DEPLOY, program
from tests.patience import PATIENCE_S
from tests.postgres.server import free_port, wait_for_port
from tests.served import Served
from tests.services.opening import ahead

MAIN = """
daemon off; master_process off; pid {folder}/pid; error_log {folder}/error.log;
events {{}}
http {{
    client_body_temp_path {folder}/body; proxy_temp_path {folder}/proxy; fastcgi_temp_path {folder}/fastcgi;
    uwsgi_temp_path {folder}/uwsgi; scgi_temp_path {folder}/scgi; access_log off;
    include {folder}/osp.conf;
}}
"""
MOUNTS = [("/ops", False), ("/tools/ops", True)]
"""A prefix, and whether nginx strips it."""


class Site(NamedTuple):
    http: httpx2.AsyncClient
    served: Served
    client: object
    bearer: dict


@pytest.fixture(scope="module")
def keys(tmp_path_factory):
    folder = tmp_path_factory.mktemp("keys")
    request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout runs.key -out runs.pem -days 1"
    names = ("-subj", "/CN=localhost", "-addext", "subjectAltName=DNS:localhost")
    subprocess.run(
        [program("openssl", "openssl"), *request.split(), *names], cwd=folder, capture_output=True, check=True
    )
    return folder


@workflow(name="behind_nginx")
async def measure(ctx: Context, text: str) -> int:
    await ctx.wait_for_approval("Measure?")
    return len(text)


@asynccontextmanager
async def site(folder, keys, prefix="", strips=False):
    """The file as it is, but for its name, ports and paths."""
    nginx, port = program("nginx", "nginx-light"), free_port()
    url = f"https://localhost:{port}{prefix}"
    async with connect(folder / "runs.db") as client, Served(client, public_url=url) as served:
        text = (DEPLOY / "nginx.conf").read_text()
        for old, new in {
            "listen 443": f"listen 127.0.0.1:{port}",
            "runs.example.org": "localhost",
            "/etc/ssl": str(keys),
            "/var/log/nginx": str(folder),
            "127.0.0.1:8321": f"127.0.0.1:{served.port}{'/' if strips else ''}",
            "location / ": f"location {prefix}/ ",
        }.items():
            assert old in text
            text = text.replace(old, new)
        (folder / "osp.conf").write_text(text)
        (folder / "nginx.conf").write_text(MAIN.format(folder=folder))
        words = (nginx, "-e", folder / "error.log", "-c", folder / "nginx.conf")
        assert await (await asyncio.create_subprocess_exec(*words, "-t", "-q")).wait() == 0
        process = await asyncio.create_subprocess_exec(*words)
        try:
            await asyncio.to_thread(wait_for_port, port)
            await served.token_of("ann")
            _, secret = await served.services.tokens.add("ann", "test", ("operator", "approver"), by="tests")
            trusted = ssl.create_default_context(cafile=keys / "runs.pem")
            async with httpx2.AsyncClient(base_url=url, verify=trusted, trust_env=False, timeout=PATIENCE_S) as http:
                yield Site(http, served, client, {"Authorization": f"Bearer {secret}"})
        finally:
            process.terminate()
            await process.wait()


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
