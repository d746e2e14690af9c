"""An application under the fixture stays on virtual time, and its real dates are shifted to that."""

from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta

import pytest
import time_machine
from fastapi import FastAPI
from fastapi.testclient import TestClient

import osprotocol
from osprotocol import connect, task, testing

HOUR, DAY = timedelta(hours=1), timedelta(days=1)
LONG_AGO = datetime(2020, 1, 1, tzinfo=UTC)


@task(name="real_dates.remind")
def remind() -> str:
    return "sent"


@asynccontextmanager
async def lifespan(app):
    async with connect() as app.state.client:
        yield


@pytest.fixture(params=["async", "blocking"])
def call(request, osp):
    """Calls a method of an application's client, under a clock that is far from the real time on any day."""
    osp.clock.set(LONG_AGO)
    if request.param == "blocking":
        yield lambda name, *args, **kwargs: getattr(osprotocol.blocking(), name)(*args, **kwargs)
        return
    with TestClient(FastAPI(lifespan=lifespan)) as web:

        async def on_loop(name, args, kwargs):
            return await getattr(web.app.state.client, name)(*args, **kwargs)

        yield lambda name, *args, **kwargs: web.portal.call(on_loop, name, args, kwargs)


def hours_until_start(osp, run) -> int:
    return round((osp.get(run.id).snapshot.start_at - osp.clock.moment) / HOUR)


def test_a_real_start_time_is_as_far_ahead_in_virtual_time(osp, call):
    run = call("start", remind.with_options(start_at=datetime.now(UTC) + HOUR))
    assert hours_until_start(osp, run) == 1


@pytest.mark.parametrize(("hours", "status"), [(1, "completed"), (-1, "cancelled")])
def test_a_real_expiry_is_shifted(osp, call, hours, status):
    run = call("start", remind.with_options(expires=datetime.now(UTC) + hours * HOUR))
    assert osp.get(run.id).wait() == status


def test_the_last_hour_has_a_new_run_until_the_clock_moves(osp, call):
    osp.start(remind)
    found = []
    for _ in range(2):
        found.append(len(call("runs", started_after=datetime.now(UTC) - HOUR).items))
        osp.clock.advance(2 * HOUR)
    assert found == [1, 0]


def test_a_filter_until_now_includes_the_virtual_instant(osp, call):
    osp.start(remind)
    with time_machine.travel(datetime.now(UTC), tick=False):  # on a busy machine, the call may take a while
        bounds = (datetime.now(UTC), datetime.now(UTC) - HOUR)
        assert [len(call("runs", ended_before=bound).items) for bound in bounds] == [1, 0]


def test_a_virtual_date_stays(osp, call):
    assert hours_until_start(osp, call("start", remind.with_options(start_at=osp.clock.moment + HOUR))) == 1


def test_a_date_more_than_a_month_from_the_real_time_stays(osp, call):
    due = datetime.now(UTC).replace(microsecond=0) + 40 * DAY
    assert osp.get(call("start", remind.with_options(start_at=due)).id).snapshot.start_at == due


def test_a_frozen_date_near_the_real_one_stays_if_the_clock_is_set_to_it(osp, call):
    frozen = datetime.now(UTC) - DAY
    osp.clock.set(frozen)
    with time_machine.travel(frozen, tick=False):
        assert hours_until_start(osp, call("start", remind.with_options(start_at=frozen + 2 * DAY))) == 48


def test_a_date_of_the_test_itself_stays(osp):
    """Such as a year after the virtual time, which happens to be near the real one."""
    due = datetime.now(UTC).replace(microsecond=0) + DAY
    osp.clock.set(LONG_AGO)
    assert osp.start(remind.with_options(start_at=due)).snapshot.start_at == due


async def test_an_async_test_client_shifts_nothing():
    due = datetime.now(UTC).replace(microsecond=0) + DAY
    async with testing.connect(clock=testing.VirtualClock(LONG_AGO)):
        assert (await remind.with_options(start_at=due).start()).snapshot.start_at == due
