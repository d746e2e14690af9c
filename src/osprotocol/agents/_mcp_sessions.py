"""Warns when a run continues on a new session of an MCP server. A replay skips the calls that set up the old one."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Any, NamedTuple, TypeVar

from osprotocol.agents._calls import CallRecord
from osprotocol.agents._hosted import this_run, warn
from osprotocol.agents._object_tokens import token_of

T = TypeVar("T")


class McpServer(NamedTuple):
    """The server of a tool.

    Attributes:
        name: the same in every pass.
        find_session: returns an object that lives as long as the current session; None if that ends with the pass.
    """

    name: str
    find_session: Callable[[], Any]


class _UsedEarlier(dict[str, bool]):
    """For each server that this pass has come to, whether an earlier pass has called it."""


async def call_on(server: McpServer | None, body: Callable[[], Awaitable[T]]) -> T:
    """Execute a tool in its step, and then look at its session: some clients connect only during the call."""
    try:
        return await body()
    finally:
        if server is not None and not this_run().is_gone:
            _note_session(server)


def note_finished_call(server: McpServer | None) -> None:
    """Follow the step of a tool. Only its replay shows that a release up to 0.4.0 has used the server."""
    if server is not None:
        this_run().local(_UsedEarlier).setdefault(server.name, True)


def warn_of_new_session(server: str) -> None:
    """Warn, once for each run and server."""
    warn(
        f"The run continues on a new session of MCP server {server!r}. What earlier calls set up in the old session, "
        "such as a login or a selected database, is lost; pass it with each call, or in the server's configuration",
        in_steps=True,
    )


def _note_session(server: McpServer) -> None:
    used_earlier = this_run().local(_UsedEarlier)
    if server.name not in used_earlier:
        used_earlier[server.name] = not _record_first_use(server.name, None)
    session = server.find_session()
    is_new = session is None or _record_first_use(server.name, token_of(session))
    if is_new and used_earlier[server.name]:
        warn_of_new_session(server.name)


def _record_first_use(server: str, session: str | None) -> bool:
    """Store that the run has used a server, or one session of it. Return False if that was known."""
    record = CallRecord.in_step(server, session, "mcp session", None)
    if record.fields:
        return False
    record.update(is_used=True)
    return True
