"""Warns of two ways of running a Pydantic AI agent in `ctx.host` that a replay would repeat.

The first is an agent without `Durable`. Pydantic AI has no hook for all agents, but each agent run creates an asyncio
task, and its `RunContext` is on the stack at that moment. Importing this module registers a check for such tasks.

The second is an `event_stream_handler` that is passed to a single run. Capabilities cannot see that handler, so it is
found on the stack too. If a release of Pydantic AI changes these frames, the warnings are lost, and nothing else is
affected.
"""

import inspect

from pydantic_ai.agent import AbstractAgent, Agent
from pydantic_ai.durable_exec import BaseDurabilityCapability
from pydantic_ai.tools import RunContext

from osprotocol._runtime.adapters import watch_library_tasks
from osprotocol.agents._hosted import warn


def warn_of_run_handler(agent_name: str) -> None:
    """Warn if the enclosing ``agent.run`` or ``agent.run_stream`` was given an `event_stream_handler`."""
    handler = _handler_on_stack()
    # `run_stream_events` passes a handler of Pydantic AI's own, which needs no warning.
    is_internal = getattr(handler, "__module__", None) == AbstractAgent.__module__
    if handler is not None and not is_internal:
        problem = "gets each response only once it is stored, and all events again at each replay"
        advice = "pass it as Durable(event_stream_handler=...) instead"
        warn(f"the event_stream_handler given to a run of agent {agent_name!r} {problem}; {advice}")


def _handler_on_stack() -> object:
    """Return the `event_stream_handler` of the nearest agent method on the stack, or None if there is none."""
    frame = inspect.currentframe()
    while frame is not None:
        is_agent_method = frame.f_globals.get("__name__") == AbstractAgent.__module__
        if is_agent_method and "event_stream_handler" in frame.f_locals:
            return frame.f_locals["event_stream_handler"]
        frame = frame.f_back
    return None


def _on_library_task(module: str) -> None:
    """Warn if a new task belongs to an agent run that has no durability capability.

    `module` is the name of the module that created the task. The nearest `RunContext` in that module's frames is
    checked.
    """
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


watch_library_tasks(_on_library_task)
