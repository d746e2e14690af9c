"""Warns of agents of the OpenAI Agents SDK that run in a workflow without `run_agent`."""

from __future__ import annotations

from osprotocol._runtime.watchers import on_library_task
from osprotocol.agents._hosted import warn
from osprotocol.agents._openai_scope import scope

NOT_DURABLE = (
    "Runner.run and Runner.run_streamed are not durable: a replay repeats their requests and their tools; "
    "use osprotocol.agents.openai.run_agent, or call them in a step"
)


def _notice(module: str) -> None:
    # Each turn of an agent makes tasks. So does the connection to an MCP server, which is no call.
    if module.startswith("agents.") and not module.startswith("agents.mcp") and scope.get() is None:
        warn(NOT_DURABLE)


on_library_task.append(_notice)
