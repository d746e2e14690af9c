"""`Runner` of the OpenAI Agents SDK in a workflow: durable below `run_agent`, and with a warning elsewhere."""

from __future__ import annotations

import functools
from typing import Any, cast

from agents import Agent, Runner, RunResult, RunResultStreaming, RunState

from osprotocol._runtime.adapters import about
from osprotocol.agents._hosted import is_old_journal, setting, warn
from osprotocol.agents._openai.scope import Scope, current_scope, scope
from osprotocol.agents._openai.sessions import SessionInSteps, problem_of, watch
from osprotocol.agents._openai.warnings import NOT_DURABLE
from osprotocol.context import current_context

_NESTED = "Runner.run"
"""The key of a run that a guardrail, a hook or another callback starts."""


def install() -> None:
    """Wrap `Runner.run` and `Runner.run_streamed`. Outside workflows, and in steps, they do what they did."""
    run, run_streamed = Runner.run.__func__, Runner.run_streamed.__func__

    @functools.wraps(run)
    async def durable_run(cls: type[Runner], starting_agent: Agent[Any], input: Any, **options: Any) -> RunResult:
        current = current_scope()
        if current is not None and _begins(current, starting_agent, options):
            current.result = await run(cls, starting_agent, input, **options)
            return current.result
        if current is not None and not is_old_journal():
            inner = Scope(current.options, starting_agent.name, awaits_runner=True)
            with about([starting_agent.name, None if isinstance(input, RunState) else input]):
                return await current_context().host(run_in(inner, starting_agent, input, options), key=_NESTED)
        warn(NOT_DURABLE)
        with setting(scope, None):
            return await run(cls, starting_agent, input, **options)

    async def run_in(inner: Scope, agent: Agent[Any], input: Any, options: dict[str, Any]) -> RunResult:
        scope.set(inner)
        return await durable_run(Runner, agent, input, **options)

    @functools.wraps(run_streamed)
    def durable_run_streamed(
        cls: type[Runner], starting_agent: Agent[Any], *args: Any, **options: Any
    ) -> RunResultStreaming:
        current = current_scope()
        if current is not None and _begins(current, starting_agent, options):
            current.result = run_streamed(cls, starting_agent, *args, **options)
            return current.result
        warn(NOT_DURABLE)
        with setting(scope, None):
            return run_streamed(cls, starting_agent, *args, **options)

    Runner.run = classmethod(cast("Any", durable_run))
    Runner.run_streamed = classmethod(cast("Any", durable_run_streamed))


def _begins(current: Scope, agent: Agent[Any], options: dict[str, Any]) -> bool:
    """Whether this is the run that the scope is for. If so, the session in the options becomes durable."""
    if not current.awaits_runner or agent.name != current.agent:
        return False
    current.awaits_runner = False
    if (session := options.get("session")) is not None:
        is_old = is_old_journal() and current.options.agent != current.agent
        if (problem := "was not in the release that began this run" if is_old else problem_of(session)) is None:
            watch(session)
            options["session"] = SessionInSteps.of(current, None, session)
        else:
            warn(f"the session of agent {agent.name!r} is not durable: it {problem}")
    return True
