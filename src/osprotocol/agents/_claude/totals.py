"""Adds up the turns, tokens and cost of a Claude session that has run in several processes.

`run_claude` starts a new process after each approval or crash, but its result and its limits must cover the whole
session. A *part* is the share of one step, and a *turn* here is one response of the model. In a resumed process,
Claude's `total_cost_usd`, `model_usage` and `duration_api_ms` continue from their earlier values. All other numbers in
a `ResultMessage` start at zero. A *try* is one execution of a step; a crashed try leaves only transcript entries.
"""

from dataclasses import asdict, replace
from functools import reduce
from typing import Any

from claude_agent_sdk import AssistantMessage, ClaudeAgentOptions, Message, ResultError, ResultMessage, StreamEvent

_TOKENS = ("input_tokens", "output_tokens", "cache_creation_input_tokens", "cache_read_input_tokens")
"""The token counts in `ResultMessage.usage`, which leaves out subagents."""
_MODEL_TOKENS = ("inputTokens", "outputTokens", "cacheCreationInputTokens", "cacheReadInputTokens")
"""The token counts of each model in `ResultMessage.model_usage`, which includes subagents."""


class TurnCounter:
    """Counts the responses of the main agent's model in one step, as the option `max_turns` does.

    `ResultMessage.num_turns` is no substitute, because it counts tool results. `session.py` calls `recover` before the
    process starts, `note` for each message, and `with_recovered` for each result.

    Attributes:
        _message_ids: the message ids of the responses in this process.
        _stream_count: the number of streamed responses that have ended in this process.
        _recovered: the token counts of each response from the step's earlier tries.
    """

    def __init__(self) -> None:
        self._message_ids: set[str | None] = set()
        self._stream_count = 0
        self._recovered: list[dict[str, int]] = []

    def recover(self, entries: list[Any]) -> None:
        """Count the responses in the transcript entries that the step's earlier tries have left."""
        messages = (entry["message"] for entry in entries if entry["type"] == "assistant")
        # A response has one entry per block, all with the same id. Claude marks the messages that it writes itself as
        # synthetic.
        usage_by_id = {
            message.get("id"): message.get("usage", {}) for message in messages if message.get("model") != "<synthetic>"
        }
        self._recovered = [{name: usage.get(name) or 0 for name in _TOKENS} for usage in usage_by_id.values()]

    def with_recovered(self, result: ResultMessage) -> ResultMessage:
        """Return a copy of a result that includes the turns and tokens of the step's earlier tries."""
        usage = reduce(_sum, self._recovered, result.usage)
        return replace(result, num_turns=result.num_turns + len(self._recovered), usage=usage)

    def note(self, message: Message) -> None:
        """Count a message from Claude, if it belongs to a response of the main agent."""
        if getattr(message, "parent_tool_use_id", None) is not None:
            return  # The message belongs to a subagent.
        if isinstance(message, AssistantMessage):
            self._message_ids.add(message.message_id)
        elif isinstance(message, StreamEvent) and message.event.get("type") == "message_stop":
            self._stream_count += 1

    @property
    def count(self) -> int:
        """The number of responses so far.

        Neither count is reliable alone: a gateway may give all responses the same id, and a response may not be
        streamed.
        """
        return len(self._recovered) + max(len(self._message_ids), self._stream_count)


def combine_results(parts: list[ResultMessage]) -> ResultMessage:
    """Return the last result, with the numbers of all parts added up. Claude's running totals are kept as they are."""
    if len(parts) == 1:
        return parts[0]
    return replace(
        parts[-1],
        num_turns=sum(part.num_turns for part in parts),
        duration_ms=sum(part.duration_ms for part in parts),
        usage=reduce(_sum, (part.usage for part in parts)),
        permission_denials=reduce(_sum, (part.permission_denials for part in parts)),
    )


def _sum(first: Any, second: Any) -> Any:
    """Add numbers, concatenate lists, and merge dicts. For other values, `second` wins unless it is None."""
    if isinstance(first, dict) and isinstance(second, dict):
        return {key: _sum(first.get(key), second.get(key)) for key in first | second}
    if type(first) in (int, float, list) and type(second) is type(first):
        return first + second
    return first if second is None else second


def spent_in(result: ResultMessage, earlier: list[ResultMessage], *, is_new: bool) -> tuple[float, int]:
    """Return the dollars and the tokens that one part has used, including its subagents.

    Args:
        result: the result of the part.
        earlier: the results of the earlier parts, oldest first.
        is_new: whether the session began with the first part, instead of resuming an older conversation.
    """
    total_usd, total_tokens = result.total_cost_usd or 0, _all_tokens(result)
    main_agent_tokens = sum((result.usage or {}).get(name) or 0 for name in _TOKENS)
    # The cost and `_all_tokens` are running totals, so subtract the previous part's. If a total has fallen or is
    # missing, the main agent's tokens, which count only this part, are the lower bound.
    if earlier:
        added_usd = total_usd - (earlier[-1].total_cost_usd or 0)
        added_tokens = total_tokens - _all_tokens(earlier[-1])
        return max(added_usd, 0), max(added_tokens, main_agent_tokens)
    if is_new or total_tokens <= main_agent_tokens:
        return total_usd, max(total_tokens, main_agent_tokens)
    # The totals include the older conversation, whose cost Claude does not report. Estimate this part's cost from its
    # share of the tokens.
    return total_usd * main_agent_tokens / total_tokens, main_agent_tokens


def _all_tokens(result: ResultMessage) -> int:
    """Return the tokens of all models, from the start of the session."""
    models: list[Any] = list((result.model_usage or {}).values())
    return sum(model.get(name) or 0 for model in models for name in _MODEL_TOKENS)


def out_of_turns(result: ResultMessage) -> ResultMessage:
    """Return a part's result as the error that Claude reports when it reaches `max_turns`.

    This is for a part that ran only to make the tool call of the last allowed turn. Claude has then asked the model
    once more, and that response is dropped.
    """
    failed: dict[str, Any] = {"subtype": "error_max_turns", "terminal_reason": "max_turns", "is_error": True}
    # Count only the resumed call's tool result, and leave out what the dropped response has produced.
    return replace(result, num_turns=1, result=None, structured_output=None, permission_denials=[], **failed)


def session_error(total: ResultMessage, options: ClaudeAgentOptions, error: ResultError | None = None) -> ResultError:
    """Return the error for a session that has failed in a resumed process.

    Claude's own error has only the numbers of that process, and names the remainder of a limit instead of the user's
    limit.

    Args:
        total: the result of the whole session, from `combine_results`.
        options: the user's options.
        error: the error that the SDK has raised, if any. Its text is kept unless it is about a limit.
    """
    data = asdict(total) if error is None else dict(error.data)
    data |= {name: getattr(total, name) for name in ("num_turns", "duration_ms", "usage", "permission_denials")}
    error_text = {
        "error_max_turns": f"Reached maximum number of turns ({options.max_turns})",
        "error_max_budget_usd": f"Reached maximum budget (${options.max_budget_usd})",
    }.get(total.subtype)
    if error is not None and error_text is None:
        updated_error = ResultError(str(error), data)
        updated_error.exit_code = error.exit_code
        return updated_error
    error_text = error_text or "; ".join(total.errors or ()) or total.result
    return ResultError(
        f"Claude Code returned an error result: {error_text}", data | {"errors": [error_text]}, exit_code=1
    )
