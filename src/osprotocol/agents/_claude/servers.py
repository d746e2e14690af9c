"""Gives the tools of in-process MCP servers the idempotency key of their call.

All of Claude's tool calls happen in one step, but each has its own key (`calls.py`). A tool from
``create_sdk_mcp_server`` runs in the worker's process, so `McpServers` wraps its server to set `call_key` around each
call. `session.py` makes `current_step().idempotency_key` return that value. The other servers are *external*: each new
process of Claude connects to them again, so they may lose their state.
"""

import re
from collections.abc import Awaitable, Callable, Iterable
from contextvars import ContextVar
from copy import copy
from functools import partial
from typing import Any

from claude_agent_sdk import ClaudeAgentOptions
from mcp.types import CallToolRequest

from osprotocol.agents._claude.calls import ProcessCalls
from osprotocol.agents._claude.transcript import TranscriptCall
from osprotocol.agents._hosted import setting
from osprotocol.agents._internals import require_internal
from osprotocol.agents._limits import current_guard
from osprotocol.errors import WorkflowDefinitionError

# Claude sends these keys in the metadata of each MCP request for a tool.
_CALL_ID = "claudecode/toolUseId"
_AGENT_ID = "claudecode/agentId"
call_key: ContextVar[str | None] = ContextVar("osprotocol_claude_call_key", default=None)
"""The idempotency key of the call that an in-process tool is executing, or None."""


class McpServers:
    """The MCP servers of one Claude process. The config of an in-process server has the key ``instance``."""

    def __init__(self, options: ClaudeAgentOptions, calls: ProcessCalls) -> None:
        self._config_by_name: dict[str, Any] = options.mcp_servers if isinstance(options.mcp_servers, dict) else {}
        self._calls = calls

    def external_names(self, calls: Iterable[TranscriptCall]) -> list[str]:
        """Return the sorted names of the external servers that these calls have used."""
        names = {self._server_of(call.tool) for call in calls if call.tool.startswith("mcp__")}
        return sorted(name for name in names if "instance" not in self._config_by_name.get(name, {}))

    def _server_of(self, tool: str) -> str:
        """Return the server's name, given a tool name of the form ``mcp__SERVER__TOOL``."""
        configured = [name for name in self._config_by_name if tool.startswith(_tool_name(name, ""))]
        # A server's name may contain ``__``, so prefer the longest match. The default is for the servers of settings
        # files and plugins, which are not in the options.
        return max(configured, key=len, default=tool.split("__")[1])

    def with_keys(self) -> dict[str, Any]:
        """Return the option `mcp_servers` with copies of the in-process servers that set `call_key`."""
        return {
            name: config | {"instance": self._wrap_server(name, config["instance"])} if "instance" in config else config
            for name, config in self._config_by_name.items()
        }

    def _wrap_server(self, name: str, original: Any) -> Any:
        """Return a copy of a server whose tool calls go through `_execute`.

        Newer releases of ``mcp`` have middleware for that. In version 1, the request handler is replaced instead.
        """

        async def middleware(request: Any, call_next: Any) -> Any:
            if request.method != "tools/call":
                return await call_next(request)
            return await self._execute(name, request.params["name"], request.meta, partial(call_next, request))

        async def handler(request: Any) -> Any:
            run = partial(original.request_handlers[CallToolRequest], request)
            return await self._execute(name, request.params.name, request.params.meta, run)

        server = copy(original)
        if hasattr(server, "middleware"):
            server.middleware = [middleware, *server.middleware]
            return server
        require_internal(hasattr(server, "request_handlers"), "mcp", "Server.middleware")
        if CallToolRequest in server.request_handlers:  # mcp 1
            server.request_handlers = server.request_handlers | {CallToolRequest: handler}
        return server

    async def _execute(self, server: str, tool: str, meta: Any, run: Callable[[], Awaitable[Any]]) -> Any:
        """Run a tool by awaiting `run`, with `call_key` set for the call that the request's `meta` names."""
        ids = dict(meta or {})
        call = self._calls.find_checked(ids.get(_CALL_ID), ids.get(_AGENT_ID, ""))
        # If a call of this tool is pending, the request must name it. Otherwise, a missing call is fine, because Claude
        # also calls tools for itself, such as that of `permission_prompt_tool_name`.
        if self._calls.awaits_result_of(_tool_name(server, tool)):
            try:
                require_internal(call, "claude-agent-sdk", f"{_CALL_ID} in the call of a tool")
            except WorkflowDefinitionError as error:
                self._calls.abort(error)  # The server would only turn the error into a text for the model.
                raise
        with setting(call_key, None if call is None else call.record.key):
            result = await run()
        self._abort_if_limit_bypassed()
        return result

    def _abort_if_limit_bypassed(self) -> None:
        """Fail the session if a tool has called a limited step as a plain function.

        That has raised an error in the tool, but the server has turned the error into a text for the model.
        """
        guard = current_guard()
        if guard is not None and guard.error is not None:
            self._calls.abort(guard.error)
            raise guard.error


def _tool_name(server: str, tool: str) -> str:
    """Return the name under which Claude knows a tool of an MCP server."""
    return re.sub(r"[^A-Za-z0-9_-]", "_", f"mcp__{server}__{tool}")
