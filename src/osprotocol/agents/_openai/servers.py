"""Finds the MCP server of a tool of the OpenAI Agents SDK."""

from __future__ import annotations

from typing import Any

from agents import FunctionTool, ToolOriginType
from agents.tool import get_function_tool_origin

from osprotocol.agents._mcp_sessions import McpServer


def server_of(tool: FunctionTool) -> McpServer | None:
    """Return None for other tools."""
    origin = get_function_tool_origin(tool)
    if origin is None or origin.type is not ToolOriginType.MCP:
        return None

    def find_session() -> Any:
        server = _server_object(tool)
        session = getattr(server, "session", None)
        return session if hasattr(session, "call_tool") else server  # a class of the user's may have none

    return McpServer(origin.mcp_server_name, find_session)


def _server_object(tool: FunctionTool) -> Any:
    """Only private names lead from a prefetched tool to its server. Without them, each replay counts as a loss."""
    if (reference := getattr(tool, "_mcp_server_ref", None)) is not None:
        return reference()
    invoke = getattr(tool.on_invoke_tool, "_invoke_tool_impl", None)  # a partial in openai-agents 0.24
    return next(iter(getattr(invoke, "args", ())), None)
