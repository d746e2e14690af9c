"""What a session of Claude has used, over the processes that ran its parts.

A resumed process goes on counting `total_cost_usd`, `model_usage` and `duration_api_ms`. All else starts at zero.
"""

from __future__ import annotations

from dataclasses import asdict, replace
from functools import reduce
from typing import Any

from claude_agent_sdk import AssistantMessage, ClaudeAgentOptions, Message, ResultError, ResultMessage, StreamEvent

_TOKENS = ("input_tokens", "output_tokens", "cache_creation_input_tokens", "cache_read_input_tokens")
_MODEL_TOKENS = ("inputTokens", "outputTokens", "cacheCreationInputTokens", "cacheReadInputTokens")


class Turns:
    """Counts the answers of the main agent's model, as `max_turns` does. `num_turns` counts tool results instead."""

    def __init__(self) -> None:
        self._ids: set[str | None] = set()
        self._streams = 0
        self._recovered: list[dict[str, int]] = []

    def recover(self, entries: list[Any]) -> None:
        """Take in the answers that the step's earlier tries have left in the transcript."""
        said = (one["message"] for one in entries if one["type"] == "assistant")
        usage_by_id = {one.get("id"): one.get("usage", {}) for one in said if one.get("model") != "<synthetic>"}
        self._recovered = [{name: one.get(name) or 0 for name in _TOKENS} for one in usage_by_id.values()]

    def with_recovered(self, result: ResultMessage) -> ResultMessage:
        """A result with the turns and tokens of those answers."""
        usage = reduce(_sum, self._recovered, result.usage)
        return replace(result, num_turns=result.num_turns + len(self._recovered), usage=usage)

    def note(self, message: Message) -> None:
        """Take in a message of the session."""
        if isinstance(message, AssistantMessage) and message.parent_tool_use_id is None:
            self._ids.add(message.message_id)
        elif isinstance(message, StreamEvent) and message.parent_tool_use_id is None:
            self._streams += message.event.get("type") == "message_stop"

    @property
    def count(self) -> int:
        """A gateway may give all answers one id, and an answer may come without a stream."""
        return len(self._recovered) + max(len(self._ids), self._streams)


def added_up(parts: list[ResultMessage]) -> ResultMessage:
    """The last result, with the numbers of the whole session."""
    if len(parts) == 1:
        return parts[0]
    return replace(
        parts[-1],
        num_turns=sum(part.num_turns for part in parts),
        duration_ms=sum(part.duration_ms for part in parts),
        usage=reduce(_sum, (part.usage for part in parts)),
        permission_denials=reduce(_sum, (part.permission_denials for part in parts)),
    )


def _sum(first: Any, then: Any) -> Any:
    if isinstance(first, dict) and isinstance(then, dict):
        return {key: _sum(first.get(key), then.get(key)) for key in first | then}
    if type(first) in (int, float, list) and type(then) is type(first):
        return first + then
    return first if then is None else then


def spent_in(result: ResultMessage, earlier: list[ResultMessage], *, is_new: bool) -> tuple[float, int]:
    """The dollars and tokens of one part, with those of subagents.

    Args:
        result: of the part.
        earlier: those of the parts before.
        is_new: whether the session began with the first part.
    """
    usd, tokens = result.total_cost_usd or 0, _all_tokens(result)
    own = sum((result.usage or {}).get(name) or 0 for name in _TOKENS)
    if earlier:
        return max(usd - (earlier[-1].total_cost_usd or 0), 0), max(tokens - _all_tokens(earlier[-1]), own)
    if is_new or tokens <= own:
        return usd, max(tokens, own)
    return usd * own / tokens, own  # Claude does not tell what the older session had cost before


def _all_tokens(result: ResultMessage) -> int:
    models: list[Any] = list((result.model_usage or {}).values())
    return sum(model.get(name) or 0 for model in models for name in _MODEL_TOKENS)


def out_of_turns(result: ResultMessage) -> ResultMessage:
    """The result of a part that only had to make the call of the session's last turn."""
    failed: dict[str, Any] = {"subtype": "error_max_turns", "terminal_reason": "max_turns", "is_error": True}
    return replace(result, num_turns=1, result=None, structured_output=None, permission_denials=[], **failed)


def session_error(total: ResultMessage, options: ClaudeAgentOptions, error: ResultError | None = None) -> ResultError:
    """The error of a later part, with the numbers of the whole session and the limit that the user has set."""
    data = asdict(total) if error is None else dict(error.data)
    data |= {name: getattr(total, name) for name in ("num_turns", "duration_ms", "usage", "permission_denials")}
    reached = {
        "error_max_turns": f"Reached maximum number of turns ({options.max_turns})",
        "error_max_budget_usd": f"Reached maximum budget (${options.max_budget_usd})",
    }.get(total.subtype)
    if error is not None and reached is None:
        same = ResultError(str(error), data)
        same.exit_code = error.exit_code
        return same
    reached = reached or "; ".join(total.errors or ()) or total.result
    return ResultError(f"Claude Code returned an error result: {reached}", data | {"errors": [reached]}, exit_code=1)
