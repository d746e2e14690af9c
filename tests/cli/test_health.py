"""`osp worker --health`."""

import asyncio
import json
import signal
import socket
from contextlib import closing
from http.client import HTTPConnection

import pytest

from osprotocol import connect
from osprotocol.cli.exits import CommandError
from osprotocol.cli.health import HealthServer, read_address
from tests.cli.terminal import InBackground
from tests.patience import PATIENCE_S
from tests.services.opening import engine_of, refuse_next_commit


def probe(url, path):
    with closing(HTTPConnection(url.removeprefix("http://"), timeout=PATIENCE_S)) as connection:
        connection.request("GET", path, headers={"Host": "any-service-name"})
        answer = connection.getresponse()
        return answer.status, json.load(answer).get("reason")


async def probes(server):
    return [await asyncio.to_thread(probe, server.url, path) for path in ("/healthz", "/readyz")]


@pytest.fixture(autouse=True)
def _patient(monkeypatch):
    """A busy machine is no failure of the database."""
    monkeypatch.setattr("osprotocol._engine.readiness.TIMEOUT_S", PATIENCE_S)
    monkeypatch.setattr("osprotocol.cli.health.TIMEOUT_S", PATIENCE_S)


async def test_a_starting_worker_is_alive_however_long_that_takes():
    with HealthServer("127.0.0.1", 0, stalled_s=0) as server:
        assert await probes(server) == [(200, None), (503, "starting")]


async def test_an_idle_worker_is_alive_and_ready(tmp_path):
    with HealthServer("127.0.0.1", 0, stalled_s=PATIENCE_S) as server:
        async with connect(tmp_path / "runs.db") as client:
            server.watch(engine_of(client))
            assert await probes(server) == [(200, None), (200, None)]


async def test_a_worker_without_its_database_is_alive_but_not_ready(tmp_path):
    with HealthServer("127.0.0.1", 0, stalled_s=PATIENCE_S) as server:
        async with connect(tmp_path / "runs.db", worker=False) as client:
            server.watch(engine_of(client))
            refuse_next_commit(engine_of(client))
            assert await probes(server) == [(200, None), (503, "the database accepts no changes")]


async def test_a_draining_worker_is_alive_but_not_ready(tmp_path):
    with HealthServer("127.0.0.1", 0, stalled_s=PATIENCE_S) as server:
        async with connect(tmp_path / "runs.db") as client:
            server.watch(engine_of(client))
            engine_of(client).shutdown.begin()
            assert await probes(server) == [(200, None), (503, "stopping")]


async def test_a_blocked_event_loop_fails_both_probes_while_it_is_blocked(tmp_path):
    with HealthServer("127.0.0.1", 0, stalled_s=0) as server:
        async with connect(tmp_path / "runs.db") as client:
            server.watch(engine_of(client))
            answers = [probe(server.url, path) for path in ("/healthz", "/readyz")]  # these block it
    assert [(status, "event loop has been blocked" in reason) for status, reason in answers] == [(503, True)] * 2


@pytest.mark.parametrize(
    ("text", "address"),
    [("0.0.0.0:1", ("0.0.0.0", 1)), (":2", ("0.0.0.0", 2)), ("3", ("127.0.0.1", 3)), ("[::1]:4", ("::1", 4))],
)
def test_the_forms_of_an_address(text, address):
    assert read_address(text) == address


@pytest.mark.parametrize("text", ["", "localhost", "host:65536", "::1", "http://host:1", "host:²"])
def test_anything_else_is_rejected(text):
    with pytest.raises(CommandError, match="is not HOST:PORT"):
        read_address(text)


def test_a_port_in_use_is_an_error_before_anything_is_created(osp, folder):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        said = osp("worker", "flow.py", "--health", f"127.0.0.1:{taken.getsockname()[1]}")
    assert (said.code, "Address already in use" in said.err, (folder / ".osp").exists()) == (6, True, False)


@pytest.mark.slow
def test_the_command_answers_until_it_is_stopped(folder):
    with InBackground(folder, "worker", "flow.py", "--health", "127.0.0.1:0") as worker:
        url = worker.expect("answering probes at").split()[3].removesuffix("/healthz")
        assert probe(url, "/healthz") == (200, None)
        worker.signal(signal.SIGTERM)
        assert worker.end()[0] == 0
