"""`osp move` takes a file's runs along, and `osp backup` brings them back into one."""

from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest

from osprotocol import Context, Limit, _transfer, connect, step, workflow
from osprotocol._engine.views.worker_details import read_worker_details
from osprotocol._postgres.connections.address import parse_address
from osprotocol.connect import connect_hooked
from osprotocol.errors import EngineError, StoreError
from tests.conformance.scenarios.stream import read
from tests.engine.flows import saying
from tests.postgres.harness import new_schema
from tests.postgres.server import Server
from tests.processes.waiting import until
from tests.server.security.call_records import SIZES, back_up_a_retry
from tests.services.opening import services_of

pytestmark = pytest.mark.postgres


@step
async def noted(word: str) -> str:
    return f"{word}\0"  # PostgreSQL's texts hold none; in JSON it is escaped


@workflow(name="moving")
async def moving(ctx: Context, number: int) -> list[Any]:
    """A step before a question, and one after a sleep."""
    before = await ctx.step(noted, f"before {number}")
    approval = await ctx.wait_for_approval("Go on?")
    await ctx.sleep(timedelta(milliseconds=1))
    return [before, approval.approved_by, await ctx.step(noted, "after")]


@pytest.fixture
def url(server: Server) -> str:
    """An empty schema."""
    return f"{server.url}?schema={new_schema()}"


async def fill(path: Path) -> list[str]:
    """A file with runs that have ended, and some that wait; gives the ids of these."""
    async with connect_hooked(path, linger_ms=0) as client:
        runs = [await client.create_run(moving, number).start() for number in range(6)]
        for run in runs:
            await until(lambda run=run: bool(run.requests))  # type: ignore[misc]
        for run in runs[:2]:
            await run.approve(by="ann")
            await run.result
        await services_of(client).users.add("ann", ["admin"], by="root")
    return [run.id for run in runs[2:]]


async def test_waiting_runs_are_answered_in_the_other_database(tmp_path: Path, url: str) -> None:
    """Steps are not done again, people and the audit log are there, and new runs come behind the old ones."""
    waiting = await fill(tmp_path / "runs.db")
    assert _transfer.move(tmp_path / "runs.db", parse_address(url)) == 6
    async with connect(url) as client:
        for run_id in waiting:
            run = await client.get(run_id)
            await run.approve(by="bob")
            assert (await run.result)[1:] == ["bob", "after\0"]
            assert [record.attempts for record in await run.steps() if record.name == "noted"] == [1, 1]
        new = await client.create_run(moving, 7).start()
        assert (await client.runs(limit=1)).items[0].id == new.id
        assert (await client.statistics()).runs["completed"] == 6
        services = services_of(client)
        assert [user.name for user in await services.users.all()] == ["ann"]
        assert await services.audit_log.verify() is None
        await services.users.add("bob", ["viewer"], by="ann")
    with pytest.raises(EngineError, match="its runs were moved to postgresql://osp@127"):
        async with connect(tmp_path / "runs.db"):
            pass


async def test_the_capacity_of_a_worker_is_moved_and_backed_up(tmp_path: Path, url: str) -> None:
    async with connect(tmp_path / "runs.db", concurrency=7) as client:
        (worker,) = await client.workers()
    _transfer.move(tmp_path / "runs.db", parse_address(url))
    _transfer.save(parse_address(url), tmp_path / "backup.db", 0)
    async with connect(tmp_path / "backup.db", worker=False) as client:
        assert (await client._engine.readers.read(read_worker_details))[worker.id].capacity.slots.size == 7


@workflow(name="moving-joined", limit=Limit(1, when_full="join"))
async def joined(ctx: Context) -> None:
    """Waits, so that another start can join it."""
    await ctx.wait_for_message("go")


async def test_the_key_of_a_start_that_joined_is_moved_and_backed_up(tmp_path: Path, url: str) -> None:
    """It returns the same run in the schema, and in a backup of that."""
    keyed = joined.with_options(key="request")
    async with connect(tmp_path / "runs.db") as client:
        run = await client.start(joined)
        await client.start(keyed)
        await run.send("go")
        await run.result
    _transfer.move(tmp_path / "runs.db", parse_address(url))
    _transfer.save(parse_address(url), tmp_path / "backup.db", 0)
    for place in (url, tmp_path / "backup.db"):
        async with connect(place, worker=False) as client:
            assert (await client.start(keyed)).id == run.id


async def test_an_interrupted_move_is_done_again(tmp_path: Path, url: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """Before it has all arrived nothing is there; after that only the file has to say so."""
    waiting = await fill(tmp_path / "runs.db")
    for place in ("_advance_sequences", "QUERIES"):  # before the server's commit, and after it
        with monkeypatch.context() as patched:
            patched.setattr(_transfer, place, {})
            with pytest.raises((TypeError, KeyError)):
                _transfer.move(tmp_path / "runs.db", parse_address(url))
        async with connect(tmp_path / "runs.db", worker=False) as client:
            assert len((await client.runs()).items) == 6
    assert _transfer.move(tmp_path / "runs.db", parse_address(url)) == 6
    async with connect(url, worker=False) as client:
        assert {request.run_id for request in (await client.requests()).items} == set(waiting)


async def test_a_file_in_use_stays_where_it_is(tmp_path: Path, url: str) -> None:
    """Whoever still writes into it would lose that."""
    await fill(tmp_path / "runs.db")
    async with connect(tmp_path / "runs.db", worker=False):
        with pytest.raises(StoreError, match="another process has it open"):
            _transfer.move(tmp_path / "runs.db", parse_address(url))


async def test_nothing_is_mixed_with_what_is_there(tmp_path: Path, url: str) -> None:
    """A schema with runs is refused."""
    await fill(tmp_path / "runs.db")
    async with connect(url) as client:
        await client.create_run(moving, 1).start()
    with pytest.raises(EngineError, match="already has 1 runs"):
        _transfer.move(tmp_path / "runs.db", parse_address(url))


async def test_a_backup_is_a_file_that_can_be_opened(tmp_path: Path, url: str) -> None:
    """With all that was there, open questions included."""
    async with connect_hooked(url, linger_ms=0) as client:
        run = await client.create_run(moving, 1).start()
        async for event in run.events():
            if event.type == "run.parked":
                break
        await client.backup(tmp_path / "copy.db")
    async with connect(tmp_path / "copy.db") as client:
        same = await client.get(run.id)
        await same.approve(by="ann")
        assert (await same.result)[1] == "ann"


async def backup_of_six_runs(tmp_path: Path) -> Path:
    await fill(tmp_path / "runs.db")
    async with connect(tmp_path / "runs.db", worker=False) as client:
        await client.backup(tmp_path / "backup.db")
    return tmp_path / "backup.db"


async def test_a_backup_can_be_restored_again_after_a_trial(tmp_path: Path, url: str, server: Server) -> None:
    backup = await backup_of_six_runs(tmp_path)
    _transfer.move(backup, parse_address(f"{server.url}?schema={new_schema()}"))
    async with connect(backup, worker=False):  # as `osp move` does first
        pass
    assert _transfer.move(backup, parse_address(url)) == 6


async def test_a_second_restore_into_the_same_schema_is_rejected(tmp_path: Path, url: str) -> None:
    """The schema may have changed since, so this is not the rest of an interrupted move."""
    backup = await backup_of_six_runs(tmp_path)
    _transfer.move(backup, parse_address(url))
    with pytest.raises(EngineError, match="already has 6 runs"):
        _transfer.move(backup, parse_address(url))


async def test_a_backup_on_which_a_worker_has_run_refers_to_its_new_database(tmp_path: Path, url: str) -> None:
    backup = await backup_of_six_runs(tmp_path)
    async with connect(backup):
        pass
    _transfer.move(backup, parse_address(url))
    with pytest.raises(EngineError, match="its runs were moved"):
        await connect(backup, worker=False).open()


@workflow(name="moving-total")
async def total(ctx: Context) -> None:
    value = 0
    while True:
        call = await ctx.wait_for_call("add", int)
        value += call.value
        ctx.publish(total=value)
        call.reply(value)


async def test_state_and_replies_move_along(tmp_path: Path, url: str) -> None:
    async with connect(tmp_path / "runs.db") as client:
        run = await client.start(total)
        await run.call("add", 2, id="a")
    _transfer.move(tmp_path / "runs.db", parse_address(url))
    async with connect(url) as client:
        run = await client.get(run.id)
        assert (await run.state(), await run.call("add", 2, id="a"), await run.call("add", 3)) == ({"total": 2}, 2, 5)


async def test_a_kept_stream_and_its_cursors_survive_a_move_and_a_backup(tmp_path: Path, url: str) -> None:
    async with connect(tmp_path / "runs.db"):
        run = await saying.start([["a", "\0"], ["b"]])
        items = await read(run)
    _transfer.move(tmp_path / "runs.db", parse_address(url))
    _transfer.save(parse_address(url), tmp_path / "copy.db", 0)
    for place in (url, tmp_path / "copy.db"):
        async with connect(place, worker=False) as client:
            assert await read(await client.get(run.id), items[0].cursor) == items[1:]


async def test_a_large_record_of_a_tool_call_moves(tmp_path: Path, url: str) -> None:
    run = await back_up_a_retry(tmp_path)
    _transfer.move(tmp_path / "runs.db", parse_address(url))
    async with connect(url) as client:
        assert await (await client.get(run)).result == SIZES[-1]
