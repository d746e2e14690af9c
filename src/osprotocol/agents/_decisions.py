"""Decides whether an agent may make a tool call, and words the decision for the model.

The user's *policy* (`policy.py`) is a mapping, whose keys are tool names or patterns, or a function. An adapter takes
each call through these stages:

1. The *rule* is what the policy says today: `Allow`, `Ask` or `Deny`. See `current_rule`.
2. The *verdict* (`CallVerdict` in `_verdicts.py`) is the rule that applies. It keeps the rule that the call got in an
   earlier pass, even if the policy has changed.
3. The *decision* is the final yes or no, after people have answered an `Ask`. `decide` and `apply_verdict` return it as
   a `CallDecision`, which is the public `Decision` of `consent.py` with a notice for the model.

A policy *names* a tool if it has the exact name as a key or, for a function, compares the tool with that name. To find
out, `names` calls the user's function an extra time.
"""

from collections.abc import Awaitable, Callable, Mapping
from typing import Any, NamedTuple

from osprotocol._lifecycle.schema import problems_of_schema
from osprotocol._runtime.adapters import NextCall, current_host
from osprotocol.agents._hosted import workflow_context
from osprotocol.agents._verdicts import CallHistory, CallVerdict
from osprotocol.agents.consent import Decision, _apply, _rejection_notice, ask
from osprotocol.agents.policy import Allow, Ask, Deny, Policy, _restrictions, _rule_in, names, rule_for

ALLOW_ALL: Policy = {"*": Allow()}
"""The policy that applies if the user has given none."""


class CallDecision(NamedTuple):
    """The decision about a tool call, with the text that explains it to the model.

    Attributes:
        allowed: whether the tool may run.
        arguments: the arguments to run it with. Approvers may have edited them.
        notice: a text for the model, or empty. It replaces the result of a call that is not allowed, and precedes the
            result of an edited call.
        by: the people who decided; empty if the policy did.
        was_asked: whether the rule was `Ask`.
    """

    allowed: bool
    arguments: dict[str, Any]
    notice: str = ""
    by: tuple[str, ...] = ()
    was_asked: bool = False


def may_restrict(policy: Policy, tool: str) -> bool:
    """Return whether a policy might deny a new call of a tool, or require an approval for it."""
    # A function's rule may depend on the arguments. A mapping's does not, so empty arguments suffice.
    return callable(policy) or not isinstance(rule_for(policy, tool, {}), Allow)


def has_rule(policy: Policy, tool: str) -> bool:
    """Return whether a policy has a rule for a tool, instead of leaving it to the default. A function always has."""
    return callable(policy) or _rule_in(policy, tool) is not None


def singles_out(policy: Policy, tool: str, arguments: dict[str, Any]) -> bool:
    """Return whether a policy names a tool, or has another key than ``*`` that restricts it."""
    # `_restrictions` returns two dicts: the matching patterns, and the unreadable keys such as ``Bash(rm:*)``.
    return names(policy, tool, arguments) or (not callable(policy) and any(_restrictions(policy, (tool,))))


def rule_with_aliases(policy: Policy, tool: str, aliases: list[str], arguments: dict[str, Any]) -> Allow | Ask | Deny:
    """Return the rule for a call of a tool that has several names.

    The patterns of a mapping may match any of the names. Exact keys and policy functions see only `tool`.
    """
    rule = None if callable(policy) else _rule_in(policy, tool, *aliases)
    # `rule_for` calls a function, and returns the default `Ask` for a mapping in which no key applies.
    return rule or rule_for(policy, tool, arguments)


def current_rule(policy: Policy, tool: str, arguments: dict[str, Any], *, is_guarded: bool) -> Allow | Ask | Deny:
    """Return the rule for a new call.

    `is_guarded` says that the tool itself is declared to need an approval. An `Allow` then becomes an `Ask`, unless the
    policy names the tool.
    """
    rule = rule_for(policy, tool, arguments)
    return Ask() if is_guarded and isinstance(rule, Allow) and not names(policy, tool, arguments) else rule


async def decide(verdict: CallVerdict, key: str, schema: Mapping[str, Any] | None) -> CallDecision | None:
    """Decide about a call of a hosted agent, asking people if the verdict requires it.

    Args:
        verdict: the verdict on the call.
        key: the key for a nested `ctx.host` in which people are asked. With one host per call, several calls can wait
            for approvals at once.
        schema: the JSON Schema of the arguments. People may edit the arguments unless it is None or unsuitable for a
            request. Arguments that do not fit it are not rejected here, because the framework may be able to convert
            them.

    Returns:
        The decision, or None if people must be asked but cannot be, because this is a step or no workflow is running.
    """
    ctx = workflow_context()

    async def ask_people(rule: Ask) -> Decision:
        assert ctx is not None
        # Without a schema, approvers cannot edit the arguments.
        edit_schema = None if schema is None or problems_of_schema(schema) else schema
        return await ctx.host(
            ask(ctx, rule, verdict.tool, dict(verdict.arguments), edit_schema, _asks_despite_invalid_arguments), key=key
        )

    if ctx is None and isinstance(verdict.rule, Ask):
        return None
    return await apply_verdict(verdict, ask_people)


async def apply_verdict(verdict: CallVerdict, ask_people: Callable[[Ask], Awaitable[Decision]]) -> CallDecision:
    """Apply a verdict, and return the decision with its notice for the model. `ask_people` is called for an `Ask`."""
    # This returns at once for `Allow` and `Deny`. After an approval, the policy may still deny the call.
    decision = await _apply(verdict, ask_people)
    notice = decision.reason
    # The notice becomes part of the conversation, and so of later records.
    if not verdict.is_from_old_release:
        if decision.allowed and decision.arguments != verdict.arguments:
            notice = edit_notice(decision.by, decision.arguments)
        elif not decision.allowed:
            notice = _rejection_notice(decision)
    was_asked = isinstance(verdict.rule, Ask)
    return CallDecision(decision.allowed, decision.arguments, notice, decision.by, was_asked)


def edit_notice(by: tuple[str, ...], arguments: dict[str, Any]) -> str:
    """Return the text that precedes the result of a call whose arguments the people in `by` have edited.

    The text becomes part of the model's input in later records, so a new wording affects the replay of unfinished runs.
    `langchain.py` and `_claude/hooks.py` call this too.
    """
    return f"{', '.join(by)} changed the arguments of this call to {arguments}.\n\n"


def stop_if_removed(tool: str, arguments: dict[str, Any], history: CallHistory) -> None:
    """Stop the run if a replay needs the record of this call, but the agent no longer has the tool.

    Call this only for an unknown tool. Nothing happens if the journal has no such call, for example because the model
    has made the name up. `history` has the call's records that this pass has yet to replay.

    Raises:
        CancelledError: the run was stopped.
    """
    # Take the records of the tool's step if an earlier pass has started it, or else those of its approval.
    if history.has_begun:
        records = history.execution
    elif history.question_about(tool, arguments) is not None:
        records = history.questions
    else:
        return
    # Stop only inside `ctx.host`, and only if no retry of the run has freed the position of the first record.
    if current_host() is not None and records and records[0].is_position_kept:
        text = (
            f"The journal has a call of the tool {tool!r}, which the agent no longer has. "
            f"Keep the tool until its runs have ended, and stop new calls with Deny(...)"
        )
        records[0].stop_for_missing_tool(tool, text)


def _asks_despite_invalid_arguments(question: str, payload: dict[str, Any]) -> bool:
    """Return whether to ask people about a call although its arguments do not fit the tool's schema.

    They are, unless an old journal shows that the call was denied without a record.
    """
    host = current_host()
    if host is None or not (host.old.is_from_0_1 and host.is_replaying):
        return True
    return host.has_record(NextCall.of_approval(question, payload))
