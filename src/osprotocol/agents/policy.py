"""Which tools an agent may call: a rule for each tool, or a function that gives the rule for a call."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any, TypeAlias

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


@dataclass(frozen=True, slots=True)
class Deny(Rule):
    """A rule for a tool: never call it.

    Attributes:
        reason: what the agent is told.
    """

    reason: str


Policy: TypeAlias = Mapping[str, Rule] | Callable[[str, Mapping[str, Any]], Rule]
"""Rules by tool name, where ``*`` matches all other tools; or a function of a tool's name and arguments."""


def rule_for(policy: Policy, tool: str, arguments: Mapping[str, Any]) -> Allow | Ask | Deny:
    """The rule for one call of a tool. A tool that a mapping does not name needs an approval.

    Raises:
        InvalidOptionError: the policy gives something else than a rule.
    """
    rule = policy(tool, arguments) if callable(policy) else policy.get(tool, policy.get("*", Ask()))
    if not isinstance(rule, Allow | Ask | Deny):
        raise InvalidOptionError("policy", f"must give Allow(), Ask(...) or Deny(...) for {tool!r}, not {rule!r:.60}")
    return rule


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
