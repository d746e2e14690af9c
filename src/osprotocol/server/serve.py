"""Runs the server on a TCP port, inside the caller's event loop.

`osp serve` enters the context manager `serving`. That checks the settings, opens the port, starts uvicorn, and then
starts the background jobs that send webhooks and notifications and receive votes from Slack. On exit, the jobs stop
first, then the live streams, and then uvicorn.
"""

import asyncio
import errno
import logging
import socket
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, contextmanager
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, cast

import uvicorn

from osprotocol._foundation.platform import system
from osprotocol._foundation.tasks import cancel_all, start_task
from osprotocol._services.incidents.watch import IncidentWatch
from osprotocol._services.notifications.dispatcher import NotificationDispatcher
from osprotocol._services.webhooks.dispatcher import WebhookSupervisor
from osprotocol._store.callback_urls import ADDRESS_SETTING, SECRET_SETTING
from osprotocol.client import Client
from osprotocol.errors import EngineError
from osprotocol.server.app import create_app
from osprotocol.server.channels.slack.socket import voting_in_slack
from osprotocol.server.http import proactor
from osprotocol.server.http.connections import Connections, max_connections
from osprotocol.server.outbound.webhooks import WebhookSender
from osprotocol.server.settings import ServerSettings
from osprotocol.server.start_checks import check_start

if TYPE_CHECKING:
    from collections.abc import Iterator

    from fastapi import FastAPI

    from osprotocol._services.services import Services

_GRACE_S = 5
"""The longest time that requests in progress may take to finish at shutdown."""
_REGISTRATION_ITERATIONS = 4
"""How many event loop iterations to allow between accepting a connection and uvicorn's registering it. One or two are
needed."""
_KEEP_ALIVE_S = 30
_MAX_HEADER_BYTES = 65_536
_TICKS_PER_S = 10
"""How often per second uvicorn calls `on_tick`."""
_WILDCARD_HOSTS = ("0.0.0.0", "::", "")
"""The hosts that mean "listen on all interfaces"."""

_log = logging.getLogger("osprotocol.server")


class CannotListenError(EngineError):
    """The address is taken or not one of this machine's."""

    code = "cannot-listen"


class _UvicornServer(uvicorn.Server):
    """A uvicorn server that reports when it is ready, aborts timed-out connections, and installs no signal handlers.

    Attributes:
        ready: set once the server accepts connections.
    """

    def __init__(self, config: uvicorn.Config, connections: Connections) -> None:
        super().__init__(config)
        self.ready = asyncio.Event()
        self._connections = connections
        self._acceptors: list[asyncio.Task[None]] = []
        """On Windows' proactor loop, the tasks that accept connections; otherwise empty."""

    async def on_tick(self, counter: int) -> bool:
        if counter % _TICKS_PER_S == 0:
            self._connections.abort_timed_out()
        return await super().on_tick(counter)

    async def startup(self, sockets: list[socket.socket] | None = None) -> None:
        if sockets and proactor.is_proactor():
            # asyncio's own server breaks on this loop if a client resets its connection (see `http/proactor.py`). So
            # give uvicorn no sockets, and accept connections here, passing the arguments that uvicorn passes to its
            # protocol.
            await super().startup([])
            protocol_arguments = {
                "config": self.config,
                "server_state": self.server_state,
                "app_state": self.lifespan.state,
            }
            new_protocol = partial(self._connections.protocol, **protocol_arguments)
            self._acceptors = [start_task(proactor.accept_forever(listening, new_protocol)) for listening in sockets]
        else:
            await super().startup(sockets)
        self.ready.set()

    async def shutdown(self, sockets: list[socket.socket] | None = None) -> None:
        await cancel_all(*self._acceptors)
        await stop_accepting(self.servers)
        await super().shutdown(sockets)

    @contextmanager
    def capture_signals(self) -> Iterator[None]:
        """Install no signal handlers, unlike uvicorn, because signals belong to the program that runs the server."""
        yield


async def stop_accepting(servers: Sequence[asyncio.Server]) -> None:
    """Stop accepting connections, and wait until uvicorn has registered those that were already accepted.

    Call this before uvicorn's shutdown. If an asyncio server closes between accepting a connection and setting it up,
    the connection leaks. And a connection that registers after uvicorn has asked all connections to close would delay
    the shutdown.
    """
    loop = asyncio.get_running_loop()
    for server in servers:
        for listening in server.sockets:
            loop.remove_reader(listening.fileno())
    for _ in range(_REGISTRATION_ITERATIONS):
        await asyncio.sleep(0)


def listen(host: str, port: int) -> socket.socket:
    """Return a non-blocking socket that listens on a host and port.

    Raises:
        CannotListenError: the port is in use or not allowed, or the address is not one of this machine's.
    """
    try:
        addresses = socket.getaddrinfo(host.strip("[]"), port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE)
        family, _, _, _, address = addresses[0]
        # asyncio turns off Nagle's algorithm only if the protocol is explicitly TCP. It would delay responses by 40 ms.
        listener = socket.socket(family, socket.SOCK_STREAM, socket.IPPROTO_TCP)
        try:
            listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, system.NEEDS_REUSEADDR)
            listener.bind(address)
            listener.listen()
            listener.setblocking(False)
        except BaseException:
            listener.close()
            raise
        return listener
    except OSError as error:
        detail = f"cannot listen there ({error.strerror or error})"
        if error.errno == errno.EADDRINUSE:
            detail = "the port is already in use; choose another one with --port, or 0 for a free one"
        elif error.errno == errno.EACCES:
            detail = "this user is not allowed to use this port; choose another one above 1023 with --port"
        raise CannotListenError(f"{host}:{port}", detail) from None


@asynccontextmanager
async def serving(client: Client, books: Services, settings: ServerSettings) -> AsyncIterator[ServerSettings]:
    """Serve for the duration of the block, and yield the settings with the port that is actually in use.

    Leaving the block ends the live streams, gives other requests a grace period to finish, and closes the port. The
    client stays open. `books` are the services of the client's database, such as users and tokens.

    Raises:
        CannotListenError: the port is in use.
        InvalidOptionError: the settings are invalid or unsafe, for example because nobody could sign in; see
            `check_start`.
    """
    services = books  # The parameter keeps the name with which it was released.
    database_path = services.database.path
    for warning in await check_start(settings, services, [] if database_path is None else [database_path]):
        _log.warning("%s", warning)
    listener = listen(settings.host, settings.port)
    settings = replace(settings, port=listener.getsockname()[1])
    if settings.host.strip("[]") in _WILDCARD_HOSTS:  # `address_of` advertises this host name, so allow it
        own_host = f"{socket.gethostname()}:{settings.port}"
        settings = replace(settings, allow_hosts=(*settings.allow_hosts, own_host))
    app = create_app(client, services, settings)
    # Streams beyond the default limit get extra connections, so that they take no room from requests.
    connections = Connections(max_connections(settings.streams - ServerSettings().streams))
    config = _uvicorn_config(app, connections)
    logging.getLogger("uvicorn").setLevel(logging.WARNING)
    filtered_loggers = [logging.getLogger(name) for name in ("asyncio", "uvicorn.error")]
    for logger in filtered_loggers:
        logger.addFilter(connections.log)
    server = _UvicornServer(config, connections)
    server_task = start_task(server.serve(sockets=[listener]))
    try:
        ready_task = start_task(server.ready.wait())
        await asyncio.wait((ready_task, server_task), return_when=asyncio.FIRST_COMPLETED)
        ready_task.cancel()
        if server_task.done():
            # uvicorn has ended before it was ready, so raise its error.
            server_task.result()
        address = address_of(settings)
        await make_known(services, address)
        database = services.database
        channels = app.state.channels
        channels.address = address
        await services.addresses.set_channels(channels.kinds)
        async with (
            WebhookSender(
                services.clock, app.state.metrics.record_webhook_try, proxy=settings.outgoing_proxy
            ) as sender,
            WebhookSupervisor(database, sender.send, address),
            NotificationDispatcher(
                database,
                channels.notify,
                channels.names,
                IncidentWatch(database),
                strict=not settings.allow_self_approval,
            ),
            voting_in_slack(app.state.shared, channels.message_sync, address),
        ):
            yield settings
    finally:
        # End the streams first, because uvicorn would wait for their connections to close.
        await app.state.shared.hub.close()
        server.should_exit = True
        await asyncio.gather(server_task, return_exceptions=True)
        listener.close()
        for logger in filtered_loggers:
            logger.removeFilter(connections.log)


def _uvicorn_config(app: FastAPI, connections: Connections) -> uvicorn.Config:
    """Return the configuration with which uvicorn serves `app`, creating each connection through `connections`."""
    return uvicorn.Config(
        app,
        http=cast("type[asyncio.Protocol]", connections.protocol),
        backlog=connections.table.capacity // 2,  # asyncio may accept a whole backlog at once
        lifespan="on",
        ws="none",
        log_config=None,
        access_log=False,  # it would log query strings; `http/middleware.py` logs without them
        proxy_headers=False,
        server_header=False,
        timeout_keep_alive=_KEEP_ALIVE_S,
        timeout_graceful_shutdown=min(_GRACE_S, max(1, int(app.state.shared.engine.shutdown.grace_s))),
        h11_max_incomplete_event_size=_MAX_HEADER_BYTES,
    )


async def make_known(books: Services, address: str) -> None:
    """Store the server's URL, and create the secret for callback URLs unless it exists.

    Other processes read these settings to build sign-in links, and the callback URLs that steps give to external
    services.
    """
    await books.settings.set(ADDRESS_SETTING, address)
    await books.settings.set(SECRET_SETTING, books.database.ids.secret(), only_new=True)


def address_of(settings: ServerSettings) -> str:
    """Return the server's base URL for a browser: the public URL if one is set, and otherwise its host and port."""
    if settings.public_url is not None:
        return settings.public_url.rstrip("/")
    host = settings.host.strip("[]")
    if host in _WILDCARD_HOSTS:
        host = socket.gethostname()
    if ":" in host:  # an IPv6 address
        host = f"[{host}]"
    return f"http://{host}:{settings.port}"
