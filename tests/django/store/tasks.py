import asyncio
from importlib import import_module

from django.conf import settings
from django.db import transaction

from osprotocol import current_step

api = import_module(settings.TASKS_PACKAGE)


class OutOfStockError(Exception):
    def __init__(self, item):
        super().__init__(f"no {item} left")


@api.task
def add(a, b=0):
    return a + b


@api.task
def echo(*args, **kwargs):
    return args, kwargs


@api.task
def by_number():
    return {1: "one"}


@api.task
def nothing():
    pass


@api.task
def fail(item):
    raise OutOfStockError(item)


@api.task
def not_json():
    return {1, 2}


@api.task
async def add_later(a, b):
    await asyncio.sleep(0)
    return a + b


@api.task
async def fail_later():
    raise KeyError("later")


@api.task(takes_context=True)
def look_around(context, word):
    result = context.task_result
    return [word, context.attempt, str(result.status), result.args, result.task.name, result.started_at is not None]


has_begun = asyncio.Event()


@api.task(takes_context=True)
async def interrupted(context):
    if context.attempt == 1:
        has_begun.set()
        await asyncio.Event().wait()
    return context.attempt


@api.task(queue_name="mail")
def send():
    return "sent"


@api.task(backend="immediate")
def elsewhere():
    return "moved"


@api.task(takes_context=True)
def itself(context, a, b=2):
    return current_step().name, current_step().arguments


@api.task
def enqueue_on_commit():
    with transaction.atomic():
        return nothing.enqueue().id
