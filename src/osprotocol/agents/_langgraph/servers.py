"""Finds the MCP server of a tool that `langchain.mcp` has made."""

from __future__ import annotations

import inspect
from typing import Any

from osprotocol.agents._mcp_sessions import McpServer


def server_of(tool: Any) -> McpServer | None:
    """Return None for other tools."""
    function = getattr(tool, "coroutine", None)
    if not inspect.isfunction(function) or function.__globals__.get("__package__") != "langchain.mcp":
        return None

    def find_session() -> Any:
        client = inspect.getclosurevars(function).nonlocals.get("client")
        try:
            return getattr(client, "session", client)
        except RuntimeError:  # it connects for each call, and keeps the process of a server between them
            return client

    server = (tool.metadata or {}).get("mcp", {}).get("server", {})
    return McpServer(server.get("name", "unnamed"), find_session)
