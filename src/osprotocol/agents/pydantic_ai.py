"""`Durable` for Pydantic AI: agents that survive crashes, and ask people before they use certain tools.

`Durable` is a *capability*, Pydantic AI's form of middleware. Its base class passes each model request and tool call to
a backend, which `_pydantic_ai/steps.py` implements with steps. The methods here are hooks that Pydantic AI calls. They
apply the policy (`_pydantic_ai/approvals.py`), and keep the workflow run's stream consistent with the conversation
(`agents/_transcript.py`). Their shared state, `run`, is the `AgentRun` of one ``agent.run``.

`wrap_run` surrounds a whole agent run. In each turn come `prepare_tools`, the model request and `after_model_request`;
then, for each tool call, `before_tool_validate`, `wrap_tool_execute` and `before_tool_execute`; and then
`handle_deferred_tool_calls` if any calls need an approval. The output hooks come last.

A streamed response is a *draft*, since a hook may still change it. It stays in `transcript.unsettled` until
`transcript.settle` replaces it with the message that the conversation got, or withdraws it if given None. `said_in`
extracts that message from a response. `send_results` streams only the tool results that have not been sent yet.
"""

from collections.abc import Mapping
from datetime import datetime
from typing import Any

from osprotocol._foundation.extras import require_extra
from osprotocol._foundation.frozen_time import shown_now
from osprotocol._runtime.adapters import as_first_seen

require_extra("pydantic-ai", "osprotocol.agents.pydantic_ai")

from functools import partial

from pydantic_ai.agent import AbstractAgent, CallToolsNode, EventStreamHandler, ModelRequestNode, UserPromptNode
from pydantic_ai.capabilities import (
    AbstractCapability,
    CombinedCapability,
    RawOutput,
    RawToolArgs,
    ValidatedToolArgs,
    WrapOutputProcessHandler,
    WrapRunHandler,
    WrapToolExecuteHandler,
)
from pydantic_ai.durable_exec import (
    BaseDurabilityCapability,
    DurabilityEngineSpec,
    ExternalEventWaiter,
    conversation_id_from_run_id,
    replay_scope,
)
from pydantic_ai.exceptions import UsageLimitExceeded
from pydantic_ai.messages import ModelResponse, ToolCallPart
from pydantic_ai.models import Model, ModelRequestContext
from pydantic_ai.output import OutputContext
from pydantic_ai.run import AgentRunResult
from pydantic_ai.tools import AgentDepsT, DeferredToolRequests, DeferredToolResults, RunContext, ToolDefinition
from pydantic_ai.toolsets import AbstractToolset, ExternalToolset

from osprotocol._foundation.clock import SystemClock, to_datetime
from osprotocol._legacy.agents import is_old_journal
from osprotocol.agents._calls import ResponseCalls
from osprotocol.agents._decisions import ALLOW_ALL
from osprotocol.agents._hosted import (
    StepSettings,
    as_step,
    is_hosted,
    running_step,
    setting,
    stable_label,
    step_name,
    warn,
    workflow_context,
)
from osprotocol.agents._limit_keys import UserCall
from osprotocol.agents._limits import reject_limit, require_held_limit
from osprotocol.agents._pydantic_ai.approvals import Approvals, add_notices
from osprotocol.agents._pydantic_ai.model import AskedInStep, results_in, said_in
from osprotocol.agents._pydantic_ai.outermost import Outermost
from osprotocol.agents._pydantic_ai.outputs import kind_in
from osprotocol.agents._pydantic_ai.run import AgentRun, current_run, mark_unknown_outcomes, run_of
from osprotocol.agents._pydantic_ai.steps import (
    InSteps,
    MessageWaiter,
    StepBackend,
    called_tool,
    guards_of,
    leave_function_step,
)
from osprotocol.agents._pydantic_ai.values import TypePreservingCodec
from osprotocol.agents._pydantic_ai.warnings import warn_of_run_handler
from osprotocol.agents._streaming import Stream
from osprotocol.agents._transcript import Transcript
from osprotocol.agents.policy import Policy
from osprotocol.context import current_context


class Durable(BaseDurabilityCapability[AgentDepsT]):
    """Makes an agent durable in a workflow: ``result = await ctx.host(agent.run(prompt))``.

    Each request to the model and each call of a tool or an output function is a step of the run. Calls that need an
    approval wait for people. Outside a workflow, the agent creates no steps, and such calls are deferred, as usual in
    Pydantic AI.

    The policy sees converted arguments: ``5``, not ``"5"``. It knows an output function by its own name or by that of
    its ``ToolOutput``, and a rejection reaches the model as ``ModelRetry``. Patterns do not match an output tool that
    only returns data. In code mode, the policy covers ``run_code`` and each tool that the code calls.

    The actions of ``Choices`` in ``run(output_type=...)`` run again on replay, unless the policy names their output
    tool. So does an output function while ``ctx.partial_output`` is true. The ``timeout`` of ``agent.run`` includes the
    time spent waiting for people. To answer a ``HandleDeferredToolCalls`` handler that has a token, call
    ``client.send(HANDLER_NAME, answer, key=token)``.

    Args:
        policy: rules for the tools and output functions, as for `consent`. Without it, they are allowed. A tool that
            requires approval by itself needs one person's approval, unless a rule names the tool.
        model: `retry`, `timeout`, `at_most_once` and `limit` for the model's steps, as a dict.
        tools: the same options by tool name, such as ``{"pay": {"at_most_once": True}}``. ``*`` matches all others.
        stream: True sends the model's text as parts. ``"events"`` also sends tool calls and their results.
        models: as in `pydantic_ai.durable_exec.BaseDurabilityCapability`.
        event_stream_handler: gets the agent's events inside steps, so a replay does not repeat them. Each tool event
            becomes a step. A handler given to ``agent.run`` gets them again at each replay, and the run warns.
        name: the name of the agent in the names of its steps. Default: the agent's own.

    Survives a crash: each model response, each tool result with its changes to `deps` and to the usage, and each
    approval decision.
    """

    engine_spec = DurabilityEngineSpec(
        engine_name="osprotocol",
        durable_unit_noun="step",
        durable_container_noun="workflow",
        codec=TypePreservingCodec(),
        # These say who opens each kind of toolset: the agent run, the first step that needs the toolset, or nobody.
        toolset_lifecycles={"function": "enter-always", "mcp": "enter-in-durable-unit", "dynamic": "enter-never"},
    )

    def __init__(
        self,
        policy: Policy | None = None,
        *,
        model: StepSettings | None = None,
        tools: Mapping[str, StepSettings] | None = None,
        stream: Stream = False,
        models: Mapping[str, Model] | None = None,
        event_stream_handler: EventStreamHandler[AgentDepsT] | None = None,
        name: str | None = None,
    ) -> None:
        super().__init__(models=models, event_stream_handler=event_stream_handler, name=name)
        self._policy: Policy = ALLOW_ALL if policy is None else policy
        self._model_settings = model or StepSettings()
        self._settings_by_tool = tools or {}
        self._streams = stream

    @property
    def in_durable_context(self) -> bool:
        return is_hosted()

    def for_agent(self, agent: AbstractAgent[AgentDepsT, Any]) -> AbstractCapability[AgentDepsT]:
        # `Durable` is the innermost capability. `Outermost` records what the capabilities in between do with a call.
        return CombinedCapability([Outermost(), super().for_agent(agent)])

    def get_durable_operation_backend(self) -> StepBackend:
        return StepBackend(self.name, self._model_settings, self._settings_by_tool)

    @property
    def _approvals(self) -> Approvals:
        return Approvals(self.name, self._policy)

    async def wrap_run(self, ctx: RunContext[AgentDepsT], *, handler: WrapRunHandler) -> AgentRunResult[Any]:
        label = ctx.run_id or ""
        # If the agent runs inside a step, it makes no steps of its own. Fail instead of ignoring their limits.
        for settings in (self._model_settings, *self._settings_by_tool.values()):
            require_held_limit(f"agent {self.name!r}", settings.get("limit"))
        if workflow_context() is not None:
            # Concurrent runs may get each other's ids on replay, so look up the id that this run had in the first pass.
            label = stable_label(f"pydantic-ai {self.name}", _content_of(ctx), label)
        run = AgentRun(ctx.run_id, label, ctx.deps, is_from_old_release=is_old_journal())
        run.transcript = transcript = Transcript(self._streams, self.name)
        # With `hides_tokens`, the stream gets each response whole, after the hooks, instead of piece by piece.
        run.hides_tokens = bool(self._streams) and any(map(_filters_stream, ctx.capabilities.values()))
        if run.hides_tokens:
            text = "a capability wraps the agent's event stream, but the run's stream shows the whole conversation"
            warn(f"{text}; to hide something there, use after_model_request or after_tool_execute", in_steps=True)
        current_run.set(run)
        try:
            # Pydantic AI keeps the work that is replayed in this scope out of its traces and metrics.
            with replay_scope():
                result = await super().wrap_run(ctx, handler=handler)
        except BaseException as error:
            if isinstance(error, Exception):
                # Withdraw the streamed response that the conversation did not accept.
                transcript.settle(None)
            # After a cancellation or a usage limit, stream the pending results. Any other error may come from a filter
            # that has rejected them.
            if not isinstance(error, Exception) or isinstance(error, UsageLimitExceeded):
                transcript.send_results(results_in(ctx.messages))
            transcript.send_results(run.results.items())
            raise
        # No further model request follows, so complete the history and the stream with the last turn's results.
        add_notices(run, result.all_messages())
        transcript.settle(said_in(result.response) if transcript.unsettled else None)
        transcript.send_results((*results_in(result.all_messages()), *run.results.items()))
        return result

    async def before_node_run(self, ctx: RunContext[AgentDepsT], *, node: Any) -> Any:
        run = run_of(ctx)
        # Note that this turn's response has a draft. For a node that `agent.iter` has streamed, this hook runs after
        # the request.
        if run.transcript.unsettled:
            run.drafted_turn = ctx.run_step
        # An agent run is a graph. It starts with a `UserPromptNode`, and then a `ModelRequestNode` and a
        # `CallToolsNode` alternate.
        if isinstance(node, UserPromptNode) and self.in_durable_context:
            warn_of_run_handler(self.name)
        elif isinstance(node, ModelRequestNode):
            run.results.clear()
            # Tell the model which calls approvers have edited, and that interrupted calls may have had their effect.
            add_notices(run, [node.request])
            mark_unknown_outcomes([*ctx.messages, node.request])
            # A draft that is still unsettled belongs to a response that never reached a `CallToolsNode`.
            last_message = ctx.messages[-1] if run.transcript.unsettled and ctx.messages else None
            run.transcript.settle(said_in(last_message) if isinstance(last_message, ModelResponse) else None)
        elif isinstance(node, CallToolsNode):
            message = said_in(node.model_response)
            # This is the response as all hooks have left it. Record the calls that they removed as blocked.
            run.calls.block_all_but(message.calls)
            # A hook has answered in place of the model, so no step has created a draft.
            if self._streams and ctx.run_step != run.drafted_turn:
                run.transcript.draft((step_name(f"{self.name}.model"), f"{run.label}/{ctx.run_step}"))
            run.transcript.settle(message)
        return await super().before_node_run(ctx, node=node)

    async def after_model_request(
        self, ctx: RunContext[AgentDepsT], *, request_context: ModelRequestContext, response: ModelResponse
    ) -> ModelResponse:
        self._approvals.match_journal(ctx, response.tool_calls)
        run, message = run_of(ctx), said_in(response)
        # Each call gets a record for its verdict and idempotency key. `run_step` is the number of the turn.
        run.calls = ResponseCalls([run.label, ctx.run_step], message.calls)
        # This holds the results of the response's calls, by call id, as they finish.
        run.results = {}
        # A draft without a step was replayed, so an earlier pass has already streamed this response.
        if run.transcript.unsettled and not run.hides_tokens:
            draft = run.transcript.unsettled[-1]
            if draft.step is None:
                draft.set_content(message)
        return await super().after_model_request(ctx, request_context=request_context, response=response)

    def get_default_run_id(self) -> str | None:
        context = workflow_context()
        return None if context is None else str(context.uuid())

    def get_default_conversation_id(self, run_id: str) -> str | None:
        return conversation_id_from_run_id(run_id) if self.in_durable_context else None

    async def get_run_start_time(self, run_id: str) -> datetime | None:
        async def now() -> int:
            return shown_now(SystemClock())

        # The time is read in a step, so that every pass gets the same value.
        return to_datetime(await as_step(f"{self.name}.started", run_id, now)) if self.in_durable_context else None

    async def durable_sleep(self, seconds: float) -> None:
        await current_context().sleep(seconds)

    def external_event_waiter(self) -> ExternalEventWaiter:
        return MessageWaiter(self.name, (current_run.get() or AgentRun()).label or "")

    def get_wrapper_model(self, model: Model) -> Model | None:
        step = running_step()
        return None if step is None else AskedInStep(model, step, current_run.get() or AgentRun())

    async def before_tool_validate(
        self, ctx: RunContext[AgentDepsT], *, call: ToolCallPart, tool_def: ToolDefinition, args: RawToolArgs
    ) -> RawToolArgs:
        # `Approvals` needs the definition later, when the tool may be missing from `ctx.tools`.
        run_of(ctx).called_tools[call.tool_name] = tool_def
        return await super().before_tool_validate(ctx, call=call, tool_def=tool_def, args=args)

    async def wrap_tool_execute(
        self,
        ctx: RunContext[AgentDepsT],
        *,
        call: ToolCallPart,
        tool_def: ToolDefinition,
        args: ValidatedToolArgs,
        handler: WrapToolExecuteHandler,
    ) -> Any:
        # This raises an error if the call needs a decision first, or is denied.
        await self._approvals.check(ctx, call, tool_def, args)
        with setting(called_tool, call.tool_name):
            execute = partial(super().wrap_tool_execute, ctx, call=call, tool_def=tool_def, args=args, handler=handler)
            if tool_def.durable is not False or not self.in_durable_context:
                return await execute()
            # A tool with ``durable=False`` is not a step. It runs again in every pass, and may make steps of its own.
            limit = self._settings_by_tool.get(call.tool_name, {}).get("limit")
            # Only a step can wait for a limit, so this fails the run if the tool has one.
            reject_limit(call.tool_name, limit, "it has durable=False")

            # A separate `ctx.host` keeps the tool's steps, such as those of an inner agent, apart from those of other
            # calls.
            async def hosted() -> Any:
                return await current_context().host(execute(), key=f"{run_of(ctx).label} {call.tool_call_id}")

            # The guards are the user's capabilities around the call. `make_try` records that they let it through.
            guards = guards_of(ctx)
            return await (hosted() if guards is None else guards.make_try("hosted", hosted, guards.dump))

    async def before_tool_execute(
        self, ctx: RunContext[AgentDepsT], *, call: ToolCallPart, tool_def: ToolDefinition, args: ValidatedToolArgs
    ) -> ValidatedToolArgs:
        await self._approvals.confirm_arguments(ctx, call, args)
        return await super().before_tool_execute(ctx, call=call, tool_def=tool_def, args=args)

    def get_wrapper_toolset(self, toolset: AbstractToolset[AgentDepsT]) -> AbstractToolset[AgentDepsT] | None:
        durable = super().get_wrapper_toolset(toolset)
        if not self.in_durable_context:
            return durable
        steps = self.get_durable_operation_backend()
        # Wrap the toolsets that the base class has not made durable; the visit does not enter the others. The tools of
        # an `ExternalToolset` are not executed here.
        return (durable or toolset).visit_and_replace(
            lambda leaf: leaf if isinstance(leaf, ExternalToolset) else InSteps(leaf, steps)
        )

    async def prepare_tools(self, ctx: RunContext[AgentDepsT], tool_defs: list[ToolDefinition]) -> list[ToolDefinition]:
        tools = [self._approvals.mark_tool(ctx, tool) for tool in await super().prepare_tools(ctx, tool_defs)]
        # This agent may have to wait for people, which is impossible if it runs inside the step of an outer agent's
        # function.
        if callable(self._policy) or any(tool.kind == "unapproved" for tool in tools):
            # In such a step, this raises an error, and the function is run again as hosted code.
            leave_function_step(self.name)
        return tools

    async def handle_deferred_tool_calls(
        self, ctx: RunContext[AgentDepsT], *, requests: DeferredToolRequests
    ) -> DeferredToolResults | None:
        return await self._approvals.decide_deferred(ctx, requests)

    async def before_output_validate(
        self, ctx: RunContext[AgentDepsT], *, output_context: OutputContext, output: RawOutput
    ) -> RawOutput:
        # For a union of outputs, only the raw output shows which function the model chose.
        if output_context.has_function and output_context.function_name is None:
            run_of(ctx).output_kind = kind_in(output)
        return output

    async def wrap_output_process(
        self,
        ctx: RunContext[AgentDepsT],
        *,
        output_context: OutputContext,
        output: Any,
        handler: WrapOutputProcessHandler,
    ) -> Any:
        name = self._approvals.output_name(ctx, output_context, output)
        # The output is plain data, about which the policy says nothing.
        if name is None:
            return await handler(output)
        allowed_output = await self._approvals.allowed_output(ctx, name, output_context, output)
        if ctx.partial_output or not self.in_durable_context:
            return await handler(allowed_output)
        settings = self._settings_of_output(output_context)
        steps = self.get_durable_operation_backend()
        # A limit on the step computes its key from these arguments.
        user_call = UserCall(name, kwargs=_arguments_in(allowed_output))
        return await steps.call_function(ctx, name, lambda: handler(allowed_output), settings, user_call)

    def _settings_of_output(self, output_context: OutputContext) -> StepSettings | None:
        """Return the step options under the name of an output's tool, or else of its function; None without either."""
        tool = None if output_context.tool_def is None else output_context.tool_def.name
        for name in (tool, output_context.function_name):
            if name and name in self._settings_by_tool:
                return self._settings_by_tool[name]
        return None


def _arguments_in(output: Any) -> Mapping[str, Any]:
    """Return the arguments of an output function. Pydantic AI passes a single one without its name."""
    return output if isinstance(output, dict) else {"output": output}


def _filters_stream(capability: AbstractCapability[Any]) -> bool:
    """Return whether another capability wraps Pydantic AI's event stream, and so might hide something in it."""
    return capability.has_wrap_run_event_stream and not isinstance(capability, Durable)


def _content_of(ctx: RunContext[Any]) -> list[Any]:
    """Return the data by which a replay tells a run of an agent from concurrent runs of the same agent."""
    history = [getattr(part, "content", None) for message in ctx.messages for part in message.parts]
    return [ctx.prompt, history, as_first_seen(ctx.deps), ctx.metadata]
