"""The commands for workers and their workflows: `osp worker`, `workers`, `evict` and `workflows`.

`osp worker` imports its targets (the modules or files with workflows), connects to the database as a worker, and waits
for a stop signal. The engine does the work meanwhile. With ``--celery``, a bridge from `cli/celery.py` also executes
the tasks of a Celery application. `ConfigurableCommand` lets an ``OSP_`` variable set each option of `osp worker`.
`serve.py` and `mcp.py` reuse the options that are defined here.
"""

import gc
import logging
from collections.abc import Collection
from contextlib import AbstractContextManager, aclosing, nullcontext
from typing import Annotated, Any, TypedDict

import typer

from osprotocol._definition.known_steps import has_process_steps
from osprotocol._foundation import limits
from osprotocol._foundation.exit import process_exit
from osprotocol._foundation.platform import check_embedded, check_posix
from osprotocol._text.format import count
from osprotocol.cli.celery import CELERY_GRACE, CeleryApp, attach_bridge, start_bridge
from osprotocol.cli.django_project import has_app, targets_or_project
from osprotocol.cli.environment import ConfigurableCommand
from osprotocol.cli.exits import CommandError, ExitCode
from osprotocol.cli.interrupt import Interrupts
from osprotocol.cli.log_output import LogFormat, LogFormatChoice, show_warnings
from osprotocol.cli.memory import use_single_malloc_arena
from osprotocol.cli.output import clean, format_when, say, short, to_json, write
from osprotocol.cli.queues import Queues, WorkerScope, worker_scope
from osprotocol.cli.registry import command
from osprotocol.cli.reload import Reload, is_supervised, supervise
from osprotocol.cli.retention import Keep, pruning, read_keep
from osprotocol.cli.session import Session, embedded_engine_of
from osprotocol.cli.target import load_selection, load_workflows
from osprotocol.cli.values import parse_duration
from osprotocol.errors import NotSupportedError
from osprotocol.protocol.events import WorkflowInfo
from osprotocol.workflow import known_queues
lazy from osprotocol.cli.health import HealthServer, read_address

Targets = Annotated[
    list[str] | None,
    typer.Argument(metavar="[TARGET]...", help="module, file.py, module:workflow or file.py:workflow."),
]

_CONCURRENCY_HELP = "Number of runs to execute at the same time. Waiting runs do not count."
Concurrency = Annotated[int, typer.Option("--concurrency", "-c", min=1, help=_CONCURRENCY_HELP)]

_GRACE_HELP = "Time that running steps have to finish when osp stops."
Grace = Annotated[str, typer.Option("--grace", metavar="DURATION", help=_GRACE_HELP)]
DEFAULT_GRACE = f"{limits.SHUTDOWN_GRACE_MS // 1_000}s"
_DEFAULT_CONCURRENCY = 100


class _WorkerSettings(TypedDict, total=False):
    """The arguments of `connect_hooked` (in `connect.py`) that depend on whether the worker has a Celery bridge.

    Attributes:
        concurrency: how many runs execute at the same time.
        selected: the names of the workflows to execute; None for all that were imported.
        threads: the number of threads for steps.
        declared: the queues that are valid although no workflow names them.
        rotates_queues: whether the queues take turns, regardless of which has the oldest run.
    """

    concurrency: int
    selected: frozenset[str] | None
    threads: int
    declared: Collection[str]
    rotates_queues: bool


@command("worker", kind=ConfigurableCommand)
async def worker(
    session: Session,
    targets: Targets = None,
    queue: Queues = None,
    celery: CeleryApp = None,
    concurrency: Annotated[
        int | None,
        typer.Option(
            "--concurrency",
            "-c",
            min=1,
            help=f"{_CONCURRENCY_HELP} Default: {_DEFAULT_CONCURRENCY}. With --celery: the pool's size.",
        ),
    ] = None,
    grace: Annotated[
        str | None,
        typer.Option(
            "--grace", metavar="DURATION", help=f"{_GRACE_HELP} Default: {DEFAULT_GRACE}; with --celery, a year."
        ),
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
    log_format: LogFormat = LogFormatChoice.TEXT,
) -> int:
    """Start a worker, which executes runs.

    With file.py:workflow, it executes only the runs of that workflow and the child runs that they start.
    Workflows with a queue need --queue.

    Stop it with Ctrl-C or SIGTERM: running steps may finish within --grace, and the next worker continues all runs.

    Each option can also be set by a variable: --grace by OSP_GRACE. The command line takes precedence.
    """
    _check_supported(session, celery)
    targets = targets_or_project(targets)
    if not (targets or celery):
        raise _no_targets_error()
    if grace is None:
        grace = CELERY_GRACE if celery else DEFAULT_GRACE
    grace_s = parse_duration(grace, "--grace").total_seconds()
    retention = read_keep(keep)
    # With --reload, this process only watches the source files. It runs the same command line in a child process, for
    # which `is_supervised` is true.
    if reload and not is_supervised():
        return supervise(targets)
    # Make all threads share one heap. This must happen before any thread starts.
    use_single_malloc_arena()
    # Start answering health probes first, because importing the targets can take a long time.
    with _health_server(health) as health_server:
        # Either branch imports the targets.
        if celery:
            bridge, served = await start_bridge(session, celery, targets, queue, concurrency, recycle)
            # --concurrency has set the size of Celery's pool. One thread waits for each running Celery task, and the
            # default number of runs comes on top.
            settings = _WorkerSettings(
                concurrency=_DEFAULT_CONCURRENCY + bridge.pool_size,
                threads=bridge.pool_size,
                declared=bridge.queues,
                rotates_queues=True,
            )
        else:
            bridge = None
            selected = load_selection(targets)
            served = worker_scope(targets, selected, queue)
            _require_workflows(served)
            show_warnings()
            _warn_of_useless_recycle(recycle)
            settings = _WorkerSettings(concurrency=concurrency or _DEFAULT_CONCURRENCY, selected=selected)
        if process_exit.is_ours:
            # Hide the imported modules from the garbage collector, which would otherwise scan them all about every
            # thousand runs.
            gc.freeze()
        with Interrupts(grace_s) as interrupts:
            async with (
                # The bridge is entered first so that it closes last: running steps need Celery's process during the
                # grace period.
                nullcontext() if bridge is None else aclosing(bridge),
                session.connect(
                    worker=True, create=True, queues=served.queues, grace=grace_s, recycle=recycle, **settings
                ) as client,
                pruning(client, retention),
            ):
                if health_server is not None:
                    health_server.watch(embedded_engine_of(client))
                if bridge is not None:
                    await attach_bridge(bridge, client, health_server)
                _announce(session, served, None if health_server is None else health_server.url, celery)
                await interrupts.wait_for_stop(quiet=session.json)
                if bridge is not None and interrupts.received is not None:
                    # Notify Celery's process of the signal that stops the worker.
                    bridge.celery.send("announce_stop", interrupts.received.name)
    return ExitCode.SUCCESS


def _check_supported(session: Session, celery: str | None) -> None:
    """Raise an error if the URL is a server's, or this platform cannot run a worker or the Celery bridge."""
    if session.is_remote:
        raise NotSupportedError("worker", "http", "start 'osp serve' with the workflows on the server's machine")
    check_embedded(on_postgres=session.is_postgres)
    if celery:
        check_posix("the Celery bridge")


def _no_targets_error() -> CommandError:
    """Return the error for a worker without targets, with different advice in a Django project."""
    if has_app():
        return CommandError("no app has a workflow or task; define them in its workflows.py or tasks.py", "input")
    return CommandError("no TARGET; use a module or file with workflows, such as: osp worker flow.py", "input")


def _require_workflows(served: WorkerScope) -> None:
    """Reject a worker that would execute nothing."""
    if not served.workflows:
        queues = ",".join(sorted(known_queues()))
        raise CommandError(f"this worker would execute nothing: all workflows have a queue; use --queue {queues}")


def _warn_of_useless_recycle(recycle: int | None) -> None:
    """Log a warning if ``--recycle`` is given, but no step executes in a process of its own."""
    if recycle is not None and not has_process_steps():
        logging.getLogger("osprotocol").warning(
            "--recycle affects only tasks and steps with process=True, and the targets declare none"
        )


def _health_server(address: str | None) -> AbstractContextManager[HealthServer | None]:
    """Return the context of the server for ``--health``, or a context that yields None without that option."""
    if address is None:
        return nullcontext()
    return HealthServer(*read_address(address))


def _announce(session: Session, served: WorkerScope, health_url: str | None, celery_app: str | None) -> None:
    """Print what the worker executes, its database, and where it answers health probes."""
    if session.json:
        fields = {"workflows": served.workflows, "database": session.location}
        if health_url is not None:
            fields["health"] = health_url
        write(to_json(fields))
        return
    names = ", ".join(served.workflows)
    if celery_app:
        names = f"{celery_app} in the queues {', '.join(served.queues or ())}"
    say(f"executing runs of {names}; database {session.location}; press Ctrl-C to stop")
    if served.unserved_queues:
        say(served.notice)
    if health_url is not None:
        say(f"answering probes at {health_url}/healthz and /readyz")


@command("workers")
async def workers(session: Session) -> None:
    """List running and stopped workers."""
    async with session.connect() as client:
        worker_infos = await client.workers()
    session.write_list(
        worker_infos,
        ("WORKER", "NAME", "STATUS", "RUNS", "SEEN", "WORKFLOWS", "QUEUES"),
        lambda info: (
            info.id,
            info.name,
            info.status,
            info.runs,
            format_when(info.seen_at),
            ", ".join(info.workflows),
            ", ".join(info.queues),
        ),
        "no workers yet",
    )
    for info in worker_infos:
        if info.problem is not None and not session.json:
            say(f"{info.id} {clean(info.problem)}")


@command("evict")
async def evict(
    session: Session,
    worker: Annotated[str, typer.Argument(metavar="WORKER", help="Worker id, or its first characters.")],
) -> None:
    """Take all runs away from a worker that hangs.

    Other workers pick up its runs, and anything that it still writes is rejected.
    """
    async with session.connect() as client:
        # An empty argument must match no worker, although every id starts with it.
        matches = [
            info for info in await client.workers() if worker and info.id.startswith(worker) and info.status == "alive"
        ]
        if not matches:
            raise CommandError(
                f"no worker {worker!r} is running; 'osp workers' lists the running workers",
                "worker-not-found",
                ExitCode.NOT_FOUND,
            )
        if len(matches) > 1:
            ids_text = ", ".join(info.id for info in matches)
            raise CommandError(
                f"worker id {worker!r} matches several workers: {ids_text}; type more characters",
                "ambiguous-worker",
                ExitCode.CONFLICT,
            )
        run_count = await client.evict(matches[0].id)
    session.write({"worker": matches[0].id, "runs": run_count}, f"{matches[0].id} evicted, {count(run_count, 'run')}")


@command("workflows")
async def workflows(
    session: Session,
    targets: Targets = None,
) -> None:
    """List the workflows of modules, files or a server."""
    targets = targets if session.is_remote else targets_or_project(targets)
    if targets:
        infos = [workflow.info for workflow in load_workflows(targets)]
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


def _workflow_row(info: WorkflowInfo) -> tuple[object, ...]:
    return (
        info.name,
        info.version,
        _parameters_text(info.input_schema),
        _type_text(info.output_schema),
        short(info.description or ""),
    )


def _parameters_text(schema: dict[str, Any] | None) -> str:
    """Return the names of a workflow's parameters, with the optional ones in brackets."""
    names = {} if schema is None else schema["properties"]
    required = () if schema is None else schema.get("required", ())
    return clean(" ".join(name if name in required else f"[{name}]" for name in names) or "nothing")


def _type_text(schema: dict[str, object]) -> str:
    """Return a short name for the type that a JSON Schema describes."""
    return clean(schema.get("title") or schema.get("type") or "any JSON")
