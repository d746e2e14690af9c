"""Which tools an agent may call: a rule for each tool, or a function that gives the rule for a call."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any, TypeAlias

from osprotocol._runtime.adapters import workflow_run
from osprotocol.agents._policy_keys import read_key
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

    Attributes:
        config: who decides, and until when. Default: one person who may answer requests.
        message: the question. Default: ``Allow TOOL?``.
        rest_of_run: whether approvers may also allow all further calls of the tool in the same run.
    """

    config: ApprovalConfig = field(default_factory=ApprovalConfig)
    message: str | None = None
    rest_of_run: bool = False

    def __post_init__(self) -> None:
        given: object = self.config
        if given is None or isinstance(given, dict):  # as `ctx.wait_for_approval` takes them
            object.__setattr__(self, "config", ApprovalConfig._from_dict(given or {}, "Ask.config"))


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
_MISSING = Rule()
_UNREADABLE = (
    "the policy's key {!r} cannot be read, so a tool that it names needs an approval for every call; "
    "use only names and *, or a policy function"
)


def rule_for(policy: Policy, tool: str, arguments: Mapping[str, Any]) -> Allow | Ask | Deny:
    """The rule for one call of a tool.

    In a mapping, an exact name wins. Without one, the strictest matching pattern does, ``*`` included, and without
    that, the tool needs an approval. A restriction such as ``Bash(rm:*)`` makes all calls of its tool ask.

    Raises:
        InvalidOptionError: the policy gives something else than a rule.
    """
    if callable(policy):
        return _checked(policy(tool, arguments), tool)
    return _rule_in(policy, tool) or Ask()


def _rule_in(policy: Mapping[str, Rule], tool: str, *aliases: str) -> Allow | Ask | Deny | None:
    """The rule of a mapping for a tool, whose `aliases` patterns may match too. None if no key is about it."""
    exact = policy.get(tool, _MISSING)
    own_key, own = ("*", policy.get("*", _MISSING)) if exact is _MISSING else (tool, exact)
    rule_by_key = {} if own is _MISSING else {own_key: _checked(own, tool)}
    matching, unreadable = _restrictions(policy, (tool, *aliases))
    if exact is _MISSING:
        rule_by_key |= matching
    if unreadable:  # they only tighten the rule that the tool has without them
        rule_by_key = (rule_by_key or {"*": Ask()}) | unreadable
    return _strictest(rule_by_key, tool)


def _restrictions(policy: Mapping[str, Rule], names: tuple[str, ...]) -> tuple[_RuleByKey, _RuleByKey]:
    """The rules of the patterns that match a tool, and an `Ask` for each key about it that we cannot read."""
    matching: _RuleByKey = {}
    unreadable: _RuleByKey = {}
    for text, rule in policy.items():
        key = read_key(text)
        if text in ("*", *names) or key.is_name:
            continue
        if isinstance(rule, Allow):
            _warn(f"the policy's key {text!r} allows nothing; give Allow() exact names, or use a policy function")
        elif any(map(key.matches, names)):
            matching[text] = _checked(rule, names[0])
        elif any(map(key.mentions, names)):
            unreadable[text] = rule if isinstance(rule, Ask) else Ask()
            _warn(_UNREADABLE.format(text))
        elif key.has_foreign_syntax:
            _warn(_UNREADABLE.format(text))
    return matching, unreadable


def _strictest(rule_by_key: _RuleByKey, tool: str) -> Allow | Ask | Deny | None:
    """Among equally strict rules, the most specific key wins, whatever the order of the mapping."""
    keys = sorted(rule_by_key, key=lambda key: (key != tool, -len(key.replace("*", "")), key))
    rules = [rule_by_key[key] for key in keys]
    denials = [rule for rule in rules if isinstance(rule, Deny)]
    ask_by_key = {key: rule for key, rule in zip(keys, rules, strict=True) if isinstance(rule, Ask)}
    if denials:
        return denials[0]
    if len(ask_by_key) > 1:
        return _strictest_ask(ask_by_key, tool)
    return next(iter(ask_by_key.values() or rules), None)


def _strictest_ask(ask_by_key: dict[str, Ask], tool: str) -> Ask:
    chosen = max(ask_by_key, key=lambda key: _strictness(ask_by_key[key].config))
    config, asks = ask_by_key[chosen].config, ask_by_key.values()
    for key, ask in ask_by_key.items():
        if ask.config not in (config, ApprovalConfig()):  # no order tells which of two groups is the stricter
            problem = f"the policy's keys {chosen!r} and {key!r} ask about {tool!r} in different ways"
            _warn(f"{problem}, and the first applies; give the tool one rule, under its exact name")
    return replace(ask_by_key[chosen], rest_of_run=all(ask.rest_of_run for ask in asks))


def _strictness(config: ApprovalConfig) -> tuple[int, ...]:
    return (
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


def _checked(rule: object, tool: str) -> Allow | Ask | Deny:
    if not isinstance(rule, Allow | Ask | Deny):
        raise InvalidOptionError("policy", f"must give Allow(), Ask(...) or Deny(...) for {tool!r}, not {rule!r:.60}")
    if isinstance(rule, Ask):
        _check_config(rule.config, tool)
    return rule


def _check_config(config: object, tool: str) -> None:
    # `Ask` itself must not raise: a program that never calls this tool works, and would then fail on import.
    if not isinstance(config, ApprovalConfig):
        problem = f"must be an ApprovalConfig for {tool!r}, not {config!r:.60}"
        raise InvalidOptionError("Ask.config", f"{problem}; pass a question as Ask(message=...)")


class _Name(str):
    """The name of a tool, which notices whether it is found equal to something."""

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
    """Whether the rule for a call is one for its tool by name. A function names a tool by comparing its name."""
    if not callable(policy):
        return tool in policy
    name = _Name(tool)
    policy(name, arguments)
    return hasattr(name, "is_named")
