"""`Durable` for LangChain and Deep Agents: agents that survive crashes, and ask people about their tools.

`Durable` is middleware, and LangChain calls its `awrap_model_call` and `awrap_tool_call` around each model request and
tool call. The first swaps in a model whose requests are steps (`_langchain/model.py`). The second calls `_run_try`,
which applies the policy in `_permit`, and then runs the tool as a step (`_langchain/tools.py`), or in a nested
`ctx.host` if the tool runs another agent.

*Earlier* middleware precedes `Durable` in the agent's list and wraps it; *later* middleware runs inside it. Earlier
middleware may block a call, or pass it on several times; each time is a *try*. `ToolGuards` (`_langchain/guards.py`)
records those tries and the middleware's answer, so that a replay agrees with the first pass. A *notice* is text that
tells the model about a denial or an edit.

`workflow_context()` returns None inside a step or outside a run, where `Durable` makes no steps. A *turn*
(`_langchain/agents.py`) is the state of one invocation of the agent. A *verdict* is the policy's recorded rule
for a call (`_verdicts.py`). The context variable `allowed_call` holds the call as the policy saw it, so that changes by
later middleware can be checked before the tool runs.
"""

from collections.abc import Awaitable, Callable, Collection, Mapping
from contextvars import ContextVar
from dataclasses import replace
from functools import partial
from types import new_class
from typing import Annotated, Any, NamedTuple

from osprotocol._foundation.extras import require_extra
from osprotocol._runtime.adapters import about
from osprotocol.context import Context

require_extra("langchain", "osprotocol.agents.langchain")

import copy

from langchain.agents.middleware import AgentMiddleware, ModelRequest, ModelResponse, ToolCallRequest
from langchain.agents.middleware.types import PrivateStateAttr
from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.messages import ToolMessage
from langchain_core.tools import StructuredTool
from langchain_core.tracers.context import register_configure_hook
from langgraph.config import get_config
from langgraph.constants import TAG_NOSTREAM
from langgraph.types import Command
from pydantic import BaseModel, ValidationError
from pydantic_core import to_json

from osprotocol._legacy.agents import is_old_journal
from osprotocol.agents._calls import CallRecord, has_lone_verdicts
from osprotocol.agents._decisions import ALLOW_ALL, CallDecision, decide, edit_notice, singles_out, stop_if_removed
from osprotocol.agents._hosted import StepSettings, host_records, setting, settings_of, step_records, workflow_context
from osprotocol.agents._langchain.agents import current_turn, with_guards
from osprotocol.agents._langchain.graphs import install
from osprotocol.agents._langchain.guards import (
    AllowedCall,
    ToolGuards,
    allowed_call,
    rejection_message,
    tool_guards,
    try_label,
)
from osprotocol.agents._langchain.model import (
    content_of,
    durable_model,
    reject_sync_call,
    step_name_of,
    with_durable_models,
)
from osprotocol.agents._langchain.tools import Handler, Result, ToolStep
from osprotocol.agents._langchain.warnings import effectless_tools
from osprotocol.agents._langgraph.durable_agents import AGENT_KEY, AgentChannel, DurableAgent
from osprotocol.agents._langgraph.functions import function_of
from osprotocol.agents._langgraph.handover import current_handover, hand_over, missing_durable_error
from osprotocol.agents._langgraph.stopping import note_result
from osprotocol.agents._langgraph.timeouts import timed_call
from osprotocol.agents._langgraph.tools import node_tools
from osprotocol.agents._limits import reject_limit, require_held_limit
from osprotocol.agents._streaming import Stream
from osprotocol.agents._verdicts import CallHistory, CallVerdict
from osprotocol.agents.policy import Allow, Ask, Deny, Policy, rule_for
from osprotocol.errors import WorkflowDefinitionError

__all__ = ["Durable", "durable_model"]

# Patch LangGraph, so that a graph in hosted code uses its checkpointer and its store in steps.
install()


class _ToolTry(NamedTuple):
    """One try of a tool call, as earlier middleware has passed it to `Durable`.

    Attributes:
        tool: the name of the tool. It is kept separately because later middleware may change the request.
        request: LangChain's request for the call.
        handler: runs the later middleware and the tool.
        guards: the call's passage through the middleware, or None if it is not recorded, as outside a workflow.
        record: the call's record. Without `guards`, it exists only in memory.
        content: data that distinguishes the call from equal calls in other conversations; None outside a workflow.
        history: looks up the call in the journal, given the arguments that it runs with.
    """

    tool: str
    request: ToolCallRequest
    handler: Handler
    guards: ToolGuards | None
    record: CallRecord
    content: Any
    history: Callable[[dict[str, Any]], CallHistory]


class _Permit(NamedTuple):
    """The form in which an allowed call may run.

    Attributes:
        request: the request, with the arguments as approvers may have edited them.
        allowed: the tool names and arguments that the policy has seen. Changes by later middleware are checked against
            them.
        notice: the text that tells the model about an edit; empty if there was none.
        text_notice: the notice to use if a step's result is text. Unlike `notice`, it is also set for a verdict that
            `is_from_old_release`.
    """

    request: ToolCallRequest
    allowed: AllowedCall
    notice: str = ""
    text_notice: str = ""


class Durable(AgentMiddleware[Any, Any, Any]):
    """Makes an agent durable in a workflow: ``await ctx.host(agent.ainvoke(...))``, or as a node in `run_graph`.

    Each request to the model and each call of a tool is a step of the run. Tools can need an approval. Put it last in
    the list of middleware, after those that choose a model. Outside a workflow, it has no effect, except that a
    tool that needs an approval raises an error.

    Callback handlers are not called on replay. ``TranscriptChannel`` does not work with a checkpointer.

    In `run_graph`, the agent's steps are ``NODE.model``, ``NODE.tools`` and one for each hook. There, `retry` covers
    only the errors that middleware lets through, while `timeout` applies to each call of the model or a tool. Around a
    call that needs an approval, middleware before `Durable` runs again on replay.

    Args:
        policy: rules for the tools, by name; see `consent`. Default: all tools are allowed.
        model: `retry`, `timeout`, `at_most_once` and `limit` for the model's steps, as a dict.
        tools: the same options by tool name, such as ``{"pay": {"at_most_once": True}}``. ``*`` matches all others.
        agents: names of tools that run an agent with `Durable`. That agent's calls become separate steps.
            Default: ``task``, the tool of Deep Agents.
        stream: True sends the model's text as parts. ``"events"`` also sends tool calls and their results.

    Survives a crash: each model response, each tool result and each approval decision.
    """

    def __init__(
        self,
        policy: Policy | None = None,
        *,
        model: StepSettings | None = None,
        tools: Mapping[str, StepSettings] | None = None,
        agents: Collection[str] = ("task",),
        stream: Stream = False,
    ) -> None:
        super().__init__()
        self._policy = policy
        self._rules = ALLOW_ALL if policy is None else policy  # The policy in effect, also if the user gave none.
        self._model_settings = model or StepSettings()
        self._tool_settings = tools or {}
        self._agents = frozenset(agents)
        self._streams = stream
        self._publish_options()

    def __getstate__(self) -> dict[str, Any]:
        # The generated state class cannot be pickled, so `__setstate__` creates it again.
        return {name: value for name, value in vars(self).items() if name != "state_schema"}

    def __setstate__(self, state: dict[str, Any]) -> None:
        self.__dict__.update(state)
        self._publish_options()

    def _publish_options(self) -> None:
        """Add these options to the agent's state schema, where `run_graph` finds them if the agent is a node."""
        # `run_graph` calls this to wrap the agent's tool node when it hands a call over to this middleware.
        guard = partial(with_guards, self)
        agent = DurableAgent(self._rules, self._model_settings, self._tool_settings, self._agents, guard)
        self.state_schema: Any = _with_channel(self.state_schema, agent)

    def wrap_model_call(
        self, request: ModelRequest[Any], handler: Callable[[ModelRequest[Any]], ModelResponse[Any]]
    ) -> ModelResponse[Any]:
        # This raises an error in workflow code, so the rest applies only inside a step or outside a run.
        reject_sync_call("agent.invoke")
        require_held_limit("model", self._model_settings.get("limit"))
        return handler(request)

    async def awrap_model_call(
        self, request: ModelRequest[Any], handler: Callable[[ModelRequest[Any]], Awaitable[ModelResponse[Any]]]
    ) -> ModelResponse[Any]:
        # The turn is the state of this invocation of the agent. It learns only here that the agent has `Durable`.
        if (turn := current_turn.get()) is not None:
            turn.register_durable(self, self._streams)
        if workflow_context() is None:
            # Inside a step, the request makes no step of its own, but the model still reports its cost and streams.
            model = with_durable_models(request.model, self._streams, self._model_settings)
        else:  # Only the model's answer is stored. A replay repeats what the agent and other middleware do with it.
            model = durable_model(request.model, stream=self._streams, **self._model_settings)
        # `timed_call` applies the timeout of the enclosing `run_graph` node, if there is one.
        response = await timed_call(partial(handler, request.override(model=model)))
        if workflow_context() is not None:
            # Keep the response, so that it can be saved in the user's checkpointer if the run is cancelled.
            note_result(get_config(), response.result)
        return response

    def wrap_tool_call(self, request: ToolCallRequest, handler: Callable[[ToolCallRequest], Result]) -> Result:
        # This raises an error in workflow code. Elsewhere the policy still applies, but nobody can be asked.
        reject_sync_call("agent.invoke")
        name, arguments = request.tool_call["name"], request.tool_call["args"]
        rule = Allow() if self._policy is None else rule_for(self._policy, name, arguments)
        if isinstance(rule, Ask):
            raise _nobody_to_ask(name)
        if isinstance(rule, Deny):
            return rejection_message(request, rule.reason)
        self._require_held_limit(name)
        return handler(request)

    def _require_held_limit(self, tool: str) -> None:
        """Fail if a tool has a limit that cannot apply, because the whole agent runs inside another step."""
        require_held_limit(f"tool {tool!r}", settings_of(self._tool_settings, tool).get("limit"))

    async def awrap_tool_call(self, request: ToolCallRequest, handler: Handler) -> Result:
        if (turn := current_turn.get()) is not None:
            turn.register_durable(self, self._streams)
        guards = None if workflow_context() is None else tool_guards.get()
        if guards is None:
            return await timed_call(partial(self._run_try, request, handler, None))
        # The guards call this middleware again to replay a try that earlier middleware has skipped.
        guards.durable = self
        # `make_try` calls `_run_try`, and records the try under a digest of its tool and arguments.
        return await guards.make_try(try_label(request), partial(self._run_try, request, handler, guards), guards.dump)

    async def _run_try(self, request: ToolCallRequest, handler: Handler, guards: ToolGuards | None) -> Result:
        """Apply the policy to one try of a call, execute the try if allowed, and return the result for the model.

        The tool does not run if it is unknown, if `_permit` rejects the call, or if earlier middleware has blocked it.
        Otherwise it runs as a step or as an inner agent, or directly if no steps are made here.
        """
        context = workflow_context()
        call = request.tool_call
        content = None if context is None else [call["name"], call["args"], content_of(request.state["messages"])]
        record = CallRecord() if guards is None else guards.record
        tool_try = _ToolTry(
            tool=call["name"],
            request=request,
            handler=handler,
            guards=guards,
            record=record,
            content=content,
            history=partial(self._history, request, content),
        )
        # The agent has no such tool. If the journal has a call of it, a deploy has removed the tool, and the run stops.
        if request.tool is None and not self._must_decide_unknown_tool(call, handler, guards):
            stop_if_removed(call["name"], call["args"], tool_try.history(call["args"]))
            # Nothing is allowed yet, so a tool that later middleware supplies is checked against the policy.
            with setting(allowed_call, AllowedCall(set(), None)):
                return await handler(request)  # LangChain tells the model that there is no such tool.
        permit = await self._permit(tool_try)
        if not isinstance(permit, _Permit):
            return permit
        if context is None:
            self._require_held_limit(tool_try.tool)
            return await handler(permit.request)
        # Middleware that let the call through at first has blocked it on a replay, before it began.
        if guards is not None and guards.blocks_try(
            lambda: tool_try.history(permit.request.tool_call["args"]).execution
        ):
            return rejection_message(permit.request, record.fields["blocked"])
        with setting(allowed_call, permit.allowed):
            if tool_try.tool in self._agents:
                return await self._run_agent(context, tool_try, permit)
            return await self._run_step(tool_try, permit)

    async def _permit(self, tool_try: _ToolTry) -> _Permit | Result:
        """Return a `_Permit` if the call may run, or else the result that the model gets instead."""
        request = tool_try.request
        call = request.tool_call
        tool_names = {tool_try.tool} if request.tool is None else {tool_try.tool, request.tool.name}
        checked_call = AllowedCall(tool_names, copy.copy(call["args"]))
        # Without a policy, now or in an earlier pass, there is nothing to decide or to record.
        if self._policy is None and not _had_policy(tool_try):
            return _Permit(request, checked_call)
        outcome, arguments = await self._decide_once(tool_try, checked_call)
        # The arguments are invalid, and this is LangChain's message about them.
        if not isinstance(outcome, CallDecision):
            return outcome
        if not outcome.allowed:
            return rejection_message(request, outcome.notice)
        checked_call = checked_call._replace(is_approved=outcome.was_asked)
        if outcome.arguments == arguments:
            return _Permit(request, checked_call)
        edited = request.override(tool_call={**call, "args": outcome.arguments})
        text_notice = edit_notice(outcome.by, outcome.arguments)
        return _Permit(edited, checked_call, notice=outcome.notice, text_notice=text_notice)

    async def _decide_once(self, tool_try: _ToolTry, checked_call: AllowedCall) -> tuple[CallDecision | Result, Any]:
        """Return the result of `_decide_call`, which is reused for further tries with the same tool and arguments.

        A try for which the journal has another request is decided again.
        """
        decisions = tool_try.record.decisions
        label = try_label(tool_try.request)
        if label not in decisions or _was_asked_again(tool_try):
            # `_validation_error_of` may pass the call to later middleware. Its stand-in tool has no effect, so treat
            # the call as approved.
            with about(tool_try.content), setting(allowed_call, checked_call._replace(is_approved=True)):
                decisions[label] = await _decide_call(self._rules, tool_try)
        decision: tuple[CallDecision | Result, Any] = decisions[label]
        return decision

    async def _run_agent(self, context: Context, tool_try: _ToolTry, permit: _Permit) -> Result:
        """Run a tool that invokes an agent, in a nested `ctx.host`, so that the inner agent makes its own steps."""
        call = tool_try.request.tool_call
        # Only a step can wait for a limit, so this fails the run if the tool has one.
        reject_limit(tool_try.tool, self._tool_settings.get(tool_try.tool, {}).get("limit"), "it runs an agent")
        # `about` lets a replay tell this `ctx.host` from those of equal calls in other conversations.
        with about(tool_try.content):
            agent_call = _call_agent_tool(self._agents, tool_try.handler, permit.request)
            result = await context.host(agent_call, key=f"{tool_try.tool} {call['id']}")
        return _with_notice(result, call["id"], permit.notice) if permit.notice else result

    async def _run_step(self, tool_try: _ToolTry, permit: _Permit) -> Result:
        """Execute or replay a tool call as a step, and return its result, preceded by the notice of any edit."""
        call = tool_try.request.tool_call
        count_try = tool_try.record.next_try if tool_try.guards is None else tool_try.guards.next_key
        # The step calls this function first, so that the tries of one call share an idempotency key.
        assign_key = count_try(tool_try.tool, permit.request.tool_call["args"])
        settings = settings_of(self._tool_settings, tool_try.tool, function_of(permit.request.tool))
        step = ToolStep(permit.request, tool_try.handler, settings)
        result = await step.run(tool_try.content, assign_key)
        turn = current_turn.get()
        # A step that stored no key has streamed its own result.
        if turn is not None and tool_try.record.key is None:
            turn.transcript.skip_result(call["id"])
        is_text = isinstance(result, ToolMessage) and isinstance(result.content, str)
        notice = permit.text_notice if is_text else permit.notice
        return _with_notice(result, call["id"], notice) if notice else result

    def _must_decide_unknown_tool(self, call: Any, handler: Handler, guards: ToolGuards | None) -> bool:
        """Return whether the policy must decide about a call of a tool that the agent lacks.

        Later middleware may supply such a tool. But the model may also have invented the name, and people should not be
        asked about that.
        """
        # There is no later middleware, so nothing can supply the tool.
        if guards is not None and handler == guards.execute:
            return False
        # An earlier pass has asked about the call or denied it, and that stands.
        verdicts = {} if guards is None else guards.record.fields.get("verdicts", {})
        if any("ask" in verdict or "deny" in verdict for verdict in verdicts.values()):
            return True
        if isinstance(rule_for(self._rules, call["name"], call["args"]), Allow):
            return False
        if guards is not None:
            return True
        # Without guards, it is unknown whether there is later middleware. Decide only if a key other than "*" restricts
        # the tool.
        return singles_out(self._rules, call["name"], call["args"])

    def _history(self, request: ToolCallRequest, content: Any, arguments: dict[str, Any]) -> CallHistory:
        """Return the journal's records of a call's approval and of its execution with `arguments`.

        People are asked in a `ctx.host` whose key is the call's id. The execution is a step, or for an agent another
        `ctx.host`.
        """
        name = request.tool_call["name"]
        call_id = request.tool_call["id"]
        if name in self._agents:
            return CallHistory(host_records(call_id, content), host_records(f"{name} {call_id}", content))
        step_name = step_name_of(request.runtime.config.get("metadata"), name)
        return CallHistory(
            host_records(call_id, content), step_records(step_name, {"id": call_id, "arguments": arguments}, content)
        )


def _with_channel(schema: Any, agent: DurableAgent) -> type:
    """Return a subclass of a state schema with the private key under which `run_graph` finds `agent`.

    LangGraph makes a channel of each state key. Adding a key is the only way for middleware to be visible in the
    compiled graph.
    """
    channel = AgentChannel(object)
    channel.agent = agent
    body = {"__annotations__": {AGENT_KEY: Annotated[Any, channel, PrivateStateAttr]}}
    return new_class(schema.__name__, (schema,), {"total": False}, lambda namespace: namespace.update(body))


def _had_policy(tool_try: _ToolTry) -> bool:
    """Return whether an earlier pass may have decided about a call. That stands even if the policy was removed."""
    # A lone verdict is stored outside any call's record, so it might be about this call.
    if "verdicts" in tool_try.record.fields or has_lone_verdicts():
        return True
    return bool(host_records(tool_try.request.tool_call["id"], tool_try.content))


def _was_asked_again(tool_try: _ToolTry) -> bool:
    """Return whether the journal has a separate approval for this try."""
    if not tool_try.record.may_have_own_approval:
        return False
    return bool(tool_try.history(tool_try.request.tool_call["args"]).questions)


def _with_notice(result: Any, call_id: str, notice: str) -> Any:
    """Return a tool's result with a notice in front of the message that answers the call.

    The result may be a `ToolMessage`, a list, or a `Command` that updates the messages.
    """
    if isinstance(result, Command) and isinstance(result.update, dict) and "messages" in result.update:
        return replace(
            result, update=result.update | {"messages": _with_notice(result.update["messages"], call_id, notice)}
        )
    if isinstance(result, list):
        return [_with_notice(message, call_id, notice) for message in result]
    if not (isinstance(result, ToolMessage) and result.tool_call_id == call_id):
        return result
    prefix: Any = notice if isinstance(result.content, str) else [{"type": "text", "text": notice}]
    return result.model_copy(update={"content": prefix + result.content})


async def _decide_call(policy: Policy, tool_try: _ToolTry) -> tuple[CallDecision | Result, Any]:
    """Decide about a call, asking people if necessary. Return the outcome and the arguments that it is about.

    The policy and approvers see the arguments as the tool will get them, such as ``5`` for ``"5"``. Nobody is asked
    about invalid arguments; LangChain's error message is then returned in place of the outcome.

    Raises:
        WorkflowDefinitionError: the call needs an approval, but nobody can be asked here.
    """
    request = tool_try.request
    call = request.tool_call
    args_schema: Any = {"type": "object"} if request.tool is None else request.tool.tool_call_schema
    tool_name = call["name"]
    arguments, is_valid = _converted_arguments(args_schema, call["args"])
    rule = rule_for(policy, tool_name, arguments)
    # There is a handover if `run_graph` runs this agent as a node. It supplies the graph's approvers and timeout as
    # defaults.
    if (graph_handover := current_handover.get()) is not None:
        rule = graph_handover.effective_rule(rule)
    verdict = CallVerdict(
        policy,
        tool_name,
        arguments,
        rule,
        # These two ids tell the call from equal concurrent calls.
        [_last_response_id(request.state["messages"]), call["id"]],
        # Unless approvers have edited the arguments, the step is recorded with the model's unconverted ones.
        lambda approved: tool_try.history(call["args"] if approved == arguments else approved),
        tool_try.record if tool_try.record.is_durable else None,
    )
    # With a schema, approvers may edit the arguments.
    schema = None
    if isinstance(verdict.rule, Ask):
        if is_valid:
            schema = args_schema if isinstance(args_schema, dict) else args_schema.model_json_schema()
        elif (error_result := await _validation_error_of(request, tool_try.handler)) is not None:
            return error_result, arguments
    # For an `Ask`, this waits for people in a `ctx.host` whose key is the call's id.
    outcome = await decide(verdict, call["id"], schema)
    if outcome is None:
        assert isinstance(verdict.rule, Ask)
        # People cannot be asked here. In a step of `run_graph`, `hand_over` raises an exception that ends the step, so
        # that they can be asked outside it. Elsewhere it returns.
        hand_over(verdict.rule)
        raise _nobody_to_ask(tool_name)
    return outcome, arguments


def _last_response_id(messages: list[Any]) -> Any:
    """Return the id of the model's last message with tool calls, or None if there is none."""
    return next((message.id for message in reversed(messages) if getattr(message, "tool_calls", None)), None)


def _converted_arguments(args_schema: Any, arguments: dict[str, Any]) -> tuple[dict[str, Any], bool]:
    """Return the arguments as the tool will get them, and whether they are valid. Invalid arguments are unchanged."""
    if _needs_no_conversion(args_schema, arguments):
        return arguments, True
    if is_old_journal():
        return arguments, True
    try:
        return args_schema.model_validate(arguments).model_dump(mode="json", by_alias=True, exclude_unset=True), True
    except ValidationError:
        return arguments, False  # The tool's own validators may still accept them; `_validation_error_of` finds out.


def _needs_no_conversion(args_schema: Any, arguments: dict[str, Any]) -> bool:
    """Return whether arguments need no conversion. LangChain converts them only if the schema is a pydantic model."""
    if not (isinstance(args_schema, type) and issubclass(args_schema, BaseModel)):
        return True
    try:
        args_schema.model_validate_json(to_json(arguments), strict=True)
    except ValidationError:
        return False
    return True


async def _validation_error_of(request: ToolCallRequest, handler: Handler) -> Result | None:
    """Return LangChain's error message for a call's arguments, or None if they are valid.

    The call is passed on with a stand-in tool that has the same schema and does nothing, so the real tool does not run.
    """
    tool = request.tool
    is_valid = False

    async def accept(**arguments: Any) -> str:
        nonlocal is_valid
        is_valid = True
        return ""

    stand_in = StructuredTool(
        name=tool.name,
        args_schema=tool.get_input_schema(),
        coroutine=accept,
        handle_validation_error=tool.handle_validation_error,
    )
    # The stand-in runs outside a step, which must not cause a warning or an error.
    with setting(effectless_tools, effectless_tools.get() | {tool.name}):
        result = await handler(request.override(tool=stand_in))
    return None if is_valid else result


class _SubagentGuard(BaseCallbackHandler):
    """A callback handler that fails the run if an inner agent has no `Durable`.

    Such an agent's calls would not be steps, and no policy would apply to its tools. It is recognized by a model or
    tool that starts in workflow code instead of in a step.
    """

    # These flags make LangChain call the handler in the caller's task, and propagate its errors.
    raise_error = run_inline = True

    def on_tool_start(self, serialized: dict[str, Any], input_str: str, **kwargs: Any) -> None:
        if serialized["name"] not in effectless_tools.get():
            self._check(serialized["name"])

    def on_chat_model_start(self, serialized: dict[str, Any], messages: Any, **kwargs: Any) -> None:
        # Ignore the model calls that middleware makes itself. They have this tag, or in older versions of LangChain
        # only this metadata.
        if TAG_NOSTREAM not in (kwargs.get("tags") or ()) and "lc_source" not in (kwargs.get("metadata") or {}):
            self._check("model")

    def _check(self, name: str) -> None:
        if workflow_context() is not None:
            raise missing_durable_error(name)


_subagent_guard: ContextVar[_SubagentGuard | None] = ContextVar("osprotocol_langchain_guard", default=None)
# LangChain adds the variable's value to the callback handlers of every call. Not being inherited puts it last, which
# matters because LangChain never awaits the coroutines of later handlers once one has raised.
register_configure_hook(_subagent_guard, inheritable=False)


async def _call_agent_tool(agents: frozenset[str], handler: Handler, request: ToolCallRequest) -> Result:
    """Call a tool that runs an agent, with a `_SubagentGuard` in place, and return its result.

    `agents` are the names of the tools that run agents, which need no step. The variables need no reset, because
    `ctx.host` runs this coroutine in its own task and context.
    """
    effectless_tools.set(agents)
    _subagent_guard.set(_SubagentGuard())
    return await handler(request)


def _nobody_to_ask(tool: str) -> WorkflowDefinitionError:
    """Return the error for a call that needs an approval where the run cannot wait for one."""
    # `node_tools` is set only inside a node of `run_graph`.
    if node_tools.get(None) is None:
        advice = "run the agent with ctx.host, or as a node of a graph that run_graph runs"
    else:
        advice = "give the agent itself to add_node, without a function or wrapper around it"
    advice += ", and name the tools that run agents in Durable(agents=[...])"
    return WorkflowDefinitionError(tool, f"needs an approval, but nobody can be asked here; {advice}")
