"""The option ``--celery`` of `osp worker`."""

from __future__ import annotations

import asyncio
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from osprotocol._definition.queues import DEFAULT_QUEUE
from osprotocol.cli.exits import CommandError
from osprotocol.cli.log_output import show_warnings
from osprotocol.cli.queues import Served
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
"""Celery waits for its tasks without a limit."""


async def start_bridge(
    session: Session, name: str, targets: list[str], queues: list[str] | None, size: int | None, recycle: int | None
) -> tuple[Bridge, Served]:
    """Import a Celery application and the targets, and start Celery's worker."""
    sys.path.insert(0, str(Path.cwd()))
    loop = asyncio.get_running_loop()
    asyncio._set_running_loop(None)  # Celery sets Django up, which rejects the ORM on an event loop
    try:
        with importing(name):
            from osprotocol.celery._bridge import Bridge, load_app

            app = load_app(name)
    finally:
        asyncio._set_running_loop(loop)
    load_workflows(targets)
    if named_workflows(targets):
        raise CommandError("with --celery, a TARGET is a whole module or file; choose among workflows with --queue")
    native = known_queues()
    show_warnings()
    options = {"concurrency": size, "max-tasks-per-child": recycle, "queues": ",".join(queues or ()) or None}
    bridge = Bridge(app, name, target_of(session.address, None).url, dict(options))
    await bridge.prepare()
    served = {*bridge.queues, *(() if queues else native & {DEFAULT_QUEUE})}
    names = sorted(one.name for one in known_workflows().values() if one.queue in served)
    return bridge, Served(sorted(served), names, [] if queues else sorted(native - served))


async def attach_bridge(bridge: Bridge, client: Client, probes: HealthServer | None) -> None:
    """Connect a bridge to the worker that has just started, whose health then includes Celery's."""
    engine, pulse = embedded_engine_of(client), bridge.celery.pulse
    if probes is not None:
        probes.child_liveness_problem = pulse.liveness_problem
        probes.child_readiness_problem = pulse.readiness_problem
    assert engine.router.membership is not None, "the client is a worker"
    await engine.router.membership.add_celery(bridge.description, pulse.is_silent)
    slots = engine.worker.threads.slots

    def resize(size: int) -> None:
        had_none = not slots.size
        slots.resize(size)
        if had_none:  # no running step may be left whose end would cause a search
            engine.worker.claimer.on_ready()

    bridge.follow(client, resize)
