"""Enqueues the same tasks on our backend and on Django's `ImmediateBackend`, and prints the results."""

import asyncio
import json
import sys
from collections import defaultdict
from datetime import timedelta
from importlib import import_module

import django
from django.conf import settings
from django.db import transaction
from django.utils import timezone

import osprotocol

django.setup()

from osprotocol.django import Backend  # noqa: E402
from osprotocol.django.task_results import StoredError  # noqa: E402
from osprotocol.workflow import find_workflow  # noqa: E402
from tests.django.store import tasks  # noqa: E402
from tests.django.store.workflows import greet  # noqa: E402

signals = import_module(f"{settings.TASKS_PACKAGE}.signals")
CALLS = {
    "add": (tasks.add, [1], {"b": 2}),
    "echo": (tasks.echo, [(1, 2.5), b"bytes", None], {"args": "ü", "kwargs": {"a": [True]}}),
    "large": (tasks.echo, ["x" * 1_200_000], {}),
    "by_number": (tasks.by_number, [], {}),
    "nothing": (tasks.nothing, [], {}),
    "fail": (tasks.fail, ["tea"], {}),
    "wrong arguments": (tasks.add, [], {}),
    "not_json": (tasks.not_json, [], {}),
    "add_later": (tasks.add_later, [2, 3], {}),
    "fail_later": (tasks.fail_later, [], {}),
    "look_around": (tasks.look_around, ["hi"], {}),
    "send": (tasks.send, [], {}),
    "other queue": (tasks.add.using(queue_name="mail"), [4], {}),
    "elsewhere": (tasks.elsewhere, [], {}),
}
facts = {"default": {}, "immediate": {}}
heard = defaultdict(dict)


def listen(name):
    def receive(task_result, **_):
        heard[task_result.id][name] = [task_result.status, len(task_result.errors), sys.exc_info()[0] is not None]

    getattr(signals, name).connect(receive, weak=False)


def described(result):
    return {
        "status": result.status,
        "value": repr(result.return_value) if result.status == "SUCCESSFUL" else None,
        "errors": [
            [one.exception_class_path, one.exception_class.__name__, one.traceback.splitlines()[-1]]
            for one in result.errors
        ],
        "call": repr((result.task.module_path, result.task.queue_name, result.args, result.kwargs)),
        "attempts": result.attempts,
        "times": result.enqueued_at <= result.started_at == result.last_attempted_at <= result.finished_at,
        "signals": heard[result.id],
    }


def error_of(function, *args, **kwargs):
    try:
        function(*args, **kwargs)
    except Exception as error:  # noqa: BLE001
        return f"{type(error).__name__}: {error}"
    return None


def finished(result):
    runs.get(result.id).wait()
    return result.task.get_result(result.id)


def compare():
    for name, (task, args, kwargs) in CALLS.items():
        facts["immediate"][name] = described(task.using(backend="immediate").enqueue(*args, **kwargs))
        facts["default"][name] = described(finished(task.using(backend="default").enqueue(*args, **kwargs)))
    copy = runs.start(find_workflow("tests.django.store.tasks.add:mail"), [4], {})
    facts["copy"] = [copy.wait(), tasks.add.get_result(copy.id).task.queue_name]
    facts["refreshed"] = [early.status, finished(early).return_value, early.status]
    early.refresh()
    facts["refreshed"] += [early.status, early.return_value]


def without_a_worker():
    due = timezone.now() + timedelta(days=1)
    later = tasks.add.using(run_after=due).enqueue(1)
    later.refresh()
    facts["later"] = [later.status, later.attempts, later.started_at, runs.get(later.id).snapshot.start_at == due]
    runs.get(later.id).cancel("not needed")
    later.refresh()
    facts["cancelled"] = [later.status, later.errors[0].exception_class.__name__, later.errors[0].traceback]
    facts["queues"] = [runs.get(one.id).snapshot.workflow for one in (early, CALLS["other queue"][0].enqueue(1))]

    ids = ["", "nonsense", "a/b ü", early.id[:-1], runs.start(greet, "Ann").id]
    facts["unknown"] = [error_of(tasks.add.get_result, one) for one in ids]
    facts["mismatch"] = error_of(tasks.echo.get_result, early.id)
    facts["not json"] = error_of(tasks.add.enqueue, {1})
    error = StoredError(exception_class_path="this.Error", traceback="")
    facts["stored path"] = [error_of(getattr, error, "exception_class"), "this" in sys.modules]
    wrong = [{"OPTIONS": {"retry": 3}}, {"QUEUE": ["a"]}, {"QUEUES": "mail"}, {"QUEUES": ["a b"]}]
    facts["settings"] = [error_of(Backend, "default", one) for one in wrong]
    facts["atomic"] = []
    for rolls_back in (False, True):
        with transaction.atomic():
            result = tasks.add.enqueue(1)
            result.refresh()
            transaction.set_rollback(rolls_back)
        facts["atomic"].append(error_of(result.refresh))


async def with_two_workers():
    async with osprotocol.connect(grace=0):
        result = await tasks.interrupted.aenqueue()
        await tasks.has_begun.wait()
        await result.arefresh()
        facts["interrupted"] = [result.status]
    async with osprotocol.connect() as client:
        await (await client.get(result.id)).wait()
        await result.arefresh()
        facts["interrupted"] += [result.return_value, len(set(result.worker_ids))]


async def by_priority():
    results = [await tasks.add.using(priority=one).aenqueue(1) for one in (-100, -1, 0, 1, 100)]
    async with osprotocol.connect(concurrency=1) as client:
        results = [await asyncio.to_thread(finished, one) for one in results]
        facts["itself"] = (await asyncio.to_thread(finished, await tasks.itself.aenqueue(1))).return_value
        first = await asyncio.to_thread(finished, await tasks.enqueue_on_commit.aenqueue())
        await (await client.get(first.return_value)).wait()
        facts["pruned"] = await client.prune(older_than=0, workflow=first.task.module_path, started=True)
    facts["priority"] = [one.task.priority for one in sorted(results, key=lambda one: one.started_at)]


async def with_a_worker():
    async with osprotocol.connect(queues=["default", "mail"]) as client:
        await asyncio.to_thread(compare)
        result = await tasks.add_later.aenqueue(1, 1)
        await (await client.get(result.id)).wait()
        await result.arefresh()
        facts["async"] = [result.return_value, (await tasks.add_later.aget_result(result.id)).status]


for name in ("task_enqueued", "task_started", "task_finished"):
    listen(name)
runs = osprotocol.blocking()
early = tasks.add.enqueue(20, 22)
without_a_worker()
asyncio.run(with_a_worker())
asyncio.run(with_two_workers())
asyncio.run(by_priority())
sys.stdout.write(json.dumps(facts))
