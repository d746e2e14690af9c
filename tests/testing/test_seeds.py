"""A test with the fixture begins with what its fixtures of a wider scope have created, and with nothing else."""

import logging
import os
import subprocess
import sys
from contextlib import ExitStack, asynccontextmanager, contextmanager
from datetime import UTC, datetime, timedelta
from functools import partial

import pytest
from fastapi import FastAPI
from fastapi.testclient import TestClient

import osprotocol
from osprotocol import Context, Limit, Retry, RetryLater, connect, current_step, step, task, workflow
from osprotocol._blocking.background import close_clients
from osprotocol.errors import RunFailedError
from osprotocol.testing._seed_rows import _KEY_BY_TABLE, _columns_by_table
from osprotocol.testing._seeds import Seeds
from osprotocol.testing.blocking import _Fixture
from osprotocol.testing.clock import START
from tests.patience import PATIENCE_S
from tests.postgres.conftest import server  # noqa: F401 - a fixture
from tests.postgres.harness import new_schema

DAY_S = 86_400
calls: list[str] = []


def note(text: str) -> str:
    calls.append(text[:10])
    logging.getLogger(__name__).warning("noted")
    return text


@step(retry=Retry(2, delay_ms=3_600_000, max_delay_ms=None, jitter=0))
def fail_once() -> str:
    calls.append("try")
    if calls.count("try") == 1:
        raise OSError("not yet")
    return "retried"


@task(name="seeds.echo", on_complete=lambda _: calls.append("callback"))
def echo(text: str) -> str:
    return note(text)


@task(name="seeds.daily", step_limit=Limit(starts=1, per=DAY_S, key=lambda test: test))
def daily(test: str) -> None:
    calls.append("daily")


@task(name="seeds.refused", step_limit=Limit(1))
def refused(is_refused: bool) -> None:
    if is_refused:
        raise RetryLater(DAY_S, pause_limit=True)


@task(name="seeds.importing")
def importing() -> str:
    if current_step().checkpoint is None:
        current_step().save_checkpoint("half")
        raise OSError("not yet")
    return current_step().checkpoint


@workflow(name="seeds.waiting")
async def waiting(ctx: Context, kind: str) -> str:
    await ctx.step(note, kind)
    match kind:
        case "sleep":
            await ctx.sleep(DAY_S)
            return "slept"
        case "retry":
            return await ctx.step(fail_once)
        case "child":
            await ctx.start(echo, "started")
            return await ctx.run(waiting, "ask")
    return (await ctx.wait_for_approval("Refund?", timeout=DAY_S)).outcome


@asynccontextmanager
async def lifespan(app):
    async with connect() as app.state.client:
        yield


@pytest.fixture(params=["file", pytest.param("postgres", marks=pytest.mark.postgres)])
def default_database(request, tmp_path, monkeypatch):
    calls.clear()
    is_file = request.param == "file"
    url = tmp_path / "runs.db" if is_file else f"{request.getfixturevalue('server').url}?schema={new_schema()}"
    monkeypatch.setenv("OSP_URL", str(url))
    yield
    close_clients()


@pytest.fixture
def seeds(default_database, monkeypatch):
    monkeypatch.setattr("osprotocol.testing._seeds._STEP_S", PATIENCE_S)
    return Seeds()


@pytest.fixture
def web(default_database):
    """While it runs, blocking calls go to its client."""
    with TestClient(FastAPI(lifespan=lifespan)) as web:
        yield web


@contextmanager
def a_test(seeds, *fixtures):
    with _Fixture(seeds.rows_for(fixtures)) as fixture, fixture.in_use() as osp:
        yield osp


def ids(osp) -> set[str]:
    return {run.id for run in osp.runs() if run.workflow.startswith("seeds.")}


def test_each_test_gets_the_seed_unchanged(seeds, web):
    with seeds.recording("seed", ()):
        run_id = osprotocol.start(waiting, "ask")
    osprotocol.blocking().get(run_id).reject()  # a test without the fixture
    for _ in range(2):
        with a_test(seeds, "seed") as osp:
            osp.get(run_id).approve()
            assert osp.get(run_id).result() == "approved"
    assert calls == ["ask"]


def test_a_step_of_a_seed_continues_from_its_checkpoint(seeds, web):
    with seeds.recording("seed", ()):
        run_id = osprotocol.start(importing)
        with pytest.raises(RunFailedError):
            osprotocol.blocking().get(run_id).result()
    with a_test(seeds, "seed") as osp:
        assert osp.get(run_id).retry().result() == "half"


def test_no_test_gets_older_or_later_runs(seeds, web):
    osprotocol.start(waiting, "child")
    osprotocol.start(waiting.with_options(key="older"), "ask")
    osprotocol.blocking().schedule("older", "@daily", osprotocol.blocking().create_run(echo, "tick"))
    with seeds.recording("seed", ()):
        osprotocol.start(waiting.with_options(key="older"), "ask")
        own = {osprotocol.start(waiting.with_options(key="own"), "ask")}
        own |= set(osprotocol.blocking().start_many(waiting.with_options(key="many"), ["ask", "ask"]))
    osprotocol.start(waiting, "ask")
    with a_test(seeds, "seed") as osp:
        assert (ids(osp), list(osp.schedules())) == (own, [])


@pytest.mark.slow
def test_no_test_gets_the_runs_of_another_process(seeds):
    program = "from osprotocol import task\n@task(name='seeds.echo')\ndef echo(text): ...\necho.delay('other')"
    with seeds.recording("seed", ()):
        own = echo.delay("own").id
        subprocess.run([sys.executable, "-c", program], check=True, timeout=PATIENCE_S)
    with a_test(seeds, "seed") as osp:
        assert ids(osp) == {own}


def test_a_test_gets_only_the_seeds_of_its_fixtures(seeds):
    with seeds.recording("app", ()):
        of_app = echo.delay("app").id
    with seeds.recording("one", ["app"]):
        of_one = echo.delay("one").id
    with seeds.recording("two", ["app"]) as torn_down:
        of_two = echo.delay("two").id
    found = []
    for fixtures in ([], ["app"], ["app", "one"], ["app", "one", "two"]):
        with a_test(seeds, *fixtures) as osp:
            found.append(ids(osp))
    seeds.forget(torn_down)
    assert found == [set(), {of_app}, {of_app, of_one}, {of_app, of_one, of_two}]
    assert not seeds.rows_for(["two"])


def test_a_fixture_that_is_set_up_again_keeps_the_run_of_its_key(seeds):
    for _ in range(2):
        with seeds.recording("app", ()) as seed:
            run = echo.with_options(key="warm-up").delay("once")
        with a_test(seeds, "app") as osp:
            assert ids(osp) == {run.id}
        seeds.forget(seed)


def test_a_later_fixture_passes_on_its_own_changes_but_not_those_of_tests(seeds, web):
    client = osprotocol.blocking()
    with seeds.recording("app", ()):
        first, second = client.start(waiting, "ask"), client.start(waiting, "ask")
    first.cancel()  # a test without the fixture
    first.wait()
    retry = first.retry()
    retry.cancel()
    retry.wait()
    with seeds.recording("later", ["app"]):
        second.approve()
    with a_test(seeds, "app", "later") as osp:
        assert {run.id: run.status for run in osp.runs()} == {first.id: "awaiting", second.id: "completed"}


@pytest.mark.parametrize(("kind", "result"), [("ask", "expired"), ("sleep", "slept"), ("child", "expired")])
def test_the_timers_of_a_seed_follow_the_virtual_clock(seeds, web, kind, result):
    with seeds.recording("seed", ()):
        run_id = osprotocol.start(waiting, kind)
    with a_test(seeds, "seed") as osp:
        assert osp.clock.moment == START
        osp.clock.advance(DAY_S - PATIENCE_S)
        assert not osp.get(run_id).status.is_final
        osp.clock.advance(PATIENCE_S)
        assert (osp.get(run_id).status, osp.get(run_id).result()) == ("completed", result)


def test_a_retry_delay_follows_the_virtual_clock(seeds, web):
    with seeds.recording("seed", ()):
        run_id = osprotocol.start(waiting, "retry")
    with a_test(seeds, "seed") as osp:
        osp.clock.advance(3600)
        assert osp.get(run_id).status == "completed"


def test_a_rate_of_steps_follows_the_virtual_clock(seeds, web):
    with seeds.recording("seed", ()):
        for _ in range(3):
            daily.delay("rate")
    with a_test(seeds, "seed") as osp:
        counts = []
        for seconds in (DAY_S - PATIENCE_S, PATIENCE_S, DAY_S):
            osp.clock.advance(seconds)
            counts.append(calls.count("daily"))
        assert counts == [1, 2, 3]


def test_the_steps_of_two_seeds_wait_in_one_queue(seeds, web):
    for name in ("first", "second"):
        with seeds.recording(name, ()):
            daily.delay("queue")
            daily.delay("queue")
    with a_test(seeds, "first", "second") as osp:
        osp.clock.advance(3 * DAY_S)
        assert calls.count("daily") == 4


def test_the_pause_of_a_limit_follows_the_virtual_clock(seeds, web):
    with seeds.recording("seed", ()):
        refused.delay(True).wait()
        run_id = refused.delay(False).id
    with a_test(seeds, "seed") as osp:
        osp.clock.advance(DAY_S - PATIENCE_S)
        assert not osp.get(run_id).status.is_final
        osp.clock.advance(PATIENCE_S)
        assert osp.get(run_id).status == "completed"


def test_an_ended_run_keeps_its_large_value_and_log_and_repeats_nothing(seeds, web):
    large = "x" * 600_000
    with seeds.recording("seed", ()):
        run = echo.delay(large)
    with a_test(seeds, "seed") as osp:
        assert osp.get(run.id).result() == large
        assert "noted" in str(osp.get(run.id).logs)
    assert calls == ["x" * 10, "callback"]


def test_a_seed_brings_the_runs_that_it_has_started(seeds, web):
    with seeds.recording("seed", ()):
        osprotocol.start(waiting, "child")
    with a_test(seeds, "seed") as osp:
        assert sorted(run.workflow for run in osp.runs()) == ["seeds.echo", *["seeds.waiting"] * 2]


def test_a_message_to_a_seed_is_kept(seeds):
    @workflow(name="seeds.listening")
    async def listening(ctx: Context) -> str:
        return await ctx.wait_for_message("paid", str)

    with seeds.recording("seed", ()):
        run = osprotocol.blocking().start(listening)
        run.send("paid", "in full")
    with a_test(seeds, "seed") as osp:
        assert osp.get(run.id).result() == "in full"


def test_a_pending_seed_begins_with_the_first_call_of_the_test(seeds, monkeypatch):
    with seeds.recording("seed", ()):
        run = echo.delay("real")
    with a_test(seeds, "seed") as osp:
        monkeypatch.setattr(sys.modules[__name__], "note", lambda text: "mocked")
        assert osp.get(run.id).result() == "mocked"


def test_a_schedule_counts_from_the_virtual_time_without_its_older_pause(seeds):
    client = osprotocol.blocking()
    schedule = partial(client.schedule, "hourly", timedelta(hours=1), client.create_run(echo, "tick"))
    schedule().pause()
    with seeds.recording("seed", ()):
        schedule()
    with a_test(seeds, "seed") as osp:
        osp.clock.advance(2 * 3600)
        assert len(ids(osp)) == 2


def test_a_seed_is_recent_for_the_application(seeds, web):
    with seeds.recording("seed", ()):
        echo.delay("recent")
    with a_test(seeds, "seed"):
        recent = osprotocol.blocking().runs(workflow=echo, started_after=datetime.now(UTC) - timedelta(hours=1))
        assert len(recent.items) == 1


def test_a_client_with_a_url_keeps_its_runs_to_itself(seeds):
    @asynccontextmanager
    async def with_url(app):
        async with connect(os.environ["OSP_URL"]):
            await echo.start("explicit")
            yield

    with ExitStack() as stack:
        with seeds.recording("app", ()):
            stack.enter_context(TestClient(FastAPI(lifespan=with_url)))
        assert not seeds.rows_for(["app"])


SUITE = """
from contextlib import asynccontextmanager
import pytest
from fastapi import FastAPI
from fastapi.testclient import TestClient
from osprotocol import connect, workflow

@workflow
async def refund(ctx) -> str:
    return (await ctx.wait_for_approval("Refund?", timeout=3600)).outcome

@asynccontextmanager
async def lifespan(app):
    async with connect() as client:
        await client.schedule("daily", "@daily", refund.create_run())
        yield

@pytest.fixture(scope="session")
def anyio_backend():
    return "asyncio"

class TestOnAnotherThread:
    @pytest.fixture(scope="class")
    def web(self):
        with TestClient(FastAPI(lifespan=lifespan)) as web:
            yield web

    def test_without_the_fixture(self, web):
        web.portal.call(refund.start)

    @pytest.mark.parametrize("turn", [1, 2])
    def test_with_it(self, web, osp, turn):
        osp.clock.advance(86_400)
        assert [run.labels["schedule"] for run in osp.runs()] == ["daily"]

    def test_without_the_application(self, osp):
        assert not osp.schedules()

@pytest.mark.anyio
class TestOnTheLoopOfTheTests:
    @pytest.fixture(scope="class")
    async def seeded(self):
        async with connect() as client:
            yield client, (await refund.start()).id

    @pytest.mark.parametrize("turn", [1, 2])
    async def test_with_it(self, seeded, osp, turn):
        client, run_id = seeded
        assert [(run.id, run.status) async for run in client.runs()] == [(run_id, "awaiting")]
        await client.start(refund)
        osp.clock.advance(3600)
        assert await (await client.get(run_id)).result == "expired"
"""


@pytest.mark.slow
def test_pytest_notes_the_fixtures_of_a_wider_scope(tmp_path):
    (tmp_path / "test_suite.py").write_text(SUITE)
    command = [sys.executable, "-m", "pytest", "-q", "-p", "pytest_osprotocol", "-p", "anyio.pytest_plugin"]
    variables = os.environ | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    done = subprocess.run(command, cwd=tmp_path, env=variables, capture_output=True, text=True, timeout=PATIENCE_S)
    assert "6 passed" in done.stdout, done.stdout


def test_a_new_table_of_runs_is_copied_or_left_out_on_purpose():
    filled_by_triggers, live_only = {"labels"}, {"parts", "step_slots"}
    of_a_server = {"replies", "audit", "audit_texts", "deliveries", "notifications"}
    of_runs = {table for table, columns in _columns_by_table().items() if "run" in columns}
    assert of_runs - _KEY_BY_TABLE.keys() == filled_by_triggers | live_only | of_a_server
