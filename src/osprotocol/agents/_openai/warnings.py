"""Warns when hosted code runs an agent of the OpenAI Agents SDK without `run_agent`.

Such an agent makes no steps, so a replay repeats its model requests and tool calls. It is detected by the asyncio tasks
that the SDK's runner creates. Importing this module registers the check. `_openai/runner.py` logs the same warning from
its wrappers of `Runner`.
"""

import sys

from osprotocol._runtime.adapters import watch_library_tasks
from osprotocol.agents._hosted import warn
from osprotocol.agents._internals import require_internal
from osprotocol.agents._openai.scope import scope_variable

NOT_DURABLE = (
    "Runner.run and Runner.run_streamed are not durable: a replay repeats their requests and their tools; "
    "use osprotocol.agents.openai.run_agent or run_streamed, or call them in a step"
)
_RUNNER_MODULES = ("agents.run", "agents.run_internal.run_loop", "agents.run_internal.tool_execution")
for _module in _RUNNER_MODULES:
    require_internal(_module in sys.modules, "openai-agents", f"the module {_module}")
# Newer releases create the runner's tasks in a module that 0.24 lacks.
_WATCHED_MODULES = (*_RUNNER_MODULES, "agents.run_internal.run_cancellation")


def _on_library_task(module: str) -> None:
    """Warn if the SDK's runner has created a task outside `run_agent`. `module` is the creator's module."""
    # The runner creates tasks in every turn. Ignore the SDK's other modules: sessions, MCP servers and the closing of
    # providers create tasks too, but call no model. `scope_variable` is set only within `run_agent`.
    if module in _WATCHED_MODULES and scope_variable.get() is None:
        warn(NOT_DURABLE)


watch_library_tasks(_on_library_task)
