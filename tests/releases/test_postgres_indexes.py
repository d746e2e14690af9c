"""The indexes that an upgrade leaves out get built, whatever happens to a process that builds them."""

import asyncio
import re
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

from osprotocol import connect, task
from osprotocol._postgres import doctor, indexes, migrations
from osprotocol._postgres.connections.address import parse_address
from osprotocol.cli import main
from osprotocol.errors import StoreError
from tests.patience import PATIENCE_S
from tests.postgres.conftest import BINARIES
from tests.postgres.harness import new_schema
from tests.postgres.pooler import PGBOUNCER, Pooler
from tests.postgres.stores import stores
from tests.processes.waiting import until
from tests.releases import dumps
from tests.releases.catalog import RELEASES
from tests.releases.rolling import flows
from tests.releases.under_load import add_history, session_on

pytestmark = [pytest.mark.postgres, pytest.mark.usefixtures("no_observation")]

WAITING = """
SELECT pid FROM pg_stat_progress_create_index WHERE relid = 'runs'::regclass AND phase = 'waiting for old snapshots'
"""


@task(keep=0.01)
async def briefly_kept_during_an_upgrade() -> None:
    pass


def dump_of(release):
    return dumps.path_of(release, "postgres")


@pytest.fixture
def dump():
    return dump_of("762eaf45")


@pytest.fixture(autouse=True)
def quick_polls(monkeypatch):
    monkeypatch.setattr(indexes, "_POLL_S", 0.02)


@pytest.fixture
def session(url):
    with session_on(url, autocommit=True) as session:
        yield session


@pytest.fixture
def snapshot(url):
    """A transaction that locks no table. Builds wait for its end."""
    with session_on(url) as session:
        session.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; SELECT")
        yield session


async def eventually(condition):
    await asyncio.wait_for(until(condition), PATIENCE_S)


def finish(url):
    migrations.migrate_and_grant(url, [])
    indexes.IndexBuilder(parse_address(url)).finish(lambda text: None)


def reported(url):
    return [one for one in doctor.examine(url) if one.check == "indexes"]


def definition_of(url):
    address, _, schema = url.partition("?schema=")
    text = subprocess.check_output([BINARIES / "pg_dump", "--schema-only", "-n", schema, address], text=True)
    # Loading a dump flattens nested ANDs.
    return re.sub(r"[()]|\\(un)?restrict .*", "", text.replace(schema, "osp")).splitlines()


@pytest.mark.parametrize("dump", [dump_of(one) for one in RELEASES[1:]], ids=RELEASES[1:])
def test_osp_migrate_leaves_the_same_schema_as_a_fresh_one(url, server):
    with pytest.raises(SystemExit):
        main(["migrate", "--db", url])
    migrations.migrate_and_grant(fresh := f"{server.url}?schema={new_schema()}", [])
    assert definition_of(url) == definition_of(fresh)


def test_a_dropped_index_is_not_built_again(url, session):
    finish(url)
    assert (session.execute("SELECT to_regclass('runs_ready')").fetchone(), reported(url)) == ((None,), [])


def test_the_doctor_names_a_missing_index(url, session):
    finish(url)
    session.execute("DROP INDEX runs_kept")
    [finding] = reported(url)
    assert (finding.level, ": runs_kept; run 'osp migrate'" in str(finding)) == ("bad", True)


def test_the_indexes_of_a_newer_schema_are_left_alone(url, session):
    migrations.migrate_and_grant(url, [])
    session.execute("INSERT INTO migrations (version, oldest) VALUES (99, 2)")
    finish(url)
    assert session.execute("SELECT to_regclass('runs_lane')").fetchone() == (None,)


@pytest.mark.parametrize("dump", [dump_of("62416b8")])
async def test_an_index_stays_until_its_replacement_is_built(url, session, snapshot):
    [old] = session.execute("SELECT 'runs_ready'::regclass::oid")
    async with connect(url, worker=False):
        await eventually(lambda: session.execute(WAITING).rowcount)
        assert session.execute("SELECT indisvalid FROM pg_index WHERE indexrelid = %s", old).fetchone() == (True,)


def test_a_worker_finds_its_work_without_reading_the_history_meanwhile(url, session, snapshot):
    add_history(url, 1_000)
    read = "SELECT sum(pg_stat_get_xact_tuples_returned(oid)) FROM pg_class WHERE relname LIKE 'runs%'"
    with stores(url, 1) as [store], session.transaction():
        session.execute("SET LOCAL enable_seqscan = off; SET LOCAL jit = off")
        session.execute(store._queries["work_left"])
        assert 0 < session.execute(read).fetchone()[0] < 500


async def test_a_run_is_deleted_after_its_keep_meanwhile(url, session, snapshot):
    async with connect(url):
        run = await briefly_kept_during_an_upgrade.start()
        await eventually(lambda: not session.execute("SELECT FROM runs WHERE id = %s", [run.id]).rowcount)


async def test_a_process_closes_during_a_build_and_another_finishes_it(url, session, snapshot, caplog):
    async with connect(url, worker=False):
        await eventually(lambda: session.execute(WAITING).rowcount)
    await eventually(lambda: "osprotocol-indexes" not in [one.name for one in threading.enumerate()])
    async with connect(url):
        await (await flows.plain.start(False)).result
        snapshot.commit()
        await eventually(lambda: not reported(url))
    assert "unfinished (" not in caplog.text


async def test_an_interrupted_build_is_reported_and_repeated(url, session, snapshot, caplog, monkeypatch):
    monkeypatch.setattr(indexes, "_RETRY_S", 0)
    async with connect(url, worker=False):
        await eventually(lambda: session.execute(f"SELECT pg_terminate_backend(pid) FROM ({WAITING}) w").rowcount)
        await eventually(lambda: "indexes are unfinished" in caplog.text)
        snapshot.commit()
        await eventually(lambda: not reported(url))


@pytest.mark.parametrize("is_pooled", [False, True])
def test_several_processes_upgrade_at_once(url, server, is_pooled):
    if is_pooled and PGBOUNCER is None:
        pytest.skip("PgBouncer is not installed")
    with ExitStack() as stack, ThreadPoolExecutor(3) as pool:
        used = url.replace(server.url, stack.enter_context(Pooler(server.port)).url) if is_pooled else url
        list(pool.map(finish, [used] * 3, timeout=PATIENCE_S))
    assert not reported(url)


async def test_a_build_outlasts_the_timeouts_of_its_role(url, session, snapshot):
    late = f"SELECT FROM pg_stat_activity WHERE pid IN ({WAITING}) AND query_start < now() - interval '0.4 s'"
    async with connect(f"{url}&options=-cstatement_timeout%3D200%20-clock_timeout%3D200", worker=False):
        await eventually(lambda: session.execute(late).rowcount)


def test_a_role_that_does_not_own_the_tables_is_told_who_can_build(url, session):
    session.execute(f"CREATE ROLE {(role := new_schema())} LOGIN")
    migrations.migrate_and_grant(url, [role])
    with pytest.raises(StoreError, match=r"must be owner.*'osp migrate' as the owner"):
        finish(url.replace("osp@", f"{role}@"))
