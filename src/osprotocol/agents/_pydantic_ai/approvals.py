"""Applies a policy to the tools and output functions of a Pydantic AI agent.

Pydantic AI *defers* a tool call if the tool's kind is ``unapproved``, or if the call raises `ApprovalRequired`. It runs
the response's other calls, asks its capabilities to approve or deny the deferred ones, and then runs the approved ones.
The policy uses this mechanism for every call that it does not simply allow; such a call is *held*. A `CallVerdict` is
the recorded rule for a call, which a replay applies even if the policy has changed.

The hooks of `Durable` in `agents/pydantic_ai.py` call `Approvals` in this order:

1. `mark_tool`, for each tool before a model request.
2. `match_journal`, after the model's response.
3. `check`, before each call. It may hold the call.
4. `decide_deferred`, for the held calls. Approved calls then pass `check` again.
5. `confirm_arguments`, with a call's final arguments.

An *output function* receives the agent's final output. It cannot be deferred, so `allowed_output` waits for the
decision in place.

`run` is the `AgentRun` of one ``agent.run``, not the workflow's run. Its `label` is an id that is the same in every
pass. A *turn* is a model request with its tool calls. A *notice* tells the model about a denial or an edit. `decide`
(`agents/_decisions.py`) applies a verdict, and for an `Ask` waits for people in a nested `ctx.host`. It returns None if
nobody can be asked, as in a step or outside a workflow.
"""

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

from osprotocol._legacy import pydantic_ai as old
from osprotocol._lifecycle.schema import problems_in, problems_of_schema
from osprotocol.agents._decisions import (
    ALLOW_ALL,
    current_rule,
    decide,
    has_rule,
    may_restrict,
    rule_with_aliases,
    stop_if_removed,
)
from osprotocol.agents._hosted import host_records, is_host_recorded, is_replaying, step_records
from osprotocol.agents._pydantic_ai.outputs import function_of
from osprotocol.agents._pydantic_ai.run import AgentRun, call_of, run_of
from osprotocol.agents._pydantic_ai.steps import guards_of
from osprotocol.agents._verdicts import CallHistory, CallVerdict
from osprotocol.agents.policy import Allow, Ask, Policy, names

_DEFAULT_OUTPUT_TOOL = "final_result"
"""The prefix of the names that Pydantic AI gives to output tools that the user has not named."""


class Approvals:
    """The policy of one agent. The state of each agent run is kept in its `AgentRun`."""

    def __init__(self, agent: str, policy: Policy) -> None:
        self._agent, self._policy = agent, policy

    def mark_tool(self, ctx: RunContext[Any], tool: ToolDefinition) -> ToolDefinition:
        """Return a tool's definition, with the kind ``unapproved`` if the policy holds all calls of the tool.

        Such a tool is also added to `run.marked_tools`, which tells it from a tool that requires an approval by itself.
        A policy function needs the arguments of a call, so it is applied later, in `check`.
        """
        is_held = tool.kind == "function" and not callable(self._policy) and may_restrict(self._policy, tool.name)
        if not is_held:
            return tool
        run_of(ctx).marked_tools.add(tool.name)
        return replace(tool, kind="unapproved")

    def match_journal(self, ctx: RunContext[Any], calls: Sequence[ToolCallPart]) -> None:
        """Prepare to replay the calls of a recorded response, although the tools or the policy may have changed.

        Stop the run if the journal has a call of a tool that the agent no longer has.
        """
        run = run_of(ctx)
        if not is_replaying():
            return
        for call in calls:
            tool = ctx.tools.get(call.tool_name)
            history = self._history(run, call.tool_name, call.tool_call_id)
            if tool is None:
                stop_if_removed(call.tool_name, call.args_as_dict(), history)
            elif call.tool_name in run.marked_tools and history.has_begun and not history.questions:
                # The call ran without an approval, so it preceded the approvals of its turn. Unmark the tool to keep
                # that order. `check` still holds the tool's other calls.
                tool.kind = "function"

    async def check(self, ctx: RunContext[Any], call: ToolCallPart, tool: ToolDefinition, args: dict[str, Any]) -> None:
        """Return if a tool call may run now, and otherwise hold or deny the call. Called before each try of a call.

        - `decide_deferred` has allowed the call: it runs.
        - Nothing has approved the call yet: it runs if its verdict is `Allow`, and is held otherwise.
        - The user's own code has approved the call: the policy still applies, and people are asked right here.

        Raises:
            ApprovalRequired: the call needs a decision, which `decide_deferred` will make.
            ToolFailed: something else has approved the call, but the policy or its approvers do not.
        """
        run, call_key = run_of(ctx), _call_key(ctx, call)
        # The guards are the user's capabilities around the call, which may try it several times.
        guards = guards_of(ctx)
        is_repeated = guards is not None and guards.note_check(_as_json(args))
        if call_key in run.decided or is_repeated:
            return  # `decide_deferred` has allowed the call, or this repeats a try that was allowed.
        # From here on, an approval comes from something other than `decide_deferred`.
        is_approved_elsewhere = ctx.tool_call_approved
        if not is_approved_elsewhere and old.held_every_call(run, self._policy):
            raise ApprovalRequired
        if callable(self._policy):
            policy_applies = True
        elif is_approved_elsewhere:
            # The default `Ask` for a tool without a rule is not added to an approval that the call already has.
            policy_applies = has_rule(self._policy, call.tool_name)
        else:
            policy_applies = call.tool_name in run.marked_tools
        # Even if the policy has nothing to decide, a verdict is needed: an earlier pass may have stored a stricter one.
        policy = self._policy if policy_applies else ALLOW_ALL
        arguments, _ = _shown_arguments(call, _as_json(args), tool.parameters_json_schema)
        verdict = self._verdict(ctx, policy, call, arguments, is_guarded=False)
        if not is_approved_elsewhere and not isinstance(verdict.rule, Allow):
            run.held[call_key] = verdict
            raise ApprovalRequired
        # An approval from the user's own handler, or from `deferred_tool_results`, does not replace the approvers whom
        # the policy names. With None as the schema, they cannot edit the arguments.
        decision = await decide(verdict, _host_key(run, call), None)
        if decision is not None and not decision.allowed:
            raise ToolFailed(decision.notice)

    async def confirm_arguments(self, ctx: RunContext[Any], call: ToolCallPart, args: dict[str, Any]) -> None:
        """Ask the approvers again if another capability has changed an argument after their approval.

        A conversion by the tool's own types, such as from ``"5"`` to ``5``, is not a change.

        Raises:
            ToolFailed: the changed call is not allowed.
        """
        run, tool, call_id = run_of(ctx), call.tool_name, call.tool_call_id
        # Only the calls that `decide_deferred` has allowed have an entry.
        if (decided := run.decided.pop(_call_key(ctx, call), None)) is None:
            return
        first_verdict, approved = decided
        actual = _as_json(args)
        differing = [name for name, value in approved.items() if actual.get(name, value) != value]
        if not differing or not isinstance(first_verdict.rule, Ask) or first_verdict.is_from_old_release:
            return
        expected = _converted(ctx, tool, approved)
        changed = {name: actual[name] for name in differing if actual[name] != expected.get(name)}
        if not changed:
            return
        host_key = f"{_host_key(run, call)} changed"
        verdict = CallVerdict(
            self._policy,
            tool,
            approved | changed,
            current=first_verdict.rule,
            call=host_key,
            history=lambda _: self._history(run, tool, call_id, host_key),
        )
        decision = await decide(verdict, host_key, None)
        if decision is not None and not decision.allowed:
            raise ToolFailed(decision.notice)

    def _verdict(
        self, ctx: RunContext[Any], policy: Policy, call: ToolCallPart, arguments: dict[str, Any], *, is_guarded: bool
    ) -> CallVerdict:
        """Return the verdict for a call, reusing the one with which `check` held the call if the arguments are equal.

        `is_guarded` says that the tool itself requires an approval. Only a rule that names the tool lifts that
        requirement.
        """
        run, name, call_id = run_of(ctx), call.tool_name, call.tool_call_id
        held_verdict = run.held.pop(_call_key(ctx, call), None)
        if held_verdict is not None and held_verdict.arguments == arguments:
            return held_verdict
        rule = current_rule(policy, name, arguments, is_guarded=is_guarded)
        host_key = _host_key(run, call)
        if isinstance(rule, Ask) and old.ran_without_request(run, host_key):
            rule = Allow()
        guards = guards_of(ctx)
        # The verdict is stored in this `CallRecord`, which holds the durable facts about the call.
        record = run.calls.find(call_of(call)) if guards is None else guards.record
        return CallVerdict(
            policy,
            name,
            arguments,
            current=rule,
            call=host_key,
            history=lambda _: self._history(run, name, call_id),
            record=record,
        )

    def _history(self, run: AgentRun, tool: str, call_id: str | None, host_key: str | None = None) -> CallHistory:
        """Return what the journal has about a tool call.

        Args:
            run: the agent's run.
            tool: the name by which the model called the tool.
            call_id: the id of the call.
            host_key: the key of the `ctx.host` in which people are asked. Default: the key that `_host_key` returns.
        """
        # This `ctx.host` has the approval, and also the execution of a tool with ``durable=False``, which has no step.
        hosted_records = host_records(host_key or f"{run.label} {call_id}")
        # The step's name lacks the prefixes that toolsets add, so try each suffix: for "db_read", both "db_read" and
        # "read".
        words = tool.split("_")
        step_names = (f"{self._agent}.{'_'.join(words[start:])}" for start in range(len(words)))
        steps = [record for name in step_names for record in step_records(name, [[run.label, call_id]])]
        # `model_step` is the name of the model's steps, which have None in place of a call id.
        next_turn = step_records(run.model_step, [[run.label, None]]) if run.model_step else []
        # With `is_passed`, it is too late for a changed policy to stop the call.
        return CallHistory(hosted_records, steps, next_turn, is_passed=bool(hosted_records))

    async def decide_deferred(self, ctx: RunContext[Any], requests: DeferredToolRequests) -> DeferredToolResults:
        """Approve or deny the deferred calls of a response. People are asked about all of them concurrently.

        Outside a workflow, calls that need a person get no answer, and so remain deferred.
        """
        run = run_of(ctx)
        approvals: dict[str, Any] = {}
        answered_by: dict[str, str] = {}

        async def decide_call(call: ToolCallPart) -> None:
            tool = ctx.tools.get(call.tool_name) or run.called_tools[call.tool_name]
            validated = requests.validated_args.get(call.tool_call_id, {})
            arguments, schema = _shown_arguments(call, validated, tool.parameters_json_schema)
            # If the policy allows a call that is deferred, the tool itself must have asked for an approval.
            is_guarded = tool.kind == "unapproved" or not old.held_every_call(run, self._policy)
            if (old_rejection := old.rejection_of(run, self._policy, call, tool, _host_key(run, call))) is not None:
                approvals[call.tool_call_id] = ToolDenied(old_rejection.notice)
                return
            verdict = self._verdict(ctx, self._policy, call, arguments, is_guarded=is_guarded)
            decision = await decide(verdict, _host_key(run, call), schema)
            if decision is None:
                return
            if decision.by:
                answered_by[call.tool_call_id] = ", ".join(decision.by)
            if decision.allowed:
                run.decided[_call_key(ctx, call)] = verdict, decision.arguments
                edited_arguments = None if decision.arguments == arguments else decision.arguments
                approvals[call.tool_call_id] = ToolApproved(override_args=edited_arguments)
                # The notice is empty unless the arguments were edited. `add_notices` delivers it.
                run.notices[call.tool_call_id] = decision.notice
            else:
                approvals[call.tool_call_id] = ToolDenied(decision.notice)

        await asyncio.gather(*map(decide_call, requests.approvals))
        return requests.build_results(approvals=approvals, answered_by=answered_by)

    def output_name(self, ctx: RunContext[Any], context: OutputContext, output: Any) -> str | None:
        """Return the name under which the policy and the journal know an output, or None if it needs no step.

        An output may have two names: that of the *output tool* through which the model delivers it, and that of the
        user's function. A name that the policy uses wins. Otherwise the tool's name does, unless it is Pydantic AI's
        default. Plain data, which has no function, gets a name only if the policy names its tool.
        """
        tool = None if context.tool_def is None else context.tool_def.name
        rules = {} if callable(self._policy) else self._policy
        # These keys restrict something that is not a tool, so they may be the names of output functions.
        restricted_names = [
            name for name, rule in rules.items() if not (isinstance(rule, Allow) or name in ("*", *ctx.tools))
        ]
        function = function_of(ctx, context, output, restricted_names)
        if function is None:
            return tool if tool in rules else None
        if tool is None:
            return function
        candidates = (function, tool) if tool.startswith(_DEFAULT_OUTPUT_TOOL) else (tool, function)
        arguments = _output_arguments(context, output)
        # `names` returns whether the policy refers to exactly this name. It calls a policy function to find out.
        return next((name for name in candidates if names(self._policy, name, arguments)), candidates[0])

    async def allowed_output(self, ctx: RunContext[Any], name: str, context: OutputContext, output: Any) -> Any:
        """Apply the policy to an output, and return the output to process, including any edits by approvers.

        `name` is the result of `output_name`.

        Raises:
            ModelRetry: the call is denied, or the output is partial and the policy does not simply allow it.
            UserError: people must decide, but the agent does not run in a workflow.
        """
        run, call, tool = run_of(ctx), context.tool_call, context.tool_def
        aliases = _names_of_output(ctx, context, output)
        # While streaming, Pydantic AI also calls the output function with incomplete output.
        if ctx.partial_output:
            if isinstance(rule_with_aliases(self._policy, name, aliases, _output_arguments(context, output)), Allow):
                return output
            raise ModelRetry("The call is not complete.")  # Pydantic AI then skips this partial output.
        host_key = f"{run.label} {ctx.tool_call_id} {name}"
        ran_without_approval = old.ran_unasked(run, f"{self._agent}.{name}", [[run.label, ctx.tool_call_id]])
        arguments, schema = _output_arguments(context, output), None
        if call is not None and tool is not None:
            arguments, schema = _shown_arguments(call, arguments, tool.parameters_json_schema)
        rule = rule_with_aliases(self._policy, name, aliases, arguments)
        # Once the function has been called, it is too late to ask.
        if ran_without_approval and isinstance(rule, Ask) and not is_host_recorded(host_key):
            rule = Allow()
        verdict = CallVerdict(
            self._policy,
            name,
            arguments,
            current=rule,
            call=host_key,
            history=lambda _: self._history(run, name, ctx.tool_call_id, host_key),
        )
        decision = await decide(verdict, host_key, schema)
        if decision is None:
            raise UserError(f"The output {name!r} needs an approval; run the agent in a workflow, with ctx.host.")
        if not decision.allowed:
            raise ModelRetry(decision.notice)
        if decision.arguments == arguments:
            return output
        assert tool is not None  # Without a tool there is no schema, so nobody can edit the arguments.
        run.notices[ctx.tool_call_id] = decision.notice
        return _edited_output(ctx, tool, output, decision.arguments)


def _edited_output(ctx: RunContext[Any], tool: ToolDefinition, output: Any, arguments: dict[str, Any]) -> Any:
    """Validate the `arguments` that approvers have edited, and return them in the form of the original `output`."""
    assert ctx.tool_manager is not None
    validator = (ctx.tool_manager.tools or {})[tool.name].args_validator
    edited = validator.validate_python(arguments, context=ctx.validation_context)
    if not isinstance(edited, dict):
        return edited
    if isinstance(output, dict) and output.keys() == edited.keys():
        return edited
    # Pydantic AI passes a function's only argument to hooks by itself, not in a dict.
    return next(iter(edited.values()))


def add_notices(run: AgentRun, messages: Sequence[ModelMessage]) -> None:
    """Tell the model which calls approvers have edited, by changing the trailing requests in `messages` in place.

    A notice goes in front of a text result. Any other result stays unchanged, and the notice is added as a user prompt.
    """
    if not run.notices:
        return
    for message in reversed(messages):
        if not isinstance(message, ModelRequest):
            break
        for part in message.parts:
            notice = run.notices.pop(part.tool_call_id, "") if hasattr(part, "tool_call_id") else ""
            if not notice:
                continue
            if isinstance(part.content, str):
                part.content = notice + part.content
            else:
                text = f"Call {part.tool_call_id} of {part.tool_name}: {notice.strip()}"
                message.parts = [*message.parts, UserPromptPart(text, timestamp=part.timestamp)]


def _call_key(ctx: RunContext[Any], call: ToolCallPart) -> tuple[int, str, str]:
    """Return the key of a call in `AgentRun.held` and `AgentRun.decided`: its turn, its id and its tool."""
    return ctx.run_step, call.tool_call_id, call.tool_name


def _host_key(run: AgentRun, call: ToolCallPart) -> str:
    """Return the key of the `ctx.host` in which people are asked about a call."""
    return f"{run.label} {call.tool_call_id}"


def _as_json(value: Any) -> Any:
    return to_jsonable_python(value, serialize_unknown=True, bytes_mode="base64")


def _converted(ctx: RunContext[Any], name: str, arguments: dict[str, Any]) -> Any:
    """Return arguments as a tool's types convert them, as JSON data.

    They are returned unchanged if they are invalid, or if the tool is hidden by *code mode*, in which the model calls
    tools from a script.
    """
    assert ctx.tool_manager is not None
    if (tool := (ctx.tool_manager.tools or {}).get(name)) is not None:
        with suppress(ValidationError):
            return _as_json(tool.args_validator.validate_json(to_json(arguments), context=ctx.validation_context))
    return arguments


def _shown_arguments(
    call: ToolCallPart, validated: Mapping[str, Any], schema: dict[str, Any]
) -> tuple[dict[str, Any], dict[str, Any] | None]:
    """Return the arguments that the policy and approvers see, and the schema by which approvers may edit them.

    These are the model's arguments. A value that does not fit the schema, such as ``"5"`` for an integer, is replaced
    by the one in `validated`, which the tool will get. If the result still does not fit, the schema is None, which
    forbids edits.
    """
    model_arguments = call.args_as_dict()
    # `problems_of_schema` checks the schema itself. `problems_in` checks a value, and returns (path, text) pairs.
    problems = () if problems_of_schema(schema) else problems_in(model_arguments, schema)
    if not problems:
        return model_arguments, schema
    first_value = next(iter(validated.values()), None)
    if len(validated) == 1 and not validated.keys() & model_arguments.keys() and isinstance(first_value, dict):
        validated = first_value  # For a tool whose only parameter is a model, the schema has that model's fields.
    unfit_names = {name for name in model_arguments if any(name in path for path, _ in problems)}
    converted = model_arguments | {name: validated[name] for name in unfit_names & validated.keys()}
    return converted, None if problems_in(converted, schema) else schema


def _names_of_output(ctx: RunContext[Any], context: OutputContext, output: Any) -> list[str]:
    """Return the names of an output's tool and function, omitting any that it lacks."""
    tool = None if context.tool_def is None else context.tool_def.name
    return [name for name in (tool, function_of(ctx, context, output, ())) if name is not None]


def _output_arguments(context: OutputContext, output: Any) -> dict[str, Any]:
    """Return an output as a dict of arguments. A single value goes under its parameter's name, or under ``output``."""
    data = _as_json(output)
    fields = [] if context.object_def is None else list(context.object_def.json_schema.get("properties", ()))
    if isinstance(data, dict):
        return data
    is_own_field = len(fields) == 1 and (context.function_name is not None or context.tool_def is not None)
    return {fields[0] if is_own_field else "output": data}
