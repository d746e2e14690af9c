"""What the read model shows, to whom, and at what cost."""

import logging
from contextlib import closing

import apsw
import pytest

from osprotocol import Context, Retry, testing, workflow
from osprotocol._sqlite.reader import SqliteReader
from tests.server.incidents import FACTS, HOURLY, check_pages_do_not_read_history, crm_sync, get, lanes
from tests.server.security.world import world

pytestmark = pytest.mark.slow


@workflow(name="brittle")
async def brittle(ctx: Context, text: str) -> None:
    raise ValueError(text)


@pytest.mark.parametrize("fact", FACTS)
async def test_on_sqlite(fact):
    async with world() as made:
        await fact(made)


async def shown_to(made, person, run):
    paths = (
        "/today",
        "/workflows",
        f"/workflows/{run.snapshot.workflow}",
        "/api/v1/queues",
        "/runs",
        f"/runs/{run.id}",
    )
    return "".join([(await get(made, path, person)).text for path in paths])


async def test_a_viewer_sees_the_error_without_its_secret_and_without_buttons():
    async with world() as made:
        text = await shown_to(made, "viewer", await crm_sync.start("refused for password=hunter2hunter2"))
        assert ("refused for" in text, "hunter2" in text, "Retry now" in text) == (True, False, False)


async def test_a_limited_user_sees_neither_other_workflows_nor_the_error_of_their_child_run():
    @workflow(name="outer", retry=HOURLY)
    async def outer(ctx: Context) -> None:
        await ctx.run(brittle, "classified")

    async with world() as made:
        await made.add_token("limited", "operator", "operator", workflows=["outer"])
        await made.client.pause_queue("unlisted")
        await crm_sync.start()
        text = await shown_to(made, "limited", await outer.start())
        assert "1 run is retrying" in text
        assert [word for word in ("classified", "brittle", "crm_sync", "CRM", "unlisted") if word in text] == []
        async with made.http("limited") as http:
            assert (await http.get("/workflows/crm_sync")).is_client_error


async def test_a_paused_queue_without_workflows_can_be_resumed_from_today():
    async with world() as made:
        await made.client.pause_queue("typo")
        assert "/pauses/queue/typo/resume" in (await get(made, "/today")).text


async def test_a_failure_is_not_shown_after_an_older_worker_has_claimed_the_run(tmp_path):
    async with world(path=tmp_path / "runs.db", always_park=True) as made:
        await crm_sync.start()
        assert (await lanes(made, "crm_sync"))["default"]["retrying"] is not None
        with closing(apsw.Connection(str(tmp_path / "runs.db"))) as database:
            database.set_busy_timeout(60_000)
            database.execute("UPDATE runs SET epoch = epoch + 1")
        assert (await lanes(made, "crm_sync"))["default"]["retrying"] is None
        assert [run.retrying for run in await made.client.runs()] == [None]


async def test_each_failed_try_is_logged_once_without_secrets(caplog):
    async with testing.connect(always_park=True):
        await (await crm_sync.start("password=hunter2hunter2")).wait()
        await (await brittle.with_options(retry=Retry(2)).start("it")).wait()
    tries = [one for one in caplog.records if "next try at" in one.getMessage() and one.levelno == logging.WARNING]
    assert [one.workflow for one in tries] == ["crm_sync"] * 5 + ["brittle"] * 2
    assert "hunter2" not in "".join(one.getMessage() for one in tries)


@pytest.mark.parametrize("runs", [1_000, pytest.param(100_000, marks=pytest.mark.long)])
@pytest.mark.usefixtures("only_when_told")
async def test_pages_do_not_read_history(tmp_path, monkeypatch, runs):
    """Counted in instructions of SQLite's machine."""
    reads = []

    def counted(read):
        def run(self, *arguments):
            self.connection.set_progress_handler(lambda: bool(reads.append(1)), 1, id="counted")
            return read(self, *arguments)

        return run

    for name in ("rows", "rows_for_display"):
        monkeypatch.setattr(SqliteReader, name, counted(getattr(SqliteReader, name)))
    async with world(path=tmp_path / "runs.db") as made:
        with closing(apsw.Connection(str(tmp_path / "runs.db"))) as database:
            database.set_busy_timeout(60_000)
            await check_pages_do_not_read_history(made, database.execute, reads, runs)
