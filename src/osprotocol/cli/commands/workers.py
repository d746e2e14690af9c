"""Commands for workers and their workflows: worker, workers, evict, workflows."""

from __future__ import annotations

import gc
import logging
from contextlib import AbstractContextManager, aclosing, nullcontext
from typing import TYPE_CHECKING, Annotated, Any

import typer

from osprotocol._definition.known_steps import has_process_steps
from osprotocol._foundation import limits
from osprotocol._foundation.exit import process_exit
from osprotocol._foundation.platform import check_embedded, check_posix
from osprotocol.cli.celery import CELERY_GRACE, CeleryApp, attach_bridge, start_bridge
from osprotocol.cli.django_project import has_app, or_project
from osprotocol.cli.environment import ConfigurableCommand
from osprotocol.cli.exits import CommandError, ExitCode
from osprotocol.cli.interrupt import Interrupts
from osprotocol.cli.log_output import Format, LogFormat, show_warnings
from osprotocol.cli.memory import share_memory
from osprotocol.cli.output import clean, say, short, to_json, when, write
from osprotocol.cli.queues import Queues, Served, served_by
from osprotocol.cli.registry import command
from osprotocol.cli.reload import Reload, is_supervised, supervise
from osprotocol.cli.retention import Keep, pruning, read_keep
from osprotocol.cli.session import Session, embedded_engine_of
from osprotocol.cli.target import load_selection, load_workflows
from osprotocol.cli.values import duration
from osprotocol.errors import NotSupportedError
from osprotocol.protocol.events import WorkflowInfo
from osprotocol.workflow import known_queues

if TYPE_CHECKING:
    from osprotocol.cli.health import HealthServer

Targets = Annotated[
    list[str] | None,
    typer.Argument(metavar="[TARGET]...", help="module, file.py, module:workflow or file.py:workflow."),
]

_CONCURRENCY = "Number of runs to execute at the same time. Waiting runs do not count."
Concurrency = Annotated[int, typer.Option("--concurrency", "-c", min=1, help=_CONCURRENCY)]

_GRACE = "Time that running steps have to finish when osp stops."
Grace = Annotated[str, typer.Option("--grace", metavar="DURATION", help=_GRACE)]
DEFAULT_GRACE = f"{limits.SHUTDOWN_GRACE_MS // 1_000}s"


@command("worker", kind=ConfigurableCommand)
async def worker(
    session: Session,
    targets: Targets = None,
    queue: Queues = None,
    celery: CeleryApp = None,
    concurrency: Annotated[
        int | None,
        typer.Option(
            "--concurrency", "-c", min=1, help=f"{_CONCURRENCY} Default: 100. With --celery: the pool's size."
        ),
    ] = None,
    grace: Annotated[
        str | None,
        typer.Option("--grace", metavar="DURATION", help=f"{_GRACE} Default: {DEFAULT_GRACE}; with --celery, a year."),
    ] = None,
    recycle: Annotated[
        int | None,
        typer.Option(
            "--recycle", metavar="N", min=1, help="Replace a step process (process=True or --celery) after N steps."
        ),
    ] = None,
    keep: Keep = None,
    health: Annotated[
        str | None,
        typer.Option("--health", metavar="HOST:PORT", help="Answer the probes /healthz and /readyz at this address."),
    ] = None,
    reload: Reload = False,
    log_format: LogFormat = Format.TEXT,
) -> int:
    """Start a worker, which executes runs.

    With file.py:workflow, it executes only the runs of that workflow and the child runs that they start.
    Workflows with a queue need --queue.

    Stop it with Ctrl-C or SIGTERM: running steps may finish within --grace, and the next worker continues all runs.

    Each option can also be set by a variable: --grace by OSP_GRACE. The command line takes precedence.
    """
    _check_supported(session, celery)
    targets = or_project(targets)
    if not (targets or celery):
        raise _no_targets()
    if grace is None:
        grace = CELERY_GRACE if celery else DEFAULT_GRACE
    grace_s, retention = duration(grace, "--grace").total_seconds(), read_keep(keep)
    if reload and not is_supervised():
        return supervise(targets)
    share_memory()
    with _health_server(health) as probes:  # first: importing the targets can take long
        settings: dict[str, Any] = {"concurrency": concurrency or 100, "grace": grace_s, "recycle": recycle}
        if celery:
            bridge, served = await start_bridge(session, celery, targets, queue, concurrency, recycle)
            settings |= {"concurrency": 100 + bridge.pool_size, "threads": bridge.pool_size}
            settings |= {"declared": bridge.queues, "rotates_queues": True}
        else:
            settings["selected"] = load_selection(targets)
            bridge, served = None, served_by(targets, settings["selected"], queue)
            _check_served(served, recycle)
        if process_exit.is_ours:
            gc.freeze()  # or every thousand runs, a full collection walks all imported modules
        with Interrupts(grace_s) as interrupts:
            async with (
                nullcontext() if bridge is None else aclosing(bridge),
                session.connect(worker=True, create=True, queues=served.queues, **settings) as client,
                pruning(client, retention),
            ):
                if probes is not None:
                    probes.watch(embedded_engine_of(client))
                if bridge is not None:
                    await attach_bridge(bridge, client, probes)
                _announce(session, served, None if probes is None else probes.url, celery)
                await interrupts.wait_for_stop(quiet=session.json)
                if bridge is not None and interrupts.received is not None:
                    bridge.celery.tell("announce_stop", interrupts.received.name)
    return ExitCode.SUCCESS


def _check_supported(session: Session, celery: str | None) -> None:
    if session.is_remote:
        raise NotSupportedError("worker", "http", "start 'osp serve' with the workflows on the server's machine")
    check_embedded(on_postgres=session.is_shared)
    if celery:
        check_posix("the Celery bridge")


def _no_targets() -> CommandError:
    if has_app():
        return CommandError("no app has a workflow or task; define them in its workflows.py or tasks.py", "input")
    return CommandError("no TARGET; use a module or file with workflows, such as: osp worker flow.py", "input")


def _check_served(served: Served, recycle: int | None) -> None:
    if not served.workflows:
        queues = ",".join(sorted(known_queues()))
        raise CommandError(f"this worker would execute nothing: all workflows have a queue; use --queue {queues}")
    show_warnings()
    if recycle is not None and not has_process_steps():
        logging.getLogger("osprotocol").warning(
            "--recycle affects only tasks and steps with process=True, and the targets declare none"
        )


def _health_server(address: str | None) -> AbstractContextManager[HealthServer | None]:
    if address is None:
        return nullcontext()
    from osprotocol.cli.health import HealthServer, read_address

    return HealthServer(*read_address(address))


def _announce(session: Session, served: Served, health_url: str | None, celery: str | None) -> None:
    if session.json:
        facts = {"workflows": served.workflows, "database": session.location}
        write(to_json(facts | ({} if health_url is None else {"health": health_url})))
        return
    names = ", ".join(served.workflows)
    if celery:
        names = f"{celery} in the queues {', '.join(served.queues or ())}"
    say(f"executing runs of {names}; database {session.location}; press Ctrl-C to stop")
    if served.left_out:
        say(served.notice)
    if health_url is not None:
        say(f"answering probes at {health_url}/healthz and /readyz")


@command("workers")
async def workers(session: Session) -> None:
    """List running and stopped workers."""
    async with session.connect() as client:
        found = await client.workers()
    session.write_list(
        found,
        ("WORKER", "NAME", "STATUS", "RUNS", "SEEN", "WORKFLOWS", "QUEUES"),
        lambda one: (
            one.id,
            one.name,
            one.status,
            one.runs,
            when(one.seen_at),
            ", ".join(one.workflows),
            ", ".join(one.queues),
        ),
        "no workers yet",
    )
    for one in found:
        if one.problem is not None and not session.json:
            say(f"{one.id} {clean(one.problem)}")


@command("evict")
async def evict(
    session: Session,
    worker: Annotated[str, typer.Argument(metavar="WORKER", help="Worker id, or its first characters.")],
) -> None:
    """Take all runs away from a worker that hangs.

    Other workers pick up its runs, and anything that it still writes is rejected.
    """
    async with session.connect() as client:
        alive = [
            one for one in await client.workers() if worker and one.id.startswith(worker) and one.status == "alive"
        ]
        if not alive:
            raise CommandError(
                f"no worker {worker!r} is running; 'osp workers' lists the running workers",
                "worker-not-found",
                ExitCode.NOT_FOUND,
            )
        if len(alive) > 1:
            names = ", ".join(one.id for one in alive)
            raise CommandError(
                f"worker id {worker!r} matches several workers: {names}; type more characters",
                "ambiguous-worker",
                ExitCode.CONFLICT,
            )
        count = await client.evict(alive[0].id)
    session.write({"worker": alive[0].id, "runs": count}, f"{alive[0].id} evicted, {count} runs")


@command("workflows")
async def workflows(
    session: Session,
    targets: Targets = None,
) -> None:
    """List the workflows of modules, files or a server."""
    targets = targets if session.is_remote else or_project(targets)
    if targets:
        infos = [one.info for one in load_workflows(targets)]
    elif session.is_remote:
        async with session.connect() as client:
            infos = client.workflows()
    else:
        raise CommandError("use a TARGET, or a server with --url")
    session.write_list(
        infos,
        ("WORKFLOW", "VERSION", "INPUT", "OUTPUT", "DESCRIPTION"),
        _workflow_row,
        "no workflows",
    )


def _workflow_row(one: WorkflowInfo) -> tuple[object, ...]:
    return (
        one.name,
        one.version,
        _parameters_text(one.input_schema),
        _type_text(one.output_schema),
        short(one.description or ""),
    )


def _parameters_text(schema: dict[str, Any] | None) -> str:
    """Return the names of a workflow's parameters, with the optional ones in brackets."""
    names = {} if schema is None else schema["properties"]
    required = () if schema is None else schema.get("required", ())
    return clean(" ".join(name if name in required else f"[{name}]" for name in names) or "nothing")


def _type_text(schema: dict[str, object]) -> str:
    return clean(schema.get("title") or schema.get("type") or "any JSON")
