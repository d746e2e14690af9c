"""Warns when a run continues on a new session of an MCP server.

A server may keep state for each session, such as a login. After a restart, the client has a new session, and the replay
skips the tool calls that set up the old one. To notice that, the run stores which servers and sessions it has used.
Adapters execute each tool through `call_checking_session`, and call `note_finished_call` after the tool's step.
"""

from collections.abc import Awaitable, Callable
from typing import Any, NamedTuple

from osprotocol.agents._calls import CallRecord
from osprotocol.agents._hosted import this_run, warn
from osprotocol.agents._object_tokens import token_of


class McpServer(NamedTuple):
    """The MCP server that provides a tool.

    Attributes:
        name: identifies the server in every pass.
        find_session: returns an object that lives as long as the current session, or None if the session ends with the
            pass.
    """

    name: str
    find_session: Callable[[], Any]


class _EarlierUseByServer(dict[str, bool]):
    """Whether an earlier pass has called a server, by the name of each server that this pass has encountered."""


async def call_checking_session[T](server: McpServer | None, body: Callable[[], Awaitable[T]]) -> T:
    """Execute a tool inside its step, and warn if its session is new. `server` is None for a tool without MCP.

    The session is checked afterward, because some clients connect only during the call.
    """
    try:
        return await body()
    finally:
        if server is not None and not this_run().is_gone:
            _note_session(server)


def note_finished_call(server: McpServer | None) -> None:
    """Note that a tool's step has ended, whether it was executed or replayed.

    Where the run has not stored which servers it used, only a replayed step shows it. An executed step has
    already made its entry through `call_checking_session`, and that entry is kept.
    """
    if server is not None:
        this_run().local(_EarlierUseByServer).setdefault(server.name, True)


def warn_of_new_session(server: str) -> None:
    """Add the warning about a new session to the run's log, once for each server."""
    warn(
        f"The run continues on a new session of MCP server {server!r}. What earlier calls set up in the old session, "
        "such as a login or a selected database, is lost; pass it with each call, or in the server's configuration",
        in_steps=True,
    )


def _note_session(server: McpServer) -> None:
    """Record the server's current session, and warn if it is new and an earlier pass has used the server."""
    used_earlier = this_run().local(_EarlierUseByServer)
    if server.name not in used_earlier:
        used_earlier[server.name] = not _record_first_use(server.name, None)
    session = server.find_session()
    is_new = session is None or _record_first_use(server.name, token_of(session))
    if is_new and used_earlier[server.name]:
        warn_of_new_session(server.name)


def _record_first_use(server: str, session: str | None) -> bool:
    """Store that the run has used a session, or with None the server at all. Return whether this is the first use."""
    # This borrows the storage of tool calls. The four arguments only serve as the key of the record.
    record = CallRecord.in_step(server, session, "mcp session", None)
    if record.fields:
        return False
    record.update(is_used=True)
    return True
