"""A session of Claude between two decisions of people: one process, and one step."""

from __future__ import annotations

import asyncio
import inspect
import os
from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import asdict, dataclass, field, fields, replace
from pathlib import Path
from typing import Any

from claude_agent_sdk import (
    ClaudeAgentOptions,
    Message,
    ProcessError,
    ResultError,
    ResultMessage,
    StreamEvent,
    SystemMessage,
    query,
)
from claude_agent_sdk.types import DeferredToolUse

from osprotocol._runtime.adapters import AgentStep
from osprotocol.agents._calls import CallRecord
from osprotocol.agents._claude.calls import Calls
from osprotocol.agents._claude.closures import ClosedOver
from osprotocol.agents._claude.hooks import Hooks
from osprotocol.agents._claude.sending import Sender
from osprotocol.agents._claude.servers import Servers, call_key
from osprotocol.agents._claude.totals import Turns, added_up, out_of_turns, session_error, spent_in
from osprotocol.agents._claude.transcript import FOR_CALLER, Entries, Transcript, TranscriptCall, is_prompt
from osprotocol.agents._claude.variables import Changes
from osprotocol.agents._decisions import Outcome
from osprotocol.agents._hosted import agent_step, key_prefix, this_run, warn
from osprotocol.agents._mcp_sessions import warn_of_new_session
from osprotocol.agents._streaming import Stream
from osprotocol.agents._usage import warn_of_missing_usage
from osprotocol.agents.policy import Policy
from osprotocol.codec import StepCodec
from osprotocol.context import current_step
from osprotocol.errors import InvalidOptionError

_RESULT = frozenset(one.name for one in fields(ResultMessage))
CONTINUE = "Continue from where you left off."
"""Our own prompt. Journals and the files of sessions have it, so it may not change."""


@dataclass
class Part:
    """What a step gives.

    Attributes:
        result: the last message.
        entries: what the files of the session have more since the step before.
        turns: the answers of the model that count for `max_turns`; None if nobody counted them.
        usd: what it cost; None in the records of releases.
        hook_answers: what the user's hooks said about the deferred call, by their place in the options.
        is_for_people: whether it was the policy that deferred the call.
        has_failed: the session failed after a call. The next step raises the error, so that a retry
            continues from here and keeps what the call has changed.
        call: the response and the place of the deferred call.
        directory: of Claude's shell, relative to `cwd`; None in the records of releases.
        owes_prompt: Claude has not come to the prompt, because it first finishes a turn that the user had deferred.
        has_more: the next step resumes another call that an interruption has left open.
    """

    result: ResultMessage
    entries: Entries = field(default_factory=dict)
    turns: int | None = None
    usd: float | None = None
    hook_answers: dict[str, Any] = field(default_factory=dict)
    is_for_people: bool = True
    has_failed: bool = False
    call: list[Any] | None = None
    directory: str | None = None
    owes_prompt: bool = False
    has_more: bool = False


class Parts(StepCodec[Part]):
    """Stores a `Part`."""

    def dump(self, value: Part) -> Any:
        return asdict(value)

    def load(self, data: Any) -> Part:
        if not isinstance(data, dict):  # somebody answered what the interrupted session should have given
            return Part(ResultMessage("success", 0, 0, False, 0, "", result=str(data)))
        result = {name: one for name, one in data["result"].items() if name in _RESULT}
        if result["deferred_tool_use"] is not None:
            result["deferred_tool_use"] = DeferredToolUse(**result["deferred_tool_use"])
        return Part(**data | {"result": ResultMessage(**result)})


@dataclass
class Turn:
    """One call of `run_claude`.

    Attributes:
        earlier: the parts of the run's turns before it.
        decision: about the call at which the last part has stopped.
        failure: what the last part has left for the next step to raise.
    """

    prompt: str
    options: ClaudeAgentOptions
    policy: Policy | None
    on_message: Callable[[Message], Awaitable[None] | None] | None
    stream: Stream
    variables: ClosedOver
    earlier: list[Part]
    past: list[Part] = field(default_factory=list)
    decision: Outcome | None = None
    failure: Exception | None = None

    async def next_part(self) -> Part:
        """The body of a step."""
        step = agent_step()
        name = [step.idempotency_key.removeprefix(key_prefix()), self.prompt]
        record = CallRecord.in_step(name, None, "session", None)
        is_repeated = bool(record.fields)
        if not is_repeated:
            follows_failure = self.past and self.past[-1].has_failed
            record.update(shares_key=this_run().was_begun_by_old_release(step) and not follows_failure)
        if self.failure is not None:
            raise self.failure
        if record.fields["shares_key"]:
            warn("An earlier release began this step of Claude, so its calls share one idempotency key", in_steps=True)
        changes = Changes(self.variables, name)
        async with changes.kept():
            return await _Session(self, step, name, changes, record.fields["shares_key"]).run(is_repeated)


def _is_users_prompt(entry: Any) -> bool:
    return is_prompt(entry) and entry["message"]["content"] != CONTINUE


class _Session:
    def __init__(self, turn: Turn, step: AgentStep, name: object, changes: Changes, shares_key: bool) -> None:
        self._turn, self._given, self._past = turn, turn.options, turn.past
        self._transcript = Transcript(turn.options, name)
        self._calls = Calls(turn.options, self._transcript, changes, step.idempotency_key, shares_key=shares_key)
        self._hooks, self._sender = Hooks(turn.options, turn.policy, self._calls), Sender(step, turn.stream)
        self._results: list[ResultMessage] = []
        self._turns, self._usd = Turns(), 0.0
        self._is_new = turn.options.resume is None and not turn.options.continue_conversation
        self._continues = bool(turn.past or self._transcript.added)
        self._has_prompt = turn.past[-1].owes_prompt if turn.past else not self._continues
        self._is_last_turn = self._is_before_request = False
        self._servers = Servers(turn.options, self._calls)
        step_key = step.idempotency_key
        step.use_keys(lambda: call_key.get() or step_key)

    async def run(self, is_repeated: bool) -> Part:
        transcript, part = self._transcript, None
        await self._open(is_repeated)
        self._calls.modes.recover(transcript.calls, continues_turn=self._continues)
        self._warn_of_new_sessions()
        try:
            part = await self._run()
        except Exception as error:
            if not any(one.record.key for one in self._calls.checked):
                raise
            self._turn.failure = error
            none = ResultMessage("error_during_execution", 0, 0, True, 0, transcript.session)
            part = replace(self._part([none, *self._results][-1]), has_failed=True)
        finally:
            if transcript.added and (transcript.is_copy or (part is not None and part.result.deferred_tool_use)):
                self._calls.write_results()
                await transcript.save(may_replace=part is not None)  # else, another worker may have the session
        return part

    async def _open(self, is_repeated: bool) -> None:
        transcript, calls, given = self._transcript, self._calls, self._given
        session = transcript.session or (self._past[-1].result.session_id if self._past else given.resume or "")
        if not session and given.continue_conversation:
            session = await transcript.newest_session()
        turns = [one.entries for one in self._turn.earlier if one.result.session_id == session]
        await transcript.open(session, turns, [one.entries for one in self._past])
        if self._continues:
            self._recover()
            transcript.is_copy |= is_repeated or bool(transcript.added)  # the last try's process may still be writing
            transcript.is_copy &= not given.enable_file_checkpointing
        else:
            calls.close_earlier_turn()
        if session and not (transcript.is_copy and given.session_store is None):
            await transcript.save(may_replace=self._continues)
        kept = transcript.added.get("", [])
        if given.fork_session and not self._past:  # its file begins with the earlier turns
            prompts = [at for at, one in enumerate(kept) if _is_users_prompt(one)]
            kept = kept[max(prompts, default=0) :]
        self._sender.repeat(kept, transcript.calls)
        self._turns.recover(kept)

    def _recover(self) -> None:
        calls, hooks, last = self._calls, self._hooks, self._past[-1] if self._past else None
        if last is not None:
            places = [one["cwd"] for one in last.entries.get("", self._transcript.files[""]) if "cwd" in one] or ["."]
            calls.directory = last.directory or os.path.relpath(places[-1], places[0])
        calls.recover()
        said = [one["type"] for one in self._transcript.files[""] if one["type"] in ("user", "assistant")]
        self._is_before_request = hooks.is_prompted = calls.resumed is None and said[-1:] == ["user"]
        if (call := calls.resumed) is not None:
            is_new = any(one.get("uuid") == call.response for one in self._transcript.added.get("", ()))
            if last and (held := last.result.deferred_tool_use) and held.id == call.id and not is_new:
                hooks.decision, hooks.earlier_answers = self._turn.decision, last.hook_answers
            hooks.earlier_answers = hooks.earlier_answers | call.record.fields.get("hooks", {})

    def _warn_of_new_sessions(self) -> None:
        """Each process connects to the external servers again."""
        parts = [part.entries for part in (*self._turn.earlier, *self._past)]
        for server in self._servers.external_names(self._transcript.executed_calls(parts)):
            warn_of_new_session(server)

    def _options(self) -> ClaudeAgentOptions:
        given = self._given
        changes: dict[str, Any] = {"session_store": self._transcript, "session_store_flush": "eager"}
        if self._turn.stream or (self._turn.policy is not None and given.max_turns):
            changes["include_partial_messages"] = True
        if isinstance(given.mcp_servers, dict):
            changes["mcp_servers"] = self._servers.with_keys()
        if given.enable_file_checkpointing and given.session_store is None:  # our store then leaves the files in place
            env = given.env | {"CLAUDE_CODE_ENABLE_SDK_FILE_CHECKPOINTING": "true"}
            changes |= {"enable_file_checkpointing": False, "env": env}
        changes |= {"resume": self._transcript.session or None, "continue_conversation": False}
        if self._is_before_request:
            changes["env"] = changes.get("env", given.env) | {"CLAUDE_CODE_RESUME_INTERRUPTED_TURN": "1"}
        if self._continues:
            changes |= dict.fromkeys(("session_id", "resume_session_at", "resume_drops_turn"))
            changes |= {"fork_session": False} | self._limits_left() | self._directory()
        return self._calls.modes.restore(replace(given, hooks=self._hooks.matchers(), **changes))

    def _directory(self) -> dict[str, Any]:
        """The options that start Claude where its shell was, in the same project."""
        given, root, call, decision = self._given, Path(self._calls.root), self._calls.resumed, self._hooks.decision
        if (cwd := (root / self._calls.directory).resolve()) == root:
            return {}
        if not cwd.is_dir():
            if call is None or call.tool.startswith("mcp__") or (decision and not decision.allowed):
                return {}  # Claude tells its model of the change
            raise FileNotFoundError(f"Claude called {call.tool} in {cwd}, which is gone. Restore it, and retry the run")
        if not isinstance(given.mcp_servers, dict) or any("command" in one for one in given.mcp_servers.values()):
            warn(f"Claude starts its MCP servers again in {cwd}, so their paths must be absolute", in_steps=True)
        is_file = given.settings and not given.settings.lstrip().startswith("{")
        return {
            "cwd": cwd,
            "add_dirs": [root, *(root / one for one in given.add_dirs)],
            "settings": str(root / str(given.settings)) if is_file else given.settings,
            "plugins": [{**one, "path": str(root / one["path"])} for one in given.plugins],
            "extra_args": {"project-config-root": str(root)} | given.extra_args,
        }

    def _limits_left(self) -> dict[str, Any]:
        """Claude counts turns and dollars from the start of its process."""
        left: dict[str, Any] = {}
        if self._given.max_turns:
            turns = sum(part.result.num_turns if part.turns is None else part.turns for part in self._past)
            turns += self._turns.count
            if turns >= self._given.max_turns and not self._calls.queued:  # Claude asks its model once more anyway
                self._is_last_turn, self._hooks.denial = True, "No turns are left."
            left["max_turns"] = max(self._given.max_turns - turns, 1)
        if self._given.max_budget_usd is not None:
            known = [part.usd for part in self._past if part.usd is not None]
            spent = sum(known) if len(known) == len(self._past) else self._past[-1].result.total_cost_usd or 0
            left["max_budget_usd"] = max(self._given.max_budget_usd - spent, 1e-9)  # it must be positive
        return left

    async def _run(self) -> Part:
        """Run Claude's process, and return a part that tells the next step how to continue."""
        earlier = [part.result for part in self._past]
        await self._run_process(earlier)
        result = self._final_result(earlier)
        part = self._part(result)
        call = self._held(result)
        self._check_approvals(call)
        self._check_decided_call()
        if result.deferred_tool_use is not None:
            return self._defer(part, result.deferred_tool_use, call)
        if not self._calls.queued:
            return part
        if self._calls.resumed and self._calls.resumed.is_open:
            raise RuntimeError(f"Claude did not resume its call of {self._calls.resumed.tool}")
        return replace(part, has_more=True, owes_prompt=self._has_prompt)

    async def _run_process(self, earlier: list[ResultMessage]) -> None:
        """Follow the process to its end, and count what it has spent even if it fails."""
        results = self._results
        try:
            await self._follow()
        except ProcessError as error:
            # After an interrupted turn, the SDK does not make it a `ResultError`.
            is_explained = self._continues and results and results[-1].is_error
            if not is_explained:
                raise
            if not self._is_last_turn:
                known = error if isinstance(error, ResultError) else None
                raise session_error(added_up([*earlier, results[-1]]), self._given, known) from None
        finally:
            self._sender.settle()
            self._usd, tokens = spent_in(results[-1], earlier, is_new=self._is_new) if results else (0, 0)
            current_step().spend(usd=self._usd, tokens=tokens)
        has_response = results and results[-1].duration_api_ms > (earlier[-1].duration_api_ms if earlier else 0)
        if has_response and not tokens:
            warn_of_missing_usage(self._given.model)

    def _final_result(self, earlier: list[ResultMessage]) -> ResultMessage:
        """Return the result of the process, or raise the reason why it has none that counts."""
        if (failure := self._hooks.failure or self._calls.failure) is not None:
            raise failure
        if not self._results:
            raise RuntimeError("the session ended without a result")
        if self._is_last_turn:
            raise session_error(added_up([*earlier, out_of_turns(self._results[-1])]), self._given)
        return self._results[-1]

    def _check_approvals(self, stopped_for: TranscriptCall | None) -> None:
        """Check that Claude has stopped for a call that needs people."""
        for call in self._calls.checked:
            is_refused = call.is_held and not (call.is_waiting or call.record.fields["hooks"])
            if is_refused:
                warn(f"Claude has refused a call of {call.tool} itself, so nobody was asked about it", in_steps=True)
        unasked = self._hooks.unasked()
        if unasked and stopped_for is None:
            raise RuntimeError(f"Claude did not stop for the approval of {unasked[0].tool}, so the call has not run")

    def _check_decided_call(self) -> None:
        """Check that Claude has resumed the call that people decided, if only to refuse it."""
        call, decision = self._calls.resumed, self._hooks.decision
        if call is None or decision is None or call in self._calls.checked:
            return
        if call.outcome != "error":
            raise RuntimeError("Claude did not resume the call that people have decided, so it has not run")
        if decision.allowed and decision.was_asked:
            warn(f"Claude has refused an approved call of {call.tool} itself, and told its model why", in_steps=True)
        if self._calls.queued and (notice := self._hooks.refusal_notice()):  # there was no prompt to add it to
            self._transcript.write(type="user", isMeta=True, message={"role": "user", "content": notice})

    def _defer(self, part: Part, held: DeferredToolUse, call: TranscriptCall | None) -> Part:
        """Leave the session so that it can resume at a deferred call. Without a `call`, the user's hook deferred it."""
        has_files = not self._is_new or self._transcript.added or self._given.enable_file_checkpointing
        if not has_files:
            advice = "its files are not in the folder of this process; set CLAUDE_CONFIG_DIR instead of HOME"
            raise InvalidOptionError("ClaudeAgentOptions.env", f"the session cannot be continued, because {advice}")
        if call is None:
            self._transcript.write(type=FOR_CALLER, id=held.id)
            return replace(part, is_for_people=False)
        self._transcript.defer(call)
        return replace(
            part,
            call=[call.response, call.place],
            owes_prompt=self._owes_prompt(),
            hook_answers=call.record.fields["hooks"],
        )

    def _part(self, result: ResultMessage) -> Part:
        return Part(result, self._transcript.added, self._turns.count, self._usd, directory=self._calls.directory)

    def _held(self, result: ResultMessage) -> TranscriptCall | None:
        """The first of the calls for which Claude has stopped, if the policy has deferred it."""
        held, unasked = result.deferred_tool_use, self._hooks.unasked()
        if held and any(one.id == held.id for one in unasked):
            return next(one for one in (*self._transcript.calls, *unasked) if one in unasked)
        return next((one for one in self._calls.queued[:1] if one.is_waiting and (not held or held.id == one.id)), None)

    def _owes_prompt(self) -> bool:
        return self._has_prompt and self._calls.resumed is not None and len(self._results) == 1

    async def _follow(self) -> None:
        """Read the messages. Only a cancel makes `query` stop its process before it returns."""
        hooks, transcript, tasks = self._hooks, self._transcript, set[str]()
        is_in_turn = self._calls.resumed or self._is_before_request
        is_due = self._has_prompt and not self._calls.queued
        prompt = self._turn.prompt if is_due else _nothing() if is_in_turn else CONTINUE
        stop = asyncio.timeout(None)
        try:
            async with stop:
                async for message in query(prompt=prompt, options=self._options()):
                    kind, data = (message.subtype, message.data) if isinstance(message, SystemMessage) else ("", {})
                    if kind in ("task_started", "task_notification"):
                        (tasks.add if kind == "task_started" else tasks.discard)(data["task_id"])
                    hooks.is_prompted |= kind == "init"
                    try:
                        if not (transcript.is_closed or self._calls.puts_off(message)):
                            await self._note(message)
                    except Exception as error:  # noqa: BLE001 - raised when the process has ended
                        hooks.failure, transcript.is_closed = error, True
                    if transcript.is_closed and (tasks or kind == "init" or hooks.failure) and stop.when() is None:
                        stop.reschedule(0)
        except TimeoutError:
            if not stop.expired():
                raise

    async def _note(self, message: Message) -> None:
        await self._calls.note(message)
        self._turns.note(message)
        self._sender.note(message)
        if isinstance(message, ResultMessage):
            if (call := self._held(message)) and not message.is_error:
                held = DeferredToolUse(call.id, call.tool, call.record.fields["input"])
                message = replace(message, deferred_tool_use=held, stop_reason="tool_deferred", result="")
            self._results.append(self._turns.with_recovered(message))
            self._transcript.is_closed = bool(call or self._calls.queued)  # a background task's end would begin a turn
        is_wanted = self._given.include_partial_messages or not isinstance(message, StreamEvent)
        if is_wanted and self._turn.on_message and inspect.isawaitable(waiting := self._turn.on_message(message)):
            await waiting


async def _nothing() -> AsyncIterator[Any]:
    """No new prompt: Claude continues with the tool that was held."""
    no_prompts: tuple[Any, ...] = ()
    for one in no_prompts:
        yield one
