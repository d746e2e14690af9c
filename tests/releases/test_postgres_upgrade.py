"""An upgrade of PostgreSQL beside an open transaction neither stalls nor aborts anyone."""

import logging
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest

from osprotocol._postgres import migrations
from osprotocol.errors import StoreError
from tests.patience import PATIENCE_S
from tests.releases.catalog import RECORDED

pytestmark = pytest.mark.postgres


@pytest.fixture
def dump():
    return RECORDED / "62416b8" / "databases" / "postgres-62416b8.sql"


@pytest.fixture
def reader(url, server):
    """A transaction that has read the requests."""
    with psycopg.connect(server.url) as connection:
        connection.execute(f"SET search_path = {url.rpartition('=')[2]}")
        connection.execute("SELECT count(*) FROM requests_view")
        yield connection


@pytest.fixture
def between_tries(monkeypatch):
    """Takes a function to call when the upgrade says that it waits."""
    monkeypatch.setattr(migrations, "_RETRY_DELAY_S", 0)
    logger, handler = logging.getLogger("osprotocol"), logging.Handler()
    logger.addHandler(handler)
    yield lambda call: setattr(handler, "emit", lambda record: call())
    logger.removeHandler(handler)


def test_the_upgrade_is_retried_once_the_reader_is_done(url, reader, between_tries):
    between_tries(reader.commit)
    assert migrations.prepare(url, []) == migrations.SCHEMA_VERSION


def test_others_can_write_while_the_upgrade_waits(url, reader, between_tries):
    written = []

    def write():
        reader.execute("LOCK TABLE runs, requests IN ROW EXCLUSIVE MODE NOWAIT")
        written.append(reader.execute("UPDATE runs SET labels = labels").rowcount)
        reader.commit()

    between_tries(write)
    migrations.prepare(url, [])
    assert written == [reader.execute("SELECT count(*) FROM runs").fetchone()[0]]


def test_a_reader_that_then_writes_causes_no_deadlock(url, reader):
    waiting = "SELECT count(*) FROM pg_locks WHERE relation = 'runs'::regclass AND NOT granted"
    with ThreadPoolExecutor(1) as pool:
        upgrade = pool.submit(migrations.prepare, url, [])
        while reader.execute(waiting).fetchone() == (0,) and not upgrade.done():
            pass
        reader.execute("UPDATE runs SET labels = labels")
        reader.commit()
        assert upgrade.result(PATIENCE_S) == migrations.SCHEMA_VERSION


def test_a_reader_that_stays_is_named_and_nothing_changes(url, reader, monkeypatch):
    monkeypatch.setattr(migrations, "_RETRY_WINDOW_S", 0)
    with pytest.raises(StoreError, match=rf"not upgraded.*backend pid .*{reader.info.backend_pid}.*try again"):
        migrations.prepare(url, [])
    assert reader.execute("SELECT max(version) FROM migrations").fetchone() == (3,)
