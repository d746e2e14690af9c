"""What programs without an event loop call, and how long a client that closes waits."""

import asyncio
from pathlib import Path

import pytest

import osprotocol
from osprotocol import Context, RunStatus, connect, workflow
from osprotocol.errors import InvalidOptionError


@workflow(name="connecting.doubled")
async def doubled(ctx: Context, number: int) -> int:
    return 2 * number


def test_start_leaves_the_run_to_a_worker(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A view of a web framework waits for the store, not for the run."""
    monkeypatch.setenv("OSP_URL", str(tmp_path / "runs.db"))
    run_id = osprotocol.start(doubled, 7)

    async def work() -> tuple[RunStatus, int]:
        async with osprotocol.connect(worker=False) as client:
            status = (await client.get(run_id)).status
        async with osprotocol.connect() as client:
            return status, await (await client.get(run_id, doubled)).result

    assert asyncio.run(work()) == (RunStatus.PENDING, 14)


def test_run_gives_the_result(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """For scripts."""
    monkeypatch.setenv("OSP_URL", str(tmp_path / "runs.db"))
    assert osprotocol.run(doubled, number=4) == 8


async def test_without_grace_a_running_step_is_left(tmp_path: Path) -> None:
    """The next worker executes it again."""
    reached, tries = asyncio.Event(), 0

    async def endless_at_first() -> str:
        nonlocal tries
        tries += 1
        reached.set()
        if tries == 1:
            await asyncio.Event().wait()
        return "done"

    @workflow(name="connecting.left")
    async def left(ctx: Context) -> str:
        return await ctx.step(endless_at_first)

    async with osprotocol.connect(tmp_path / "runs.db", durability="off", grace=0):
        run_id = (await left.start()).id
        await reached.wait()
    async with osprotocol.connect(tmp_path / "runs.db", durability="off") as client:
        assert await (await client.get(run_id, left)).result == "done"
    assert tries == 2


async def test_a_client_may_be_closed_twice_at_the_same_time(tmp_path: Path) -> None:
    """As when a signal comes while the program closes its client, or a second signal after the first."""
    client = osprotocol.connect(tmp_path / "runs.db")
    await client.open()
    assert await (await client.start(doubled, 2)).result == 4
    await asyncio.gather(client.close(), client.close())


@pytest.mark.parametrize("url", [None, "runs.db\r"], ids=["variable", "argument"])
@pytest.mark.parametrize("existing", [None, "runs.db\r"], ids=["new", "made by an earlier release"])
async def test_a_windows_line_end_in_the_address_creates_no_second_database(tmp_path, monkeypatch, url, existing):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("OSP_URL", "runs.db\r")
    if existing:
        (tmp_path / existing).touch()
    async with osprotocol.connect(url):
        pass
    assert [name for name in ("runs.db", "runs.db\r") if (tmp_path / name).exists()] == [existing or "runs.db"]


def test_none_is_no_answer_to_whether_a_client_has_a_worker():
    with pytest.raises(InvalidOptionError, match="worker: must be True or False"):
        connect(worker=None)
