"""A record that cannot be read is shown as damaged, and hides nothing else."""

from pathlib import Path

import apsw
import pytest

from osprotocol._engine.engine import EmbeddedEngine
from osprotocol.errors import CorruptDatabaseError
from tests.server.security.world import World, world
from tests.store.stores import sqlite_of

pytestmark = pytest.mark.slow

CELLS = (
    *(("runs", column) for column in ("labels", "policy", "error", "origin", "progress_message")),
    *(("requests", column) for column in ("payload", "schema", "approvers", "rules", "responses", "prompt")),
    ("journal", "value"),
    ("journal", "name"),
)
"""Each in a run of its own; the newest record of all, which every page looks at, is one of them."""
ELSEWHERE = (("workers", "workflows"), ("workers", "name"), ("audit", "detail"))
PAGES = ("/", "/runs", "/runs?text=guarded", "/inbox", "/inbox?view=all", "/inbox?view=done", "/audit", "/workflows")
TABS = ("timeline", "logs", "values", "requests", "events", "audit")
LISTS = ("runs", "requests?open=all", "events", "workers", "statistics", "statistics/failures", "statistics/histogram")


def damage(path: Path, runs: list[str], value: str) -> None:
    """Put something that nobody wrote into the last row of each run in each table."""
    connection = apsw.Connection(str(path))
    connection.set_busy_timeout(10_000)
    connection.config(apsw.SQLITE_DBCONFIG_ENABLE_TRIGGER, 0)  # they keep the audit log as it is
    for run, (table, column) in zip(runs, CELLS, strict=True):
        owner, key = ("key", "key") if table == "runs" else ("run", "key" if table == "requests" else "id")
        row = f"SELECT max({key}) FROM {table} WHERE {owner} = (SELECT key FROM runs WHERE id = ?)"
        connection.execute(f"UPDATE {table} SET {column} = {value} WHERE {key} = ({row})", (run,))
        assert connection.changes() == 1
    for table, column in ELSEWHERE:
        connection.execute(f"UPDATE {table} SET {column} = {value}")
    connection.close()


def path_of(made: World) -> Path:
    engine = made.client._engine
    assert isinstance(engine, EmbeddedEngine)
    return sqlite_of(engine).path


@pytest.mark.parametrize("value", ["'{nothing'", "'[[5]]'", "CAST(x'ff41' AS TEXT)"], ids=["json", "shape", "text"])
async def test_damaged_records_hide_nothing_else(value: str) -> None:
    """Every page and every list of the API is there, with the runs and questions that are as they were."""
    async with world() as made:
        runs = [await made.start("operator", "guarded", f"number {number}") for number in range(len(CELLS))]
        whole = await made.start("operator", "guarded", "whole")
        browser = await made.browser("admin")
        damage(path_of(made), runs, value)
        for page in (*PAGES, *(f"/runs/{run}?tab={tab}" for run in runs for tab in TABS)):
            answer = await browser.get(page)
            assert answer.status_code == 200, (page, answer.text)
        assert "Publish whole?" in (await browser.get("/inbox?view=all")).text
        async with made.http("admin") as http:
            for name in (*LISTS, *(f"runs/{run}{more}" for run in runs for more in ("", "/events", "/steps", "/logs"))):
                answer = await http.get(f"/api/v1/{name}")
                assert answer.status_code == 200, (name, answer.text)
            listed = {run["id"]: run for run in (await http.get("/api/v1/runs")).json()["items"]}
        assert listed.keys() == {*runs, whole}
        assert listed[whole]["damaged"] is None


async def test_a_damaged_run_and_question_say_so() -> None:
    """In the list, on the run's page, and where the buttons would be: nobody decides on what cannot be seen."""
    async with world() as made:
        run = await made.start("operator", "guarded", "Tokyo")
        runs = [await made.start("operator", "guarded", "other") for _ in CELLS]
        damage(path_of(made), [run, *runs[:4], runs[5], *runs[6:]], "'{nothing'")
        browser = await made.browser("approver")
        assert "Damaged: its record in the database" in (await browser.get("/runs")).text
        assert "Damaged: its record in the database" in (await browser.get(f"/runs/{run}")).text
        question = await made.question(runs[5])
        assert question.damaged is not None
        page = (await browser.get(f"/requests/{question.id}")).text
        assert "This cannot be answered: its record in the database is damaged" in page
        assert 'name="decision"' not in page


async def test_a_run_whose_result_is_damaged_can_be_looked_at() -> None:
    """Its page and its history are there; only who awaits the result is refused."""
    async with world() as made:
        run = await made.start("operator", "echoing", "Tokyo")
        connection = apsw.Connection(str(path_of(made)))
        connection.execute("UPDATE journal SET value = '\"Kyoto\"' WHERE type = 'run.completed'")
        connection.close()
        browser = await made.browser("admin")
        assert "Damaged: its record in the database" in (await browser.get(f"/runs/{run}")).text
        with pytest.raises(CorruptDatabaseError, match=f"journal of run {run}"):
            await (await made.client.get(run)).result
