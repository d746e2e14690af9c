"""`run_agent` for the OpenAI Agents SDK: agents that survive crashes, and ask people before they use certain tools.

Importing this module patches the SDK, so that within `run_agent` each model request, tool call and session access is a
step. The patches are in the package `_openai`; `_openai/proxies.py` explains how they work. They find the state of the
agent's run, an `AgentScope`, through a context variable. This module has the outer loop: run the agent until the SDK
stops for approvals, decide them, and continue.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import replace
from functools import partial
from typing import Any, cast

from osprotocol._foundation.extras import require_extra
from osprotocol._runtime.adapters import about, as_first_seen

require_extra("openai-agents", "osprotocol.agents.openai")

from agents import (
    Agent,
    InputGuardrailTripwireTriggered,
    OutputGuardrailTripwireTriggered,
    RunConfig,
    Runner,
    RunResult,
    RunResultStreaming,
    TResponseInputItem,
    UserError,
    gen_trace_id,
)

from osprotocol.agents._decisions import ALLOW_ALL
from osprotocol.agents._hosted import StepSettings, stable_label, warn, workflow_context
from osprotocol.agents._internals import require_internal
from osprotocol.agents._openai import guardrails, models, runner, tools
from osprotocol.agents._openai.probe import require_proxied_tools
from osprotocol.agents._openai.scope import AgentOptions, AgentScope, scope_variable
from osprotocol.agents._openai.sessions import durability_problem_of, save_stopped
from osprotocol.agents._openai.streamed import StreamedRun
from osprotocol.agents._streaming import EVENTS, Stream
from osprotocol.agents.policy import Policy
from osprotocol.context import Context
from osprotocol.errors import InvalidOptionError

models.install()
tools.install()
guardrails.install()
runner.install()


async def run_agent[T](
    ctx: Context,
    agent: Agent[T],
    input: str | list[TResponseInputItem],
    *,
    policy: Policy | None = None,
    model: StepSettings | None = None,
    tools: Mapping[str, StepSettings] | None = None,
    stream: Stream = False,
    **options: Any,
) -> RunResult:
    """Run an agent in a workflow. Use it there instead of ``Runner.run(agent, input)``.

    Each request to a model and each call of a tool is a step of the run, including those after handoffs and in agents
    used as tools. Calls that need an approval wait for people.

    The steps are named ``AGENT.model`` and ``AGENT.TOOL``, after the starting agent, even after a handoff. A tool's
    `timeout` excludes the time spent waiting for approval. Give an ``OpenAIConversationsSession`` its
    ``conversation_id``. A replay repeats the tracing spans of agents and tools, but not those of model requests. The
    first call in a process also runs a scripted agent named ``osprotocol probe``, which makes no request but may show
    in your instrumentation.

    Args:
        ctx: the context of the workflow.
        agent: the agent. It stays unchanged.
        input: as for `Runner.run`.
        policy: rules for the tools, as for `consent`. Without it, one person must approve each call of a tool with
            ``needs_approval``, and other tools are allowed. Only a rule that names such a tool lifts its approval.
        model: `retry`, `timeout`, `at_most_once` and `limit` for the models' steps, as a dict.
        tools: the same options by tool name, such as ``{"pay": {"at_most_once": True}}``. ``*`` matches all others.
        stream: True sends the model's text as parts. ``"events"`` also sends tool calls and their results.
        **options: as for `Runner.run`.

    Survives a crash: each model response, each tool result with its changes to `context`, each session read and write,
    and each approval decision.

    Raises:
        InvalidOptionError: a session or a tool cannot be made durable.
    """
    return await _run_with_approvals(ctx, agent, input, policy, model, tools, stream, options, Runner.run)


def run_streamed[T](
    ctx: Context,
    agent: Agent[T],
    input: str | list[TResponseInputItem],
    *,
    policy: Policy | None = None,
    model: StepSettings | None = None,
    tools: Mapping[str, StepSettings] | None = None,
    stream: Stream = EVENTS,
    **options: Any,
) -> RunResultStreaming:
    """Use this instead of ``Runner.run_streamed(agent, input)``, in a function that `ctx.host` runs.

    It takes the arguments of `run_agent`, and the same survives a crash. The agent starts when you read
    ``stream_events()``, which continues after approvals. A replay yields the same events, so those of a model's
    response come once it is stored. `Execution.stream` has its text live.

    Raises:
        WorkflowDefinitionError: the workflow calls it without `ctx.host`.
    """
    # Called only for its check: it raises an error if a workflow calls this function outside `ctx.host`.
    workflow_context()
    drive = partial(_run_with_approvals, ctx, agent, input, policy, model, tools, stream, options)
    return cast("RunResultStreaming", StreamedRun(drive))


async def _run_with_approvals[T](
    ctx: Context,
    agent: Agent[T],
    input: str | list[TResponseInputItem],
    policy: Policy | None,
    model: StepSettings | None,
    tools: Mapping[str, StepSettings] | None,
    stream: Stream,
    options: dict[str, Any],
    run_once: Callable[..., Awaitable[RunResult]],
) -> RunResult:
    """Run an agent to its end in `ctx.host`, deciding its approvals along the way.

    `run_once` is `Runner.run` or its streaming equivalent, which returns when the agent ends or needs approvals. The
    other arguments are those of `run_agent`.
    """
    # Fail the run if the installed SDK would call tools without the patches, and so without steps.
    require_proxied_tools()
    if options.get("session") is not None and (problem := durability_problem_of(options["session"])) is not None:
        raise InvalidOptionError("run_agent.session", problem)
    user_config = options.pop("run_config", None)
    config = RunConfig(**user_config) if isinstance(user_config, dict) else (user_config or RunConfig())
    if getattr(config, "input_queue", None) is not None:
        advice = "return the text from the tool, or pass it to the next run_agent"
        warn(f"RunConfig.input_queue is not durable: a replay lacks the messages that were added to it; {advice}")
    # A model provider that was created by default above must be closed at the end. The user's own must stay open.
    owns_provider = user_config is None or (isinstance(user_config, dict) and "model_provider" not in user_config)
    effective_policy = ALLOW_ALL if policy is None else policy
    # The scope holds this agent run's options and state. The patches read it from `scope_variable`.
    agent_scope = AgentScope(
        AgentOptions(agent.name, effective_policy, model or {}, tools or {}, stream, config.model_provider), agent.name
    )
    agent_scope.transcript.stream = stream
    # A replay uses this content to tell this run of the agent from concurrent ones. `as_first_seen` stands for the
    # context as it was at first, before any tool changed it.
    content = [agent.name, input, as_first_seen(options.get("context"))]

    async def run_to_end() -> RunResult:
        # Every pass uses the trace id of the first pass.
        traced_config = replace(config, trace_id=config.trace_id or stable_label("trace", agent.name, gen_trace_id()))
        scope_variable.set(agent_scope)
        input_or_state: Any = input
        while True:
            # Tell `_openai/runner.py` that the next `Runner.run` is this one, and not one that a hook or guardrail
            # starts.
            agent_scope.expect_runner()
            try:
                result = await run_once(agent, input_or_state, run_config=traced_config, **options)
            # The SDK may wrap the adapter's error about an unsupported tool, or turn it into text for the model. Raise
            # the original in both cases.
            except UserError:
                agent_scope.options.raise_rejection()
                raise
            agent_scope.options.raise_rejection()
            # A proxy is the stand-in that the patches give the SDK for a model or tool. If a model has responded
            # although the SDK never read a proxy, the SDK has changed and bypasses the steps, so raise an error.
            require_internal(
                agent_scope.proxies or not result.raw_responses, "openai-agents", "a visible read of the model"
            )
            # Interruptions are the tool calls that wait for an approval.
            if not result.interruptions:
                # Stream the last tool results.
                agent_scope.finish()
                return result
            input_or_state = result.to_state()
            # Approve or reject each pending call in the state, waiting for people where the policy requires it.
            await agent_scope.decide_interruptions(input_or_state)

    async def run_and_clean_up() -> RunResult:
        try:
            return await run_to_end()
        except Exception as error:
            # Stream the results of the calls that have finished, unless a guardrail has stopped the agent. In that
            # case, withdraw the model's streamed response if none of its calls has a result. `outputs` has the results
            # of the latest response's calls, by call id.
            if not isinstance(error, InputGuardrailTripwireTriggered | OutputGuardrailTripwireTriggered):
                agent_scope.transcript.send_results(agent_scope.outputs.items())
            elif not agent_scope.outputs:
                agent_scope.transcript.settle(None)
            raise
        except asyncio.CancelledError:
            agent_scope.transcript.send_results(agent_scope.outputs.items())
            # The SDK saves a response only after all its calls have ended. Add the interrupted calls to the session.
            await save_stopped(agent_scope, options.get("session"))
            raise

    try:
        with about(content):
            return await ctx.host(run_and_clean_up())
    finally:
        if owns_provider:
            await config.model_provider.aclose()
