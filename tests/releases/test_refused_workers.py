"""A real worker from before the previous release stops an upgrade of PostgreSQL, and cannot join after one."""

import os
import signal
import socket
import subprocess
import sys
from pathlib import Path

import psycopg
import pytest

from osprotocol import __version__, connect
from osprotocol._postgres import migrations, old_workers
from osprotocol.errors import EngineError
from tests.patience import PATIENCE_S
from tests.postgres.harness import new_schema
from tests.releases import catalog, dumps
from tests.releases.checkouts import checked_out
from tests.releases.old_workers import PREVIOUS_RELEASE, sql, working

pytestmark = pytest.mark.postgres

TOO_OLD, ITS_SCHEMA = "519f41e5", 19


@pytest.fixture
def dump():
    return dumps.path_of(TOO_OLD, "postgres")


@pytest.fixture
def too_old(server):
    with working(checked_out(TOO_OLD), server) as worker:
        worker.do("define")
        yield worker


@pytest.fixture
def patient(monkeypatch):
    """The upgrade sees a heartbeat however busy the machine is."""
    monkeypatch.setattr(old_workers, "_OBSERVATION_S", PATIENCE_S)


@pytest.fixture
def never_waits(monkeypatch):
    monkeypatch.setattr(old_workers, "blocking_sleep", lambda _: pytest.fail("the upgrade has waited"))


def upgrade(url):
    return migrations.migrate_and_grant(url, [])


def version_of(url):
    return sql(url, "SELECT max(version) FROM migrations")[0][0]


def test_it_is_named_and_nothing_changes(too_old, patient):
    with pytest.raises(EngineError, match=rf"older than .* {socket.gethostname()}:{too_old.process.pid}; stop them"):
        upgrade(too_old.url)
    assert version_of(too_old.url) == ITS_SCHEMA


def test_the_upgrade_passes_once_it_is_killed_and_then_rejects_its_release(too_old, monkeypatch):
    monkeypatch.setattr(old_workers, "_OBSERVATION_S", 0.5)
    too_old.process.kill()
    too_old.process.wait()
    assert upgrade(too_old.url) == migrations.SCHEMA_VERSION
    started = subprocess.run(
        [sys.executable, "-m", "rolling", too_old.url], cwd=Path(__file__).parent, input="", capture_output=True,
        env=catalog.environment_of(checked_out(TOO_OLD)), text=True, timeout=PATIENCE_S,
    )  # fmt: skip
    assert "SchemaTooNewError" in started.stderr


def test_one_that_was_frozen_during_the_upgrade_cannot_join_again(server, monkeypatch):
    monkeypatch.setattr(old_workers, "_OBSERVATION_S", 0.5)
    with working(checked_out(TOO_OLD), server, stderr=subprocess.PIPE) as frozen:
        frozen.do("define")
        os.kill(frozen.process.pid, signal.SIGSTOP)
        # Its open transaction, if it has one, would keep the upgrade waiting.
        sql(frozen.url, "SELECT pg_terminate_backend(pid) FROM pg_locks WHERE relation = 'workers'::regclass")
        upgrade(frozen.url)
        os.kill(frozen.process.pid, signal.SIGCONT)
        assert any("is too old for this database" in line for line in frozen.process.stderr)
    assert sql(frozen.url, "SELECT status FROM workers") == [("dead",)]


def test_one_that_joins_while_the_upgrade_waits_for_locks_is_named(url, monkeypatch, no_observation):
    lock_tables = migrations._lock_tables

    def join_first(*arguments):
        columns = "id, name, status, started_at, seen_at, workflows, format"
        sql(url, f"INSERT INTO workers ({columns}) VALUES ('late', 'web-2:7', 'alive', 0, 0, '{{}}', 5)")
        lock_tables(*arguments)

    monkeypatch.setattr(migrations, "_lock_tables", join_first)
    with pytest.raises(EngineError, match="web-2:7"):
        upgrade(url)
    assert version_of(url) == ITS_SCHEMA


def test_a_worker_that_was_killed_long_ago_causes_no_wait(url, never_waits):
    assert sql(url, "UPDATE workers SET seen_at = 0 WHERE status = 'alive' RETURNING format") == [(5,)]
    assert upgrade(url) == migrations.SCHEMA_VERSION


def test_a_worker_of_the_previous_release_causes_no_wait(server, never_waits):
    with working(checked_out(PREVIOUS_RELEASE), server) as previous:
        previous.do("define")
        assert upgrade(previous.url) == migrations.SCHEMA_VERSION


async def test_a_session_says_which_release_it_has(server):
    async with connect(f"{server.url}?schema={new_schema()}"):
        with psycopg.connect(server.url) as session:
            assert (f"osprotocol {__version__}",) in session.execute("SELECT application_name FROM pg_stat_activity")
