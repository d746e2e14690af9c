"""A blocking start and a quick result on PostgreSQL need no other thread's help."""

# ruff: noqa: F811 - a fixture is imported
import asyncio
import itertools
import threading
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal

import psycopg
import pytest

import osprotocol
from osprotocol import blocking, connect, task
from osprotocol._blocking import direct
from osprotocol._blocking.call import BlockingCall
from osprotocol._postgres.connections.connection import Connection
from osprotocol._postgres.connections.pipeline import Pipeline
from osprotocol.errors import IdempotencyConflictError, RunFailedError, RunNotFoundError, StepTimedOutError
from tests.postgres.default_database import url  # noqa: F401 - a fixture


@task(name="direct.share")
def share(people: int) -> Decimal:
    return Decimal(3) / people


@task(name="direct.repeat")
def repeat(times: int) -> str:
    return "a" * times


@pytest.fixture
def runs(url, monkeypatch):
    monkeypatch.setattr(direct, "_BRIEF_WAIT_S", 3_600)
    blocking().runs()
    return blocking()


def finish(url, run):
    async def work():
        async with connect(url) as worker:
            await (await worker.get(run.id)).wait()

    asyncio.run(work())
    return run


def before_next_commit(monkeypatch, act):
    commit = Connection.commit

    def once(*args):
        monkeypatch.setattr(Connection, "commit", commit)
        act()
        return commit(*args)

    monkeypatch.setattr(Connection, "commit", once)


def test_a_start_and_its_typed_result_do_not_use_the_loop(runs, url, monkeypatch):
    monkeypatch.delattr(BlockingCall, "wait")
    assert finish(url, runs.start(share, 2)).result() == Decimal("1.5")


def test_a_caller_that_waits_is_woken_without_the_loop(runs, url, monkeypatch):
    monkeypatch.delattr(BlockingCall, "wait")
    run = runs.start(share, 1)
    with ThreadPoolExecutor(1) as pool:
        pool.submit(finish, url, run)
        assert run.result() == 3


def test_a_failure_is_raised(runs, url):
    with pytest.raises(RunFailedError, match="DivisionByZero"):
        finish(url, runs.start(share, 0)).result()


def test_a_large_result_is_whole(runs, url):
    assert finish(url, runs.start(repeat, 200_000)).result() == "a" * 200_000


def test_a_timeout_names_the_status(runs):
    with pytest.raises(TimeoutError, match=r"still pending after 0\.01 s"):
        runs.start(share, 1).result(0.01)


def test_a_key_is_used_once(runs):
    keyed = share.with_options(key="one")
    assert osprotocol.start(keyed, 1) == osprotocol.start(keyed, 1)
    with pytest.raises(IdempotencyConflictError):
        osprotocol.start(keyed, 2)


def test_each_start_of_many_threads_is_stored(runs):
    with ThreadPoolExecutor(8) as pool:
        ids = list(pool.map(lambda number: osprotocol.start(share, number), range(200)))
    assert sorted(ids) == sorted(run.id for run in runs.runs())


def test_a_signal_handler_may_start_a_run_during_a_start(runs, monkeypatch):
    before_next_commit(monkeypatch, lambda: osprotocol.start(share, 2))
    osprotocol.start(share, 1)
    assert len(list(runs.runs())) == 2


@pytest.mark.parametrize("kind", [KeyboardInterrupt, TimeoutError])
def test_an_interrupt_reaches_the_caller_and_spoils_no_later_start(runs, monkeypatch, kind):
    def interrupt():
        raise kind

    before_next_commit(monkeypatch, interrupt)
    with pytest.raises(kind):
        osprotocol.start(share, 1)
    assert [osprotocol.start(share, 2)] == [run.id for run in runs.runs()]


@pytest.mark.parametrize("error", [ValueError(), SystemExit(), StepTimedOutError("run", "step", 1)], ids=repr)
def test_an_interrupt_of_any_statement_of_a_start_with_a_key_reaches_the_caller(runs, monkeypatch, error):
    receive, script = Pipeline._receive, []

    def interrupted(pipeline):
        if threading.current_thread() is threading.main_thread() and script and script.pop(0):
            raise error
        return receive(pipeline)

    monkeypatch.setattr(Pipeline, "_receive", interrupted)
    for statement in itertools.count():
        keyed, raised = share.with_options(key=str(statement)), None
        script[:] = [False] * statement + [True]
        try:
            osprotocol.start(keyed, 1)
        except type(error) as caught:
            raised = caught
        if script:
            break
        assert raised is error
        osprotocol.start(keyed, 1)
    assert len(list(runs.runs())) == statement + 1 > 1


@pytest.mark.parametrize("statement", [b"SELECT 1", b"SELECT pg_sleep(600)"], ids=["quick", "hanging"])
def test_an_interrupted_start_leaves_the_callers_connection_usable(runs, server, statement):
    def interrupted(_):
        del own.wait
        own.pgconn.send_query(statement)
        raise TimeoutError

    with psycopg.connect(server.url, autocommit=True) as own:
        own.wait = interrupted
        with pytest.raises(TimeoutError):
            osprotocol.start(share.with_options(connection=own), 1)
        assert own.execute("SELECT 2").fetchone() == (2,)


def test_a_timeout_holds_while_the_server_does_not_answer(runs, url, server, monkeypatch):
    monkeypatch.setattr(direct, "_BRIEF_WAIT_S", 0.05)
    run = runs.start(share, 1)
    with psycopg.connect(server.url) as owner:
        owner.execute(f"LOCK TABLE {url.rpartition('=')[2]}.journal")
        with pytest.raises(TimeoutError, match="still pending"):
            run.result(0.01)
    assert finish(url, run).result() == 3


def test_a_handle_keeps_the_status_of_a_run_that_was_deleted_after_its_result(runs, url):
    run = finish(url, runs.start(share, 1))
    run.result()
    runs.delete(run.id)
    assert run.status == "completed"


def test_a_handle_that_is_first_used_after_its_run_was_deleted_says_so(url, runs):
    run = finish(url, runs.start(share, 1))
    runs.delete(run.id)
    with pytest.raises(RunNotFoundError, match="does not exist any more: keep="):
        run.refresh()
