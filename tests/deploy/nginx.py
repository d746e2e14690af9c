"""A real nginx with deploy/nginx.conf on loopback, and its keys for TLS."""

import asyncio
import ssl
import subprocess
from contextlib import asynccontextmanager
from typing import NamedTuple

import httpx2
import pytest

from osprotocol import connect
from tests.deploy.programs import DEPLOY, program
from tests.patience import PATIENCE_S
from tests.postgres.server import free_port, wait_for_port
from tests.served import Served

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
