"""Prepares the processes of Celery's pool to send tasks, whether they are forked or spawned."""

from __future__ import annotations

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
from osprotocol.celery._messages import OWN_QUEUE, REVOKE, remote
from osprotocol.celery._shutdown import defer_failures
from osprotocol.celery._transport import Channel

_WARM_UP_S = 20
"""Added to the time in which a spawned process must be ready."""


def prepare_process(url: str) -> None:
    """Prepare this process, and those that it forks. Call it once the application is imported."""
    os.environ["OSP_URL"] = url  # `--db` takes precedence over Django's settings
    _warm_up()


def prepare_spawned_pool(worker: Any, url: str) -> None:
    """If a worker's pool spawns its processes, which inherit nothing, let each prepare itself."""
    kind = get_implementation(worker.pool_cls)
    methods = {billiard.get_start_method(), getattr(worker, "pool_start_method", "fork")}
    if methods == {"fork"} or not issubclass(kind, prefork.TaskPool):
        return
    os.environ["FORKED_BY_MULTIPROCESSING"] = "1"  # as Celery 5.7 does; without it, older ones fail every task

    def new_pool(initializer: Callable[..., None], proc_alive_timeout: float, **options: Any) -> Any:
        ours = partial(_initialize, url, initializer)
        return kind.Pool(initializer=ours, proc_alive_timeout=proc_alive_timeout + _WARM_UP_S, **options)

    # Celery recognizes its pools by their module.
    worker.pool_cls = type(kind.__name__, (kind,), {"Pool": staticmethod(new_pool), "__module__": kind.__module__})


def _initialize(url: str, initializer: Callable[..., None], *arguments: Any) -> None:
    Channel.is_in_worker = True
    defer_failures(lambda: False)
    initializer(*arguments)
    prepare_process(url)


def _warm_up() -> None:
    """Import what a send needs. It would take a second of each process's first time limit."""

    async def connect_once() -> None:
        async with osprotocol.connect(worker=False):
            blocking(detached=True).create_run(remote(REVOKE, None).with_options(queue=OWN_QUEUE), "", "", "")

    # `asyncio.run` would leave tasks without a default loop. The command reports a database that it cannot open.
    with closing(asyncio.new_event_loop()) as loop, suppress(OSProtocolError):
        loop.run_until_complete(connect_once())
