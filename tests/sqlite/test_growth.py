"""What SQLite does for an operation, in instructions of its machine, is the same at ten times the rows."""

import contextlib
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any
from unittest import mock

import apsw
import pytest

from osprotocol import Client, Limit, connect
from osprotocol._engine.engine import EmbeddedEngine
from osprotocol._engine.runs import admission, schedules
from osprotocol._engine.views import snapshots
from osprotocol._engine.views.prunable_runs import last_prunable_key, prunable_keys
from osprotocol._engine.views.request_lists import RequestPage
from osprotocol._sqlite import space
from osprotocol._sqlite.database import open_connection
from osprotocol.engine import Filter, RequestFilter
from osprotocol.workflow import known_workflows
from tests.sqlite.measures import Fill, growth
from tests.store.answered import check_answered_runs_go_before_newer_ones
from tests.store.growth import ask, bulky, check_inboxes_have_what_the_judge_allows, growing, opened, teams
from tests.store.stores import sqlite_of

pytestmark = pytest.mark.slow


async def test_inboxes_have_what_the_judge_allows(tmp_path: Path) -> None:
    await check_inboxes_have_what_the_judge_allows(tmp_path / "runs.db")


@pytest.mark.parametrize(
    "chosen",
    [
        RequestFilter(person="outsider"),
        RequestFilter(person="carl"),
        RequestFilter(person="carl", kind="input"),
        RequestFilter(kind="attention"),
        RequestFilter(workflows=frozenset({"other"})),
    ],
    ids=["empty", "full", "of another kind", "attention", "of another workflow"],
)
async def test_a_page_of_an_inbox_reads_no_other_requests(tmp_path: Path, chosen: RequestFilter) -> None:
    def read(engine: EmbeddedEngine) -> None:
        assert RequestPage(chosen, 3, None, 0).read(engine.store.loop_reader)

    assert await growth(tmp_path, lambda client, rows: ask(client, teams(rows)), read) < 1.1


async def test_the_summary_of_a_family_reads_no_other_runs(tmp_path: Path) -> None:
    def read(engine: EmbeddedEngine) -> None:
        [(highest_format, _)] = engine.store.loop_reader.rows("family_summary", (1,))
        assert highest_format

    assert await growth(tmp_path, lambda client, rows: ask(client, teams(rows)), read) < 1.1


async def test_a_closed_request_leaves_the_inboxes(tmp_path: Path) -> None:
    async with opened(tmp_path / "runs.db") as (client, engine):
        [run_id] = await ask(client, [["ann", "@büro"]])
        run = await client.get(run_id)
        await run.delegate("bob", by="ann")
        await run.approve(by="bob")
        assert sqlite_of(engine).loop_reader.connection.execute("SELECT count(*) FROM inboxes").get == 0


async def test_the_next_schedule_is_found_without_reading_the_others(tmp_path: Path) -> None:
    async def fill(client: Client, rows: int) -> None:
        for number in range(rows):
            await client.schedule(f"s{number}", timedelta(days=1), growing.create_run(number))

    assert await growth(tmp_path, fill, lambda engine: schedules.next_due(engine.store.loop_reader.rows, 0)) < 1.1


async def test_workflows_without_a_schedule_are_not_looked_up(tmp_path: Path) -> None:
    async def fill(client: Client, rows: int) -> None:
        await client.schedule("daily", timedelta(days=1), growing.create_run(0))
        known_workflows().update({f"unscheduled-{number}": growing for number in range(rows)})

    with mock.patch.dict(known_workflows()):
        assert await growth(tmp_path, fill, lambda engine: schedules.next_due(engine.store.loop_reader.rows, 0)) == 1


def limited(**options: Any) -> Fill:
    return lambda client, rows: client.start_many(growing.with_options(limit=Limit(1), **options), range(rows))


async def test_the_next_in_line_is_found_without_reading_runs_for_later(tmp_path: Path) -> None:
    def read(engine: EmbeddedEngine) -> None:
        assert engine.store.loop_reader.rows("next_in_line", ('["growing",null]', 1)) == []

    assert await growth(tmp_path, limited(start_at=timedelta(days=1)), read) < 1.1


async def test_a_position_in_line_is_counted_up_to_a_bound(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(snapshots, "_MAX_COUNTED_AHEAD", 10)

    def read(engine: EmbeddedEngine) -> None:
        reading = engine.store.loop_reader
        last = reading.load(reading.rows("last_ids")[0][1])
        assert last is not None
        assert [one.prompt for one in snapshots.waiting_for_slot(reading, last)] == ["over 10 ahead in line"]

    assert await growth(tmp_path, limited(), read) < 1.1


async def test_a_rate_holds_across_blocks_of_starts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(admission, "_STARTS_PER_BLOCK", 4)
    rated = growing.with_options(limit=Limit(starts=21, per_ms=3_600_000))
    async with opened(tmp_path / "runs.db") as (client, engine):
        for _ in range(5):
            await client.start_many(rated, range(6))
        assert engine.store.loop_reader.rows("count_places", ('["growing",null]',)) == [(21,)]


def size_of(path: Path) -> int:
    return sum(one.stat().st_size for one in (path, Path(f"{path}-wal")))


def as_of_a_release(path: Path) -> None:
    """Make the file one that cannot move its pages."""
    with contextlib.closing(apsw.Connection(str(path))) as connection:
        connection.execute("PRAGMA journal_mode = WAL").fetchall()


async def end_large_runs(client: Client, count: int) -> None:
    for run_id in await client.start_many(bulky, ["x" * 40_000] * count):
        await (await client.get(run_id)).cancel()


@pytest.mark.parametrize("is_old", [False, True], ids=["new file", "file of a release"])
async def test_prune_gives_space_back(tmp_path: Path, is_old: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(space, "_PAGES_PER_COMMIT", 100)
    path = tmp_path / "runs.db"
    if is_old:
        as_of_a_release(path)
    async with opened(path) as (client, engine), opened(path) as (other, _):
        assert sqlite_of(engine).loop_reader.connection.pragma("auto_vacuum") == (0 if is_old else 2)
        await end_large_runs(client, 60)
        [waiting] = await ask(other, [["ann"]])
        before = size_of(path)
        assert await client.prune(older_than=timedelta(hours=-1)) == 60
        assert size_of(path) < 649_152 < before / 4
        assert (await (await other.get(waiting)).approve(by="ann")).status == "approved"


async def test_a_large_file_of_a_release_is_not_rewritten_beside_a_worker(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(space, "_MAX_ONLINE_REWRITE_BYTES", 0)
    path = tmp_path / "runs.db"
    as_of_a_release(path)
    async with opened(path) as (client, _):
        await end_large_runs(client, 30)
        async with connect(path, durability="off"):
            await client.prune(older_than=timedelta(hours=-1))
            assert "prune once without workers" in caplog.text
            assert size_of(path) > 1_200_000
        await client.prune(older_than=timedelta(hours=-1))
        assert size_of(path) < 649_152


async def test_answered_runs_go_before_newer_ones(tmp_path: Path) -> None:
    await check_answered_runs_go_before_newer_ones(tmp_path / "runs.db")


async def test_pruning_nothing_reads_no_newer_runs(tmp_path: Path) -> None:
    async def fill(client: Client, rows: int) -> None:
        await client.start_many(growing, range(rows))
        await client.cancel_many(workflow="growing")

    def read(engine: EmbeddedEngine) -> None:
        old, store = Filter(ended_before=datetime(2020, 1, 1, tzinfo=UTC)), engine.store
        assert (
            prunable_keys(store.loop_reader, old, store.dialect, 0, last_prunable_key(store.loop_reader, old), 10) == []
        )

    assert await growth(tmp_path, fill, read) < 1.1


def test_the_log_shrinks_after_it_has_grown(tmp_path: Path) -> None:
    (tmp_path / "runs.db").touch()
    with contextlib.closing(open_connection(tmp_path / "runs.db", "off")) as connection:
        connection.execute("CREATE TABLE notes AS SELECT zeroblob(20 << 20)")
        peak = (tmp_path / "runs.db-wal").stat().st_size
        connection.execute("INSERT INTO notes VALUES (1)")
        assert (tmp_path / "runs.db-wal").stat().st_size <= 16 << 20 < peak
