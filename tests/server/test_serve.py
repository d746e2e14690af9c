"""`osp serve` as its own process: it starts, says where, and stops in order."""

import asyncio
import json
import signal
import socket
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import httpx2
import pytest

from osprotocol import connect, testing
from osprotocol.errors import InvalidOptionError, TooManyRequestsError
from osprotocol.server.serve import CannotListenError, address_of, serving
from osprotocol.server.settings import ServerSettings
from tests.http.servers import asks, defined, site
from tests.patience import PATIENCE_S
from tests.services.opening import services_of

_OSP = "from osprotocol.cli import main; main()"
WORKFLOWS = """
from osprotocol import Context, step, workflow

@step
async def add_one(number: int) -> int:
    return number + 1

@workflow
async def counted(ctx: Context, number: int = 0) -> int:
    return await ctx.step(add_one, number)
"""


@asynccontextmanager
async def served(folder: Path, *options: str) -> AsyncIterator[tuple[asyncio.subprocess.Process, dict[str, str]]]:
    """A server in a process of its own, and what it said first."""
    (folder / "counted.py").write_text(WORKFLOWS)
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-c", _OSP, "--json", "serve", "--port", "0", *options, "counted.py",
        cwd=folder, stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.PIPE,
    )  # fmt: skip
    assert process.stdout is not None
    try:
        said = await process.stdout.readline()
        yield process, json.loads(said) if said else {}
    finally:
        if process.returncode is None:
            process.kill()
        await process.communicate()


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
@pytest.mark.slow
async def test_serves_until_a_signal(tmp_path: Path, number: signal.Signals) -> None:
    """It prints its address and a sign-in link that works once; a signal ends streams and the process."""
    async with (
        served(tmp_path) as (process, said),
        httpx2.AsyncClient(base_url=said["address"], verify=False) as browser,
    ):
        code = said["signIn"].partition("code=")[2]
        answers = [
            await browser.post("/sign-in", data={"code": code}, headers={"Origin": said["address"]}) for _ in range(2)
        ]
        assert [answer.status_code for answer in answers] == [303, 401]
        me = (await browser.get("/api/v1/me")).json()
        assert me["roles"] == ["viewer", "operator", "approver", "admin"]
        async with browser.stream("GET", "/api/v1/events", headers={"Accept": "text/event-stream"}) as live:
            assert live.status_code == 200
            process.send_signal(number)
            async for _ in live.aiter_bytes():
                pass
        _, errors = await process.communicate()
        assert process.returncode == 0, errors
        assert b"Traceback" not in errors
        assert b"code=" not in errors


@pytest.mark.slow
async def test_port_in_use(tmp_path: Path) -> None:
    """A port that is taken is one clear line."""
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        async with served(tmp_path, "--port", str(port)) as (process, _):
            _, errors = await process.communicate()
    assert process.returncode == 6
    (line,) = [json.loads(line) for line in errors.decode().splitlines() if line.startswith("{")]
    assert line["code"] == "cannot-listen"
    assert f"127.0.0.1:{port}: the port is already in use" in line["message"]


@pytest.mark.slow
async def test_elsewhere_needs_users(tmp_path: Path) -> None:
    """Where others reach it, it does not start without anybody who could sign in."""
    async with served(tmp_path, "--host", "0.0.0.0") as (process, _):
        _, errors = await process.communicate()
    assert process.returncode == 2
    assert b"no user can sign in yet" in errors


@pytest.mark.slow
async def test_what_is_not_served_leaves_no_database(tmp_path: Path) -> None:
    """A start that is refused makes no file; the advice names the database that was meant."""
    async with served(tmp_path, "--host", "0.0.0.0", "--db", "new/of ours.db") as (process, _):
        _, errors = await process.communicate()
    (line,) = [json.loads(line) for line in errors.decode().splitlines() if line.startswith("{")]
    assert f"--password-stdin --db '{tmp_path / 'new' / 'of ours.db'}'" in line["message"]
    assert not (tmp_path / "new").exists()


@pytest.mark.slow
async def test_who_is_no_user_is_told_how_to_sign_in(tmp_path: Path) -> None:
    """Where others are users and the one who starts the server is none, it names the command that makes a link."""
    async with testing.connect(path=tmp_path / "runs.db") as client:
        services = services_of(client)
        await services.users.add("somebody-else", ["admin"], by="somebody-else")
    async with served(tmp_path, "--db", "runs.db") as (process, said):
        assert not said["signIn"]
        process.send_signal(signal.SIGTERM)
        _, errors = await process.communicate()
    assert f"osp user link NAME --address {said['address']}" in errors.decode()


@pytest.mark.slow
async def test_a_link_leads_to_the_server_that_was_served_last(tmp_path: Path) -> None:
    """`osp user link` knows its address from the database."""
    async with served(tmp_path, "--db", "runs.db") as (process, said):
        command = [sys.executable, "-c", _OSP, "user", "add", "ann", "--db", "runs.db"]
        await (await asyncio.create_subprocess_exec(*command, cwd=tmp_path)).communicate()
        command = [sys.executable, "-c", _OSP, "user", "link", "ann", "--db", "runs.db"]
        asked = await asyncio.create_subprocess_exec(*command, cwd=tmp_path, stdout=asyncio.subprocess.PIPE)
        out, _ = await asked.communicate()
        assert out.decode().startswith(f"{said['address']}/sign-in?code=")
        process.send_signal(signal.SIGTERM)
        await process.communicate()


async def test_the_told_address_is_answered() -> None:
    """Listening everywhere, the address that is told is one of the names under which it answers; others are not."""
    async with testing.connect() as client:
        services = services_of(client)
        await services.users.add("ann", ["admin"], by="ann", password_hash="x")
        async with serving(client, services, ServerSettings(host="0.0.0.0", port=0)) as taken:
            told = address_of(taken).removeprefix("http://")
            async with httpx2.AsyncClient(base_url=f"http://127.0.0.1:{taken.port}", verify=False) as http:
                answers = [await http.get("/healthz", headers={"Host": host}) for host in (told, "evil.example")]
        assert [answer.status_code for answer in answers] == [200, 403]


async def test_port_is_free_again() -> None:
    """Leaving the block closes the port; the same one can be taken again at once."""
    async with testing.connect() as client:
        services = services_of(client)
        async with serving(client, services, ServerSettings(port=0)) as first:
            async with httpx2.AsyncClient(base_url=address_of(first), verify=False) as http:
                assert (await http.get("/healthz")).status_code == 200
            with pytest.raises(CannotListenError):
                async with serving(client, services, first):
                    raise AssertionError
        async with serving(client, services, first) as second:
            assert second.port == first.port


TALK = """
from osprotocol import Context, current_step, step, workflow

@step
async def say(number: int) -> int:
    current_step().send(number)
    return number

@workflow(keep_stream=True)
async def talk_to_readers(ctx: Context, number: int) -> int:
    await ctx.wait_for_approval("Begin?")
    return await ctx.step(say, number)
"""


@pytest.mark.slow
async def test_one_client_with_one_token_serves_200_readers(tmp_path: Path) -> None:
    """All streams are open at once, while each reader also awaits its result and sends a request."""
    (tmp_path / "talk.py").write_text(TALK)
    async with connect(tmp_path / "runs.db", worker=False) as local:
        await services_of(local).users.add("app", ["operator", "approver"], by="tests")
        _, token = await services_of(local).tokens.add("app", "app", ["operator", "approver"], by="tests")
    all_open = asyncio.Barrier(200)

    async def follow(number: int) -> list[object]:
        execution = await client.workflow("talk_to_readers").start(number=number)
        result, stream = asyncio.create_task(execution.result()), execution.stream()
        asked = await anext(stream)
        await all_open.wait()
        await execution.approve(request_id=asked.data["requestId"])
        return [*[one.data async for one in stream if one.kind == "part"], await result]

    async with (
        served(tmp_path, "--db", "runs.db", "--streams-per-person", "201", "talk.py") as (_, said),
        connect(said["address"], token=token) as client,
        asyncio.timeout(PATIENCE_S),
    ):
        assert await asyncio.gather(*map(follow, range(200))) == [[number, number] for number in range(200)]


@pytest.mark.slow
@pytest.mark.parametrize("limit", ["streams", "streams_per_person"])
async def test_a_reader_beyond_a_limit_is_told_its_option(limit: str) -> None:
    async with site(**{limit: 0}) as s, defined(asks) as workflow:
        with pytest.raises(TooManyRequestsError, match=f"'osp serve --{limit.replace('_', '-')}'"):
            await anext((await s.client.start(workflow)).stream())


async def test_a_negative_limit_on_streams_is_rejected() -> None:
    async with testing.connect() as client:
        with pytest.raises(InvalidOptionError, match="--streams-per-person: must be a number"):
            async with serving(client, services_of(client), ServerSettings(port=0, streams_per_person=-1)):
                pass
