"""Patches the `Runner` of the OpenAI Agents SDK, so that agent runs nested in `run_agent` are durable too.

A call of `Runner.run` in a workflow's code is one of three kinds:

- The current `AgentScope` expects it, because it comes from `run_agent` or from an agent that is used as a tool. It
  runs in that scope.
- A guardrail, hook or other callback makes it during `run_agent`. It gets a new scope and its own `ctx.host`.
- Any other call is not durable, and causes a warning.

`Runner.run_streamed` is durable only in the first case. A *scope* (`scope.py`) is the state of one agent's run. While
`scope_variable` holds one, the SDK's models and tools make steps; setting it to None turns that off.
"""

import functools
from typing import Any, cast

from agents import Agent, Runner, RunResult, RunResultStreaming, RunState

from osprotocol._legacy.agents import is_old_journal
from osprotocol._runtime.adapters import about
from osprotocol.agents._hosted import setting, warn
from osprotocol.agents._openai.scope import AgentScope, current_scope, scope_variable
from osprotocol.agents._openai.sessions import DurableSession, durability_problem_of, warn_of_direct_writes
from osprotocol.agents._openai.warnings import NOT_DURABLE
from osprotocol.context import current_context

_NESTED_RUN_KEY = "Runner.run"
"""The key of the `ctx.host` for an agent run that a guardrail, hook or other callback starts."""


def install() -> None:
    """Patch `Runner.run` and `Runner.run_streamed`. Outside workflows, and inside steps, they behave as before."""
    run, run_streamed = Runner.run.__func__, Runner.run_streamed.__func__

    @functools.wraps(run)
    async def durable_run(cls: type[Runner], starting_agent: Agent[Any], input: Any, **options: Any) -> RunResult:
        outer_scope = current_scope()
        if outer_scope is not None and _claim_run(outer_scope, starting_agent, options):
            outer_scope.result = await run(cls, starting_agent, input, **options)
            return outer_scope.result
        if outer_scope is not None and not is_old_journal():
            inner = AgentScope(outer_scope.options, starting_agent.name, expects_runner=True)
            # By this content, a replay tells concurrent nested runs apart.
            with about([starting_agent.name, None if isinstance(input, RunState) else input]):
                return await current_context().host(run_in(inner, starting_agent, input, options), key=_NESTED_RUN_KEY)
        # This does nothing outside a workflow's own code.
        warn(NOT_DURABLE)
        with setting(scope_variable, None):
            return await run(cls, starting_agent, input, **options)

    async def run_in(inner: AgentScope, agent: Agent[Any], input: Any, options: dict[str, Any]) -> RunResult:
        """Run an agent in the scope `inner`. The variable needs no reset, since the host has its own context."""
        scope_variable.set(inner)
        return await durable_run(Runner, agent, input, **options)

    @functools.wraps(run_streamed)
    def durable_run_streamed(
        cls: type[Runner], starting_agent: Agent[Any], *args: Any, **options: Any
    ) -> RunResultStreaming:
        active_scope = current_scope()
        if active_scope is not None and _claim_run(active_scope, starting_agent, options):
            active_scope.result = run_streamed(cls, starting_agent, *args, **options)
            return active_scope.result
        warn(NOT_DURABLE)
        with setting(scope_variable, None):
            return run_streamed(cls, starting_agent, *args, **options)

    Runner.run = classmethod(cast("Any", durable_run))
    Runner.run_streamed = classmethod(cast("Any", durable_run_streamed))


def _claim_run(scope: AgentScope, agent: Agent[Any], options: dict[str, Any]) -> bool:
    """Claim a call of the runner for the scope if the scope expects it, and return whether it does.

    If so, the session in `options` is replaced with a durable proxy, or a warning says why that is not possible.
    """
    if not scope.expects_runner or agent.name != scope.agent:
        return False
    scope.expects_runner = False
    if (session := options.get("session")) is not None:
        is_old = is_old_journal() and scope.options.agent != scope.agent
        problem = "was not in the release that began this run" if is_old else durability_problem_of(session)
        if problem is None:
            warn_of_direct_writes(session)
            # None: no object of the SDK owns the session.
            options["session"] = DurableSession.wrap(scope, None, session)
        else:
            warn(f"the session of agent {agent.name!r} is not durable: it {problem}")
    return True
