"""The queues of the Celery bridge's worker take turns."""

# ruff: noqa: F811 - a fixture is imported
from collections import Counter

import pytest

from osprotocol import connect, task
from osprotocol._engine.worker import capacity
from osprotocol.connect import connect_hooked
from tests.engine.worker.held_tasks import (
    begun,
    permits,
    url,  # noqa: F401 - a fixture
)
from tests.postgres.conftest import server  # noqa: F401 - a fixture
from tests.processes.waiting import until


def begin(label: str) -> None:
    begun.append(label)


mail = task(name="rotation-mail")(begin)
text = task(name="rotation-text")(begin)
declared = task(name="rotation-declared", queue="rotation.declared")(begin)


@task(name="rotation-held")
def held(label: str) -> None:
    begun.append(label)
    permits.acquire()


@task(name="rotation-async")
async def without_thread(label: str) -> None:
    begun.append(label)


async def send(url, workflow, labels):
    """Start a run for each label, in the queue that its first letter names."""
    async with connect(url, worker=False, durability="off") as client:
        for label in labels.split():
            await client.start(workflow.with_options(queue=label[0]), label)


def worker(url, queues="ab", **settings):
    settings = {"threads": 1, "rotates_queues": True} | settings
    return connect_hooked(url, queues=[*queues], declared=[*queues], durability="off", **settings)


async def first(count):
    await until(lambda: len(begun) >= count)
    return " ".join(begun[:count])


@pytest.mark.parametrize("concurrency", [1, 3, 100])
async def test_backlogs_alternate_and_each_keeps_its_order_across_tasks(url, concurrency):
    await send(url, text, "a1 a2")
    await send(url, mail, "a3 a4 a5 b1")
    await send(url, text, "b2 b3")
    async with worker(url, concurrency=concurrency):
        assert await first(8) == "a1 b1 a2 b2 a3 b3 a4 a5"


async def test_a_native_worker_takes_the_oldest_run_of_all_queues(url):
    await send(url, mail, "b1 b2 a1 b3")
    async with connect_hooked(url, queues=["a", "b"], declared=["a", "b"], threads=1):
        assert await first(4) == "b1 b2 a1 b3"


async def test_idle_queues_give_their_neighbors_no_extra_turns(url):
    await send(url, mail, "a1 a2 a3 b1 b2 b3 s1 s2 s3")
    async with worker(url, "abcdefghijklmnopqrs"):
        assert await first(9) == "a1 b1 s1 a2 b2 s2 a3 b3 s3"


async def test_the_queue_that_a_workflow_declares_has_its_turn(url):
    await send(url, mail, "a1 a2 a3")
    async with connect(url, worker=False) as client:
        await client.start(declared, "declared")
        await client.start(mail.with_options(queue=declared.queue), "chosen")
    async with worker(url, ["a", declared.queue]):
        assert await first(5) == "a1 declared a2 chosen a3"


async def test_async_runs_take_turns_while_all_threads_are_busy(url):
    await send(url, held, "c1")
    async with worker(url, "abc", concurrency=2) as client:
        await first(1)
        await client.pause_workflow(without_thread.name)
        await send(url, without_thread, "a1 a2 b1 b2")
        await client.resume_workflow(without_thread.name)
        assert await first(5) == "c1 a1 b1 a2 b2"
        permits.release()


async def test_an_async_run_does_not_use_up_the_turn_of_a_task_that_needs_a_thread(url):
    await send(url, held, "a1 a2 b1")
    async with worker(url):
        await first(1)
        await send(url, without_thread, "b-async")
        await first(2)
        permits.release(3)
        assert await first(4) == "a1 b-async b1 a2"


async def test_a_paused_queue_is_passed_over(url):
    await send(url, mail, "b1 a1 a2 c1 c2")
    async with connect(url, worker=False) as client:
        await client.pause_queue("b")
    async with worker(url, "abc"):
        assert await first(4) == "a1 c1 a2 c2"


async def test_each_of_several_workers_takes_from_all_queues(url):
    await send(url, held, "a1 a2 a3 a4 a5 b1 b2 b3")
    async with worker(url, threads=2):
        await first(2)
        async with worker(url, threads=2):
            await first(4)
            assert Counter(label[0] for label in begun) == {"a": 2, "b": 2}
            permits.release(8)


async def test_tasks_that_were_claimed_ahead_as_quick_ones_give_way_if_they_are_slow(url, monkeypatch):
    monkeypatch.setattr(capacity, "_CHECK_INTERVAL_S", 0.01)
    async with worker(url) as client:
        await client.pause_queue("a")
        await send(url, held, "a1 a2 a3 a4")
        booked = client._engine.worker.claimer.capacity
        booked._expected_us_by_task[held.name] = 1
        await client.resume_queue("a")
        await until(lambda: begun and len(booked.workflow_by_run) == 1)
        await send(url, held, "b1")
        permits.release(5)
        assert await first(5) == "a1 b1 a2 a3 a4"
