"""Checks that the installed OpenAI Agents SDK calls tools through the adapter's proxies.

The proxies (`proxies.py`) depend on how the SDK reads the fields of a tool. If a new version bypassed them, tools would
run without approval, and again on every replay. A real call would reveal that too late, so `run_agent` first runs a
*probe*: an agent whose scripted model calls one empty tool of each kind.
"""

import asyncio
from concurrent.futures import ThreadPoolExecutor
from contextvars import Context
from functools import cache
from types import SimpleNamespace
from typing import Any

from agents import (
    Agent,
    ApplyPatchTool,
    CustomTool,
    FunctionTool,
    LocalShellTool,
    Model,
    ModelResponse,
    RunConfig,
    ShellTool,
    Usage,
    function_tool,
)
from agents.run import AgentRunner
from openai.types.responses import Response

from osprotocol.agents._internals import require_internal
from osprotocol.agents._openai.proxies import Proxy, probe_substitute

_CALL_BY_FIELD: dict[str, dict[str, Any]] = {
    "FunctionTool.on_invoke_tool": {"type": "function_call", "name": "function", "arguments": "{}"},
    "CustomTool.on_invoke_tool": {"type": "custom_tool_call", "name": "custom", "input": ""},
    "ShellTool.executor": {"type": "shell_call", "action": {"commands": ["true"]}},
    "LocalShellTool.executor": {"type": "local_shell_call", "action": {"type": "exec", "command": [], "env": {}}},
    "ApplyPatchTool.editor": {"type": "apply_patch_call", "operation": {"type": "delete_file", "path": "probe"}},
}
"""For each field that must be proxied, a model output that makes the SDK call a tool through that field."""


def require_proxied_tools() -> None:
    """Fail the run if the SDK would call a tool without its proxy."""
    problem = _probe(FunctionTool.__getattribute__)
    require_internal(not problem, "openai-agents", f"a visible read of {problem}")


@cache
def _probe(interceptor: object) -> str:
    """Run the probe, and return the bypassed fields as text for an error message, or "" if there are none.

    `interceptor` is only the cache key, so that the probe runs again if something replaces the patched method.
    """
    # A separate thread, loop and context keep the probe from taking a position in the run that triggers it.
    with ThreadPoolExecutor(1) as thread:
        outcome = thread.submit(Context().run, asyncio.run, _bypassed_fields())
    if (error := outcome.exception()) is not None:
        return f"on_invoke_tool (a trial call raised {error!r})"
    return " and ".join(outcome.result())


async def _bypassed_fields() -> list[str]:
    """Run the scripted agent, and return the fields whose stand-ins the SDK has not called."""
    stand_in_by_field: dict[str, _StandIn] = {}
    # `Proxy.wrap` needs nothing of a scope but its cache of proxies.
    scope: Any = SimpleNamespace(proxies={})

    def substitute(owner: Any, name: str, value: Any) -> Any:
        field = f"{type(owner).__name__}.{name}"
        if field not in _CALL_BY_FIELD:
            return value
        stand_in_by_field[field] = _StandIn.wrap(scope, owner, value)
        return stand_in_by_field[field]

    # Create the tools before reads are intercepted, as a user's code does.
    agent = Agent("osprotocol probe", model=_Caller(), tools=_empty_tools(), tool_use_behavior="stop_on_first_tool")
    probe_substitute.set(substitute)
    await AgentRunner().run(agent, "", run_config=RunConfig(tracing_disabled=True))
    called = {field for field, stand_in in stand_in_by_field.items() if stand_in.is_called}
    return [field for field in _CALL_BY_FIELD if field not in called]


def _empty_tools() -> list[Any]:
    async def function() -> str:
        return ""

    def execute(*args: Any) -> str:
        return ""

    return [
        function_tool(function),
        CustomTool(name="custom", description="", on_invoke_tool=execute),
        ShellTool(executor=execute),
        LocalShellTool(executor=execute),
        ApplyPatchTool(editor=SimpleNamespace(delete_file=execute)),
    ]


class _StandIn(Proxy):
    """A proxy that only notes that it was called, either as a function or as the editor of a patch tool."""

    is_called = False

    async def __call__(self, *args: Any) -> str:
        self.is_called = True
        return ""

    delete_file = __call__


class _Caller(Model):
    """A model that responds with all the calls in `_CALL_BY_FIELD`."""

    async def get_response(self, *args: Any, **kwargs: Any) -> ModelResponse:
        calls = [call | {"id": id, "call_id": id, "status": "completed"} for id, call in _CALL_BY_FIELD.items()]
        return ModelResponse(output=Response.model_construct(output=calls).output, usage=Usage(), response_id=None)

    def stream_response(self, *args: Any, **kwargs: Any) -> Any:
        raise NotImplementedError
