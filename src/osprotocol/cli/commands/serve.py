"""`osp serve`, which runs the HTTP API, the console and a worker in one process.

`serve` validates the options, imports the targets (the modules or files with workflows) and connects to the database.
Without a target, the process is not a worker. `_serve` then starts the HTTP server of `server/serve.py`, and waits for
a stop signal. `ConfigurableCommand` lets an ``OSP_`` variable set each option.
"""

import logging
import sys
from datetime import timedelta
from typing import TYPE_CHECKING, Annotated
from urllib.parse import quote

import typer

from osprotocol._foundation.clock import SystemClock, to_datetime
from osprotocol._foundation.platform import check_embedded, raise_descriptor_limit, system
from osprotocol.cli.commands.channels import channel_settings
from osprotocol.cli.commands.outgoing_proxy import ProxyUrl, proxy_of
from osprotocol.cli.commands.sso import (
    ProxyFrom,
    ProxyGroups,
    ProxyUser,
    Sso,
    SsoClient,
    SsoGroups,
    SsoRole,
    sso_settings,
)
from osprotocol.cli.commands.workers import DEFAULT_GRACE, Concurrency, Grace
from osprotocol.cli.django_project import targets_or_project
from osprotocol.cli.environment import ConfigurableCommand
from osprotocol.cli.exits import CommandError
from osprotocol.cli.interrupt import Interrupts
from osprotocol.cli.log_output import LogFormat, LogFormatChoice, show_warnings
from osprotocol.cli.memory import use_single_malloc_arena
from osprotocol.cli.output import say, to_json, write
from osprotocol.cli.queues import Queues, worker_scope
from osprotocol.cli.registry import command
from osprotocol.cli.reload import Reload, is_supervised, supervise
from osprotocol.cli.retention import Keep, pruning, read_keep
from osprotocol.cli.session import Session, embedded_engine_of, services_of
from osprotocol.cli.target import load_selection
from osprotocol.cli.values import parse_duration
from osprotocol.engine import operating_system_user
from osprotocol.protocol.http import ROLES
lazy from osprotocol._http.address import is_loopback

if TYPE_CHECKING:
    from osprotocol._services.services import Services
    from osprotocol.client import Client
    from osprotocol.server.settings import ServerSettings

_SIGN_IN_LINK_LIFETIME = timedelta(minutes=10)

Targets = Annotated[
    list[str] | None,
    typer.Argument(
        metavar="[TARGET]...", help="The workflows to execute, as for 'osp worker'. Without one, osp only serves."
    ),
]
StreamsPerPerson = Annotated[
    int, typer.Option(min=1, help="Live streams of a user: one per reader, plus one per client.")
]
Streams = Annotated[int | None, typer.Option(min=1, help="Live streams in all. Default: twice a user's, at least 200.")]


@command("serve", kind=ConfigurableCommand)
async def serve(
    session: Session,
    targets: Targets = None,
    host: Annotated[
        str,
        typer.Option(
            "--host", metavar="ADDRESS", help="Address to listen on. An address other than loopback requires a user."
        ),
    ] = "127.0.0.1",
    port: Annotated[
        int, typer.Option("--port", min=0, max=65_535, help="Port to listen on. 0 picks a free one.")
    ] = 8321,
    public_url: Annotated[
        str | None,
        typer.Option(
            "--public-url", metavar="URL", help="Address for browsers, if the server is behind a reverse proxy."
        ),
    ] = None,
    allow_host: Annotated[
        list[str] | None,
        typer.Option("--allow-host", metavar="NAME", help="Another host name of the server. Repeatable."),
    ] = None,
    allow_self_approval: Annotated[
        bool, typer.Option("--allow-self-approval", help="Let people approve runs that they started.")
    ] = False,
    streams_per_person: StreamsPerPerson = 12,
    streams: Streams = None,
    sso: Sso = None,
    sso_client: SsoClient = None,
    sso_groups: SsoGroups = "groups",
    sso_role: SsoRole = None,
    proxy_user: ProxyUser = None,
    proxy_groups: ProxyGroups = None,
    proxy_from: ProxyFrom = None,
    outgoing_proxy: ProxyUrl = None,
    queue: Queues = None,
    concurrency: Concurrency = 100,
    grace: Grace = DEFAULT_GRACE,
    keep: Keep = None,
    reload: Reload = False,
    log_format: LogFormat = LogFormatChoice.TEXT,
    access_log: Annotated[bool, typer.Option("--access-log", help="Log each HTTP request.")] = False,
) -> int:
    """Serve the console and the HTTP API, and execute runs.

    Stop it with Ctrl-C or SIGTERM: running steps may finish within --grace, and the next start continues all runs.

    Each option can also be set by a variable: --public-url by OSP_PUBLIC_URL. The command line takes precedence.
    """
    check_embedded(on_postgres=session.is_postgres)
    from osprotocol.server.settings import ServerSettings

    settings = ServerSettings(
        host=host,
        port=port,
        public_url=public_url,
        allow_self_approval=allow_self_approval,
        allow_hosts=tuple(allow_host or ()),
        streams_per_person=streams_per_person,
        streams=streams or max(ServerSettings().streams, 2 * streams_per_person),
        channels=channel_settings(),
        outgoing_proxy=proxy_of(outgoing_proxy),
        **sso_settings(sso, sso_client, sso_groups, sso_role, proxy_user, proxy_groups, proxy_from),
    )
    if session.is_remote:
        raise CommandError(
            f"{session.redacted_address!r} is a server, not a database; choose a database with --db, or unset OSP_URL"
        )
    grace_s = parse_duration(grace, "--grace").total_seconds()
    retention = read_keep(keep)
    targets = targets_or_project(targets)
    # With --reload, this process only watches the source files. It runs the same command line in a child process, for
    # which `is_supervised` is true.
    if reload and not is_supervised():
        return supervise(targets)
    # Make all threads share one heap. This must happen before any thread starts.
    use_single_malloc_arena()
    raise_descriptor_limit()  # This is needed even without a worker, because each connection takes a descriptor.
    # This imports the targets. The result has the names of the workflows to execute, or is None for all.
    selected = load_selection(targets)
    served = worker_scope(targets, selected, queue)
    path = session.database()
    if path is not None and not path.exists():
        from osprotocol.server.start_checks import check_host_without_users

        # A host other than loopback requires a user, and a new database has none. Fail before creating a database that
        # nobody could use.
        check_host_without_users(settings, path)
    _log_to_stderr(requests=access_log)
    with Interrupts(grace_s) as interrupts:
        async with session.connect(
            worker=bool(targets),
            create=True,
            queues=served.queues,
            concurrency=concurrency,
            grace=grace_s,
            selected=selected,
        ) as client:
            # Some workflows are in queues that this worker does not serve.
            if served.unserved_queues and not session.json:
                say(served.notice)
            await _serve(
                session,
                client,
                services_of(client),
                settings,
                workflow_names=served.workflows,
                interrupts=interrupts,
                retention=retention,
                log_format=log_format,
            )
    return 0


async def _serve(
    session: Session,
    client: Client,
    services: Services,
    settings: ServerSettings,
    workflow_names: list[str],
    interrupts: Interrupts,
    retention: timedelta | None,
    log_format: LogFormatChoice,
) -> None:
    """Start the HTTP server, print its address, and wait for a stop signal.

    Meanwhile, ended runs are pruned according to `retention`, the value of ``--keep``. A sign-in link is created only
    if the server listens on a loopback address.
    """
    from osprotocol.server.serve import address_of, serving

    # `serving` yields the settings with the port that was actually bound, which matters for --port 0.
    async with serving(client, services, settings) as bound_settings, pruning(client, retention):
        address = address_of(bound_settings)
        link = await _sign_in_link(services, address) if is_loopback(bound_settings.host) else None
        if session.json:
            write(
                to_json({"address": address, "signIn": link, "workflows": workflow_names, "database": session.location})
            )
        else:
            # `say` follows the log format, whereas `write` prints plain text on standard output.
            announce = say if log_format == LogFormatChoice.JSON else write
            announce(
                f"serving {address}" + (f", executing runs of {', '.join(workflow_names)}" if workflow_names else "")
            )
            # The link is a secret, so it must not appear in a log, which is kept and shared.
            if link is not None and log_format == LogFormatChoice.JSON:
                name = system.quote(operating_system_user())
                say(f"to sign in, get a link: osp user link {name} --address {address}")
            elif link is not None:
                write(f"sign in as {operating_system_user()} (once, within 10 minutes): {link}")
            say(f"database {session.location}")
            if settings.channels:
                say(f"sending notifications by {', '.join(channel.name for channel in settings.channels)}")
            say("press Ctrl-C to stop")
        sys.stdout.flush()
        await interrupts.wait_for_stop(quiet=session.json)
        # Begin the worker's shutdown before the server stops, so that steps and HTTP requests drain concurrently.
        embedded_engine_of(client).shutdown.begin()


async def _sign_in_link(services: Services, address: str) -> str | None:
    """Return a sign-in link for the operating system user, or None if that is not an enabled user.

    If the database has no users yet, add that user first, with every role.
    """
    user_name = operating_system_user()
    if not await services.users.all():
        await services.users.add(user_name, ROLES, by=user_name)
        say(f"added the first user, {user_name}, with the roles {', '.join(ROLES)}")
    user = await services.users.find(user_name)
    if user is None or user.disabled:
        say(f"sign in with a password, or with a link from 'osp user link NAME --address {address}'")
        return None
    expires_at = to_datetime(SystemClock().now()) + _SIGN_IN_LINK_LIFETIME
    return f"{address}/sign-in?code={quote(await services.links.create_sign_in(user.name, expires_at, by=user_name))}"


def _log_to_stderr(*, requests: bool) -> None:
    """Log problems to standard error, and each HTTP request if `requests`. The middleware omits query strings."""
    handler = show_warnings()
    handler.setLevel(logging.NOTSET)  # The handler passes every record, and each logger filters by its own level.
    access_level = logging.INFO if requests else logging.WARNING
    level_by_logger = {
        "osprotocol.access": access_level,
        "osprotocol.server": logging.WARNING,
        "uvicorn": logging.WARNING,
    }
    for name, level in level_by_logger.items():
        logger = logging.getLogger(name)
        logger.setLevel(level)
        logger.propagate = False
        logger.handlers = [handler]
