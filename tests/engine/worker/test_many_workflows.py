"""What a worker does for a run does not grow with the number of its workflows."""

from unittest import mock

import pytest

from osprotocol import connect, task
from osprotocol._engine.workflow_cache import WorkflowCache
from osprotocol.connect import connect_hooked
from osprotocol.workflow import known_workflows
from tests.engine.worker.held_tasks import url  # noqa: F401 - a fixture
from tests.postgres.conftest import server  # noqa: F401 - a fixture
from tests.processes.waiting import until


@pytest.fixture(autouse=True)
def _own_workflows():
    with mock.patch.dict(known_workflows(), clear=True):
        yield


def echo(number: int) -> int:
    return number


@pytest.mark.parametrize("threads", [None, 1])
async def test_runs_read_nothing_of_another_workflow(url, threads):  # noqa: F811
    used, unused, reads = task(name="used")(echo), task(name="unused")(echo), []

    class Watched(type(unused)):
        def __getattribute__(self, name):
            reads.append(name)
            return super().__getattribute__(name)

    async def execute_runs():
        for count in (1, 1, 5):
            for run_id in await web.start_many(used, range(count)):
                await (await web.get(run_id)).result

    unused.__class__ = Watched
    async with connect_hooked(url, threads=threads) as worker, connect(url, worker=False) as web:
        membership = worker._engine._membership
        membership.stop_checks()
        await until(lambda: not membership._is_checking)
        await execute_runs()
        reads.clear()
        await execute_runs()
        assert reads == []


def test_the_cache_notices_a_workflow_that_is_defined_again():
    cache = WorkflowCache(lambda workflows: workflows["moved"].queue)
    for queue in ("first", "second"):
        task(name="moved", queue=queue)(echo)
        assert cache.get() == queue


def test_the_cache_keeps_its_result_until_a_setting_changes():
    cache = WorkflowCache(lambda _: object())
    assert cache.get("a") is cache.get("a") is not cache.get("b")
