"""The blocking client on PostgreSQL."""

# ruff: noqa: F811 - a fixture is imported
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
import sqlalchemy

import osprotocol
from osprotocol import blocking
from osprotocol._blocking.background import close_clients
from osprotocol.errors import IdempotencyConflictError, StoreError, UncommittedRunError
from tests.blocking.flows import doubled
from tests.blocking.programs import check_program, check_uwsgi
from tests.postgres.default_database import url  # noqa: F401 - a fixture
from tests.postgres.server import Server
from tests.testing.frozen_time import check_frozen


def wait_for_a_lock(server: Server) -> None:
    with psycopg.connect(server.url, autocommit=True) as watcher:
        while not watcher.execute("SELECT 1 FROM pg_locks, pg_sleep(0.01) WHERE NOT granted").fetchone():
            pass


@pytest.mark.parametrize("gevent", ["never", "preloaded"])
def test_it_works_under_forks_and_greenlets_and_lets_the_process_end(gevent: str, url: str) -> None:
    check_program(gevent, url)


def test_it_works_under_uwsgi(url: str) -> None:
    check_uwsgi(url, "--master", "--threads=2")


def test_it_survives_a_failed_first_connection_and_a_restart(primary: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OSP_URL", primary.url)
    primary.stop()
    with pytest.raises(StoreError):
        osprotocol.start(doubled, 1)
    primary.start()
    first = blocking().start(doubled, 1)
    primary.stop()
    primary.start()
    second = osprotocol.start(doubled, 2)
    assert (first.cancel(), first.logs, {run.id for run in blocking().runs()}) == ("cancelled", [], {first.id, second})
    close_clients()


def test_a_start_that_waits_for_a_transaction_stops_no_other_call(server: Server, url: str) -> None:
    keyed = doubled.with_options(key="order-1")
    with psycopg.connect(server.url) as one, psycopg.connect(server.url) as two, ThreadPoolExecutor(1) as pool:
        first = osprotocol.start(keyed.with_options(connection=one), 1)
        second = pool.submit(osprotocol.start, keyed.with_options(connection=two), 1)
        try:
            wait_for_a_lock(server)
            assert blocking().start(doubled, 2).cancel() == "cancelled"
        finally:
            one.commit()
        assert second.result() == first


def test_a_key_with_another_input_in_one_transaction_is_a_conflict(server: Server, url: str) -> None:
    with psycopg.connect(server.url) as connection:
        keyed = doubled.with_options(key="order-1", connection=connection)
        assert osprotocol.start(keyed, 1) == osprotocol.start(keyed, 1)
        with pytest.raises(IdempotencyConflictError):
            osprotocol.start(keyed, 2)


def test_a_handle_works_once_the_session_has_committed(server: Server, url: str) -> None:
    engine = sqlalchemy.create_engine(server.url.replace("postgresql", "postgresql+psycopg", 1))
    with engine.begin() as connection:
        run = blocking().start(doubled.with_options(connection=connection), 1)
        with pytest.raises(UncommittedRunError):
            run.result()
    engine.dispose()
    assert run.cancel() == "cancelled"


@pytest.mark.parametrize("library", ["freezegun", "time-machine"])
def test_runs_end_under_a_frozen_clock(url: str, library: str) -> None:
    check_frozen(library, "2040", "first use", "run", "delay")
