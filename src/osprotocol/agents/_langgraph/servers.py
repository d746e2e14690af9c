"""Finds the MCP server behind a tool that `langchain.mcp` has created.

`agents/_mcp_sessions.py` needs the server's session to warn when a run continues on a new one.
"""

import inspect
from typing import Any

from osprotocol.agents._mcp_sessions import McpServer


def server_of(tool: Any) -> McpServer | None:
    """Return the MCP server of a tool, or None if the tool does not come from `langchain.mcp`."""
    function = getattr(tool, "coroutine", None)
    if not inspect.isfunction(function) or function.__globals__.get("__package__") != "langchain.mcp":
        return None

    def find_session() -> Any:
        # The tool exposes its client only as a variable in the closure of its function.
        client = inspect.getclosurevars(function).nonlocals.get("client")
        try:
            return getattr(client, "session", client)
        # A client that connects for each call has no session in between. It does keep the server's process, so the
        # client itself stands for the session.
        except RuntimeError:
            return client

    server = (tool.metadata or {}).get("mcp", {}).get("server", {})
    return McpServer(server.get("name", "unnamed"), find_session)
