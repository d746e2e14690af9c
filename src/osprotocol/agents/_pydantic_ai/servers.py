"""Finds the MCP server of a Pydantic AI tool."""

from __future__ import annotations

from typing import Any

from pydantic_ai.tools import ToolDefinition
from pydantic_ai.toolsets import ToolsetTool

from osprotocol.agents._mcp_sessions import McpServer

_MCP_METADATA = {"meta", "annotations", "task"}
"""What `MCPToolset` says about each tool. The class cannot be imported without an extra."""


def server_of(tool: ToolsetTool[Any] | ToolDefinition | None, toolset_id: str | None) -> McpServer | None:
    """Return None for other tools. A dynamic toolset shows only definitions, and connects anew in each pass."""
    definition = getattr(tool, "tool_def", tool)
    if definition is None or not _MCP_METADATA.issubset(definition.metadata or ()):
        return None
    client: Any = getattr(getattr(tool, "toolset", None), "client", None)

    def find_session() -> Any:
        return client.session if hasattr(client, "is_connected") and client.is_connected() else None

    return McpServer(toolset_id or "MCPToolset", find_session)
