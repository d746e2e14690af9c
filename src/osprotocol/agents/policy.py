"""Policies, which say whether an agent may call a tool: `Allow`, `Ask` or `Deny`.

A policy is a mapping from tool names or patterns to rules, or a function that returns the rule for a call. `rule_for`
evaluates a policy. Doubtful cases resolve toward safety: a tool without a rule needs an approval, and no pattern other
than ``*`` can allow a tool. A key is *unreadable* if it uses another system's syntax, such as ``Bash(rm:*)``;
`agents/_policy_keys.py` guesses which tools such a key is meant for.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any, TypeAlias

from osprotocol._runtime.adapters import workflow_run
from osprotocol.agents._policy_keys import parse_key
from osprotocol.errors import InvalidOptionError
from osprotocol.protocol.approval import ApprovalConfig


class Rule:
    """What a policy says about a tool: `Allow`, `Ask` or `Deny`."""

    __slots__ = ()


@dataclass(frozen=True, slots=True)
class Allow(Rule):
    """A rule for a tool: call it without an approval."""


@dataclass(frozen=True, slots=True)
class Ask(Rule):
    """A rule for a tool: each call needs an approval.

    If several patterns with `Ask` match a tool, the strictest applies. A rule that does not approve on timeout wins,
    then the higher quorum, then named approvers. `rest_of_run` is offered only if all of them offer it.

    Attributes:
        config: who decides, and until when. Default: one person who may answer requests.
        message: the question. Default: ``Allow TOOL?``.
        rest_of_run: whether approvers may also allow all further calls of the tool in the same run.
    """

    config: ApprovalConfig = field(default_factory=ApprovalConfig)
    message: str | None = None
    rest_of_run: bool = False

    def __post_init__(self) -> None:
        config: object = self.config
        if config is None or isinstance(config, dict):  # Accept None and dicts, as `ctx.wait_for_approval` does.
            object.__setattr__(self, "config", ApprovalConfig._from_dict(config or {}, "Ask.config"))


@dataclass(frozen=True, slots=True)
class Deny(Rule):
    """A rule for a tool: never call it.

    Attributes:
        reason: what the agent is told.
    """

    reason: str


Policy: TypeAlias = Mapping[str, Rule] | Callable[[str, Mapping[str, Any]], Rule]
"""Rules by tool name or by a pattern with ``*``; or a function of a tool's name and arguments."""
_RuleByKey: TypeAlias = dict[str, Allow | Ask | Deny]
_MISSING = sentinel("_MISSING")
_UNREADABLE = (
    "the policy's key {!r} cannot be read, so a tool that it names needs an approval for every call; "
    "use only names and *, or a policy function"
)


def rule_for(policy: Policy, tool: str, arguments: Mapping[str, Any]) -> Allow | Ask | Deny:
    """Return the rule for one call of a tool.

    In a mapping, an exact name wins. Otherwise the strictest matching pattern wins, including ``*``. If nothing
    matches, the tool needs an approval. An unreadable key such as ``Bash(rm:*)`` makes every call of its tool need at
    least an approval.

    Raises:
        InvalidOptionError: the policy yields something other than a rule.
    """
    if callable(policy):
        return _validated(policy(tool, arguments), tool)
    return _rule_in(policy, tool) or Ask()


def _rule_in(policy: Mapping[str, Rule], tool: str, *aliases: str) -> Allow | Ask | Deny | None:
    """Return the rule that a mapping has for a tool, or None if no key applies to the tool.

    `aliases` are other names of the tool, which only patterns can match. For example, under ``{"*": Allow(), "db_*":
    Ask(), "db_read": Allow()}``, ``db_read`` is allowed by its exact name, ``db_drop`` gets `Ask` as the stricter of
    two matches, and ``search`` is allowed by ``*``.
    """
    exact_rule = policy.get(tool, _MISSING)
    rule_by_key: _RuleByKey = {}
    if exact_rule is not _MISSING:
        rule_by_key[tool] = _validated(exact_rule, tool)
    elif (default_rule := policy.get("*", _MISSING)) is not _MISSING:
        rule_by_key["*"] = _validated(default_rule, tool)
    matching, unreadable = _restrictions(policy, (tool, *aliases))
    if exact_rule is _MISSING:
        rule_by_key |= matching
    # Unreadable keys can only tighten the rule that the tool would have without them, which by default is `Ask`.
    if unreadable:
        rule_by_key = (rule_by_key or {"*": Ask()}) | unreadable
    return _strictest(rule_by_key, tool)


def _restrictions(policy: Mapping[str, Rule], tool_names: tuple[str, ...]) -> tuple[_RuleByKey, _RuleByKey]:
    """Return the rules of the patterns that match any of a tool's names, and those of the unreadable keys for it.

    Both results are by key. The rule of an unreadable key is always an `Ask`, even if the policy says `Deny`, because
    the key may be meant for only some calls. Keys that cannot work as intended cause a warning.
    """
    matching: _RuleByKey = {}
    unreadable: _RuleByKey = {}
    for key_text, rule in policy.items():
        parsed_key = parse_key(key_text)
        # The caller handles "*" and exact names.
        if key_text in ("*", *tool_names) or parsed_key.is_name:
            continue
        if isinstance(rule, Allow):
            _warn(f"the policy's key {key_text!r} allows nothing; give Allow() exact names, or use a policy function")
        elif any(map(parsed_key.matches, tool_names)):
            matching[key_text] = _validated(rule, tool_names[0])
        # The key is unreadable, and seems to be meant for this tool.
        elif any(map(parsed_key.mentions, tool_names)):
            unreadable[key_text] = rule if isinstance(rule, Ask) else Ask()
            _warn(_UNREADABLE.format(key_text))
        # The key is unreadable, but not meant for this tool.
        elif parsed_key.has_foreign_syntax:
            _warn(_UNREADABLE.format(key_text))
    return matching, unreadable


def _strictest(rule_by_key: _RuleByKey, tool: str) -> Allow | Ask | Deny | None:
    """Return the strictest rule (`Deny`, then `Ask`, then `Allow`), or None if there are no rules.

    Among equally strict rules, the most specific key wins, regardless of the mapping's order.
    """
    # The exact name comes first, then the patterns with the most literal characters.
    keys = sorted(rule_by_key, key=lambda key: (key != tool, -len(key.replace("*", "")), key))
    rules = [rule_by_key[key] for key in keys]
    denials = [rule for rule in rules if isinstance(rule, Deny)]
    ask_by_key = {key: rule for key, rule in zip(keys, rules, strict=True) if isinstance(rule, Ask)}
    if denials:
        return denials[0]
    if len(ask_by_key) > 1:
        return _strictest_ask(ask_by_key, tool)
    if ask_by_key:
        return next(iter(ask_by_key.values()))
    return rules[0] if rules else None


def _strictest_ask(ask_by_key: dict[str, Ask], tool: str) -> Ask:
    """Return the `Ask` with the strictest approval settings, and warn if another has conflicting settings.

    The result offers `rest_of_run` only if all the rules do.
    """
    chosen = max(ask_by_key, key=lambda key: _strictness(ask_by_key[key].config))
    config, asks = ask_by_key[chosen].config, ask_by_key.values()
    for key, ask in ask_by_key.items():
        # Settings are not always comparable: neither of two groups of approvers is stricter than the other.
        if ask.config not in (config, ApprovalConfig()):
            problem = f"the policy's keys {chosen!r} and {key!r} ask about {tool!r} in different ways"
            _warn(f"{problem}, and the first applies; give the tool one rule, under its exact name")
    return replace(ask_by_key[chosen], rest_of_run=all(ask.rest_of_run for ask in asks))


def _strictness(config: ApprovalConfig) -> tuple[int, ...]:
    """Return a sort key that is greater for stricter approval settings. Earlier items weigh more."""
    return (
        # Stricter means: no automatic approval, more approvals, named approvers, excluded people (two items), no votes
        # through MCP or A2A (`channels`), fewer names that may answer, and an expiry.
        not config.auto_approve_on_timeout,
        config.required_approvals,
        bool(config.approvers),
        config.four_eyes,
        bool(config.not_by),
        not config.channels,
        -len(config.approvers + config.escalate_to),
        config.timeout_ms is not None,
    )


def _warn(text: str) -> None:
    if (run := workflow_run()) is not None:
        run.warn(text)


def _validated(rule: object, tool: str) -> Allow | Ask | Deny:
    """Return a value from a policy if it is a valid rule, or else raise `InvalidOptionError`."""
    if not isinstance(rule, Allow | Ask | Deny):
        raise InvalidOptionError("policy", f"must give Allow(), Ask(...) or Deny(...) for {tool!r}, not {rule!r:.60}")
    if isinstance(rule, Ask):
        _check_config(rule.config, tool)
    return rule


def _check_config(config: object, tool: str) -> None:
    # This check is not in `Ask`'s constructor, because a program that never calls the tool works, and must not start to
    # fail on import.
    if not isinstance(config, ApprovalConfig):
        problem = f"must be an ApprovalConfig for {tool!r}, not {config!r:.60}"
        raise InvalidOptionError("Ask.config", f"{problem}; pass a question as Ask(message=...)")


class _ComparisonSpy(str):
    """A tool name that sets its attribute `is_named` when a comparison finds it equal to another string."""

    __slots__ = ("is_named",)
    __hash__ = str.__hash__

    def __eq__(self, other: object) -> bool:
        is_equal = str.__eq__(self, other) is True
        if is_equal:
            self.is_named = True
        return is_equal

    def __ne__(self, other: object) -> bool:
        return not self == other


def names(policy: Policy, tool: str, arguments: Mapping[str, Any]) -> bool:
    """Return whether a policy refers to a tool by its exact name, rather than by a pattern or a default.

    This matters for tools that require an approval by themselves: only a rule that names such a tool can lift the
    requirement. A policy function is called with a `_ComparisonSpy`, and counts as naming the tool if it makes an equal
    comparison, as in ``tool == "pay"`` or ``tool in {"pay"}``. Other tests, such as ``tool.startswith("pay")``, are not
    detected, so the tool keeps its own requirement.
    """
    if not callable(policy):
        return tool in policy
    name = _ComparisonSpy(tool)
    policy(name, arguments)
    return hasattr(name, "is_named")
