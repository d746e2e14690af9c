"""`osp mcp`: the tools of MCP clients on standard input and output."""

from __future__ import annotations

import asyncio
import os
import threading
from collections.abc import AsyncIterator
from importlib import import_module
from typing import TYPE_CHECKING, Any

from osprotocol._extras import require_extra
from osprotocol._tasks import cancel_all
from osprotocol.cli.commands.workers import Concurrency, Targets
from osprotocol.cli.exits import CommandError, ExitCode
from osprotocol.cli.interrupt import Interrupts
from osprotocol.cli.log_output import show_warnings
from osprotocol.cli.output import say
from osprotocol.cli.registry import command
from osprotocol.cli.session import Session
from osprotocol.cli.target import load_selection

if TYPE_CHECKING:
    from osprotocol.client import Client

_BYTES = 65_536


@command("mcp")
async def mcp(session: Session, targets: Targets = None, concurrency: Concurrency = 100) -> int:
    """Serve MCP on standard input and output.

    MCP clients, such as Claude Code, start this command themselves. Each workflow is a tool. This process executes the
    runs; with a server, its workers do.
    """
    require_extra("mcp", "osp mcp")
    if session.is_remote and targets:
        raise CommandError("a server has its own workflows; leave out TARGET")
    if session.interactive:
        say("waiting for an MCP client, which should start this command itself; press Ctrl-C to stop")
    reading, writing = _take_wire()
    selected = load_selection(targets or [])
    import_module("osprotocol.server.agents.mcp")  # before the worker starts, whose runs would stand still meanwhile
    show_warnings()
    with Interrupts() as interrupts:
        async with session.connect(
            worker=bool(targets), create=True, concurrency=concurrency, selected=selected
        ) as client:
            address = (session.address or "").rstrip("/") if session.is_remote else None
            serving = asyncio.create_task(_serve(client, address, reading, writing))
            stopping = asyncio.create_task(interrupts.came.wait())
            try:
                await asyncio.wait((serving, stopping), return_when=asyncio.FIRST_COMPLETED)
                if serving.done():
                    serving.result()
            finally:
                await cancel_all(serving, stopping)
    return ExitCode.SUCCESS


def _take_wire() -> tuple[int, int]:
    """Keep standard input and output for the client: what workflows print goes to standard error."""
    wire = os.dup(0), os.dup(1)
    nothing = os.open(os.devnull, os.O_RDONLY)
    os.dup2(nothing, 0)
    os.close(nothing)
    os.dup2(2, 1)
    return wire


async def _serve(client: Client, address: str | None, reading: int, writing: int) -> None:
    """Answer until the client closes its end."""
    import anyio
    from mcp.server.stdio import stdio_server

    from osprotocol.server.agents.gateway import Desk
    from osprotocol.server.agents.mcp import mcp_server

    desk = Desk(client, "mcp", address)

    def desk_of(ctx: Any) -> Desk:
        return desk

    server, lines = mcp_server(desk_of), _lines(reading)
    written = anyio.wrap_file(os.fdopen(writing, "w", encoding="utf-8"))
    async with stdio_server(lines, written) as (received, sent):  # type: ignore[arg-type]
        await server.run(received, sent, server.create_initialization_options())


async def _lines(descriptor: int) -> AsyncIterator[str]:
    """The lines that come in. A thread reads them that ends with the process, since reading cannot be cancelled."""
    loop, queue = asyncio.get_running_loop(), asyncio.Queue[bytes]()

    def read() -> None:
        while not loop.is_closed():
            part = os.read(descriptor, _BYTES)
            loop.call_soon_threadsafe(queue.put_nowait, part)
            if not part:
                return

    threading.Thread(target=read, name="osp-mcp-input", daemon=True).start()
    rest = b""
    while part := await queue.get():
        *whole, rest = (rest + part).split(b"\n")
        for line in whole:
            yield line.decode("utf-8", "replace")
