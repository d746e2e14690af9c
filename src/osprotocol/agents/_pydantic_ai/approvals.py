"""A policy for the tools and output functions of a Pydantic AI agent."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any

from pydantic_ai.exceptions import ApprovalRequired, ModelRetry, ToolFailed, UserError
from pydantic_ai.messages import ModelMessage, ModelRequest, ToolCallPart, UserPromptPart
from pydantic_ai.output import OutputContext
from pydantic_ai.tools import (
    DeferredToolRequests,
    DeferredToolResults,
    RunContext,
    ToolApproved,
    ToolDefinition,
    ToolDenied,
)
from pydantic_core import ValidationError, to_json, to_jsonable_python

from osprotocol._lifecycle.schema import problems_in, problems_of_schema
from osprotocol.agents._decisions import (
    ALLOW_ALL,
    Outcome,
    current_rule,
    decide,
    has_rule,
    may_hold,
    rule_with_aliases,
    stop_if_removed,
)
from osprotocol.agents._hosted import host_records, is_hosted_recorded, is_replaying, step_records
from osprotocol.agents._pydantic_ai.outputs import function_of
from osprotocol.agents._pydantic_ai.run import AgentRun, call_of, run_of
from osprotocol.agents._pydantic_ai.steps import guards_of
from osprotocol.agents._verdicts import History, Verdict
from osprotocol.agents.policy import Allow, Ask, Policy, names, rule_for

_DEFAULT_OUTPUT_TOOL = "final_result"


class Approvals:
    """Holds the calls that a policy does not simply allow, and decides about all calls that are held."""

    def __init__(self, agent: str, policy: Policy) -> None:
        self._agent, self._policy = agent, policy

    def marked(self, ctx: RunContext[Any], tool: ToolDefinition) -> ToolDefinition:
        """A tool as one that requires an approval, if no call of it may run without a decision."""
        is_held = tool.kind == "function" and not callable(self._policy) and may_hold(self._policy, tool.name)
        if not is_held:
            return tool
        run_of(ctx).marked.add(tool.name)
        return replace(tool, kind="unapproved")

    def match_journal(self, ctx: RunContext[Any], calls: Sequence[ToolCallPart]) -> None:
        """Prepare to replay the calls of a recorded answer, although the tools or the policy may have changed."""
        run = run_of(ctx)
        for call in calls if is_replaying() else ():
            tool, history = ctx.tools.get(call.tool_name), self._history(run, call.tool_name, call.tool_call_id)
            if tool is None:
                stop_if_removed(call.tool_name, call.args_as_dict(), history)
            elif call.tool_name in run.marked and history.has_begun and not history.questions:
                tool.kind = "function"  # it ran before the approvals of its turn; `check` holds its other calls

    async def check(self, ctx: RunContext[Any], call: ToolCallPart, tool: ToolDefinition, args: dict[str, Any]) -> None:
        """Called before each tool runs.

        Raises:
            ApprovalRequired: the call is not simply allowed.
            ToolFailed: something else has approved the call, and the policy does not.
        """
        policy, run, which = self._policy, run_of(ctx), (ctx.run_step, call.tool_call_id, call.tool_name)
        is_repeated = (guards := guards_of(ctx)) is not None and guards.repeats(_as_json(args))
        if which in run.decided or is_repeated:
            return  # people have decided, perhaps before an earlier try
        is_named = callable(policy) or (ctx.tool_call_approved and has_rule(policy, call.tool_name))
        if callable(policy) and run.is_from_release and not ctx.tool_call_approved:
            raise ApprovalRequired  # releases held every call, and their journals have the steps in that order
        if not (is_named or (call.tool_name in run.marked and not ctx.tool_call_approved)):
            policy = ALLOW_ALL
        arguments, _ = _arguments(call, _as_json(args), tool.parameters_json_schema)
        verdict = self._verdict(ctx, policy, call, arguments, is_guarded=False)
        if not ctx.tool_call_approved and not isinstance(verdict.rule, Allow):
            run.held[which] = verdict
            raise ApprovalRequired
        # A handler of the user's, or `deferred_tool_results`, does not stand in for the people whom the policy names.
        decision = await decide(verdict, _key(run, call), None)
        if decision is not None and not decision.allowed:
            raise ToolFailed(decision.notice)

    async def confirm(self, ctx: RunContext[Any], call: ToolCallPart, args: dict[str, Any]) -> None:
        """Ask again if another capability has changed an approved argument. The tool's own types may convert it."""
        run, tool, id = run_of(ctx), call.tool_name, call.tool_call_id
        if (decided := run.decided.pop((ctx.run_step, id, tool), None)) is None:
            return
        (first, approved), actual = decided, _as_json(args)
        differing = [name for name, value in approved.items() if actual.get(name, value) != value]
        if not differing or not isinstance(first.rule, Ask) or first.is_from_release:
            return
        expected = _converted(ctx, tool, approved)
        changed = {name: actual[name] for name in differing if actual[name] != expected.get(name)}
        if changed:
            key, arguments = f"{_key(run, call)} changed", approved | changed
            verdict = Verdict(
                self._policy, tool, arguments, first.rule, key, lambda _: self._history(run, tool, id, key)
            )
            if (decision := await decide(verdict, key, None)) is not None and not decision.allowed:
                raise ToolFailed(decision.notice)

    def _verdict(
        self, ctx: RunContext[Any], policy: Policy, call: ToolCallPart, arguments: dict[str, Any], *, is_guarded: bool
    ) -> Verdict:
        run, name, id = run_of(ctx), call.tool_name, call.tool_call_id
        held = run.held.pop((ctx.run_step, id, name), None)
        if held is not None and held.arguments == arguments:
            return held
        rule, key = current_rule(policy, name, arguments, is_guarded=is_guarded), _key(run, call)
        if run.is_from_release and isinstance(rule, Ask) and run.has_gone_on() and not is_hosted_recorded(key):
            rule = Allow()  # the release made the call without a request, and perhaps without a step
        record = run.calls.find(call_of(call)) if (guards := guards_of(ctx)) is None else guards.record
        return Verdict(policy, name, arguments, rule, key, lambda _: self._history(run, name, id), record)

    def _history(self, run: AgentRun, tool: str, call: str | None, key: str | None = None) -> History:
        """A step has the name of its tool without the prefixes of toolsets. One that is not durable is hosted."""
        words, hosted = tool.split("_"), host_records(key or f"{run.label} {call}")
        names = (f"{self._agent}.{'_'.join(words[at:])}" for at in range(len(words)))
        steps = [one for name in names for one in step_records(name, [[run.label, call]])]
        next_turn = step_records(run.model_step, [[run.label, None]]) if run.model_step else []
        return History(hosted, steps, next_turn, is_passed=bool(hosted))

    async def answer(self, ctx: RunContext[Any], requests: DeferredToolRequests) -> DeferredToolResults:
        """Decide about the calls that are held. Outside of workflows, those that need people stay held."""
        run = run_of(ctx)
        approvals: dict[str, Any] = {}
        answered_by: dict[str, str] = {}

        async def answer_one(call: ToolCallPart) -> None:
            tool = ctx.tools.get(call.tool_name) or run.called[call.tool_name]
            validated = requests.validated_args.get(call.tool_call_id, {})
            arguments, schema = _arguments(call, validated, tool.parameters_json_schema)
            # The policy holds no call that it allows, so the tool has asked.
            is_guarded = tool.kind == "unapproved" or not (callable(self._policy) and run.is_from_release)
            if (refusal := self._refused_by_release(run, call, tool)) is not None:
                approvals[call.tool_call_id] = ToolDenied(refusal.notice)
                return
            verdict = self._verdict(ctx, self._policy, call, arguments, is_guarded=is_guarded)
            decision = await decide(verdict, _key(run, call), schema)
            if decision is None:
                return
            if decision.by:
                answered_by[call.tool_call_id] = ", ".join(decision.by)
            if decision.allowed:
                run.decided[ctx.run_step, call.tool_call_id, call.tool_name] = verdict, decision.arguments
                changed = None if decision.arguments == arguments else decision.arguments
                approvals[call.tool_call_id] = ToolApproved(override_args=changed)
                run.notices[call.tool_call_id] = decision.notice
            else:
                approvals[call.tool_call_id] = ToolDenied(decision.notice)

        await asyncio.gather(*map(answer_one, requests.approvals))
        return requests.build_results(approvals=approvals, answered_by=answered_by)

    def _refused_by_release(self, run: AgentRun, call: ToolCallPart, tool: ToolDefinition) -> Outcome | None:
        """Releases asked nobody about arguments that Pydantic AI has to convert, and told the model so."""
        schema, sent = tool.parameters_json_schema, call.args_as_dict()
        if not run.is_from_release or problems_of_schema(schema) or not (problems := problems_in(sent, schema)):
            return None
        if is_hosted_recorded(_key(run, call)) or not isinstance(rule_for(self._policy, call.tool_name, sent), Ask):
            return None
        told = "; ".join(f"$.arguments{path[1:]}: {problem}" for path, problem in problems)
        return Outcome(False, sent, f"The arguments are not valid: {told}") if run.has_gone_on() else None

    def output_name(self, ctx: RunContext[Any], context: OutputContext, output: Any) -> str | None:
        """What a policy and the steps call an output. None for plain data, unless the policy names its tool."""
        tool = None if context.tool_def is None else context.tool_def.name
        rules = {} if callable(self._policy) else self._policy
        suspects = [name for name, rule in rules.items() if not (isinstance(rule, Allow) or name in ("*", *ctx.tools))]
        function = function_of(ctx, context, output, suspects)
        if function is None:
            return tool if tool in rules else None
        if tool is None:
            return function
        both = (function, tool) if tool.startswith(_DEFAULT_OUTPUT_TOOL) else (tool, function)
        arguments = _output_arguments(context, output)
        return next((name for name in both if names(self._policy, name, arguments)), both[0])

    async def allowed_output(self, ctx: RunContext[Any], name: str, context: OutputContext, output: Any) -> Any:
        """What an output function may be called with.

        Raises:
            ModelRetry: it may not be called.
            UserError: people must decide, and no workflow runs the agent.
        """
        run, call, tool = run_of(ctx), context.tool_call, context.tool_def
        aliases = _names_of_output(ctx, context, output)
        if ctx.partial_output:
            if isinstance(rule_with_aliases(self._policy, name, aliases, _output_arguments(context, output)), Allow):
                return output
            raise ModelRetry("The call is not complete.")  # the stream skips this part
        key = f"{run.label} {ctx.tool_call_id} {name}"
        is_done = run.ran_unasked(f"{self._agent}.{name}", [[run.label, ctx.tool_call_id]])
        arguments, schema = _output_arguments(context, output), None
        if call is not None and tool is not None:
            arguments, schema = _arguments(call, arguments, tool.parameters_json_schema)
        rule = rule_with_aliases(self._policy, name, aliases, arguments)
        if is_done and isinstance(rule, Ask) and not is_hosted_recorded(key):
            rule = Allow()
        verdict = Verdict(
            self._policy, name, arguments, rule, key, lambda _: self._history(run, name, ctx.tool_call_id, key)
        )
        decision = await decide(verdict, key, schema)
        if decision is None:
            raise UserError(f"The output {name!r} needs an approval; run the agent in a workflow, with ctx.host.")
        if not decision.allowed:
            raise ModelRetry(decision.notice)
        if decision.arguments == arguments:
            return output
        assert tool is not None
        run.notices[ctx.tool_call_id] = decision.notice
        assert ctx.tool_manager is not None
        validator = (ctx.tool_manager.tools or {})[tool.name].args_validator
        changed = validator.validate_python(decision.arguments, context=ctx.validation_context)
        is_whole = not isinstance(changed, dict) or (isinstance(output, dict) and output.keys() == changed.keys())
        return changed if is_whole else next(iter(changed.values()))  # hooks get a single argument by itself


def add_notices(run: AgentRun, messages: Sequence[ModelMessage]) -> None:
    """Tell the model of edited calls, in the request that has their results. Only text results change."""
    for message in reversed(messages if run.notices else ()):
        if not isinstance(message, ModelRequest):
            break
        for part in message.parts:
            if notice := hasattr(part, "tool_call_id") and run.notices.pop(part.tool_call_id, ""):
                if isinstance(part.content, str):
                    part.content = notice + part.content
                else:
                    text = f"Call {part.tool_call_id} of {part.tool_name}: {notice.strip()}"
                    message.parts = [*message.parts, UserPromptPart(text, timestamp=part.timestamp)]


def _key(run: AgentRun, call: ToolCallPart) -> str:
    return f"{run.label} {call.tool_call_id}"


def _as_json(value: Any) -> Any:
    return to_jsonable_python(value, serialize_unknown=True, bytes_mode="base64")


def _converted(ctx: RunContext[Any], name: str, arguments: dict[str, Any]) -> Any:
    """Arguments as the types of a tool convert them; unchanged if they do not fit, or code mode hides the tool."""
    assert ctx.tool_manager is not None
    if (tool := (ctx.tool_manager.tools or {}).get(name)) is not None:
        with suppress(ValidationError):
            return _as_json(tool.args_validator.validate_json(to_json(arguments), context=ctx.validation_context))
    return arguments


def _arguments(
    call: ToolCallPart, validated: Mapping[str, Any], schema: dict[str, Any]
) -> tuple[dict[str, Any], dict[str, Any] | None]:
    """The arguments that a policy and people see, and their schema if they fit it.

    They are the model's. Where those do not fit, as ``"5"`` for an integer, they are what the tool will get.
    """
    sent = call.args_as_dict()
    problems = () if problems_of_schema(schema) else problems_in(sent, schema)
    if not problems:
        return sent, schema
    only = next(iter(validated.values()), None)
    if len(validated) == 1 and not validated.keys() & sent.keys() and isinstance(only, dict):
        validated = only  # the fields of the tool's one parameter
    unfit = {name for name in sent if any(name in path for path, _ in problems)}
    converted = sent | {name: validated[name] for name in unfit & validated.keys()}
    return converted, None if problems_in(converted, schema) else schema


def _names_of_output(ctx: RunContext[Any], context: OutputContext, output: Any) -> list[str]:
    """Those of its tool and of its function."""
    tool = None if context.tool_def is None else context.tool_def.name
    return [name for name in (tool, function_of(ctx, context, output, ())) if name is not None]


def _output_arguments(context: OutputContext, output: Any) -> dict[str, Any]:
    data = _as_json(output)
    fields = [] if context.object_def is None else list(context.object_def.json_schema.get("properties", ()))
    if isinstance(data, dict):
        return data
    is_own_field = len(fields) == 1 and (context.function_name is not None or context.tool_def is not None)
    return {fields[0] if is_own_field else "output": data}
