"""Warns of a Pydantic AI agent that runs in `ctx.host` without `Durable`.

Pydantic AI has no hook for all agents. But each run creates a task, and its `RunContext` is on the stack then.
"""

from __future__ import annotations

import inspect

from pydantic_ai.agent import Agent
from pydantic_ai.durable_exec import BaseDurabilityCapability
from pydantic_ai.tools import RunContext

from osprotocol._runtime.adapters import watch_library_tasks
from osprotocol.agents._hosted import warn


def _notice(module: str) -> None:
    frame = inspect.currentframe() if module == Agent.__module__ else None
    while frame is not None:
        for ctx in frame.f_locals.values() if frame.f_globals.get("__name__") == module else ():
            if issubclass(type(ctx), RunContext) and ctx.root_capability is not None:
                if BaseDurabilityCapability.from_run_context(ctx) is None:
                    name = getattr(ctx.agent, "name", None)
                    problem = "so each replay asks its model and calls its tools again"
                    warn(f"agent {name!r} has no Durable capability, {problem}; add it, or run the agent in a step")
                return
        frame = frame.f_back


watch_library_tasks(_notice)
