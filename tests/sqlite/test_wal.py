"""A write-ahead log that grows behind a reader is an incident, for as long as that reader lasts."""

import asyncio
import os
import subprocess
import sys
from contextlib import asynccontextmanager, closing

import apsw
import pytest

from osprotocol._services.incidents import alerts, health_snapshot
from osprotocol._services.incidents.rules import find_incidents
from osprotocol._sqlite import wal
from tests.server.incidents import diagnosis, get, samples
from tests.server.security.world import world

NOTABLE = 1 << 20


@pytest.fixture(autouse=True)
def _small_and_quick(monkeypatch):
    monkeypatch.setattr(health_snapshot, "_NOTABLE_LOG_BYTES", NOTABLE)
    monkeypatch.setattr(wal, "_RETRY_DELAY_S", 0)


def open_beside(made):
    return closing(apsw.Connection(str(made.services.database.path)))


def write_much(made):
    with open_beside(made) as writer:
        writer.set_busy_timeout(10_000)
        writer.execute(f"CREATE TABLE ballast AS SELECT zeroblob({2 * NOTABLE})")


@asynccontextmanager
async def held_log():
    async with world() as made:
        with open_beside(made) as reader:
            reader.execute("BEGIN; SELECT * FROM users").fetchall()
            write_much(made)
            yield made, reader


async def kinds(made, workflows=None):
    return [
        incident.kind
        for incident in find_incidents(await health_snapshot.take_health_snapshot(made.services.database), workflows)
    ]


async def test_the_doctor_the_console_and_the_metrics_report_it():
    async with held_log() as (made, _):
        assert [finding.level for finding in await diagnosis(made) if finding.check == "growing-log"] == ["note"]
        assert "write-ahead log has grown by 2 MB" in (await get(made, "/today")).text
        assert await samples(made, "osp_incidents", kind="growing-log", severity="warning") == [1]


async def test_it_is_announced_with_its_remedy_after_five_minutes():
    async with held_log() as (made, _):
        incidents = find_incidents(await health_snapshot.take_health_snapshot(made.services.database), is_admin=False)
    [news] = alerts.due_notifications(alerts.evaluate({}, incidents, 0), incidents, 300_000_000)
    assert "end the read transaction" in news.advice


async def test_it_is_no_incident_of_a_workflow():
    async with held_log() as (made, _):
        assert await kinds(made, ["guarded"]) == []


async def test_it_ends_with_the_read_although_nothing_is_committed():
    async with held_log() as (made, reader):
        assert await kinds(made) == ["growing-log"]
        reader.execute("COMMIT")
        assert await kinds(made) == []


async def test_the_log_stops_growing_once_the_read_has_ended():
    async with held_log() as (made, reader):
        reader.execute("COMMIT")
        await kinds(made)
        size = os.stat(reader.filename_wal).st_size
        await made.add_person("ann", "viewer")
        assert os.stat(reader.filename_wal).st_size <= size


async def test_one_large_commit_is_no_incident():
    async with world() as made:
        write_much(made)
        assert os.stat(f"{made.services.database.path}-wal").st_size > NOTABLE
        assert await kinds(made) == []


async def test_a_failed_measurement_is_logged_and_leaves_the_other_incidents(faults):
    async with held_log() as (made, _):
        faults.inject(wal, "open_connection", error=OSError)
        assert await kinds(made) == []
        assert faults.logged == 1


async def test_the_log_is_not_copied_into_a_file_that_has_replaced_the_database():
    async with held_log() as (made, reader):
        path = made.services.database.path
        reader.execute("COMMIT")
        content = path.read_bytes()
        original = path.rename(path.with_name("original"))
        path.write_bytes(content)
        await made.services.database.held_log_bytes(NOTABLE)
        is_unchanged = path.read_bytes() == content
        original.replace(path)
    assert is_unchanged


@pytest.mark.slow
async def test_measuring_keeps_the_locks_of_the_programs_own_reader():
    is_held = """import apsw, sys
_, pages, copied = apsw.Connection(sys.argv[1]).pragma("wal_checkpoint")
print(copied < pages)"""
    async with held_log() as (made, reader):
        await kinds(made)
        command = [sys.executable, "-c", is_held, reader.filename]
        assert await asyncio.to_thread(subprocess.check_output, command, text=True) == "True\n"
