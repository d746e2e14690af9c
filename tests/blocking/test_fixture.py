"""The fixture `osp`, and through it the members of the blocking client."""

import os
import subprocess
import sys
import threading
from datetime import timedelta
from importlib import import_module

import pytest

import osprotocol
from osprotocol import Context, RunStatus, step, workflow
from osprotocol.errors import RunCancelledError
from osprotocol.testing import BlockingVirtualClient, Person
from tests.blocking.flows import asking, doubled, sleeping
from tests.patience import PATIENCE_S


def test_loading_the_plugin_does_not_import_the_package() -> None:
    stub = "type('pytest', (), {'fixture': lambda *args, **options: id})"
    code = f"import sys; sys.modules['pytest'] = {stub}; import pytest_osprotocol"
    subprocess.run([sys.executable, "-c", f"{code}; assert 'osprotocol' not in sys.modules"], check=True)


def test_a_start_of_the_application_goes_to_the_fixture(osp: BlockingVirtualClient) -> None:
    run_id = osprotocol.start(doubled, 2)
    assert [(run.id, run.status) for run in osp.runs()] == [(run_id, "completed")]
    assert os.environ["OSP_URL"] == str(osp.path)


def test_time_moves_only_when_the_test_says_so_or_waits(osp: BlockingVirtualClient) -> None:
    began, short, long = osp.clock.moment, osp.start(sleeping, 2), osp.start(sleeping, 30)
    osp.clock.advance(timedelta(days=1))
    assert not short.status.is_final
    osp.clock.advance(timedelta(days=1))
    assert (short.status, long.status.is_final) == ("completed", False)
    assert (long.result(), osp.clock.moment - began) == (30, timedelta(days=30))


@pytest.mark.parametrize("is_late", [False, True])
def test_scripted_people_answer(osp: BlockingVirtualClient, is_late: bool) -> None:
    run = osp.start(asking) if is_late else None
    osp.people.add(Person("ann")).approve("Pay?", after=timedelta(hours=1))
    assert (run or osp.start(asking)).result() == "ann"


def test_requests_are_answered_without_await(osp: BlockingVirtualClient) -> None:
    first, second = osp.start(asking), osp.start(asking)
    assert osp.requests(run_id=first.id).items[0].approve(by="ann").status == "approved"
    run, request = osp.find_request(second.requests[0].id)
    request.reject(by="bob")
    assert first.result() == "ann"
    assert run.result() == "bob"


def test_a_retry_returns_a_blocking_handle(osp: BlockingVirtualClient) -> None:
    run = osp.start(sleeping, 1)
    run.cancel()
    with pytest.raises(RunCancelledError):
        run.result()
    assert run.retry().result() == 1


def test_attend_asks_in_the_thread_of_the_caller(osp: BlockingVirtualClient) -> None:
    threads = []

    def ask(request) -> None:
        threads.append(threading.get_ident())
        request.approve(by="ann")

    assert (osp.start(asking).attend(ask), threads) == (RunStatus.COMPLETED, [threading.get_ident()])


def test_events_are_a_stream_that_can_be_left(osp: BlockingVirtualClient) -> None:
    run = osp.start(sleeping, 1)
    assert next(osp.events()).type == "run.started"
    assert [event.type for event in run.events()][-1] == "run.completed"


def test_schedules_are_controlled_without_await(osp: BlockingVirtualClient) -> None:
    schedule = osp.schedule("daily", "@daily", osp.create_run(doubled, 1))
    osp.clock.advance(timedelta(days=2))
    schedule.pause()
    osp.clock.advance(timedelta(days=2))
    assert (len(osp.runs().items), osp.schedules()[0].info.name) == (2, "daily")


@step(process=True)
def start_in_process() -> str:
    return osprotocol.start(doubled, 5)


@workflow(name="blocking.in-process")
async def in_process(ctx: Context) -> str:
    return await ctx.step(start_in_process)


@pytest.mark.slow
def test_a_start_in_a_step_process_goes_to_the_fixture(osp: BlockingVirtualClient) -> None:
    assert osp.get(osp.start(in_process).result()).result() == 10


def test_a_step_that_never_ends_fails_the_test(osp: BlockingVirtualClient, monkeypatch: pytest.MonkeyPatch) -> None:
    release = threading.Event()

    def wait() -> None:
        release.wait(PATIENCE_S)

    @workflow(name="blocking.endless")
    async def endless(ctx: Context) -> None:
        await ctx.step(wait)

    monkeypatch.setattr(import_module("osprotocol.testing.blocking"), "PATIENCE_S", 0.0)
    with pytest.raises(AssertionError, match="a step is still running"):
        osp.start(endless)
    release.set()
