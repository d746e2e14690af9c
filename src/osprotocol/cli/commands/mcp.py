"""`osp mcp`, a Model Context Protocol (MCP) server on standard input and output.

An MCP client starts this process, and calls its workflows as tools. With a database and targets, the process is also
the worker that executes the runs; with the URL of a server, it forwards the calls. The tools are defined in
`server/agents/mcp.py`, and this module provides only the transport.
"""

import asyncio
import os
import threading
from collections.abc import AsyncIterator
from importlib import import_module
from typing import Any

from osprotocol._foundation.extras import require_extra
from osprotocol._foundation.tasks import cancel_all
from osprotocol.cli.commands.workers import Concurrency, Targets
from osprotocol.cli.django_project import targets_or_project
from osprotocol.cli.exits import CommandError, ExitCode
from osprotocol.cli.interrupt import Interrupts
from osprotocol.cli.log_output import show_warnings
from osprotocol.cli.output import say
from osprotocol.cli.queues import Queues, worker_scope
from osprotocol.cli.registry import command
from osprotocol.cli.session import Session
from osprotocol.cli.target import load_selection
lazy from osprotocol.client import Client

_CHUNK_BYTES = 65_536


@command("mcp")
async def mcp(session: Session, targets: Targets = None, queue: Queues = None, concurrency: Concurrency = 100) -> int:
    """Serve MCP on standard input and output.

    MCP clients, such as Claude Code, start this command themselves. Each workflow is a tool. This process executes the
    runs; with a server, its workers do.
    """
    require_extra("mcp", "osp mcp")
    if session.is_remote and targets:
        raise CommandError("a server has its own workflows; leave out TARGET")
    if session.interactive:
        say("waiting for an MCP client, which should start this command itself; press Ctrl-C to stop")
    # Do this before any user code is imported: whatever that code printed would corrupt the protocol.
    input_fd, output_fd = _reserve_stdio()
    targets = [] if session.is_remote else targets_or_project(targets)
    # This imports the targets. The result has the names of the workflows to execute, or is None for all.
    selected = load_selection(targets)
    queues = worker_scope(targets, selected, queue).queues
    # Import this before the worker starts, because the slow import would block its runs.
    import_module("osprotocol.server.agents.mcp")
    show_warnings()
    with Interrupts() as interrupts:
        async with session.connect(
            worker=bool(targets), create=True, concurrency=concurrency, selected=selected, queues=queues
        ) as client:
            server_url = (session.address or "").rstrip("/") if session.is_remote else None
            server_task = asyncio.create_task(_serve(client, server_url, input_fd, output_fd))
            interrupt_task = asyncio.create_task(interrupts.signal_received.wait())
            try:
                await asyncio.wait((server_task, interrupt_task), return_when=asyncio.FIRST_COMPLETED)
                if server_task.done():
                    # Raise the server's error, if it ended with one.
                    server_task.result()
            finally:
                await cancel_all(server_task, interrupt_task)
    return ExitCode.SUCCESS


def _reserve_stdio() -> tuple[int, int]:
    """Reserve standard input and output for the MCP client, and return their new descriptors.

    Afterward, descriptor 0 reads from /dev/null and descriptor 1 writes to standard error, so workflows and the
    programs that they start cannot disturb the protocol.
    """
    descriptors = os.dup(0), os.dup(1)
    null_fd = os.open(os.devnull, os.O_RDONLY)
    os.dup2(null_fd, 0)
    os.close(null_fd)
    os.dup2(2, 1)
    return descriptors


async def _serve(client: Client, server_url: str | None, input_fd: int, output_fd: int) -> None:
    """Serve MCP requests until the MCP client closes the input.

    `server_url` is the address of the osprotocol server, or None if `client` is connected to a database.
    """
    import anyio
    from mcp.server.stdio import stdio_server

    from osprotocol.server.agents.gateway import Gateway
    from osprotocol.server.agents.mcp import mcp_server

    gateway = Gateway(client, "mcp", server_url)

    # `mcp_server` asks for the gateway of each request, through which the tools act. Here there is only one caller.
    def gateway_of(ctx: Any) -> Gateway:
        return gateway

    server = mcp_server(gateway_of)
    lines = _read_lines(input_fd)
    output = anyio.wrap_file(os.fdopen(output_fd, "w", encoding="utf-8"))
    # `stdio_server` expects a file as its input, but only iterates over the lines.
    async with stdio_server(lines, output) as (read_stream, write_stream):  # type: ignore[arg-type]
        await server.run(read_stream, write_stream, server.create_initialization_options())


async def _read_lines(descriptor: int) -> AsyncIterator[str]:
    """Yield the input lines. A daemon thread reads them, because a blocking read cannot be cancelled."""
    loop = asyncio.get_running_loop()
    queue = asyncio.Queue[bytes]()

    def read() -> None:
        while not loop.is_closed():
            chunk = os.read(descriptor, _CHUNK_BYTES)
            loop.call_soon_threadsafe(queue.put_nowait, chunk)
            if not chunk:
                return

    threading.Thread(target=read, name="osp-mcp-input", daemon=True).start()
    partial_line = b""
    # An empty chunk is the end of the input.
    while chunk := await queue.get():
        *complete_lines, partial_line = (partial_line + chunk).split(b"\n")
        for line in complete_lines:
            yield line.decode("utf-8", "replace")
