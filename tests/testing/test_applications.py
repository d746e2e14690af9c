"""An application that calls `connect` under the fixture shares its database, clock and people."""

import asyncio
import subprocess
import sys
from datetime import timedelta

import httpx2
import pytest
from fastapi.testclient import TestClient

import osprotocol
from osprotocol import Cancel, Context, testing, workflow
from osprotocol.errors import OSProtocolError
from osprotocol.testing import Person
from tests.testing.application import DAY_S, gate, hosted_app_job, make_app


@pytest.fixture(autouse=True)
def in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("OSP_URL", raising=False)


@pytest.fixture(params=[True, False], ids=["worker", "no worker"])
def web(request):
    with TestClient(make_app(worker=request.param)) as client:
        yield client


def test_the_clock_expires_a_request_and_calls_back_once(osp, web):
    run_id = web.post("/start/ask").json()
    osp.clock.advance(DAY_S - 1)
    assert web.get(run_id).json() == "awaiting"
    osp.clock.advance(1)
    assert web.app.state.results == ["expired"]


def test_the_application_may_start_before_the_fixture(web, osp, tmp_path):
    assert osp.get(web.post("/start/ask").json()).result() == "expired"
    assert not (tmp_path / ".osp").exists()


def test_each_request_finds_the_runs_at_rest(osp, web):
    run_id = web.post("/start/ask").json()
    web.post(f"/{run_id}/approve")
    assert web.get(run_id).json() == "completed"


def test_time_skips_to_a_scripted_answer_while_a_route_awaits_it(osp, web):
    began = osp.clock.moment
    osp.people.add(Person("mia")).reject(after=3600)
    assert (web.post("/await/ask").json(), osp.clock.moment - began) == ("rejected", timedelta(hours=1))


@pytest.mark.slow
def test_time_does_not_skip_while_a_route_waits_with_a_timeout(osp, web):
    web.post("/await/ask?within_s=0.6")
    assert osp.runs(workflow=hosted_app_job).items[0].status == "awaiting"


def test_time_skips_while_a_route_streams_a_run(osp, web):
    assert web.post("/stream/ask").text.split() == ["request", "outcome", "end"]


@pytest.mark.slow
def test_time_does_not_skip_while_a_route_streams_with_a_timeout(osp, web):
    web.post("/stream/ask?within_s=1")
    assert osp.runs(workflow=hosted_app_job).items[0].status == "awaiting"


@pytest.mark.slow
def test_the_terminal_puts_a_scripted_person_in_a_group(osp):
    @workflow
    async def hosted_app_review(ctx: Context) -> str:
        return (await ctx.wait_for_approval("Pay?", approvers=["@finance"], timeout=60)).outcome

    arguments = ["user", "add", "mia", "--role", "approver", "--group", "finance"]
    subprocess.run([sys.executable, "-m", "osprotocol", *arguments], check=True)
    osp.people.add(Person("mia")).approve()
    assert osp.start(hosted_app_review).result() == "approved"


def test_steps_execute_on_the_loop_of_the_application(osp):
    earlier = osp.start(hosted_app_job, "3600")
    with TestClient(make_app()) as web:
        runs = [earlier, *(osp.start(hosted_app_job, "3600") for _ in range(5))]
        runs.append(osp.get(web.post("/start/3600").json()))
        osp.clock.advance(3600)
        assert {(run.status, run.result()) for run in runs} == {("completed", web.app.state.loop)}


def test_the_fixture_continues_the_runs_of_a_closed_application(osp):
    with TestClient(make_app()) as web:
        run_id = web.post("/start/ask").json()
    assert osp.get(run_id).result() == "expired"


def test_the_fixture_executes_the_queues_that_the_application_does_not(osp, web):
    assert osp.start(hosted_app_job.with_options(queue="hosted-app-other"), "ask").status == "awaiting"


def test_the_functions_of_the_tests_start_are_called(osp, web):
    run = osp.start(hosted_app_job.with_options(cancel=Cancel(before_cancel=lambda: False)), "ask")
    with pytest.raises(OSProtocolError, match="before_cancel"):
        run.cancel()


def test_a_test_may_poll_until_a_short_sleep_has_ended(osp):
    with TestClient(make_app()) as web:
        run_id = web.post("/start/0.05").json()
        assert any(web.get(run_id).json() == "completed" for _ in range(5_000))


@pytest.mark.slow
def test_a_step_may_wait_for_the_test(osp):
    gate.clear()
    with TestClient(make_app()) as web:
        try:
            run_id = web.post("/start/gate").json()
            assert web.get(run_id).json() == osp.get(run_id).status == "in-progress"
        finally:
            gate.set()


def test_a_start_works_without_the_lifespan(osp):
    web = TestClient(make_app())
    assert [osp.get(web.post("/start/ask").json()).status for _ in range(2)] == ["awaiting"] * 2
    assert web.post("/await/ask").json() == "expired"


def test_another_url_is_left_alone(osp, tmp_path):
    with TestClient(make_app(tmp_path / "other.db")) as web:
        web.post("/start/ask")
        assert not osp.runs(workflow=hosted_app_job).items


def test_an_application_that_outlasts_tests_joins_each():
    with TestClient(make_app()) as web:
        outside = web.post("/start/ask").json()
        for _ in range(2):
            with testing.blocking() as osp:
                run_id = web.post("/start/ask").json()
                osp.clock.advance(DAY_S)
                assert (web.get(run_id).json(), len(osp.runs(workflow=hosted_app_job).items)) == ("completed", 1)
        assert web.get(outside).json() != "completed"


def test_a_script_has_the_clock_of_the_test(osp):
    assert osprotocol.run(hosted_app_job, "ask") == "expired"


def test_an_async_test_may_block_the_loop_of_the_application(osp):
    app = make_app()

    async def main():
        web = httpx2.AsyncClient(transport=httpx2.ASGITransport(app), base_url="http://test")
        async with app.router.lifespan_context(app), web:
            run_id = (await web.post("/start/ask")).json()
            osp.clock.advance(DAY_S)
            assert osp.get(run_id).status == (await web.get(run_id)).json() == "completed"
            assert (await web.post("/await/3600")).json() == app.state.loop

    asyncio.run(main())


DECLARED_SCHEDULE = """
from fastapi.testclient import TestClient
from osprotocol import testing, workflow
from tests.testing.application import make_app

@workflow(schedule="@daily")
async def nightly(ctx): ...

with testing.blocking() as osp, TestClient(make_app()):
    osp.clock.advance(3 * 86_400)
    assert [run.status for run in osp.runs()] == ["completed"] * 3
"""


@pytest.mark.slow
def test_a_declared_schedule_follows_the_clock(pytestconfig):
    """In a process of its own, or every later worker would store that schedule."""
    subprocess.run([sys.executable, "-c", DECLARED_SCHEDULE], cwd=pytestconfig.rootpath, check=True)
