"""The hooks with which Claude asks whether it may make a call."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import Any

from claude_agent_sdk import ClaudeAgentOptions, HookMatcher
from claude_agent_sdk.types import HookCallback

from osprotocol.agents._claude.calls import RESPONSE_S, STALE, Calls
from osprotocol.agents._claude.transcript import TranscriptCall
from osprotocol.agents._decisions import Outcome, edit_notice
from osprotocol.agents.policy import Allow, Ask, Deny, Policy, names, rule_for

_OUTPUT_TOOL = "StructuredOutput"
"""How Claude hands over the result for `output_format`. It has no effect, so only a rule that names it counts."""
_MODES_THAT_PROMPT = ("default", "acceptEdits")


class Hooks:
    """The hooks of one Claude process.

    Attributes:
        decision: what people said about the resumed call.
        earlier_answers: what the user's hooks said about it, by their place in the options.
        denial: the reason for which no call is allowed now.
        failure: ends the session.
    """

    def __init__(self, options: ClaudeAgentOptions, policy: Policy | None, calls: Calls) -> None:
        self._given, self._policy, self._calls = options, policy, calls
        self._answers_by_id: dict[str | None, dict[str, Any]] = {}
        self._asked: set[str] = set()
        self.decision: Outcome | None = None
        self.earlier_answers: dict[str, Any] = {}
        self.denial: str | None = None
        self.failure: Exception | None = None
        self.is_prompted = False

    def matchers(self) -> Any:
        """The user's hooks and ours."""
        hooks: dict[Any, list[HookMatcher]] = dict(self._given.hooks or {})
        hooks["PreToolUse"] = [
            replace(matcher, hooks=[partial(self._once, f"{at}.{n}", hook) for n, hook in enumerate(matcher.hooks)])
            for at, matcher in enumerate(hooks.get("PreToolUse", ()))
        ]
        hooks["PostToolUse"] = [
            replace(matcher, hooks=[partial(self._calls.after_call, hook=hook) for hook in matcher.hooks])
            for matcher in hooks.get("PostToolUse", ())
        ]
        # Also without a policy: if this process dies, Claude cannot ask the hook any more, and calls no tool.
        ours = {"PreToolUse": self._check, "UserPromptSubmit": self._prompted, "PostToolBatch": self._calls.after_batch}
        for event, hook in (
            ours | dict.fromkeys(("PostToolUse", "PostToolUseFailure"), self._calls.after_call)
        ).items():
            hooks[event] = [*hooks.get(event, ()), HookMatcher(hooks=[hook], timeout=2 * RESPONSE_S)]
        return hooks

    async def _prompted(self, asked: Any, id: str | None, context: Any) -> Any:
        """Claude prompts itself after a resumed call. Its model must wait for the results of the others."""
        self.is_prompted = True
        is_past_refusal = self._calls.refused is not None
        self._calls.end_resuming()
        if self._calls.queued or self._calls.failure:
            return {"decision": "block", "reason": "Another call comes first."}
        if is_past_refusal or not (notice := self.refusal_notice()):
            return {}
        return {"hookSpecificOutput": {"hookEventName": "UserPromptSubmit", "additionalContext": notice}}

    def refusal_notice(self) -> str:
        """What people have said against a call that Claude has refused. Its own error tells the model to try again."""
        call, decision = self._calls.refused, self.decision
        if call is None or decision is None or not decision.notice:
            return ""
        return f"About your failed call of {call.tool} ({call.id}): {decision.notice.strip()}"

    async def _once(self, place: str, hook: HookCallback, asked: Any, id: str | None, context: Any) -> Any:
        """Claude asks a hook of the user's again when it resumes a call. The hook hears only of changed arguments."""
        call, is_first = self._calls.resumed, place not in self._asked
        self._asked.add(place)
        if call is not None and is_first and self._calls.is_resuming(id) and call.tool == asked["tool_name"]:
            if self.decision is not None and self.decision.arguments != asked["tool_input"]:
                asked, place = {**asked, "tool_input": self.decision.arguments}, f"{place} edited"
            if place in self.earlier_answers:
                return self.earlier_answers[place]
        answer = await hook(asked, id, context)
        # Waiting for the record would count toward the hook's timeout.
        if (call := self._calls.running(id, asked.get("agent_id", ""))) is None or "result" in call.record.fields:
            self._answers_by_id.setdefault(id, {})[place] = answer
        else:
            await self._calls.commit(call, asked, hooks=call.record.fields.get("hooks", {}) | {place: answer})
        return answer

    async def _check(self, asked: Any, id: str | None, context: Any) -> Any:
        """Claude asks whether it may call a tool. Without an answer, its own rules decide."""
        if not (self.is_prompted or self._calls.resumed):
            return _answer("deny", permissionDecisionReason=STALE)
        try:
            call = await self._calls.find(asked)
            answer = self._verdict(call, asked)
            kind = answer.get("hookSpecificOutput", {}).get("permissionDecision")
            if kind not in ("deny", "defer"):
                self._calls.give_key(call)
            hooks = call.record.fields.get("hooks", {}) | self._answers_by_id.pop(id, {})
            shown = {"input": asked["tool_input"]} if kind == "defer" else {}  # Claude normalizes what the model gave
            await self._calls.commit(call, asked, answer=answer, hooks=hooks, **shown)
        except Exception as error:  # noqa: BLE001 - Claude would go on without the policy
            if error is not self._calls.failure:  # `after_batch` has yet to stop Claude
                self.failure = error
            return _answer("deny", permissionDecisionReason="The policy failed.") | {"continue_": False}
        return answer

    def _verdict(self, call: TranscriptCall, asked: Any) -> dict[str, Any]:
        tool, fields = asked["tool_name"], call.record.fields
        waiting = [one for one in self.unasked() if one is not call]
        if any(one.id == call.id for one in waiting):
            raise RuntimeError(f"Claude cannot wait for the approval of call {call.id}, because {tool} has that id too")
        if "result" in fields:  # a subagent has begun again
            return _answer("deny", permissionDecisionReason=f"This call was made before. Result: {fields['result']}")
        if call is self._calls.resumed and self.decision is not None:
            return self._decided_answer(asked, self.decision)
        if self.denial is not None and call is not self._calls.resumed:
            return _answer("deny", permissionDecisionReason=self.denial)
        if "key" in fields and "answer" in fields and not call.is_for_caller:
            return dict(fields["answer"])
        if self._policy is None or (tool == _OUTPUT_TOOL and (callable(self._policy) or tool not in self._policy)):
            return {}
        match rule_for(self._policy, tool, asked["tool_input"]):
            case Allow() if waiting and tool == "Bash" and not call.file:  # commands share a working directory
                return _answer("defer")
            case Allow():
                return _answer("allow") if names(self._policy, tool, asked["tool_input"]) else {}
            case Deny(reason):
                return _answer("deny", permissionDecisionReason=reason)
            case Ask() if call.file:
                reason = (
                    "This tool needs an approval, for which a subagent cannot ask. Leave the call to the main agent."
                )
                return _answer("deny", permissionDecisionReason=reason)
            case Ask():
                return _answer("defer")

    def unasked(self) -> list[TranscriptCall]:
        """The deferred calls about which Claude has told its model nothing."""
        return [one for one in self._calls.checked if one.is_waiting]

    def _decided_answer(self, asked: Any, decision: Outcome) -> dict[str, Any]:
        if not decision.allowed:
            return _answer("deny", permissionDecisionReason=decision.notice)
        changed: dict[str, Any] = {}
        if decision.arguments != asked["tool_input"]:
            notice = edit_notice(decision.by, decision.arguments)
            changed = {"updatedInput": decision.arguments, "additionalContext": notice}
        # The approval stands in for Claude's question to a person, but not for a mode or a function that decides.
        has_judge = self._given.can_use_tool is not None or self._given.permission_prompt_tool_name is not None
        would_prompt = decision.was_asked and not has_judge and asked.get("permission_mode") in _MODES_THAT_PROMPT
        if would_prompt or names(self._policy or {}, asked["tool_name"], asked["tool_input"]):
            return _answer("allow", **changed)
        return {"hookSpecificOutput": {"hookEventName": "PreToolUse", **changed}}


def _answer(decision: str, **more: Any) -> dict[str, Any]:
    return {"hookSpecificOutput": {"hookEventName": "PreToolUse", "permissionDecision": decision, **more}}
