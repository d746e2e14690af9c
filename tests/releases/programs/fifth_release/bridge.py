"""Tasks of the Celery bridge, in a database of their own. This process sends them, and starts ``osp worker --celery``.

The scenarios are stored in order: first those that need the worker, then its kill, then those that find no worker.
"""

import asyncio
import atexit
import os
import signal
import subprocess
import sys
from decimal import Decimal
from functools import cache

from celery import chord

from ..scenario import EFFECTS, PHASE, ended, scenario, until
from .celery_app import FOLDER, TOMORROW, add, add_in_german, add_late, app, total
from .watching import answer

PERIODIC = "beat.shop.pulse"
UNFINISHED = ["pending", "in-progress", "awaiting"]
os.environ |= {"OSP_URL": sys.argv[1], "C_FORCE_ROOT": "1"}


@cache
def worker():
    """The worker, which starts on first use."""
    options = ["--celery", f"{__package__}.celery_app:app", "--queue", "celery,urgent"]
    pool_size = "5" if PHASE == "before" else "2"
    command = [sys.executable, "-m", "osprotocol", "worker", *options, "-c", pool_size]
    atexit.register(kill_the_worker)
    return subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=sys.stderr, start_new_session=True)


def kill_the_worker():
    if worker().returncode is None:
        os.killpg(worker().pid, signal.SIGKILL)
        worker().wait()


def effects():
    (FOLDER / "effects").touch()
    return (FOLDER / "effects").read_text(encoding="utf-8").splitlines()


async def newest_run(client, task_id):
    [found] = await client.runs(label=f"celery-id={task_id}", limit=1)
    return await client.get(found.id)


async def settle(client):
    """Wait for every run, also for those that tasks send."""
    while await client.runs(status=UNFINISHED):
        assert worker().poll() is None, "the worker has ended"
        await asyncio.sleep(0.1)
    EFFECTS[:] = effects()


def result_of(task_id, response=None):
    """The finish of a task: why it asked, how its run ended, and what Celery's backend has under `task_id`."""

    async def finish(client, run):
        worker()
        if run.status == "failed":
            run = await run.retry()
        reason = await answer(run, response) if response else None
        await settle(client)
        stored = app.backend.get_task_meta(task_id)
        return [reason, (await run.refresh()).status.value, stored["status"], repr(stored["result"])]

    return finish


async def status_at_the_end(client, run):
    worker()
    await settle(client)
    return (await run.refresh()).status.value


async def resume_the_tick(client, run):
    await client.resume_workflow(PERIODIC, by="ann")
    return await status_at_the_end(client, run)


@scenario(resume_the_tick, "periodic: waiting")
async def periodic(client):
    await client.pause_workflow(PERIODIC, by="ann")
    worker()
    while not await client.runs(workflow=PERIODIC):  # noqa: ASYNC110
        await asyncio.sleep(0.1)
    [schedule] = await client.schedules()
    await schedule.pause(by="ann")  # or the effects would depend on how long the test takes
    [tick] = await client.runs(workflow=PERIODIC)
    return await client.get(tick.id)


async def begin_chain(client, task, task_id, stop):
    """Send two links, and return the run of the first once it has begun."""
    worker()
    links = task.s(1, task_id, stop).set(task_id=task_id) | add.s(f"after {task_id}").set(task_id=f"after-{task_id}")
    await asyncio.to_thread(links.delay)
    run = await newest_run(client, task_id)
    return await until(run, lambda _: any(line.startswith(f"{task_id},") for line in effects()))


@scenario(result_of("after-broken"), "chain: failed")
async def failed(client):
    return await ended(await begin_chain(client, add, "broken", "failed"))


@scenario(result_of("after-retried"), "retry: waiting")
async def retrying(client):
    await ended(await begin_chain(client, add, "retried", "retry"))
    return await newest_run(client, "retried")


@scenario(result_of("after-late"), "acks_late: in flight")
async def redelivered(client):
    return await begin_chain(client, add_late, "late", "in flight")


@scenario(result_of("after-repeated", "retry"), "repeated by a person: in flight")
async def repeated(client):
    return await begin_chain(client, add, "repeated", "in flight")


@scenario(result_of("after-skipped", {"action": "skip", "value": 41}), "skipped by a person: in flight")
async def skipped(client):
    return await begin_chain(client, add, "skipped", "in flight")


@scenario(status_at_the_end, "acks_late: cancelling")
async def cancelling(client):
    run = await begin_chain(client, add_late, "cancelled", "in flight")
    kill_the_worker()
    await run.cancel(by="ann")
    return run


def _register(task_id, task, number=1, **options):
    @scenario(result_of(task_id), f"{task_id}: waiting")
    async def prepare(client):
        await asyncio.to_thread(task.apply_async, (number, task_id), task_id=task_id, **options)
        return await newest_run(client, task_id)


_register("plain", add)
_register("urgent", add, queue="urgent")
_register("eta", add, eta=TOMORROW)
_register("pickled", add, Decimal("1.10"), serializer="pickle")
_register("unusual-name", add_in_german)


@scenario(result_of("total"), "chord: waiting")
async def waiting_chord(client):
    header = [add.s(number, "header").set(task_id=f"header-{number}") for number in (1, 2)]
    await asyncio.to_thread(chord(header, total.s().set(task_id="total")).delay)
    return await newest_run(client, "header-1")


@scenario(status_at_the_end, "revoked: cancelled")
async def revoked(client):
    await asyncio.to_thread(add.apply_async, (1, "revoked"), task_id="revoked")
    await asyncio.to_thread(app.control.revoke, "revoked")
    return await newest_run(client, "revoked")
