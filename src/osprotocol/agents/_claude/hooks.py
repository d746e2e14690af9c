"""Applies the tool policy to Claude's calls, through the hooks of the Claude Agent SDK.

Before each tool call, Claude Code (*Claude*) runs the PreToolUse hooks. Ours, `Hooks._before_call`, answers ``allow``,
``deny`` or ``defer``, or gives no decision, which leaves the call to Claude's own permission rules. ``defer`` ends the
process, so that `run_claude` can ask people. The next process *resumes* the call and runs the hooks for it again, and
ours then gives the people's decision.

`session.py` creates one `Hooks` per process. The records of the calls, and the hooks that run after a call, are in
`calls.py`. The SDK calls a hook with its input, the id of the tool call, and a context. A hook's *answer* is the dict
that it returns. `Hooks.decision` is something else: what people have decided about the resumed call.
"""

from dataclasses import replace
from functools import partial
from typing import Any

from claude_agent_sdk import ClaudeAgentOptions, HookMatcher
from claude_agent_sdk.types import HookCallback

from osprotocol.agents._claude.calls import RESPONSE_TIMEOUT_S, STALE_CALL_TEXT, ProcessCalls
from osprotocol.agents._claude.transcript import TranscriptCall
from osprotocol.agents._decisions import CallDecision, edit_notice
from osprotocol.agents.policy import Allow, Ask, Deny, Policy, names, rule_for

_OUTPUT_TOOL = "StructuredOutput"
"""The tool by which Claude returns the result for `output_format`. It has no effect, so only a rule that names it
applies."""
_MODES_THAT_PROMPT = ("default", "acceptEdits")
"""The permission modes in which Claude asks a person about a call that its own rules do not allow."""


class Hooks:
    """The hooks of one Claude process.

    Before the process starts, `session.py` may call `prepare_resuming` and `deny_new_calls`. While it reads Claude's
    messages, it calls `note_prompted` and `note_failure`.

    The *slot* of a user's PreToolUse hook is its location in the options: ``1.0`` is the first hook of the second
    matcher.

    Attributes:
        decision: the decision about the resumed call, if one was made between the steps.
        _earlier_answers: what the user's hooks have returned for the resumed call in earlier processes, by slot.
        _denial_reason: if set, all calls except the resumed one are denied with this reason.
        failure: an error that `session.py` raises when the process has ended.
        _is_prompted: whether Claude has begun to work on this turn. Until then, any call but the resumed one is left
            over from an earlier turn.
        _answers_by_id: the outputs of the user's hooks, by call id and slot, that ran before `_before_call` had found
            the call's record.
        _called_slots: the slots of the user's hooks that Claude has called in this process.
    """

    def __init__(self, options: ClaudeAgentOptions, policy: Policy | None, calls: ProcessCalls) -> None:
        self._user_options, self._policy, self._calls = options, policy, calls
        self._answers_by_id: dict[str | None, dict[str, Any]] = {}
        self._called_slots: set[str] = set()
        self.decision: CallDecision | None = None
        self._earlier_answers: dict[str, Any] = {}
        self._denial_reason: str | None = None
        self.failure: Exception | None = None
        self._is_prompted = False

    def prepare_resuming(
        self, call: TranscriptCall, decision: CallDecision | None, answers_in_part: dict[str, Any]
    ) -> None:
        """Take over what is known about the call that Claude will resume.

        Args:
            call: the resumed call, whose record may have outputs of the user's hooks.
            decision: the decision about the call, or None to apply the policy.
            answers_in_part: the outputs of the user's hooks, by slot, that the previous step has returned.
        """
        self.decision = decision
        self._earlier_answers = answers_in_part | call.record.fields.get("hooks", {})

    def deny_new_calls(self, reason: str) -> None:
        """Deny every call from here on, except the resumed one."""
        self._denial_reason = reason

    def note_prompted(self) -> None:
        """Note that Claude is working on this turn, so that its calls no longer count as left over."""
        self._is_prompted = True

    def note_failure(self, error: Exception) -> None:
        """Keep the error of a callback, for `session.py` to raise when the process has ended."""
        self.failure = error

    def matchers(self) -> Any:
        """Return the value for `ClaudeAgentOptions.hooks`: the user's hooks, with wrappers, and then ours."""
        hooks: dict[Any, list[HookMatcher]] = dict(self._user_options.hooks or {})
        hooks["PreToolUse"] = [
            replace(
                matcher,
                hooks=[
                    partial(self._run_user_hook, f"{matcher_index}.{hook_index}", hook)
                    for hook_index, hook in enumerate(matcher.hooks)
                ],
            )
            for matcher_index, matcher in enumerate(hooks.get("PreToolUse", ()))
        ]
        hooks["PostToolUse"] = [
            replace(matcher, hooks=[partial(self._calls.after_call, hook=hook) for hook in matcher.hooks])
            for matcher in hooks.get("PostToolUse", ())
        ]
        # Our hooks are needed even without a policy. If the worker dies, Claude cannot reach them, and so calls no more
        # tools.
        our_hooks: dict[str, Any] = {
            "PreToolUse": self._before_call,
            "UserPromptSubmit": self._on_prompt,
            "PostToolBatch": self._calls.after_batch,
            "PostToolUse": self._calls.after_call,
            "PostToolUseFailure": self._calls.after_call,
        }
        # The timeout must outlast the wait for the transcript in `ProcessCalls.find`.
        for event, hook in our_hooks.items():
            hooks[event] = [*hooks.get(event, ()), HookMatcher(hooks=[hook], timeout=2 * RESPONSE_TIMEOUT_S)]
        return hooks

    async def _on_prompt(self, hook_input: Any, id: str | None, context: Any) -> Any:
        """Handle UserPromptSubmit, which also fires when Claude prompts itself after a resumed call.

        The prompt is blocked if the model must first get the results of queued calls, or if the session has failed.
        Otherwise, any `refusal_notice` is added to it, once.
        """
        self._is_prompted = True
        was_notice_given = self._calls.refused is not None
        self._calls.end_resuming()
        if self._calls.queued or self._calls.failure:
            return {"decision": "block", "reason": "Another call comes first."}
        if was_notice_given or not (notice := self.refusal_notice()):
            return {}
        return {"hookSpecificOutput": {"hookEventName": "UserPromptSubmit", "additionalContext": notice}}

    def refusal_notice(self) -> str:
        """Return a text for the model with the decision about a call that Claude has refused, or an empty string.

        Claude may reject a resumed call before our hook sees it. Its error tells the model to try again, so the model
        must also learn that people have rejected or edited the call.
        """
        call, decision = self._calls.refused, self.decision
        if call is None or decision is None or not decision.notice:
            return ""
        return f"About your failed call of {call.tool} ({call.id}): {decision.notice.strip()}"

    async def _run_user_hook(self, slot: str, hook: HookCallback, hook_input: Any, id: str | None, context: Any) -> Any:
        """Run a PreToolUse hook of the user's, and store its output, so that it runs only once per call.

        Claude runs the hooks again when it resumes a call, and then gets the stored output. If people have edited the
        arguments, the hook runs once more, with the new arguments.
        """
        resumed = self._calls.resumed
        is_first = slot not in self._called_slots
        self._called_slots.add(slot)
        is_same_call = resumed is not None and self._calls.is_resuming(id) and resumed.tool == hook_input["tool_name"]
        # Claude makes the resumed call first, so a later use of this slot is for another call, even with the same id.
        if is_first and is_same_call:
            if self.decision is not None and self.decision.arguments != hook_input["tool_input"]:
                hook_input = {**hook_input, "tool_input": self.decision.arguments}
                slot = f"{slot} edited"
            if slot in self._earlier_answers:
                return self._earlier_answers[slot]
        answer = await hook(hook_input, id, context)
        # If `_before_call` has not found this call yet, leave the output for it to store. Waiting for the record here
        # would count toward the timeout of the user's hook.
        call = self._calls.find_checked(id, hook_input.get("agent_id", ""))
        # A checked call that has a result is an earlier one with the same id.
        if call is None or "result" in call.record.fields:
            self._answers_by_id.setdefault(id, {})[slot] = answer
        else:
            await self._calls.commit(call, hook_input, hooks=call.record.fields.get("hooks", {}) | {slot: answer})
        return answer

    async def _before_call(self, hook_input: Any, id: str | None, context: Any) -> Any:
        """Decide whether Claude may make a call, and commit that before answering. This is our PreToolUse hook."""
        # Claude has not begun this turn and is not meant to resume anything, so the call is left over from an earlier
        # turn.
        if not (self._is_prompted or self._calls.resumed):
            return _hook_output("deny", permissionDecisionReason=STALE_CALL_TEXT)
        try:
            call = await self._calls.find(hook_input)
            answer = self._output_for(call, hook_input)
            permission = answer.get("hookSpecificOutput", {}).get("permissionDecision")
            # The tool may run next, so it needs its idempotency key.
            if permission not in ("deny", "defer"):
                self._calls.assign_key(call)
            hooks = call.record.fields.get("hooks", {}) | self._answers_by_id.pop(id, {})
            # People are asked about the arguments as Claude has normalized them, which may differ from the model's.
            input_field = {"input": hook_input["tool_input"]} if permission == "defer" else {}
            await self._calls.commit(call, hook_input, answer=answer, hooks=hooks, **input_field)
        except Exception as error:  # noqa: BLE001 - if a hook raises, Claude continues without the policy
            if error is not self._calls.failure:  # `ProcessCalls.after_batch` stops Claude for that failure.
                self.failure = error
            return _hook_output("deny", permissionDecisionReason="The policy failed.") | {"continue_": False}
        return answer

    def _output_for(self, call: TranscriptCall, hook_input: Any) -> dict[str, Any]:
        """Return our hook's output for a call. An empty dict leaves the decision to Claude's own rules.

        The first of these that applies decides: a recorded result, the decision about the resumed call,
        `deny_new_calls`, the recorded answer, and the policy's rule.
        """
        tool, fields = hook_input["tool_name"], call.record.fields
        other_waiting = [other for other in self.waiting_calls() if other is not call]
        # A deferral identifies its call only by id, so Claude could not tell which of the two to resume.
        if any(other.id == call.id for other in other_waiting):
            raise RuntimeError(f"Claude cannot wait for the approval of call {call.id}, because {tool} has that id too")
        if "result" in fields:  # A restarted subagent is repeating a call that has finished.
            return _hook_output(
                "deny", permissionDecisionReason=f"This call was made before. Result: {fields['result']}"
            )
        if call is self._calls.resumed and self.decision is not None:
            return self._output_for_decision(hook_input, self.decision)
        if self._denial_reason is not None and call is not self._calls.resumed:
            return _hook_output("deny", permissionDecisionReason=self._denial_reason)
        # A call has a key if it was let through before an interruption. It keeps its answer, even if the policy has
        # changed, unless the user's own hook has deferred it (`is_for_caller`).
        if "key" in fields and "answer" in fields and not call.is_for_caller:
            return dict(fields["answer"])
        return self._output_for_policy(call, hook_input, do_others_wait=bool(other_waiting))

    def _output_for_policy(self, call: TranscriptCall, hook_input: Any, *, do_others_wait: bool) -> dict[str, Any]:
        """Return the hook's output for a call that nothing has decided yet, according to the policy."""
        tool = hook_input["tool_name"]
        if self._policy is None:
            return {}
        if tool == _OUTPUT_TOOL and (callable(self._policy) or tool not in self._policy):
            return {}
        match rule_for(self._policy, tool, hook_input["tool_input"]):
            # Commands share a working directory, so a command must not overtake a call that waits for an approval.
            case Allow() if do_others_wait and tool == "Bash" and not call.is_of_subagent:
                return _hook_output("defer")
            case Allow():
                # ``allow`` skips Claude's own permission check, so only a rule for the tool's exact name gives it. To
                # find that out, `names` calls a policy function once more.
                return _hook_output("allow") if names(self._policy, tool, hook_input["tool_input"]) else {}
            case Deny(reason):
                return _hook_output("deny", permissionDecisionReason=reason)
            case Ask() if call.is_of_subagent:
                reason = (
                    "This tool needs an approval, for which a subagent cannot ask. Leave the call to the main agent."
                )
                return _hook_output("deny", permissionDecisionReason=reason)
            case Ask():
                return _hook_output("defer")

    def waiting_calls(self) -> list[TranscriptCall]:
        """Return the calls that our hook has deferred, and for which the model has no result yet."""
        return [call for call in self._calls.checked if call.is_waiting]

    def _output_for_decision(self, hook_input: Any, decision: CallDecision) -> dict[str, Any]:
        """Return the hook's output for the resumed call, given the decision about it."""
        if not decision.allowed:
            return _hook_output("deny", permissionDecisionReason=decision.notice)
        edits: dict[str, Any] = {}
        if decision.arguments != hook_input["tool_input"]:
            notice = edit_notice(decision.by, decision.arguments)
            edits = {"updatedInput": decision.arguments, "additionalContext": notice}
        # The approval replaces Claude's own prompt to a person. It does not override a permission mode or a handler of
        # the user's that decides, unless the policy names the tool.
        has_permission_handler = (
            self._user_options.can_use_tool is not None or self._user_options.permission_prompt_tool_name is not None
        )
        would_prompt = (
            decision.was_asked
            and not has_permission_handler
            and hook_input.get("permission_mode") in _MODES_THAT_PROMPT
        )
        if would_prompt or names(self._policy or {}, hook_input["tool_name"], hook_input["tool_input"]):
            return _hook_output("allow", **edits)
        return {"hookSpecificOutput": {"hookEventName": "PreToolUse", **edits}}


def _hook_output(decision: str, **extra_fields: Any) -> dict[str, Any]:
    """Return the output of a PreToolUse hook for the decision ``allow``, ``deny`` or ``defer``."""
    return {"hookSpecificOutput": {"hookEventName": "PreToolUse", "permissionDecision": decision, **extra_fields}}
