"""Warns of agents of the OpenAI Agents SDK that run in a workflow without `run_agent`."""

from __future__ import annotations

import sys

from osprotocol._runtime.adapters import watch_library_tasks
from osprotocol.agents._hosted import warn
from osprotocol.agents._internals import require_internal
from osprotocol.agents._openai.scope import scope

NOT_DURABLE = (
    "Runner.run and Runner.run_streamed are not durable: a replay repeats their requests and their tools; "
    "use osprotocol.agents.openai.run_agent or run_streamed, or call them in a step"
)
_RUNNER_MODULES = ("agents.run", "agents.run_internal.run_loop", "agents.run_internal.tool_execution")
for _module in _RUNNER_MODULES:
    require_internal(_module in sys.modules, "openai-agents", f"the module {_module}")
# Newer releases create the runner's tasks in a module that 0.24 lacks.
_WATCHED_MODULES = (*_RUNNER_MODULES, "agents.run_internal.run_cancellation")


def _notice(module: str) -> None:
    # Each turn of an agent makes tasks. So do sessions, MCP servers and the closing of providers, which ask no model.
    if module in _WATCHED_MODULES and scope.get() is None:
        warn(NOT_DURABLE)


watch_library_tasks(_notice)
