"""The files of requests are large values: kept once, and for as long as a run has the request."""

from datetime import timedelta

import pytest

from osprotocol import Context, File, connect, workflow
from osprotocol._foundation import limits
from tests.engine.flows import until_it
from tests.sqlite.measures import stored


@workflow(name="files.asks")
async def asks(ctx: Context) -> None:
    await ctx.wait_for_approval("Pay?", payload=File(b"500", "invoice.txt"))


@workflow(name="files.chapters")
async def chapters(ctx: Context, number: int = 0) -> None:
    await ctx.wait_for_approval("Pay?", payload=File(str(number).encode(), "invoice.txt"))
    if number < 11:
        await ctx.continue_with(number + 1)


async def test_a_file_is_stored_once_and_pruned_with_its_last_run(tmp_path):
    async with connect(tmp_path / "runs.db") as client:
        for _ in range(2):
            await (await client.start(asks)).attend(lambda request: request.approve())
        assert stored(tmp_path / "runs.db") == (1, 2)
        await client.prune(older_than=timedelta(0))
        assert stored(tmp_path / "runs.db") == (0, 0)


async def test_a_backup_has_the_files(tmp_path):
    async with connect(tmp_path / "runs.db") as client:
        run = await client.start(asks)
        await until_it(run, "request.opened")
        await client.backup(tmp_path / "copy.db")
    async with connect(tmp_path / "copy.db", worker=False) as client:
        [request] = await client.requests(kind="approval")
        assert (await request.read_file("invoice.txt")).data == b"500"


@pytest.mark.slow
async def test_old_chapters_take_their_files_and_leave_those_of_newer_ones(tmp_path, monkeypatch):
    monkeypatch.setattr(limits, "EARLIER_EVENTS_PER_RUN", 20)
    monkeypatch.setattr("osprotocol._engine.runs.chapters._EVENTS_PER_DELETION", 10)
    async with connect(tmp_path / "runs.db") as client:
        await (await client.start(chapters)).attend(lambda request: request.approve())
        kept = await client.requests(open=False)
        assert 1 < len(kept) < 12
        assert len({await request.read_file("invoice.txt") for request in kept}) == len(kept)
        assert stored(tmp_path / "runs.db") == (len(kept), len(kept))
