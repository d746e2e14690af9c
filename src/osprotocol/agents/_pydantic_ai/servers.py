"""Finds the MCP server behind a Pydantic AI tool.

A replay skips the calls that set up a server's session, such as a login. `agents/_mcp_sessions.py` therefore warns when
a run continues on a new session, and this module shows it which session a tool uses.
"""

from typing import Any

from pydantic_ai.tools import ToolDefinition
from pydantic_ai.toolsets import ToolsetTool

from osprotocol.agents._mcp_sessions import McpServer

_MCP_METADATA = {"meta", "annotations", "task"}
"""The metadata keys that `MCPToolset` gives each tool.

Tools are recognized by these keys, because importing that class needs an optional package. If Pydantic AI renames a
key, the warning silently stops.
"""


def server_of(tool: ToolsetTool[Any] | ToolDefinition | None, toolset_id: str | None) -> McpServer | None:
    """Return the MCP server that provides a tool, or None if the tool is not an MCP tool.

    For a dynamic toolset, only the tool's definition is available, so the session is None. That counts as a new session
    in each pass, which is correct, because such a toolset connects again in each pass.
    """
    # A `ToolsetTool` has its definition in `tool_def`, and the MCP client in its toolset.
    definition = getattr(tool, "tool_def", tool)
    if definition is None or not _MCP_METADATA.issubset(definition.metadata or ()):
        return None
    client: Any = getattr(getattr(tool, "toolset", None), "client", None)

    def find_session() -> Any:
        return client.session if hasattr(client, "is_connected") and client.is_connected() else None

    return McpServer(toolset_id or "MCPToolset", find_session)
