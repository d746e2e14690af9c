"""Finds the MCP server behind a tool of the OpenAI Agents SDK.

A replay skips the calls that set up a server's session, such as a login. `agents/_mcp_sessions.py` therefore warns when
a run continues on a new session, and this module shows it which session a tool uses.
"""

from typing import Any

from agents import FunctionTool, ToolOriginType
from agents.tool import get_function_tool_origin

from osprotocol.agents._mcp_sessions import McpServer


def server_of(tool: FunctionTool) -> McpServer | None:
    """Return the MCP server that provides a tool, or None if the tool is not an MCP tool."""
    origin = get_function_tool_origin(tool)
    if origin is None or origin.type is not ToolOriginType.MCP:
        return None

    def find_session() -> Any:
        server = _server_object(tool)
        session = getattr(server, "session", None)
        # A custom server class may have no MCP client session. The server object then stands for the session.
        return session if hasattr(session, "call_tool") else server

    return McpServer(origin.mcp_server_name, find_session)


def _server_object(tool: FunctionTool) -> Any:
    """Return the SDK's object for the server of an MCP tool, or None if it cannot be found.

    Only private attributes of the SDK lead from a prefetched tool to its server. If a release of the SDK removes them,
    the session is unknown, and a run warns of a new session whenever it calls the server again after a replay.
    """
    if (reference := getattr(tool, "_mcp_server_ref", None)) is not None:
        return reference()
    # In openai-agents 0.24, this attribute is a `functools.partial` whose first argument is the server.
    invoke = getattr(tool.on_invoke_tool, "_invoke_tool_impl", None)
    return next(iter(getattr(invoke, "args", ())), None)
