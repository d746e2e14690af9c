"""`Durable` for LangChain and Deep Agents: agents that survive crashes, and ask people about their tools."""

from __future__ import annotations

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

from osprotocol.agents._calls import CallRecord, has_lone_verdicts
from osprotocol.agents._decisions import ALLOW_ALL, Outcome, decide, edit_notice, singles_out, stop_if_removed
from osprotocol.agents._hosted import (
    StepSettings,
    host_records,
    is_old_journal,
    setting,
    settings_of,
    step_records,
    workflow_context,
)
from osprotocol.agents._langchain.agents import current_turn, with_guards
from osprotocol.agents._langchain.graphs import install
from osprotocol.agents._langchain.guards import Allowed, ToolGuards, allowed, label_of, refusal, tool_guards
from osprotocol.agents._langchain.model import content_of, durable_model, refuse_sync, step_name_of, with_steps
from osprotocol.agents._langchain.tools import Handler, Result, ToolStep
from osprotocol.agents._langchain.warnings import effectless_tools
from osprotocol.agents._langgraph.durable_agents import AGENT_KEY, AgentChannel, DurableAgent
from osprotocol.agents._langgraph.functions import function_of
from osprotocol.agents._langgraph.handover import hand_over, handover, without_durable
from osprotocol.agents._langgraph.stopping import note_result
from osprotocol.agents._langgraph.timeouts import timed_call
from osprotocol.agents._langgraph.tools import node_tools
from osprotocol.agents._limits import refuse_limit, require_held_limit
from osprotocol.agents._streaming import Stream
from osprotocol.agents._verdicts import History, Verdict
from osprotocol.agents.policy import Allow, Ask, Deny, Policy, rule_for
from osprotocol.errors import WorkflowDefinitionError

__all__ = ["Durable", "durable_model"]

install()


class _Try(NamedTuple):
    """One try of a tool call, as earlier middleware hands it on.

    Attributes:
        tool: its name, which later middleware may change in the request.
        content: tells it from equal calls in other conversations.
        history: looks it up in the journal, given the arguments that it runs with.
    """

    tool: str
    request: ToolCallRequest
    handler: Handler
    guards: ToolGuards | None
    record: CallRecord
    content: Any
    history: Callable[[dict[str, Any]], History]


class _Permit(NamedTuple):
    """The form in which a call may run.

    Attributes:
        request: with the arguments that people may have edited.
        allowed: what the policy has seen, against which the changes of later middleware are checked.
        notice: tells the model about the edit.
        text_notice: likewise, if a step's result is text. Releases up to 0.2.0 told the model in this case alone.
    """

    request: ToolCallRequest
    allowed: Allowed
    notice: str = ""
    text_notice: str = ""


class Durable(AgentMiddleware[Any, Any, Any]):
    """Makes an agent durable in a workflow: ``await ctx.host(agent.ainvoke(...))``, or as a node in `run_graph`.

    Each request to the model and each call of a tool is a step of the run. Tools can need an approval. Put it last in
    the list of middleware, after those that choose a model. Outside a workflow, it has no effect, except that a
    tool that needs an approval raises an error.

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
        self._policy, self._rules = policy, ALLOW_ALL if policy is None else policy
        self._model_settings = model or StepSettings()
        self._tool_settings = tools or {}
        self._agents = frozenset(agents)
        self._streams = stream
        self._announce()

    def __getstate__(self) -> dict[str, Any]:
        return {name: value for name, value in vars(self).items() if name != "state_schema"}  # which has no module

    def __setstate__(self, state: dict[str, Any]) -> None:
        self.__dict__.update(state)
        self._announce()

    def _announce(self) -> None:
        guard = partial(with_guards, self)
        agent = DurableAgent(self._rules, self._model_settings, self._tool_settings, self._agents, guard)
        self.state_schema: Any = _with_channel(self.state_schema, agent)

    def wrap_model_call(
        self, request: ModelRequest[Any], handler: Callable[[ModelRequest[Any]], ModelResponse[Any]]
    ) -> ModelResponse[Any]:
        refuse_sync("agent.invoke")
        require_held_limit("model", self._model_settings.get("limit"))
        return handler(request)

    async def awrap_model_call(
        self, request: ModelRequest[Any], handler: Callable[[ModelRequest[Any]], Awaitable[ModelResponse[Any]]]
    ) -> ModelResponse[Any]:
        if (turn := current_turn.get()) is not None:
            turn.join(self, self._streams)
        if workflow_context() is None:
            model = with_steps(request.model, self._streams, self._model_settings)
        else:  # only the answer is stored: what the agent and other middleware make of it, they make again
            model = durable_model(request.model, stream=self._streams, **self._model_settings)
        response = await timed_call(partial(handler, request.override(model=model)))
        if workflow_context() is not None:
            note_result(get_config(), response.result)
        return response

    def wrap_tool_call(self, request: ToolCallRequest, handler: Callable[[ToolCallRequest], Result]) -> Result:
        refuse_sync("agent.invoke")
        name, arguments = request.tool_call["name"], request.tool_call["args"]
        rule = Allow() if self._policy is None else rule_for(self._policy, name, arguments)
        if isinstance(rule, Ask):
            raise _nobody_to_ask(name)
        if isinstance(rule, Deny):
            return refusal(request, rule.reason)
        self._require_held_limit(name)
        return handler(request)

    def _require_held_limit(self, tool: str) -> None:
        require_held_limit(f"tool {tool!r}", settings_of(self._tool_settings, tool).get("limit"))

    async def awrap_tool_call(self, request: ToolCallRequest, handler: Handler) -> Result:
        if (turn := current_turn.get()) is not None:
            turn.join(self, self._streams)
        guards = None if workflow_context() is None else tool_guards.get()
        if guards is None:
            return await timed_call(partial(self._try, request, handler, None))
        guards.durable = self
        return await guards.make_try(label_of(request), partial(self._try, request, handler, guards), guards.dump)

    async def _try(self, request: ToolCallRequest, handler: Handler, guards: ToolGuards | None) -> Result:
        """Apply the policy to a call, and execute it."""
        context = workflow_context()
        call = request.tool_call
        content = None if context is None else [call["name"], call["args"], content_of(request.state["messages"])]
        record = CallRecord() if guards is None else guards.record
        tried = _Try(call["name"], request, handler, guards, record, content, partial(self._history, request, content))
        if request.tool is None and not self._holds_unknown(call, handler, guards):
            stop_if_removed(call["name"], call["args"], tried.history(call["args"]))
            with setting(allowed, Allowed(set(), None)):
                return await handler(request)  # tells the model that there is no such tool
        permit = await self._permit(tried)
        if not isinstance(permit, _Permit):
            return permit
        if context is None:
            self._require_held_limit(tried.tool)
            return await handler(permit.request)
        if guards is not None and guards.stops(lambda: tried.history(permit.request.tool_call["args"]).execution):
            return refusal(permit.request, record.fields["blocked"])
        with setting(allowed, permit.allowed):
            if tried.tool in self._agents:
                return await self._run_agent(context, tried, permit)
            return await self._run_step(tried, permit)

    async def _permit(self, tried: _Try) -> _Permit | Result:
        """Return how a call may run, or else what the model gets instead of its result."""
        request = tried.request
        call = request.tool_call
        tools = {tried.tool} if request.tool is None else {tried.tool, request.tool.name}
        seen = Allowed(tools, copy.copy(call["args"]))
        if self._policy is None and not _had_policy(tried):
            return _Permit(request, seen)
        outcome, arguments = await self._decide_once(tried, seen)
        if not isinstance(outcome, Outcome):
            return outcome
        if not outcome.allowed:
            return refusal(request, outcome.notice)
        seen = seen._replace(is_approved=outcome.was_asked)
        if outcome.arguments == arguments:
            return _Permit(request, seen)
        edited = request.override(tool_call={**call, "args": outcome.arguments})
        return _Permit(edited, seen, outcome.notice, edit_notice(outcome.by, outcome.arguments))

    async def _decide_once(self, tried: _Try, seen: Allowed) -> tuple[Outcome | Result, Any]:
        """Return the `_decision` about a call. It covers further tries, unless release 0.3.0 has asked about each."""
        decisions = tried.record.decisions
        label = label_of(tried.request)
        if label not in decisions or _was_asked_again(tried):
            with about(tried.content), setting(allowed, seen._replace(is_approved=True)):
                decisions[label] = await _decision(self._rules, tried)
        decision: tuple[Outcome | Result, Any] = decisions[label]
        return decision

    async def _run_agent(self, context: Context, tried: _Try, permit: _Permit) -> Result:
        """Run a tool whose agent makes steps of its own."""
        call = tried.request.tool_call
        refuse_limit(tried.tool, self._tool_settings.get(tried.tool, {}).get("limit"), "it runs an agent")
        with about(tried.content):
            agent = _guarded(self._agents, tried.handler, permit.request)
            result = await context.host(agent, key=f"{tried.tool} {call['id']}")
        return _with_notice(result, call["id"], permit.notice) if permit.notice else result

    async def _run_step(self, tried: _Try, permit: _Permit) -> Result:
        call = tried.request.tool_call
        count_try = tried.record.next_try if tried.guards is None else tried.guards.next_key
        enter = count_try(tried.tool, permit.request.tool_call["args"])
        settings = settings_of(self._tool_settings, tried.tool, function_of(permit.request.tool))
        step = ToolStep(permit.request, tried.handler, settings)
        result = await step.run(tried.content, enter)
        turn = current_turn.get()
        if turn is not None and tried.record.key is None:  # a step of release 0.3.0, which sent its own result
            turn.transcript.skip_result(call["id"])
        is_text = isinstance(result, ToolMessage) and isinstance(result.content, str)
        notice = permit.text_notice if is_text else permit.notice
        return _with_notice(result, call["id"], notice) if notice else result

    def _holds_unknown(self, call: Any, handler: Handler, guards: ToolGuards | None) -> bool:
        """Whether the policy must decide about a tool that the agent lacks, since later middleware may supply it."""
        if guards is not None and handler == guards.execute:
            return False
        if guards is not None and any(
            "ask" in one or "deny" in one for one in guards.record.fields.get("verdicts", {}).values()
        ):
            return True
        is_held = not isinstance(rule_for(self._rules, call["name"], call["args"]), Allow)
        return is_held and (guards is not None or singles_out(self._rules, call["name"], call["args"]))

    def _history(self, request: ToolCallRequest, content: Any, arguments: dict[str, Any]) -> History:
        name, id = request.tool_call["name"], request.tool_call["id"]
        if name in self._agents:
            return History(host_records(id, content), host_records(f"{name} {id}", content))
        step = step_name_of(request.runtime.config.get("metadata"), name)
        return History(host_records(id, content), step_records(step, {"id": id, "arguments": arguments}, content))


def _with_channel(schema: Any, agent: DurableAgent) -> type:
    """Extend a state by the private key under which `run_graph` finds the options of `Durable`."""
    channel = AgentChannel(object)
    channel.agent = agent
    body = {"__annotations__": {AGENT_KEY: Annotated[Any, channel, PrivateStateAttr]}}
    return new_class(schema.__name__, (schema,), {"total": False}, lambda namespace: namespace.update(body))


def _had_policy(tried: _Try) -> bool:
    """Whether an earlier pass may have decided about a call. That stands even if the policy was removed since."""
    if "verdicts" in tried.record.fields or has_lone_verdicts():
        return True
    return bool(host_records(tried.request.tool_call["id"], tried.content))


def _was_asked_again(tried: _Try) -> bool:
    return tried.record.is_asked_again and bool(tried.history(tried.request.tool_call["args"]).questions)


def _with_notice(result: Any, call: str, notice: str) -> Any:
    """A tool's result with a text in front of what the model gets."""
    if isinstance(result, Command) and isinstance(result.update, dict) and "messages" in result.update:
        return replace(
            result, update=result.update | {"messages": _with_notice(result.update["messages"], call, notice)}
        )
    if isinstance(result, list):
        return [_with_notice(one, call, notice) for one in result]
    if not (isinstance(result, ToolMessage) and result.tool_call_id == call):
        return result
    first: Any = notice if isinstance(result.content, str) else [{"type": "text", "text": notice}]
    return result.model_copy(update={"content": first + result.content})


async def _decision(policy: Policy, tried: _Try) -> tuple[Outcome | Result, Any]:
    """The decision about a call, and the arguments that it is about. Or LangChain's answer to invalid arguments."""
    request = tried.request
    call = request.tool_call
    model: Any = {"type": "object"} if request.tool is None else request.tool.tool_call_schema
    name, arguments, is_valid = call["name"], call["args"], True
    if not _fits(model, arguments) and not is_old_journal():  # earlier releases decided about them as they were
        try:
            arguments = model.model_validate(arguments).model_dump(mode="json", by_alias=True, exclude_unset=True)
        except ValidationError:
            is_valid = False  # the tool's own validators may accept them
    answer = next((one.id for one in reversed(request.state["messages"]) if getattr(one, "tool_calls", None)), None)
    rule, from_graph = rule_for(policy, name, arguments), handover.get()
    verdict = Verdict(
        policy,
        name,
        arguments,
        rule if from_graph is None else from_graph.completed(rule),
        [answer, call["id"]],
        lambda approved: tried.history(call["args"] if approved == arguments else approved),
        tried.record if tried.record.is_durable else None,
    )
    schema = None
    if isinstance(verdict.rule, Ask):
        if is_valid:
            schema = model if isinstance(model, dict) else model.model_json_schema()
        elif (problem := await _validate(request, tried.handler)) is not None:
            return problem, arguments
    outcome = await decide(verdict, call["id"], schema)
    if outcome is None:
        assert isinstance(verdict.rule, Ask)
        hand_over(verdict.rule)
        raise _nobody_to_ask(name)
    return outcome, arguments


def _fits(model: Any, arguments: dict[str, Any]) -> bool:
    """Whether the arguments of a tool need no conversion. LangChain converts only for a pydantic model."""
    if not (isinstance(model, type) and issubclass(model, BaseModel)):
        return True
    try:
        model.model_validate_json(to_json(arguments), strict=True)
    except ValidationError:
        return False
    return True


async def _validate(request: ToolCallRequest, handler: Handler) -> Result | None:
    """What LangChain tells the model about the arguments of a call; None if they are valid. The tool does not run."""
    is_valid, tool = False, request.tool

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
    with setting(effectless_tools, effectless_tools.get() | {tool.name}):
        result = await handler(request.override(tool=stand_in))
    return None if is_valid else result


class _Guard(BaseCallbackHandler):
    """Stops an agent below another one whose calls would not be steps, and about whose tools nobody would be asked."""

    raise_error = run_inline = True

    def on_tool_start(self, serialized: dict[str, Any], input_str: str, **kwargs: Any) -> None:
        if serialized["name"] not in effectless_tools.get():
            self._check(serialized["name"])

    def on_chat_model_start(self, serialized: dict[str, Any], messages: Any, **kwargs: Any) -> None:
        # Middleware tags the calls of its own model. In older versions of LangChain, only its metadata says so.
        if TAG_NOSTREAM not in (kwargs.get("tags") or ()) and "lc_source" not in (kwargs.get("metadata") or {}):
            self._check("model")

    def _check(self, name: str) -> None:
        if workflow_context() is not None:
            raise without_durable(name)


_guard: ContextVar[_Guard | None] = ContextVar("osprotocol_langchain_guard", default=None)
# Not inherited, so it comes last: once a handler has raised, LangChain never awaits the coroutines of later ones.
register_configure_hook(_guard, inheritable=False)


async def _guarded(agents: frozenset[str], handler: Handler, request: ToolCallRequest) -> Result:
    """The result of a tool that runs an agent. `ctx.host` gives it a task, and with that a context, of its own."""
    effectless_tools.set(agents)
    _guard.set(_Guard())
    return await handler(request)


def _nobody_to_ask(tool: str) -> WorkflowDefinitionError:
    if node_tools.get(None) is None:
        advice = "run the agent with ctx.host, or as a node of a graph that run_graph runs"
    else:
        advice = "give the agent itself to add_node, without a function or wrapper around it"
    advice += ", and name the tools that run agents in Durable(agents=[...])"
    return WorkflowDefinitionError(tool, f"needs an approval, but nobody can be asked here; {advice}")
