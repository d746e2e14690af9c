"""Implements ``osp worker --celery``, which also executes the tasks of a Celery application.

The bridge (`celery/_bridge.py`) starts Celery's own worker as a child process, and defines a task of this library for
each Celery task. `commands/workers.py` calls `start_bridge` before it connects, since the bridge determines the
worker's queues and threads, and `attach_bridge` once the worker has started.
"""

import asyncio
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from osprotocol._definition.queues import DEFAULT_QUEUE
from osprotocol.cli.exits import CommandError
from osprotocol.cli.log_output import show_warnings
from osprotocol.cli.queues import WorkerScope
from osprotocol.cli.session import Session, embedded_engine_of
from osprotocol.cli.target import importing, load_workflows, named_workflows
from osprotocol.connect import target_of
from osprotocol.workflow import known_queues, known_workflows

if TYPE_CHECKING:
    from osprotocol.celery._bridge import Bridge
    from osprotocol.cli.health import HealthServer
    from osprotocol.client import Client

CeleryApp = Annotated[
    str | None,
    typer.Option(
        "--celery",
        metavar="APP",
        help="Also replace 'celery worker' and 'celery beat' for this application, such as shop.celery:app.",
    ),
]
CELERY_GRACE = "365d"
"""The default of ``--grace`` with ``--celery``. It is a year because Celery waits for its tasks without a limit."""


async def start_bridge(
    session: Session,
    app_name: str,
    targets: list[str],
    queues: list[str] | None,
    pool_size: int | None,
    recycle: int | None,
) -> tuple[Bridge, WorkerScope]:
    """Import a Celery application and the targets, and start Celery's worker.

    Args:
        session: provides the database, to which Celery tasks send further tasks.
        app_name: the value of ``--celery``, such as ``shop.celery:app``.
        targets: the modules or files with workflows that the worker executes as well.
        queues: the values of ``--queue``; None leaves the choice to Celery's settings.
        pool_size: the size of Celery's pool; None leaves it to Celery's settings.
        recycle: the number of tasks after which a pool process is replaced; None leaves it to Celery's settings.

    Returns:
        The bridge, and the queues and workflows that the worker must serve.
    """
    sys.path.insert(0, str(Path.cwd()))
    loop = asyncio.get_running_loop()
    # Hide the running event loop during the import: Celery sets Django up, and Django rejects ORM calls on an event
    # loop.
    asyncio._set_running_loop(None)
    try:
        with importing(app_name):
            from osprotocol.celery._bridge import Bridge, load_app

            app = load_app(app_name)
    finally:
        asyncio._set_running_loop(loop)
    load_workflows(targets)
    if named_workflows(targets):
        raise CommandError("with --celery, a TARGET is a whole module or file; choose among workflows with --queue")
    # These are the queues of ordinary workflows. Read them before `prepare` defines the Celery tasks.
    native_queues = known_queues()
    show_warnings()
    options = {"concurrency": pool_size, "max-tasks-per-child": recycle, "queues": ",".join(queues or ()) or None}
    bridge = Bridge(app, app_name, target_of(session.address, None).url, dict(options))
    await bridge.prepare()
    # Without --queue, the worker also serves the default queue if an ordinary workflow is in it.
    served_queues = {*bridge.queues, *(() if queues else native_queues & {DEFAULT_QUEUE})}
    workflow_names = sorted(workflow.name for workflow in known_workflows().values() if workflow.queue in served_queues)
    # The last field has the queues that are left to other workers. They are reported only without --queue.
    return bridge, WorkerScope(
        sorted(served_queues), workflow_names, [] if queues else sorted(native_queues - served_queues)
    )


async def attach_bridge(bridge: Bridge, client: Client, health_server: HealthServer | None) -> None:
    """Connect a bridge to the worker that has just started, and include Celery's health in the worker's.

    `health_server` is None without ``--health``.
    """
    engine, heartbeat = embedded_engine_of(client), bridge.celery.heartbeat
    if health_server is not None:
        health_server.child_liveness_problem = heartbeat.liveness_problem
        health_server.child_readiness_problem = heartbeat.readiness_problem
    assert engine.router.membership is not None, "the client is a worker"
    # Publish the description of Celery's worker, which Celery's `inspect` reads.
    await engine.router.membership.add_celery(bridge.description, heartbeat.is_silent)
    thread_slots = engine.worker.threads.slots

    def resize(size: int) -> None:
        had_no_slots = not thread_slots.size
        thread_slots.resize(size)
        # The worker looks for ready runs when a step ends. Without slots, there may be no running step left, so wake
        # the claimer here.
        if had_no_slots:
            engine.worker.claimer.on_ready()

    # The bridge calls `resize` to set the number of threads. One thread waits for each running Celery task.
    bridge.attach(client, resize)
