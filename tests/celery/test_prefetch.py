"""Steps that begin ahead of the pool during a burst."""

from collections import Counter

import pytest

from osprotocol._runtime.core.pools.slots import Slots
from tests.celery.conftest import bridge_only, sqlite_only
from tests.celery.controls import run_of
from tests.processes.waiting import until_it

ALWAYS_AHEAD = """
from osprotocol.celery._prefetch import Prefetch

def begin_ahead(self, size, resize, real=Prefetch.__init__):
    real(self, size, resize)
    resize(size + 8)

Prefetch.__init__, Prefetch._tick = begin_ahead, lambda self: None
"""


def test_slots_that_are_taken_go_when_they_are_released():
    slots = Slots(1)
    slots.resize(3)
    assert [slots.try_acquire() for _ in range(4)] == [True, True, True, False]
    slots.resize(1)
    assert [(slots.release(), slots.free)[1] for _ in range(3)] == [0, 0, 1]


@sqlite_only
@pytest.mark.parametrize(
    ("outcomes", "sizes"), [([19, 19, 19], [2, 2, 2]), ([30, 30, 900, 0], [2, 12, 34, 2])], ids=["slow", "burst"]
)
def test_only_a_lasting_burst_is_prefetched(site, outcomes, sizes):
    code = """
        from osprotocol.celery._prefetch import Prefetch

        prefetch = Prefetch(2, (sizes := []).append)
        prefetch._tick_later = lambda: None
        for number in outcomes:
            [prefetch.count(has_begun=True) for _ in range(number)]
            prefetch._tick()
        sizes
    """
    assert site.evaluate(code, outcomes=outcomes) == sizes


@bridge_only
async def test_a_task_that_was_prefetched_behind_long_ones_needs_no_person_after_a_kill(new_site):
    site = new_site(code=ALWAYS_AHEAD)
    worker = site.start()
    site.hold(), site.hold()
    async with site.client() as client:
        run = await run_of(client, id := site.send("echo", 1), ended=False)

        async def is_given_back():
            return any(step.status == "completed" for step in await run.steps())

        await until_it(is_given_back)
    worker.kill()
    site.start()
    assert (site.result(id), site.tries(id)) == (1, 1)


@bridge_only
async def test_through_a_deploy_and_a_kill_each_task_of_a_burst_runs_once_or_asks(new_site):
    site = new_site(code=ALWAYS_AHEAD)
    ids = site.evaluate("[echo.delay().id for _ in range(400)]")
    for end, times in (("stop", 50), ("kill", 200)):
        worker = site.start()
        site.noted("on_success", times=times)
        getattr(worker, end)()
    site.start()
    async with site.client() as client:

        async def has_settled():
            return not (await client.runs(status=["pending", "in-progress"])).items

        await until_it(has_settled)
        asking = {run.labels["celery-id"] async for run in client.runs(status="awaiting")}
    tries = Counter(note.id for note in site.notes("task_prerun"))
    assert (set(tries.values()), tries.keys() | asking) == ({1}, set(ids))
    assert len(asking) <= 10
