"""Runs one process of Claude Code (*Claude*) as the body of a step.

A `Turn` is one call of `run_claude` (`agents/claude.py`), which executes `Turn.next_part` as a step until the turn is
over. Each step returns a `Part`. If a tool call needs an approval, our hook *defers* it, which ends the process and the
step. `run_claude` asks people, and the next step's process *resumes* that call. After a crash, the step's next try
continues from what was stored while it ran.

`_ClaudeProcess` connects the other modules: `transcript.py` stores the conversation, `calls.py` the tool calls, and
`hooks.py` applies the policy. Claude resumes only one call per process, so any other unfinished calls are *queued* for
further steps. Each of these objects assigns only its own attributes, and the others call its methods.

A `Part` is not a piece of streamed output. And in the SDK's `max_turns` and `num_turns`, and in `Part.turns`, a turn is
one response of the model. A call is *checked* once Claude has asked our hook about it, and *waiting* while that hook
has deferred it and it has no result. An *entry* is one line of the transcript.
"""

import asyncio
import inspect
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

from osprotocol._legacy.agents import directory_of_claude
from osprotocol._runtime.adapters import AgentStep
from osprotocol.agents._calls import CallRecord
from osprotocol.agents._claude.calls import ProcessCalls
from osprotocol.agents._claude.closures import ClosureVariables
from osprotocol.agents._claude.hooks import Hooks
from osprotocol.agents._claude.sending import StreamSender
from osprotocol.agents._claude.servers import McpServers, call_key
from osprotocol.agents._claude.totals import TurnCounter, combine_results, out_of_turns, session_error, spent_in
from osprotocol.agents._claude.transcript import (
    FOR_CALLER,
    MAIN_FILE,
    Entries,
    SessionTranscript,
    TranscriptCall,
    is_prompt,
)
from osprotocol.agents._claude.variables import VariableChanges
from osprotocol.agents._decisions import CallDecision
from osprotocol.agents._hosted import agent_step, key_prefix, this_run, warn
from osprotocol.agents._mcp_sessions import warn_of_new_session
from osprotocol.agents._streaming import Stream
from osprotocol.agents._usage import warn_of_missing_usage
from osprotocol.agents.policy import Policy
from osprotocol.codec import StepCodec
from osprotocol.context import current_step
from osprotocol.errors import InvalidOptionError

_RESULT_FIELDS = frozenset(result_field.name for result_field in fields(ResultMessage))
"""The fields of `ResultMessage` in the installed SDK. A stored result may come from a version with other fields."""
CONTINUE_PROMPT = "Continue from where you left off."
"""The prompt with which we make Claude continue. Journals and session files contain it, so it must never change."""
_MIN_BUDGET_USD = 1e-9
"""The budget of a process when nothing is left, because Claude requires a positive one."""


@dataclass
class Part:
    """The result of one step, which says how the turn continues. It is stored by its field names.

    Attributes:
        result: Claude's last message.
        entries: the entries that the step has added to the transcript.
        turns: the number of model responses that count toward `max_turns`; None if they were not counted.
        usd: the cost of the step; None if it was not stored.
        hook_answers: what the user's hooks have returned for the deferred call, by their location in the options.
        is_for_people: whether the policy has deferred the call. False if the user's own hook has.
        has_failed: whether the session failed after a tool call had begun. This step succeeds and the next one raises
            the error, so that a retry continues from here and keeps what the call has changed.
        call: ``[response, index]`` of the deferred `TranscriptCall`, or None. Read it through `deferred_record`.
        directory: the directory of Claude's shell, relative to the option `cwd`; None if it was not stored.
        owes_prompt: whether the next step must still send the prompt. Claude has not reached it, because it is first
            finishing a call that the user's hook had deferred in an earlier turn.
        has_more: whether the next step must resume another call that an interruption has left open.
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

    def deferred_record(self) -> CallRecord | None:
        """Return the record of the deferred call, as `TranscriptCall.record` does; None if `call` is None."""
        if self.call is None:
            return None
        response, index = self.call
        return CallRecord.in_step(response, index, tool="", arguments=None)


def _bare_result(subtype: str, *, is_error: bool, session_id: str, text: str | None = None) -> ResultMessage:
    """Return a result message without durations and turns, for a step in which Claude has sent none."""
    return ResultMessage(
        subtype, duration_ms=0, duration_api_ms=0, is_error=is_error, num_turns=0, session_id=session_id, result=text
    )


class PartCodec(StepCodec[Part]):
    """Converts a `Part` to and from JSON."""

    def dump(self, value: Part) -> Any:
        return asdict(value)

    def load(self, data: Any) -> Part:
        if not isinstance(data, dict):  # A person has supplied the result of an interrupted step.
            return Part(_bare_result("success", is_error=False, session_id="", text=str(data)))
        result_fields = {name: value for name, value in data["result"].items() if name in _RESULT_FIELDS}
        if result_fields["deferred_tool_use"] is not None:
            result_fields["deferred_tool_use"] = DeferredToolUse(**result_fields["deferred_tool_use"])
        return Part(**data | {"result": ResultMessage(**result_fields)})


@dataclass
class Turn:
    """The arguments and the progress of one call of `run_claude`.

    Attributes:
        variables: the workflow's variables that the user's callbacks can change.
        earlier_turn_parts: the parts of the run's earlier turns.
        parts: the parts of this turn so far. `run_claude` appends to it.
        decision: the decision about the call that the last part has deferred. `run_claude` sets it.
        failure: the error that the last part has left for the next step to raise. It is not stored, so a retry of the
            run continues the session.
    """

    prompt: str
    options: ClaudeAgentOptions
    policy: Policy | None
    on_message: Callable[[Message], Awaitable[None] | None] | None
    stream: Stream
    variables: ClosureVariables
    earlier_turn_parts: list[Part]
    parts: list[Part] = field(default_factory=list)
    decision: CallDecision | None = None
    failure: Exception | None = None

    async def next_part(self) -> Part:
        """Run one Claude process, and return its part. This is the body of a step."""
        step = agent_step()
        # The run's prefix is left out of the key, because a fork has another one.
        step_identity = [step.idempotency_key.removeprefix(key_prefix()), self.prompt]
        # The first try of the step writes this record, so any fields in it show that this is a later try.
        record = CallRecord.in_step(step_identity, index=None, tool="session", arguments=None)
        is_repeated = bool(record.fields)
        if not is_repeated:
            follows_failure = self.parts and self.parts[-1].has_failed
            record.update(
                shares_key=this_run().old.has_try(step.position, step.idempotency_key) and not follows_failure
            )
        # The previous step has left this error to be raised here; see `Part.has_failed`.
        if self.failure is not None:
            raise self.failure
        if record.fields["shares_key"]:
            warn("An earlier release began this step of Claude, so its calls share one idempotency key", in_steps=True)
        changes = VariableChanges(self.variables, step_identity)
        async with changes.recording():
            process = _ClaudeProcess(self, step, step_identity, changes, shares_key=record.fields["shares_key"])
            return await process.run(is_repeated=is_repeated)


def _is_users_prompt(entry: Any) -> bool:
    """Return whether a transcript entry is a prompt other than our own `CONTINUE_PROMPT`."""
    return is_prompt(entry) and entry["message"]["content"] != CONTINUE_PROMPT


class _ClaudeProcess:
    """One try of a step, with its Claude process. Call `run` once.

    Args:
        turn: the turn that the step belongs to.
        step: the running step.
        step_identity: JSON data that identifies the step in all of its tries.
        changes: stores what tools change in the workflow's variables.
        shares_key: whether all calls get the step's idempotency key; see `_legacy/tool_calls.py`.

    Attributes:
        _results: the result messages of this process. There is one for each prompt or resumed call that Claude has
            worked on.
        _is_new_session: whether the turn begins a new session, instead of continuing a conversation.
        _continues_turn: whether an earlier step or try has begun this turn.
        _must_send_prompt: whether the user's prompt has yet to be sent.
        _responses: counts the model's responses. The SDK calls these *turns* too, as in `max_turns`.
        _is_out_of_turns: whether `max_turns` is used up, so that this process may only finish the resumed call.
        _is_before_request: whether the previous process was interrupted when it was the model's turn to respond.
    """

    def __init__(
        self, turn: Turn, step: AgentStep, step_identity: object, changes: VariableChanges, *, shares_key: bool
    ) -> None:
        self._turn = turn
        self._user_options = turn.options
        self._past_parts = turn.parts
        self._transcript = SessionTranscript(turn.options, step_identity)
        self._calls = ProcessCalls(turn.options, self._transcript, changes, step.idempotency_key, shares_key=shares_key)
        self._hooks = Hooks(turn.options, turn.policy, self._calls)
        self._sender = StreamSender(step, turn.stream)
        self._results: list[ResultMessage] = []
        self._responses = TurnCounter()
        self._usd = 0.0
        self._is_new_session = turn.options.resume is None and not turn.options.continue_conversation
        self._continues_turn = bool(turn.parts or self._transcript.added)
        self._must_send_prompt = turn.parts[-1].owes_prompt if turn.parts else not self._continues_turn
        self._is_out_of_turns = False
        self._is_before_request = False
        self._servers = McpServers(turn.options, self._calls)
        step_key = step.idempotency_key
        # An in-process tool sees the idempotency key of its own call; see `servers.py`.
        step.use_keys(lambda: call_key.get() or step_key)

    async def run(self, *, is_repeated: bool) -> Part:
        """Prepare the session, run the process, and return its part. `is_repeated` says that this is a later try.

        An error is raised at once only if no tool call has begun. Otherwise it is left for the next step; see
        `Part.has_failed`.
        """
        transcript = self._transcript
        part = None
        await self._open(is_repeated)
        self._calls.modes.recover(transcript.calls, continues_turn=self._continues_turn)
        self._warn_of_new_sessions()
        self._deny_calls_if_out_of_turns()
        try:
            part = await self._run()
        except Exception as error:
            # A call gets its idempotency key when the policy lets it pass.
            has_begun_call = any(call.record.key for call in self._calls.checked)
            if not has_begun_call:
                raise
            self._turn.failure = error
            fallback = _bare_result("error_during_execution", is_error=True, session_id=transcript.session)
            last_result = self._results[-1] if self._results else fallback
            part = replace(self._make_part(last_result), has_failed=True)
        finally:
            # Claude's own file is out of date if Claude has worked on a temporary copy, or if we have written a
            # deferral.
            has_deferred = part is not None and part.result.deferred_tool_use is not None
            if transcript.added and (transcript.needs_copy or has_deferred):
                self._calls.write_results()
                # Without a part, this try may have lost the run, and another worker may be using the session.
                await transcript.save(may_replace=part is not None)
        return part

    async def _open(self, is_repeated: bool) -> None:
        """Load the transcript, decide which call Claude resumes, and take over the output of earlier tries."""
        transcript, options = self._transcript, self._user_options
        session = await self._find_session_id()
        earlier_entries = [part.entries for part in self._turn.earlier_turn_parts if part.result.session_id == session]
        await transcript.open(session, earlier_entries, [part.entries for part in self._past_parts])
        if self._continues_turn:
            self._recover()
            transcript.choose_copy(is_repeated=is_repeated, has_file_checkpoints=options.enable_file_checkpointing)
        else:
            self._calls.close_earlier_turn()
        # Update the session's home (Claude's local file or the user's store) before Claude reads it. That is
        # unnecessary if the home is the local file and Claude will work on a copy.
        ignores_local_file = transcript.needs_copy and options.session_store is None
        if session and not ignores_local_file:
            await transcript.save(may_replace=self._continues_turn)
        recovered_entries = transcript.added.get(MAIN_FILE, [])
        if options.fork_session and not self._past_parts:  # A fork's file also has the earlier turns, so skip those.
            prompt_indexes = [index for index, entry in enumerate(recovered_entries) if _is_users_prompt(entry)]
            recovered_entries = recovered_entries[max(prompt_indexes, default=0) :]
        self._sender.resend(recovered_entries, transcript.calls)
        self._responses.recover(recovered_entries)

    async def _find_session_id(self) -> str:
        """Return the id of the session that this process continues, or an empty string for a new session."""
        if self._transcript.session:  # An earlier try of this step has stored it.
            return self._transcript.session
        session = self._past_parts[-1].result.session_id if self._past_parts else self._user_options.resume
        if not session and self._user_options.continue_conversation:
            return await self._transcript.newest_session()
        return session or ""

    def _recover(self) -> None:
        """Restore the state of a turn that continues: the directory, the resumed call, and the decision about it."""
        main_entries = self._transcript.files[MAIN_FILE]
        directory = "."
        if self._past_parts:
            last_part = self._past_parts[-1]
            directory = last_part.directory or directory_of_claude(last_part.entries.get(MAIN_FILE, main_entries))
        # This also chooses the call to resume, and queues the other open calls.
        self._calls.recover(directory)
        call = self._calls.resumed
        if call is None:
            message_types = [entry["type"] for entry in main_entries if entry["type"] in ("user", "assistant")]
            # A ``user`` entry is a prompt or a tool result, so the model has yet to respond.
            self._is_before_request = message_types[-1:] == ["user"]
            if self._is_before_request:
                self._hooks.note_prompted()
        elif self._was_deferred_by_last_part(call):
            self._hooks.prepare_resuming(call, self._turn.decision, self._past_parts[-1].hook_answers)
        else:
            # An interruption has left this call open, and no decision is about it.
            self._hooks.prepare_resuming(call, decision=None, answers_in_part={})

    def _was_deferred_by_last_part(self, call: TranscriptCall) -> bool:
        """Return whether the previous step has ended by deferring this call, so that `Turn.decision` is about it."""
        deferred = self._past_parts[-1].result.deferred_tool_use if self._past_parts else None
        if deferred is None or deferred.id != call.id:
            return False
        # The model may reuse an id. A call from this step is not the one that people have decided about.
        return not any(entry.get("uuid") == call.response for entry in self._transcript.added.get(MAIN_FILE, ()))

    def _deny_calls_if_out_of_turns(self) -> None:
        """Make the hooks deny new calls if earlier processes have used up `max_turns`.

        The limit alone is not enough: Claude asks the model once more after the resumed call, whatever the limit is.
        """
        max_turns = self._user_options.max_turns
        if self._continues_turn and max_turns and self._used_turns() >= max_turns and not self._calls.queued:
            self._is_out_of_turns = True
            self._hooks.deny_new_calls("No turns are left.")

    def _used_turns(self) -> int:
        """Return how many of `max_turns` the earlier steps and tries have used."""
        # A part without a count of its own falls back on Claude's number.
        in_parts = sum(part.result.num_turns if part.turns is None else part.turns for part in self._past_parts)
        return in_parts + self._responses.count

    def _warn_of_new_sessions(self) -> None:
        """Warn about each external MCP server that was used before, because this process connects to it anew."""
        parts = [part.entries for part in (*self._turn.earlier_turn_parts, *self._past_parts)]
        for server in self._servers.external_names(self._transcript.executed_calls(parts)):
            warn_of_new_session(server)

    def _process_options(self) -> ClaudeAgentOptions:
        """Return the options for the process: the user's, with our hooks, our store, and what is needed to resume."""
        options = self._user_options
        overrides: dict[str, Any] = {"session_store": self._transcript, "session_store_flush": "eager"}
        # Stream events are needed to send tokens, and to count the turns across processes.
        if self._turn.stream or (self._turn.policy is not None and options.max_turns):
            overrides["include_partial_messages"] = True
        if isinstance(options.mcp_servers, dict):
            overrides["mcp_servers"] = self._servers.with_keys()
        # The SDK rejects this option together with a session store. Ours leaves Claude's files in place, so turn the
        # feature on through the environment.
        if options.enable_file_checkpointing and options.session_store is None:
            env = options.env | {"CLAUDE_CODE_ENABLE_SDK_FILE_CHECKPOINTING": "true"}
            overrides |= {"enable_file_checkpointing": False, "env": env}
        overrides |= {"resume": self._transcript.session or None, "continue_conversation": False}
        if self._is_before_request:
            # This makes Claude ask the model without a new prompt.
            overrides["env"] = overrides.get("env", options.env) | {"CLAUDE_CODE_RESUME_INTERRUPTED_TURN": "1"}
        if self._continues_turn:
            # These options apply only to the start of the turn, so reset them to None.
            overrides |= dict.fromkeys(("session_id", "resume_session_at", "resume_drops_turn"))
            overrides |= {"fork_session": False} | self._remaining_limits() | self._directory_options()
        return self._calls.modes.restore(replace(options, hooks=self._hooks.matchers(), **overrides))

    def _directory_options(self) -> dict[str, Any]:
        """Return the options that start Claude in the directory where its shell was, but in the same project.

        Raises:
            FileNotFoundError: the directory is gone, and the resumed call would run in the wrong place.
        """
        options = self._user_options
        root = Path(self._calls.root)
        cwd = (root / self._calls.directory).resolve()
        if cwd == root:
            return {}
        if not cwd.is_dir():
            call, decision = self._calls.resumed, self._hooks.decision
            is_rejected = decision is not None and not decision.allowed
            if call is None or call.tool.startswith("mcp__") or is_rejected:
                return {}  # No call depends on the directory, and Claude informs the model of the change.
            raise FileNotFoundError(f"Claude called {call.tool} in {cwd}, which is gone. Restore it, and retry the run")
        # The option is a dict of servers, or the path of a file whose servers we cannot see.
        servers = options.mcp_servers
        may_start_servers = not isinstance(servers, dict) or any("command" in server for server in servers.values())
        if may_start_servers:
            warn(f"Claude starts its MCP servers again in {cwd}, so their paths must be absolute", in_steps=True)
        # `settings` is a path or JSON text. All relative paths must still refer to the original directory.
        is_file = options.settings and not options.settings.lstrip().startswith("{")
        return {
            "cwd": cwd,
            "add_dirs": [root, *(root / directory for directory in options.add_dirs)],
            "settings": str(root / str(options.settings)) if is_file else options.settings,
            "plugins": [{**plugin, "path": str(root / plugin["path"])} for plugin in options.plugins],
            "extra_args": {"project-config-root": str(root)} | options.extra_args,
        }

    def _remaining_limits(self) -> dict[str, Any]:
        """Return options with the remainder of `max_turns` and `max_budget_usd`, which Claude counts per process."""
        options = self._user_options
        remaining: dict[str, Any] = {}
        if options.max_turns:
            remaining["max_turns"] = max(options.max_turns - self._used_turns(), 1)
        if options.max_budget_usd is not None:
            remaining["max_budget_usd"] = max(options.max_budget_usd - _cost_of(self._past_parts), _MIN_BUDGET_USD)
        return remaining

    async def _run(self) -> Part:
        """Run the process, check how it has ended, and return the part that says how the turn continues.

        - A hook has deferred a call: the part names it, and `run_claude` asks people or returns it to its caller.
        - Other open calls are queued: the part has `has_more`, and another step follows.
        - Otherwise the turn is over.
        """
        earlier_results = [part.result for part in self._past_parts]
        await self._run_process(earlier_results)
        result = self._final_result(earlier_results)
        part = self._make_part(result)
        call = self._call_to_approve(result)
        self._check_approvals(call)
        self._check_decided_call()
        if result.deferred_tool_use is not None:
            return self._defer(part, result.deferred_tool_use, call)
        if not self._calls.queued:
            return part
        if self._calls.resumed and self._calls.resumed.is_open:
            raise RuntimeError(f"Claude did not resume its call of {self._calls.resumed.tool}")
        return replace(part, has_more=True, owes_prompt=self._must_send_prompt)

    async def _run_process(self, earlier_results: list[ResultMessage]) -> None:
        """Run the process to its end, and charge its cost to the run even if it fails.

        `earlier_results` are the results of the turn's earlier steps.
        """
        results = self._results
        try:
            await self._read_messages()
        except ProcessError as error:
            # If a continued turn ends in an error result, report that result with the numbers of the whole turn. The
            # SDK raises a plain `ProcessError` for it after an interruption, and a `ResultError` otherwise.
            has_error_result = self._continues_turn and results and results[-1].is_error
            if not has_error_result:
                raise
            # If no turns were left, the error is expected, and `_final_result` reports it.
            if not self._is_out_of_turns:
                result_error = error if isinstance(error, ResultError) else None
                raise session_error(
                    combine_results([*earlier_results, results[-1]]), self._user_options, result_error
                ) from None
        finally:
            self._sender.end_draft()
            if results:
                self._usd, tokens = spent_in(results[-1], earlier_results, is_new=self._is_new_session)
            else:
                self._usd = tokens = 0
            current_step().spend(usd=self._usd, tokens=tokens)
        # `duration_api_ms` is a running total, so it grows only if this process has asked the model.
        earlier_api_ms = earlier_results[-1].duration_api_ms if earlier_results else 0
        has_response = results and results[-1].duration_api_ms > earlier_api_ms
        if has_response and not tokens:
            warn_of_missing_usage(self._user_options.model)

    def _final_result(self, earlier_results: list[ResultMessage]) -> ResultMessage:
        """Return the last result of the process. Raise an error if a hook has failed or no turns were left."""
        if (failure := self._hooks.failure or self._calls.failure) is not None:
            raise failure
        if not self._results:
            raise RuntimeError("the session ended without a result")
        if self._is_out_of_turns:
            raise session_error(
                combine_results([*earlier_results, out_of_turns(self._results[-1])]), self._user_options
            )
        return self._results[-1]

    def _check_approvals(self, stopped_for: TranscriptCall | None) -> None:
        """Raise an error if our hook has deferred a call, but Claude has not stopped for any.

        `stopped_for` is the result of `_call_to_approve`. This also warns about deferred calls that Claude has rejected
        itself.
        """
        for call in self._calls.checked:
            # A held call that no longer waits got its result from Claude itself, or from a hook of the user's.
            is_refused = call.is_held and not (call.is_waiting or call.record.fields["hooks"])
            if is_refused:
                warn(f"Claude has refused a call of {call.tool} itself, so nobody was asked about it", in_steps=True)
        waiting = self._hooks.waiting_calls()
        if waiting and stopped_for is None:
            raise RuntimeError(f"Claude did not stop for the approval of {waiting[0].tool}, so the call has not run")

    def _check_decided_call(self) -> None:
        """Raise an error if Claude has neither resumed nor rejected the call that people have decided about."""
        call, decision = self._calls.resumed, self._hooks.decision
        if call is None or decision is None or call in self._calls.checked:
            return
        if call.outcome != "error":
            raise RuntimeError("Claude did not resume the call that people have decided, so it has not run")
        if decision.allowed and decision.was_asked:
            warn(f"Claude has refused an approved call of {call.tool} itself, and told its model why", in_steps=True)
        # The notice is normally added to the next prompt, but that is blocked while calls are queued.
        if self._calls.queued and (notice := self._hooks.refusal_notice()):
            self._transcript.write(type="user", isMeta=True, message={"role": "user", "content": notice})

    def _defer(self, part: Part, deferred: DeferredToolUse, call: TranscriptCall | None) -> Part:
        """Prepare the transcript for resuming a deferred call, and return the completed part.

        `deferred` is the call as Claude reports it. `call` is None if the user's own hook has deferred it.
        """
        # If a new session has reported no entries, Claude writes them to a folder that the SDK does not watch.
        has_files = not self._is_new_session or self._transcript.added or self._user_options.enable_file_checkpointing
        if not has_files:
            advice = "its files are not in the folder of this process; set CLAUDE_CONFIG_DIR instead of HOME"
            raise InvalidOptionError("ClaudeAgentOptions.env", f"the session cannot be continued, because {advice}")
        if call is None:
            self._transcript.write(type=FOR_CALLER, id=deferred.id)
            return replace(part, is_for_people=False)
        self._transcript.defer(call)
        return replace(
            part,
            call=[call.response, call.index],
            owes_prompt=self._owes_prompt(),
            hook_answers=call.record.fields["hooks"],
        )

    def _make_part(self, result: ResultMessage) -> Part:
        return Part(result, self._transcript.added, self._responses.count, self._usd, directory=self._calls.directory)

    def _call_to_approve(self, result: ResultMessage) -> TranscriptCall | None:
        """Return the waiting call to ask people about next, or None if the policy has deferred none.

        If Claude has stopped for a call that our hook deferred, this is the first waiting call in the model's order.
        Otherwise it is the first queued call, if that is waiting.
        """
        deferred, waiting = result.deferred_tool_use, self._hooks.waiting_calls()
        if deferred and any(call.id == deferred.id for call in waiting):
            # `waiting` is appended for a call that the transcript has never reported.
            return next(call for call in (*self._transcript.calls, *waiting) if call in waiting)
        if not self._calls.queued:
            return None
        first_queued = self._calls.queued[0]
        stopped_for_other = deferred is not None and deferred.id != first_queued.id
        return first_queued if first_queued.is_waiting and not stopped_for_other else None

    def _owes_prompt(self) -> bool:
        """Return whether Claude has stopped while finishing the resumed call's turn, before it reached the prompt."""
        # The resumed call and the prompt each yield a result message, so a single one means that only the call was
        # handled.
        return self._must_send_prompt and self._calls.resumed is not None and len(self._results) == 1

    async def _read_messages(self) -> None:
        """Start the process, and handle its messages until it ends or must be stopped."""
        hooks, transcript = self._hooks, self._transcript
        background_tasks: set[str] = set()
        prompt = self._choose_prompt()
        # Only a cancellation makes `query` stop its process before it returns. Rescheduling this timeout causes one.
        stop = asyncio.timeout(None)
        try:
            async with stop:
                async for message in query(prompt=prompt, options=self._process_options()):
                    _track_background_tasks(message, background_tasks)
                    begins_turn = isinstance(message, SystemMessage) and message.subtype == "init"
                    if begins_turn:
                        hooks.note_prompted()
                    try:
                        if not (transcript.is_closed or self._calls.is_deferral_notice(message)):
                            await self._handle_message(message)
                    except Exception as error:  # noqa: BLE001 - raised when the process has ended
                        hooks.note_failure(error)
                        transcript.close()
                    # Once the transcript is closed, wait for a normal exit, unless Claude would keep working or a
                    # callback has failed.
                    cannot_wait_for_exit = background_tasks or begins_turn or hooks.failure
                    is_stopping = stop.when() is not None
                    if transcript.is_closed and cannot_wait_for_exit and not is_stopping:
                        stop.reschedule(0)
        except TimeoutError:
            if not stop.expired():
                raise

    def _choose_prompt(self) -> str | AsyncIterator[Any]:
        """Return what to send to the process: the user's prompt, nothing, or `CONTINUE_PROMPT`."""
        if self._must_send_prompt and not self._calls.queued:
            return self._turn.prompt
        # In the middle of a turn, Claude continues by itself.
        if self._calls.resumed or self._is_before_request:
            return _no_prompts()
        return CONTINUE_PROMPT

    async def _handle_message(self, message: Message) -> None:
        """Record, count and stream a message from Claude, and pass it to the user's `on_message`."""
        await self._calls.store_results(message)
        self._responses.note(message)
        self._sender.send_message(message)
        if isinstance(message, ResultMessage):
            # Report the call that people will be asked about, which may not be the one that Claude names.
            if (call := self._call_to_approve(message)) and not message.is_error:
                deferred = DeferredToolUse(call.id, call.tool, call.record.fields["input"])
                message = replace(message, deferred_tool_use=deferred, stop_reason="tool_deferred", result="")
            self._results.append(self._responses.with_recovered(message))
            # The turn is suspended, so ignore what follows. The end of a background task would make Claude begin
            # another turn.
            if call or self._calls.queued:
                self._transcript.close()
        is_wanted = self._user_options.include_partial_messages or not isinstance(message, StreamEvent)
        if is_wanted and self._turn.on_message:
            callback_result = self._turn.on_message(message)
            if inspect.isawaitable(callback_result):
                await callback_result


def _track_background_tasks(message: Message, task_ids: set[str]) -> None:
    """Add the background task whose start a message reports to `task_ids`, or remove the one whose end it reports."""
    if not isinstance(message, SystemMessage):
        return
    if message.subtype == "task_started":
        task_ids.add(message.data["task_id"])
    elif message.subtype == "task_notification":
        task_ids.discard(message.data["task_id"])


async def _no_prompts() -> AsyncIterator[Any]:
    """Yield no prompts, so that Claude only continues its unfinished turn."""
    no_prompts: tuple[Any, ...] = ()
    for prompt in no_prompts:
        yield prompt


def _cost_of(parts: list[Part]) -> float:
    """Return what the steps of a turn have cost so far, in USD."""
    costs = [part.usd for part in parts if part.usd is not None]
    if len(costs) == len(parts):
        return sum(costs)
    # A part has no cost, so use Claude's running total.
    return parts[-1].result.total_cost_usd or 0
