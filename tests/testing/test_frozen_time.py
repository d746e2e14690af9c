"""freezegun and time-machine stop nothing."""

import asyncio
import time
from datetime import UTC, datetime

import freezegun
import pytest
import time_machine

from osprotocol import task, testing
from osprotocol._foundation.clock import SystemClock
from tests.testing.frozen_time import check_frozen

LIBRARIES = pytest.mark.parametrize("freeze", [freezegun.freeze_time, time_machine.travel])


@pytest.mark.slow
@pytest.mark.parametrize(
    "how",
    [
        ("freezegun", "2020", "pydantic"),
        ("freezegun", "2040", "first use"),
        ("freezegun ticking", "2040", "second use"),
        ("time-machine", "2020", "import"),
    ],
    ids=" ".join,
)
def test_runs_with_sleeps_and_retries_end(how, tmp_path, monkeypatch):
    monkeypatch.setenv("OSP_URL", str(tmp_path / "runs.db"))
    check_frozen(*how, "run", "blocking", "virtual", "delay")


@LIBRARIES
def test_a_task_sees_the_frozen_time_as_it_moves(osp, freeze):
    @task(name="frozen.moving")
    def moving():
        before = datetime.now(UTC)
        frozen.move_to("2010-06-01")
        return [before, datetime.now(UTC)]

    with freeze("2040-06-01", tick=False) as frozen:
        assert [one.year for one in moving.delay().result()] == [2040, 2010]


@LIBRARIES
def test_the_clock_of_a_real_database_is_not_frozen(freeze):
    before = SystemClock().now()
    with freeze("2001-01-01"):
        assert SystemClock().now() >= before


@pytest.mark.slow
def test_other_loops_stay_frozen():
    other = asyncio.new_event_loop()
    other.close()
    with freezegun.freeze_time("2020-01-01"), testing.blocking():
        assert other.time() == time.monotonic() == time.time()
