"""`consent`: decides whether an agent may call a tool, by its policy or by asking people.

A hand-written agent loop calls `consent` before each tool call. The framework adapters share its two halves, `_apply`
and `ask`, through `agents/_decisions.py`. `agents/policy.py` finds the rule for a call. `agents/_verdicts.py` records
that rule as the call's *verdict*, so that a replay applies it even if the policy has changed.
"""

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from typing import Any, assert_never
from weakref import WeakKeyDictionary

from osprotocol._lifecycle.schema_graph import moved_to
from osprotocol.agents._verdicts import EARLIER_CONSENT, CallVerdict, payload_of
from osprotocol.agents.policy import Allow, Ask, Deny, Policy, rule_for
from osprotocol.context import Context
from osprotocol.errors import InvalidValueError
from osprotocol.protocol.approval import ApprovalConfig
from osprotocol.protocol.request import Approval
from osprotocol.workflow import step

_EXPIRED = "Nobody approved the call in time."
_REJECTED = "rejected the call."


@dataclass(frozen=True, slots=True)
class Decision:
    """Whether an agent may call a tool.

    Attributes:
        allowed: whether the call is allowed.
        arguments: the arguments to call the tool with. Approvers may have changed them.
        reason: why the call is not allowed, for the agent. Empty if it is allowed.
        by: the people who decided. Empty if the policy did.
    """

    allowed: bool
    arguments: dict[str, Any]
    reason: str = ""
    by: tuple[str, ...] = ()


class _Earlier:
    """Holds the step that records, for one call, whether people have already allowed all further calls.

    The answer must be recorded because calls run concurrently: a replay may learn of that approval only after it has
    reached this call.
    """

    def __init__(self, by: tuple[str, ...]) -> None:
        self._by = by

    @step(name=EARLIER_CONSENT)
    async def find(self, tool: str, arguments: dict[str, Any]) -> tuple[str, ...]:
        """Return the people who allowed all further calls of the tool, or an empty tuple."""
        # The arguments are unused here. They identify the step in the journal, where `agents/_verdicts.py` looks for
        # them.
        return self._by


_ConsentScope = tuple[str, ApprovalConfig]
"""A tool and its approval settings. An approval for the rest of the run covers only calls with the same settings."""
_standing_approvals_by_context: WeakKeyDictionary[Context, dict[_ConsentScope, tuple[str, ...]]] = WeakKeyDictionary()
"""For each pass, the people who have allowed all further calls of a tool, as far as the pass has seen."""


async def consent(
    ctx: Context, policy: Policy, tool: str, arguments: Mapping[str, Any], *, edit: Mapping[str, Any] | None = None
) -> Decision:
    """Decide whether an agent may call a tool. Waits for people if the policy says `Ask`.

    Args:
        ctx: the context of the workflow.
        policy: a mapping from tool names to rules, such as ``{"search": Allow(), "refund": Ask(), "*": Deny("no")}``.
            ``*`` matches all other tools; without it, they need an approval. `Ask` and `Deny` also take patterns such
            as ``"db_*"``: an exact name wins, or else the strictest match. Or a function that takes the tool's name
            and arguments and returns a rule. A call keeps its rule on replay, but a new `Deny` stops it unless
            the run has gone on since.
        tool: the name of the tool.
        arguments: the arguments of the call. Must be JSON.
        edit: JSON Schema of the arguments. Approvers may then change them. Arguments that do not fit are not allowed.

    Survives a crash: the rule, the request, its votes and the decision, including one for the rest of the run.

    Raises:
        InvalidOptionError: the policy does not return a rule, or `edit` is not a JSON Schema.
    """
    call_arguments = dict(arguments)
    # The constructor stores today's rule for the call, or loads the rule that an earlier pass stored.
    verdict = CallVerdict(policy, tool, call_arguments, rule_for(policy, tool, call_arguments))
    return await _apply(verdict, lambda rule: ask(ctx, rule, tool, call_arguments, edit))


async def _apply(verdict: CallVerdict, ask_people: Callable[[Ask], Awaitable[Decision]]) -> Decision:
    """Return the decision that follows from a verdict, calling `ask_people` if its rule is `Ask`."""
    match verdict.rule:
        case Allow():
            return Decision(True, verdict.arguments)
        case Deny(reason):
            return Decision(False, verdict.arguments, reason)
        case Ask() as rule:
            decision = await ask_people(rule)
            # The policy may still deny the call: an approver may have edited the arguments, or a deploy changed the
            # policy.
            denial_reason = verdict.denial_after_approval(decision.arguments) if decision.allowed else None
            # Store the verdict again, with the denial if there is one.
            verdict.record()
            return decision if denial_reason is None else Decision(False, verdict.arguments, denial_reason)
        case unknown:
            assert_never(unknown)


async def ask(
    ctx: Context,
    rule: Ask,
    tool: str,
    arguments: dict[str, Any],
    edit: Mapping[str, Any] | None,
    is_lenient: Callable[[str, dict[str, Any]], bool] | None = None,
) -> Decision:
    """Request an approval for a tool call, wait for it, and return the decision.

    No request is made if people have already allowed all further calls of the tool. If the arguments do not fit `edit`,
    the call is denied without a request, unless `is_lenient` says otherwise.

    Args:
        ctx: the context of the workflow.
        rule: says who is asked, and with which question.
        tool: the name of the tool.
        arguments: the arguments of the call.
        edit: the JSON Schema of the arguments if approvers may change them, or else None.
        is_lenient: called with the question and its payload if the arguments do not fit `edit`. If it returns True,
            people are asked anyway, and may change the arguments to any object.
    """
    approvers_by_scope = _standing_approvals_by_context.setdefault(ctx, {})
    scope = tool, rule.config
    payload = payload_of(rule, tool, arguments)
    if rule.rest_of_run:
        # The step records who has allowed all further calls so far, so that a replay gets the same answer.
        earlier_approvers = await ctx.step(_Earlier(approvers_by_scope.get(scope, ())).find, tool, arguments)
        if earlier_approvers:
            return Decision(True, arguments, by=earlier_approvers)
    # Without a schema, approvers can change nothing. Ticking ``rest_of_run`` counts as a change of the payload.
    schema = _schema_of(payload, edit) if rule.rest_of_run or edit is not None else None
    message = rule.message or f"Allow {tool}?"
    try:
        try:
            approval = await ctx.wait_for_approval(message, payload=payload, edit=schema, config=rule.config)
        except InvalidValueError:
            # The payload was rejected, normally because the arguments do not fit the schema.
            if is_lenient is None or not is_lenient(message, payload):
                raise
            schema = _schema_of(payload, {"type": "object"})
            approval = await ctx.wait_for_approval(message, payload=payload, edit=schema, config=rule.config)
    except InvalidValueError as error:
        problems = "; ".join(f"{path}: {problem}" for path, problem in error.problems)
        return Decision(False, arguments, f"The arguments are not valid: {problems}")
    # Name only the people who voted for the outcome.
    by = tuple(response.by for response in approval.responses if response.approved is approval.approved)
    if not approval.approved:
        return Decision(False, arguments, _reason(approval), by)
    # `value` is the payload as approvers left it, if they could change it.
    approved_payload = approval.value or payload
    if approved_payload.get("rest_of_run"):
        approvers_by_scope[scope] = by
    return Decision(True, approved_payload["arguments"], by=by)


def _reason(approval: Approval) -> str:
    """Return why an approval was not granted, in words for the agent."""
    # `_rejection_notice` recognizes these two default texts by their endings.
    if approval.outcome == "expired":
        return _EXPIRED
    # Despite its name, `approved_by` is also set for a rejection.
    return approval.reason or f"{approval.approved_by} {_REJECTED}"


def _rejection_notice(decision: Decision) -> str:
    """Return the text that tells a model that its call was not allowed.

    A reason that a person wrote, such as "too expensive", does not say that the call was rejected, so it gets a preface
    that does. A reason from the policy or from `_reason`'s defaults is returned unchanged.
    """
    is_by_person = decision.by and not decision.reason.endswith((_EXPIRED, _REJECTED))
    if not is_by_person:
        return decision.reason
    return f"{', '.join(decision.by)} {_REJECTED} It was not executed. Reason: {decision.reason}"


def _schema_of(payload: dict[str, Any], edit: Mapping[str, Any] | None) -> dict[str, Any]:
    """Return the JSON Schema of a request's payload, which determines what approvers may change.

    The arguments are editable if `edit` is given, and ``rest_of_run`` is if the payload has it. Everything else is
    constant.
    """
    fields: dict[str, Any] = {name: {"const": value} for name, value in payload.items()}
    definitions: Any = {}
    if edit is not None:
        # The schema is nested in a larger one, so its references must be adjusted, and its definitions move to the
        # root.
        edit = moved_to(edit, "/properties/arguments")
        fields["arguments"] = {name: value for name, value in edit.items() if name != "$defs"}
        definitions = edit.get("$defs", {})
    if "rest_of_run" in payload:
        title = f"Allow all further calls of {payload['tool']} in this run"
        fields["rest_of_run"] = {"type": "boolean", "default": False, "title": title}
    return {
        "type": "object",
        "properties": fields,
        "required": ["tool", "arguments"],
        "additionalProperties": False,
        "$defs": definitions,
    }
