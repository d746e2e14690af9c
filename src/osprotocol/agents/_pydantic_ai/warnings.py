"""Warns of a Pydantic AI agent that runs in `ctx.host` without `Durable`, or with an event handler for one run.

Pydantic AI has no hook for all agents. But each run creates a task, and its `RunContext` is on the stack then. Nor does
it show the handler to capabilities, so that is found on the stack too.
"""

from __future__ import annotations

import inspect

from pydantic_ai.agent import AbstractAgent, Agent
from pydantic_ai.durable_exec import BaseDurabilityCapability
from pydantic_ai.tools import RunContext

from osprotocol._runtime.adapters import watch_library_tasks
from osprotocol.agents._hosted import warn


def warn_of_run_handler(agent_name: str) -> None:
    """Warn if the `run` or `run_stream` that awaits the caller was given an `event_stream_handler`."""
    handler = _handler_on_stack()
    is_internal = getattr(handler, "__module__", None) == AbstractAgent.__module__  # that of `run_stream_events`
    if handler is not None and not is_internal:
        problem = "gets each response only once it is stored, and all events again at each replay"
        advice = "pass it as Durable(event_stream_handler=...) instead"
        warn(f"the event_stream_handler given to a run of agent {agent_name!r} {problem}; {advice}")


def _handler_on_stack() -> object:
    frame = inspect.currentframe()
    while frame is not None:
        is_agent_method = frame.f_globals.get("__name__") == AbstractAgent.__module__
        if is_agent_method and "event_stream_handler" in frame.f_locals:
            return frame.f_locals["event_stream_handler"]
        frame = frame.f_back
    return None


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
