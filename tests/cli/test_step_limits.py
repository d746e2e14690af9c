"""What the terminal says of a step that waits for its limit."""

import asyncio

import pytest

from osprotocol import Limit, RetryLater, connect, task
from osprotocol._terminal.display import LineDisplay
from tests.processes.waiting import until

pytestmark = pytest.mark.slow


@pytest.fixture
def queued(osp, folder):
    """Return the snapshot of a run whose next try waits for the rate of its limit."""

    @task(name="buy", retry=1, step_limit=Limit(starts=1, per=3_600, name="carrier"))
    async def buy() -> None:
        raise RetryLater(0)

    async def start():
        async with connect(folder / "limited.db"):
            execution = await buy.start()
            await until(lambda: execution.waiting_on)
            return execution.snapshot

    return asyncio.run(start())


def test_show_names_the_limit_and_the_reason(osp, queued):
    assert "limit 'carrier' of step buy (rate used up)" in osp("show", queued.id, "--db", "limited.db").out


def test_a_queued_try_is_not_overdue(osp, queued):
    assert "when its limit allows" in osp("show", queued.id, "--db", "limited.db").out
    assert "next try when its limit allows" in osp("list", "--db", "limited.db").out


def test_queues_names_the_limit_and_the_reason(osp, queued):
    assert "carrier: 1 (rate)" in osp("queues", "--db", "limited.db").out
    [waiting] = [
        steps for lane in osp("queues", "--db", "limited.db", "--json").lines for steps in lane["limitedSteps"]
    ]
    assert (waiting["limit"], waiting["reason"], waiting["steps"]) == ("carrier", "rate", 1)


def test_a_followed_run_says_once_that_it_waits(queued, capsys):
    lines = LineDisplay()
    lines.show(queued)
    lines.show(queued)
    assert capsys.readouterr().err.count("waits for limit 'carrier'") == 1
