"""`run_claude`: sessions of the Claude Agent SDK that survive crashes, and ask people about their tools."""

from __future__ import annotations

import inspect
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import aclosing
from dataclasses import asdict, dataclass, field, fields, replace
from functools import partial
from typing import Any, cast

from osprotocol._foundation.extras import require_extra

require_extra("claude", "osprotocol.agents.claude")

from claude_agent_sdk import (
    ClaudeAgentOptions,
    HookMatcher,
    Message,
    ResultError,
    ResultMessage,
    SessionStore,
    StreamEvent,
    ToolResultBlock,
    ToolUseBlock,
    create_sdk_mcp_server,
    query,
    tool,
)
from claude_agent_sdk.types import DeferredToolUse, HookCallback

from osprotocol.agents._claude.closures import ClosedOver
from osprotocol.agents._claude.totals import Turns, added_up, out_of_turns, session_error, spent_in
from osprotocol.agents._decisions import ALLOW_ALL, Outcome, edit_notice, outcome_of
from osprotocol.agents._hosted import about, as_step
from osprotocol.agents._internals import require_internal
from osprotocol.agents._streaming import EVENTS, Stream, send_call, send_result
from osprotocol.agents._verdicts import Verdict
from osprotocol.agents.consent import ask
from osprotocol.agents.policy import Allow, Ask, Deny, Policy, names, rule_for
from osprotocol.codec import StepCodec
from osprotocol.context import Context, current_step
from osprotocol.errors import InvalidOptionError

_RESULT = frozenset(one.name for one in fields(ResultMessage))
_OUTPUT_TOOL = "StructuredOutput"
"""How Claude hands over the result for `output_format`. It has no effect, so only a rule that names it counts."""
_CONTINUE = "Continue from where you left off."
_MODES_THAT_PROMPT = ("default", "acceptEdits")
Entries = dict[str, list[Any]]
"""Lines of the files of a session. The main file is the empty name, the others are those of subagents."""


async def run_claude(
    ctx: Context,
    prompt: str,
    options: ClaudeAgentOptions | None = None,
    *,
    policy: Policy | None = None,
    at_most_once: bool = True,
    on_message: Callable[[Message], Awaitable[None] | None] | None = None,
    stream: Stream = False,
) -> ResultMessage:
    """Run a Claude Agent SDK session in a workflow, and return its result.

    The session runs as one step until it ends or a tool needs an approval. While people decide, the run needs no
    process. The next step then resumes the session, on any machine.

    Args:
        ctx: the context of the workflow.
        prompt: the prompt for Claude.
        options: the SDK's options for the session.
        policy: rules for the tools, by name; see `consent`. Claude's own permission rules also apply, unless a rule
            here names the tool.
        at_most_once: if the process dies during a step, a person decides whether the step runs again. With False, it
            runs again automatically, which repeats the tool calls that it had already made.
        on_message: called with each message of the session, in the step.
        stream: True sends the model's text as parts. ``"events"`` also sends tool calls and their results.

    Survives a crash: the conversation up to the last completed step, what the session's tools and hooks changed in the
    workflow's variables, and each approval decision.

    Raises:
        ClaudeSDKError: the session failed, as in `query`.
    """
    options = options or ClaudeAgentOptions()
    if options.mcp_servers:
        probe = tool("probe", "", {})(lambda _: None)
        is_found = ClosedOver(create_sdk_mcp_server("probe", tools=[probe])).has_found(probe.handler)
        require_internal(is_found, "claude-agent-sdk", "a server that shows the functions of its tools")
    variables = ClosedOver(options.hooks, options.can_use_tool, options.mcp_servers, options.stderr, on_message)
    decided: dict[str, Outcome] = {}
    past: list[_Part] = []
    told: Any = {"prompt": prompt}
    failure: Exception | None = None
    while True:
        session = _Session(options, policy, on_message, prompt, past, decided, stream)
        with variables.restored():
            part: _Part = await as_step(
                "claude",
                told,
                partial(variables.watch, partial(session.run, failure)),
                codec=_Parts(),
                settings={"at_most_once": at_most_once},
                raises=(Exception,),
                shared=variables.shared,
                content=[prompt, past[-1].result.session_id if past else options.system_prompt],
            )
        past.append(part)
        failure = session.postponed_failure
        if part.has_failed:
            decided, told = {}, {"prompt": _CONTINUE}
            continue
        held = part.result.deferred_tool_use
        # A hook of the user's may defer a call too. That one is for the caller, as it is with `query`.
        if held is None or not part.is_for_people:
            return added_up([one.result for one in past])
        rules = ALLOW_ALL if policy is None else policy
        verdict = Verdict(rules, held.name, held.input, rule_for(rules, held.name, held.input), held.id)
        with about(part.result.session_id):
            ask_people = partial(ask, ctx, tool=held.name, arguments=held.input, edit={"type": "object"})
            decision = await outcome_of(verdict, ask_people)
        decided = {held.id: decision}
        told = {"tool": held.name, "allowed": decision.allowed, "arguments": decision.arguments}


@dataclass
class _Part:
    """What a step gives.

    Attributes:
        result: the last message.
        entries: what the files of the session have more since the step before.
        turns: the answers of the model that count for `max_turns`; None if nobody counted them.
        usd: what it cost; None in the records of releases.
        hook_answers: what the user's hooks said about the deferred call, by their place in the options.
        is_for_people: whether it was the policy that deferred the call.
        has_failed: the session failed after an approved call. The next step raises the error, so that a retry
            continues from here and does not repeat the call.
    """

    result: ResultMessage
    entries: Entries = field(default_factory=dict)
    turns: int | None = None
    usd: float | None = None
    hook_answers: dict[str, Any] = field(default_factory=dict)
    is_for_people: bool = True
    has_failed: bool = False


class _Parts(StepCodec[_Part]):
    def dump(self, value: _Part) -> Any:
        return {name: one for name, one in asdict(value).items() if name != "has_failed" or one}  # as 0.2.0 reads it

    def load(self, data: Any) -> _Part:
        if not isinstance(data, dict):  # somebody answered what the interrupted session should have given
            return _Part(ResultMessage("success", 0, 0, False, 0, "", result=str(data)))
        result = {name: one for name, one in data["result"].items() if name in _RESULT}
        if result["deferred_tool_use"] is not None:
            result["deferred_tool_use"] = DeferredToolUse(**result["deferred_tool_use"])
        return _Part(**data | {"result": ResultMessage(**result)})


class _Files(SessionStore):
    """The files of a session, from the journal instead of a disk."""

    def __init__(self, past: list[_Part]) -> None:
        self._past = past
        self.entries: Entries = {}

    async def append(self, key: Any, entries: list[Any]) -> None:
        self.entries.setdefault(key.get("subpath") or "", []).extend(entries)

    async def load(self, key: Any) -> list[Any] | None:
        name = key.get("subpath") or ""
        return [entry for part in self._past for entry in part.entries.get(name, ())] or None

    async def list_subkeys(self, key: Any) -> list[str]:
        return sorted({name for part in self._past for name in part.entries if name})


class _Session:
    """A session of Claude between two decisions of people."""

    def __init__(
        self,
        options: ClaudeAgentOptions,
        policy: Policy | None,
        on_message: Callable[[Message], Awaitable[None] | None] | None,
        prompt: str,
        past: list[_Part],
        decided: dict[str, Outcome],
        stream: Stream = False,
    ) -> None:
        self._stream = stream
        self._given, self._policy, self._on_message, self._past = options, policy, on_message, past
        self._prompt: str | AsyncIterator[Any] = _nothing() if past else prompt
        if past and past[-1].has_failed:
            self._prompt = _CONTINUE
        self.postponed_failure: Exception | None = None
        self._files = _Files(past)
        self._held = past[-1].result.deferred_tool_use if past else None
        self._tool_by_call = {} if self._held is None else {self._held.id: self._held.name}
        self._decided = decided
        self._resumed: set[tuple[str, str | None]] = set()
        self._deferred: set[str | None] = set()
        self._hook_answers: dict[str | None, dict[str, Any]] = {}
        self._is_last_turn = False
        self._failure: Exception | None = None
        # What an older session said before is not in the journal: it stays in the files where it is.
        self._is_new = options.resume is None and not options.continue_conversation
        is_portable = self._is_new and not options.enable_file_checkpointing
        self._options = replace(
            options,
            hooks=self._hooks(),
            session_store=options.session_store or (self._files if is_portable else None),
            include_partial_messages=options.include_partial_messages
            or bool(stream or (policy is not None and options.max_turns)),
        )
        if past:
            changes: dict[str, Any] = dict.fromkeys(("session_id", "resume_session_at", "resume_drops_turn"))
            changes |= {"continue_conversation": False, "fork_session": False} | self._limits_left()
            self._options = replace(self._options, resume=past[-1].result.session_id, **changes)

    def _hooks(self) -> Any:
        hooks = dict(self._given.hooks or {})
        users = [
            replace(matcher, hooks=[partial(self._once, f"{at}.{n}", hook) for n, hook in enumerate(matcher.hooks)])
            for at, matcher in enumerate(hooks.get("PreToolUse", ()))
        ]
        # Also without a policy: if this process dies, Claude cannot ask the hook any more, and calls no tool.
        return hooks | {"PreToolUse": [*users, HookMatcher(hooks=[self._check])]}

    def _limits_left(self) -> dict[str, Any]:
        """Claude counts turns and dollars from the start of its process."""
        left: dict[str, Any] = {}
        if self._given.max_turns:
            turns = sum(part.result.num_turns if part.turns is None else part.turns for part in self._past)
            self._is_last_turn = turns >= self._given.max_turns
            left["max_turns"] = max(self._given.max_turns - turns, 1)
        if self._given.max_budget_usd is not None:
            known = [part.usd for part in self._past if part.usd is not None]
            spent = sum(known) if len(known) == len(self._past) else self._past[-1].result.total_cost_usd or 0
            left["max_budget_usd"] = max(self._given.max_budget_usd - spent, 1e-9)  # it must be positive
        return left

    async def run(self, failure: Exception | None = None) -> _Part:
        """Continue the session, unless the step before has left it a `failure` to raise."""
        if failure is not None:
            raise failure
        results: list[ResultMessage] = []
        turns = Turns()
        try:
            return await self._run(results, turns)
        except Exception as error:
            if not (results and self._resumed and any(one.allowed for one in self._decided.values())):
                raise
            self.postponed_failure = error
            return _Part(results[-1], self._files.entries, turns.count, has_failed=True)

    async def _run(self, results: list[ResultMessage], turns: Turns) -> _Part:
        earlier = [part.result for part in self._past]
        try:
            await self._follow(results, turns)
        except ResultError as error:
            if not (earlier and results):
                raise
            if not self._is_last_turn:
                raise session_error(added_up([*earlier, results[-1]]), self._given, error) from None
        finally:
            usd, tokens = spent_in(results[-1], earlier, is_new=self._is_new) if results else (0, 0)
            current_step().spend(usd=usd, tokens=tokens)
        if self._failure is not None:
            raise self._failure
        if not results:
            raise RuntimeError("the session ended without a result")
        result = results[-1]
        if self._is_last_turn:
            raise session_error(added_up([*earlier, out_of_turns(result)]), self._given)
        held = result.deferred_tool_use
        if held is None:
            return _Part(result, self._files.entries, turns.count, usd)
        if self._options.session_store is self._files and not self._files.entries:
            advice = "its files are not in the folder of this process; set CLAUDE_CONFIG_DIR instead of HOME"
            raise InvalidOptionError("ClaudeAgentOptions.env", f"the session cannot be continued, because {advice}")
        answers = self._hook_answers.get(held.id, {})
        return _Part(result, self._files.entries, turns.count, usd, answers, held.id in self._deferred)

    async def _follow(self, results: list[ResultMessage], turns: Turns) -> None:
        async with aclosing(cast(Any, query(prompt=self._prompt, options=self._options))) as messages:
            async for message in messages:
                turns.note(message)
                if self._stream:
                    self._send(message)
                if isinstance(message, ResultMessage):
                    results.append(message)
                if self._on_message is None:
                    continue
                is_wanted = self._given.include_partial_messages or not isinstance(message, StreamEvent)
                if is_wanted and inspect.isawaitable(waiting := self._on_message(message)):
                    await waiting

    def _send(self, message: Message) -> None:
        if isinstance(message, StreamEvent) and (delta := message.event.get("delta", {})).get("type") == "text_delta":
            current_step().send(delta["text"])
        for block in getattr(message, "content", ()) if self._stream == EVENTS else ():
            if isinstance(block, ToolUseBlock):
                self._tool_by_call[block.id] = block.name
                send_call(current_step(), block.id, block.name, block.input)
            elif isinstance(block, ToolResultBlock):
                id = block.tool_use_id
                send_result(current_step(), id, self._tool_by_call.get(id, ""), block.content)

    def _decision(self, hook: str, call: Any, tool_use_id: str | None) -> Outcome | None:
        """What people said, if a hook is asked about the deferred call. A later call may have the same id."""
        held = self._held
        is_other = held is not None and (held.name, held.input) != (call["tool_name"], call["tool_input"])
        if is_other or "agent_id" in call or (hook, tool_use_id) in self._resumed:
            return None
        self._resumed.add((hook, tool_use_id))
        return self._decided.get(tool_use_id or "")

    async def _once(self, place: str, hook: HookCallback, call: Any, tool_use_id: str | None, context: Any) -> Any:
        """Claude asks a hook of the user's again when it resumes a call. The hook hears only of changed arguments."""
        decision = self._decision(place, call, tool_use_id)
        if decision is not None:
            if decision.arguments != call["tool_input"]:
                call = {**call, "tool_input": decision.arguments}
            elif place in self._past[-1].hook_answers:
                return self._past[-1].hook_answers[place]
        answer = await hook(call, tool_use_id, context)
        self._hook_answers.setdefault(tool_use_id, {})[place] = answer
        return answer

    async def _check(self, call: Any, tool_use_id: str | None, context: Any) -> Any:
        """Claude asks whether it may call a tool. Without an answer, its own rules decide."""
        decision = self._decision("policy", call, tool_use_id)
        if decision is not None:
            return self._decided_answer(call, decision)
        if self._policy is None:
            return {}
        if self._is_last_turn:  # after a resumed call, Claude asks its model once more, whatever its limit is
            return _answer("deny", permissionDecisionReason="No turns are left.")
        tool = call["tool_name"]
        if tool == _OUTPUT_TOOL and (callable(self._policy) or tool not in self._policy):
            return {}
        try:
            rule = rule_for(self._policy, tool, call["tool_input"])
            is_named = names(self._policy, tool, call["tool_input"])
        except Exception as error:  # noqa: BLE001 - Claude would go on without the policy
            self._failure = error
            return _answer("deny", permissionDecisionReason="The policy failed.") | {"continue_": False}
        match rule:
            case Allow():
                return _answer("allow") if is_named else {}
            case Deny(reason):
                return _answer("deny", permissionDecisionReason=reason)
            case Ask() if "agent_id" in call:
                reason = (
                    "This tool needs an approval, for which a subagent cannot ask. Leave the call to the main agent."
                )
                return _answer("deny", permissionDecisionReason=reason)
            case Ask():
                self._deferred.add(tool_use_id)
                return _answer("defer")

    def _decided_answer(self, call: Any, decision: Outcome) -> dict[str, Any]:
        if not decision.allowed:
            return _answer("deny", permissionDecisionReason=decision.notice)
        changed: dict[str, Any] = {}
        if decision.arguments != call["tool_input"]:
            notice = edit_notice(decision.by, decision.arguments)
            changed = {"updatedInput": decision.arguments, "additionalContext": notice}
        # The approval stands in for Claude's question to a person, but not for a mode or a function that decides.
        has_judge = self._given.can_use_tool is not None or self._given.permission_prompt_tool_name is not None
        would_prompt = not has_judge and call.get("permission_mode") in _MODES_THAT_PROMPT
        if would_prompt or names(self._policy or {}, call["tool_name"], call["tool_input"]):
            return _answer("allow", **changed)
        return {"hookSpecificOutput": {"hookEventName": "PreToolUse", **changed}}


def _answer(decision: str, **more: Any) -> dict[str, Any]:
    return {"hookSpecificOutput": {"hookEventName": "PreToolUse", "permissionDecision": decision, **more}}


async def _nothing() -> AsyncIterator[Any]:
    """No new prompt: Claude continues with the tool that was held."""
    no_prompts: tuple[Any, ...] = ()
    for one in no_prompts:
        yield one
