"""How an adapter decides about a tool call, and what it tells the model about the decision."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from typing import Any, NamedTuple

from osprotocol._lifecycle.schema import problems_of_schema
from osprotocol._runtime.adapters import NextCall, current_host
from osprotocol.agents._hosted import workflow_context
from osprotocol.agents._verdicts import History, Verdict
from osprotocol.agents.consent import Decision, _apply, _rejection_notice, ask
from osprotocol.agents.policy import Allow, Ask, Deny, Policy, _restrictions, _rule_in, names, rule_for

ALLOW_ALL: Policy = {"*": Allow()}
"""The policy of an agent that has none."""


class Outcome(NamedTuple):
    """A `Decision` as an adapter needs it.

    Attributes:
        notice: for the model. It replaces the result of a call that is not allowed, and precedes that of an edited one.
    """

    allowed: bool
    arguments: dict[str, Any]
    notice: str = ""
    by: tuple[str, ...] = ()
    was_asked: bool = False


def may_hold(policy: Policy, tool: str) -> bool:
    """Whether a policy may do anything but allow a new call of a tool."""
    return callable(policy) or not isinstance(rule_for(policy, tool, {}), Allow)


def has_rule(policy: Policy, tool: str) -> bool:
    """Whether a policy says anything about a tool, instead of leaving it to the default."""
    return callable(policy) or _rule_in(policy, tool) is not None


def singles_out(policy: Policy, tool: str, arguments: dict[str, Any]) -> bool:
    """Whether a policy names a tool, or restricts it with another key than ``*``."""
    return names(policy, tool, arguments) or (not callable(policy) and any(_restrictions(policy, (tool,))))


def rule_with_aliases(policy: Policy, tool: str, aliases: list[str], arguments: dict[str, Any]) -> Allow | Ask | Deny:
    """The rule for a call of a tool that has several names. A pattern may match any of them."""
    rule = None if callable(policy) else _rule_in(policy, tool, *aliases)
    return rule or rule_for(policy, tool, arguments)


def current_rule(policy: Policy, tool: str, arguments: dict[str, Any], *, is_guarded: bool) -> Allow | Ask | Deny:
    """The rule for a new call. If the tool itself wants an approval, only a rule that names the tool lifts that."""
    rule = rule_for(policy, tool, arguments)
    return Ask() if is_guarded and isinstance(rule, Allow) and not names(policy, tool, arguments) else rule


async def decide(verdict: Verdict, key: str, schema: Mapping[str, Any] | None) -> Outcome | None:
    """Whether a hosted agent may make a call. None if people must be asked, and no workflow runs the agent.

    Args:
        verdict: on the call.
        key: of the `ctx.host` in which people are asked, so that they can be asked about several calls at once.
        schema: JSON Schema of the arguments. People may change them if it is one that requests can have. Whether
            arguments that do not fit it can be converted is for the framework to say.
    """
    ctx = workflow_context()

    async def ask_people(rule: Ask) -> Decision:
        assert ctx is not None
        edit = None if schema is None or problems_of_schema(schema) else schema
        return await ctx.host(ask(ctx, rule, verdict.tool, dict(verdict.arguments), edit, _is_lenient), key=key)

    return None if ctx is None and isinstance(verdict.rule, Ask) else await outcome_of(verdict, ask_people)


async def outcome_of(verdict: Verdict, ask_people: Callable[[Ask], Awaitable[Decision]]) -> Outcome:
    """Apply a verdict, and put the decision into words for the model."""
    decision = await _apply(verdict, ask_people)
    notice = decision.reason
    if not verdict.is_from_release:
        if decision.allowed and decision.arguments != verdict.arguments:
            notice = edit_notice(decision.by, decision.arguments)
        elif not decision.allowed:
            notice = _rejection_notice(decision)
    return Outcome(decision.allowed, decision.arguments, notice, decision.by, isinstance(verdict.rule, Ask))


def edit_notice(by: tuple[str, ...], arguments: dict[str, Any]) -> str:
    """The text that precedes the result of an edited call."""
    return f"{', '.join(by)} changed the arguments of this call to {arguments}.\n\n"


def stop_if_removed(tool: str, arguments: dict[str, Any], history: History) -> None:
    """Stop the run if the journal has a call of a tool that the agent does not have.

    Raises:
        CancelledError: the run was stopped.
    """
    records = history.execution if history.has_begun else history.question_about(tool, arguments) and history.questions
    if current_host() is not None and records and records[0].is_position_kept:
        text = (
            f"The journal has a call of the tool {tool!r}, which the agent no longer has. "
            f"Keep the tool until its runs have ended, and stop new calls with Deny(...)"
        )
        records[0].stop_for_missing_tool(tool, text)


def _is_lenient(question: str, payload: dict[str, Any]) -> bool:
    """62416b8 denied a call whose arguments did not fit, without a record. What followed from that is replayed."""
    host = current_host()
    if host is None or not (host.has_old_steps and host.is_replaying):
        return True
    return host.has_record(NextCall.of_approval(question, payload))
