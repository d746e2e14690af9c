"""Prepares the processes of Celery's pool to send tasks, whether they are forked or spawned.

A task may send further tasks, so its process needs the worker's database URL and the modules that a send uses.
`_consumer.py` prepares Celery's main process, and forked processes inherit that. Spawned processes inherit nothing, so
each repeats the preparation when it starts.
"""

import asyncio
import os
from collections.abc import Callable
from contextlib import closing, suppress
from functools import partial
from typing import Any

import billiard
from celery.concurrency import get_implementation, prefork

import osprotocol
from osprotocol import OSProtocolError, blocking
from osprotocol.celery._messages import BRIDGE_QUEUE, REVOKE_WORKFLOW, stub_workflow
from osprotocol.celery._shutdown import defer_failures
from osprotocol.celery._transport import Channel

_WARM_UP_S = 20
"""The seconds that are added to Celery's timeout for the start of a spawned process, to allow for `_warm_up`."""


def prepare_process(url: str) -> None:
    """Prepare this process and its future forks to send to `url`. Call this after the application is imported."""
    # Importing the application may have set this variable from Django's settings, but `--db` takes precedence.
    os.environ["OSP_URL"] = url
    _warm_up()


def prepare_spawned_pool(worker: Any, url: str) -> None:
    """Make each process of a worker's pool prepare itself, if the pool spawns its processes instead of forking them."""
    pool_class = get_implementation(worker.pool_cls)
    start_methods = {billiard.get_start_method(), getattr(worker, "pool_start_method", "fork")}
    if start_methods == {"fork"} or not issubclass(pool_class, prefork.TaskPool):
        return
    # Celery 5.7 sets this variable itself. Without it, older versions fail every task.
    os.environ["FORKED_BY_MULTIPROCESSING"] = "1"

    def new_pool(initializer: Callable[..., None], proc_alive_timeout: float, **options: Any) -> Any:
        wrapped_initializer = partial(_initialize, url, initializer)
        return pool_class.Pool(
            initializer=wrapped_initializer, proc_alive_timeout=proc_alive_timeout + _WARM_UP_S, **options
        )

    # The subclass keeps the original `__module__`, because Celery recognizes its pools by their module.
    worker.pool_cls = type(
        pool_class.__name__, (pool_class,), {"Pool": staticmethod(new_pool), "__module__": pool_class.__module__}
    )


def _initialize(url: str, initializer: Callable[..., None], *arguments: Any) -> None:
    """Prepare a spawned pool process, around Celery's own `initializer`."""
    Channel.is_in_worker = True
    # A pool process needs no flag for the shutdown, because SIGTERM ends the process itself.
    defer_failures(lambda: False)
    initializer(*arguments)
    prepare_process(url)


def _warm_up() -> None:
    """Connect and build a run without starting it, in order to import everything that a send needs.

    Otherwise the imports would use about a second of the time limit of each process's first task.
    """

    async def connect_once() -> None:
        async with osprotocol.connect(worker=False):
            blocking(detached=True).create_run(
                stub_workflow(REVOKE_WORKFLOW, None).with_options(queue=BRIDGE_QUEUE), "", "", ""
            )

    # `asyncio.run` would leave Celery tasks without a default event loop. Errors are ignored, because the parent
    # process reports a database that it cannot open.
    with closing(asyncio.new_event_loop()) as loop, suppress(OSProtocolError):
        loop.run_until_complete(connect_once())
