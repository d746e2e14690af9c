"""`Server`: the application on a TCP port, in the caller's event loop, until it is told to stop."""

from __future__ import annotations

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

    from osprotocol._services.services import Services

_GRACE_S = 5
_TURNS = 4
"""Of the event loop, from taking a connection until it is known; one or two are needed."""
_KEEP_ALIVE_S = 30
_HEADER_BYTES = 65_536
_TICKS_PER_S = 10
_EVERYWHERE = ("0.0.0.0", "::", "")

_log = logging.getLogger("osprotocol.server")


class CannotListenError(EngineError):
    """The address is taken or not one of this machine's."""

    code = "cannot-listen"


class _Server(uvicorn.Server):
    """uvicorn without its handling of signals: those belong to the program."""

    def __init__(self, config: uvicorn.Config, connections: Connections) -> None:
        super().__init__(config)
        self.ready = asyncio.Event()
        self._all = connections
        self._acceptors: list[asyncio.Task[None]] = []

    async def on_tick(self, counter: int) -> bool:
        if counter % _TICKS_PER_S == 0:
            self._all.abort_timed_out()
        return await super().on_tick(counter)

    async def startup(self, sockets: list[socket.socket] | None = None) -> None:
        if sockets and proactor.is_proactor():
            await super().startup([])
            shared = {"config": self.config, "server_state": self.server_state, "app_state": self.lifespan.state}
            new_protocol = partial(self._all.protocol, **shared)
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
        yield


async def stop_accepting(servers: Sequence[asyncio.Server]) -> None:
    """Take no further connection, and wait until uvicorn knows those that were taken.

    asyncio loses a connection, and leaves it open, if its server closes between taking it and looking at it; and who
    comes after uvicorn has asked all to end would be waited for.
    """
    loop = asyncio.get_running_loop()
    for server in servers:
        for listening in server.sockets:
            loop.remove_reader(listening.fileno())
    for _ in range(_TURNS):
        await asyncio.sleep(0)


def listen(host: str, port: int) -> socket.socket:
    """A socket that listens there.

    Raises:
        CannotListenError: the port is in use, or the address is not one of this machine's.
    """
    try:
        found = socket.getaddrinfo(host.strip("[]"), port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE)
        family, _, _, _, address = found[0]
        # With its protocol named, asyncio turns Nagle's algorithm off, which holds answers back for 40 ms.
        made = socket.socket(family, socket.SOCK_STREAM, socket.IPPROTO_TCP)
        try:
            made.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, system.NEEDS_REUSEADDR)
            made.bind(address)
            made.listen()
            made.setblocking(False)
        except BaseException:
            made.close()
            raise
        return made
    except OSError as error:
        detail = f"cannot listen there ({error.strerror or error})"
        if error.errno == errno.EADDRINUSE:
            detail = "the port is already in use; choose another one with --port, or 0 for a free one"
        elif error.errno == errno.EACCES:
            detail = "this user is not allowed to use this port; choose another one above 1023 with --port"
        raise CannotListenError(f"{host}:{port}", detail) from None


@asynccontextmanager
async def serving(client: Client, books: Services, settings: ServerSettings) -> AsyncIterator[ServerSettings]:
    """Serve while the block lasts; gives the settings with the port that was taken.

    Leaving it ends the live streams, lets other requests finish for a grace time and closes the port. The client stays
    open. `books` are the services of its database.

    Raises:
        CannotListenError: the port is in use.
        InvalidOptionError: it would not be safe, for example because nobody could sign in; see `check_start`.
    """
    services, database, file = books, books.database, books.database.path
    for told in await check_start(settings, services, [] if file is None else [file]):
        _log.warning("%s", told)
    taken = listen(settings.host, settings.port)
    settings = replace(settings, port=taken.getsockname()[1])
    if settings.host.strip("[]") in _EVERYWHERE:  # what `address_of` tells has to be answered
        mine = f"{socket.gethostname()}:{settings.port}"
        settings = replace(settings, allow_hosts=(*settings.allow_hosts, mine))
    app = create_app(client, services, settings)
    connections = Connections(max_connections(settings.streams - ServerSettings().streams))
    config = uvicorn.Config(
        app,
        http=cast("type[asyncio.Protocol]", connections.protocol),
        backlog=connections.table.capacity // 2,  # asyncio may accept them all before one is looked at
        lifespan="on",
        ws="none",
        log_config=None,
        access_log=False,  # it would have query strings; the guard writes one without
        proxy_headers=False,
        server_header=False,
        timeout_keep_alive=_KEEP_ALIVE_S,
        timeout_graceful_shutdown=min(_GRACE_S, max(1, int(app.state.shared.engine.shutdown.grace_s))),
        h11_max_incomplete_event_size=_HEADER_BYTES,
    )
    logging.getLogger("uvicorn").setLevel(logging.WARNING)
    counted = [logging.getLogger(name) for name in ("asyncio", "uvicorn.error")]
    for logger in counted:
        logger.addFilter(connections.log)
    server = _Server(config, connections)
    running = start_task(server.serve(sockets=[taken]))
    try:
        waiting = start_task(server.ready.wait())
        await asyncio.wait((waiting, running), return_when=asyncio.FIRST_COMPLETED)
        waiting.cancel()
        if running.done():
            running.result()
        address = address_of(settings)
        await make_known(services, address)
        channels = app.state.channels
        channels.address = address
        await services.addresses.set_channels(channels.kinds)
        async with (
            WebhookSender(services.clock, app.state.metrics.tried, proxy=settings.outgoing_proxy) as sender,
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
        # First the streams: they would keep their connections, and the server waiting for them, open.
        await app.state.shared.hub.close()
        server.should_exit = True
        await asyncio.gather(running, return_exceptions=True)
        taken.close()
        for logger in counted:
            logger.removeFilter(connections.log)


async def make_known(books: Services, address: str) -> None:
    """Keep where the server is reached, for sign-in links and for the services that steps call."""
    await books.settings.set(ADDRESS_SETTING, address)
    await books.settings.set(SECRET_SETTING, books.database.ids.secret(), only_new=True)


def address_of(settings: ServerSettings) -> str:
    """What a person types into a browser."""
    if settings.public_url is not None:
        return settings.public_url.rstrip("/")
    host = settings.host.strip("[]")
    if host in _EVERYWHERE:
        host = socket.gethostname()
    return f"http://{f'[{host}]' if ':' in host else host}:{settings.port}"
