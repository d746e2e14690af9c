"""Runs one process of Claude Code (*Claude*) as the body of a step.

A `Turn` is one call of `run_claude` (`agents/claude.py`), which executes `Turn.next_part` as a step until the turn is
over. Each step returns a `Part`. If a tool call needs an approval, our hook *defers* it, which ends the process and the
step. `run_claude` asks people, and the next step's process *resumes* that call. After a crash, the step's next try
continues from what was stored while it ran.

`_ClaudeProcess` connects the other modules: `transcript.py` stores the conversation, `calls.py` the tool calls, and
`hooks.py` applies the policy. Claude resumes only one call per process, so any other unfinished calls are *queued* for
further steps.
"""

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
from osprotocol.agents._claude.calls import ProcessCalls
from osprotocol.agents._claude.closures import ClosureVariables
from osprotocol.agents._claude.hooks import Hooks
from osprotocol.agents._claude.sending import StreamSender
from osprotocol.agents._claude.servers import McpServers, call_key
from osprotocol.agents._claude.totals import TurnCounter, combine_results, out_of_turns, session_error, spent_in
from osprotocol.agents._claude.transcript import FOR_CALLER, Entries, SessionTranscript, TranscriptCall, is_prompt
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


@dataclass
class Part:
    """The result of one step, which says how the turn continues. It is stored by its field names.

    Attributes:
        result: Claude's last message.
        entries: the entries that the step has added to the transcript.
        turns: the number of model responses that count toward `max_turns`; None if they were not counted.
        usd: the cost of the step; None in the records of old releases.
        hook_answers: what the user's hooks have returned for the deferred call, by their location in the options.
        is_for_people: whether the policy has deferred the call. False if the user's own hook has.
        has_failed: whether the session failed after a tool call had begun. This step succeeds and the next one raises
            the error, so that a retry continues from here and keeps what the call has changed.
        call: the `response` and the index of the deferred `TranscriptCall`, which identify its record.
        directory: the directory of Claude's shell, relative to the option `cwd`; None in the records of old releases.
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


class PartCodec(StepCodec[Part]):
    """Converts a `Part` to and from JSON."""

    def dump(self, value: Part) -> Any:
        return asdict(value)

    def load(self, data: Any) -> Part:
        if not isinstance(data, dict):  # A person has supplied the result of an interrupted step.
            return Part(ResultMessage("success", 0, 0, False, 0, "", result=str(data)))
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
        step_identity = [step.idempotency_key.removeprefix(key_prefix()), self.prompt]
        # The first try of the step writes this record, so any fields in it show that this is a later try.
        record = CallRecord.in_step(step_identity, None, "session", None)
        is_repeated = bool(record.fields)
        if not is_repeated:
            follows_failure = self.parts and self.parts[-1].has_failed
            record.update(shares_key=this_run().was_begun_by_old_release(step) and not follows_failure)
        if self.failure is not None:
            raise self.failure
        if record.fields["shares_key"]:
            warn("An earlier release began this step of Claude, so its calls share one idempotency key", in_steps=True)
        changes = VariableChanges(self.variables, step_identity)
        async with changes.recording():
            return await _ClaudeProcess(self, step, step_identity, changes, record.fields["shares_key"]).run(
                is_repeated
            )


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
        shares_key: whether all calls get the step's idempotency key, because a release up to 0.3.0 began the step.

    Attributes:
        _results: the result messages of this process. There is one for each prompt or resumed call that Claude has
            worked on.
        _is_new_session: whether the turn begins a new session, instead of continuing a conversation.
        _continues_turn: whether an earlier step or try has begun this turn.
        _must_send_prompt: whether the user's prompt has yet to be sent.
        _is_last_turn: whether `max_turns` is used up, so that this process may only finish the resumed call.
        _is_before_request: whether the previous process was interrupted when it was the model's turn to respond.
    """

    def __init__(
        self, turn: Turn, step: AgentStep, step_identity: object, changes: VariableChanges, shares_key: bool
    ) -> None:
        self._turn, self._user_options, self._past_parts = turn, turn.options, turn.parts
        self._transcript = SessionTranscript(turn.options, step_identity)
        self._calls = ProcessCalls(turn.options, self._transcript, changes, step.idempotency_key, shares_key=shares_key)
        self._hooks, self._sender = Hooks(turn.options, turn.policy, self._calls), StreamSender(step, turn.stream)
        self._results: list[ResultMessage] = []
        self._turns, self._usd = TurnCounter(), 0.0
        self._is_new_session = turn.options.resume is None and not turn.options.continue_conversation
        self._continues_turn = bool(turn.parts or self._transcript.added)
        self._must_send_prompt = turn.parts[-1].owes_prompt if turn.parts else not self._continues_turn
        self._is_last_turn = self._is_before_request = False
        self._servers = McpServers(turn.options, self._calls)
        step_key = step.idempotency_key
        # An in-process tool sees the idempotency key of its own call; see `servers.py`.
        step.use_keys(lambda: call_key.get() or step_key)

    async def run(self, is_repeated: bool) -> Part:
        """Prepare the session, run the process, and return its part. `is_repeated` says that this is a later try.

        An error is raised at once only if no tool call has begun. Otherwise it is left for the next step; see
        `Part.has_failed`.
        """
        transcript, part = self._transcript, None
        await self._open(is_repeated)
        self._calls.modes.recover(transcript.calls, continues_turn=self._continues_turn)
        self._warn_of_new_sessions()
        try:
            part = await self._run()
        except Exception as error:
            if not any(call.record.key for call in self._calls.checked):
                raise
            self._turn.failure = error
            # The positional arguments are the subtype, two durations, `is_error`, `num_turns` and the session's id.
            fallback_result = ResultMessage("error_during_execution", 0, 0, True, 0, transcript.session)
            part = replace(self._make_part([fallback_result, *self._results][-1]), has_failed=True)
        finally:
            # Claude's own file is out of date if Claude has worked on a copy, or if we have written a deferral.
            if transcript.added and (transcript.is_copy or (part is not None and part.result.deferred_tool_use)):
                self._calls.write_results()
                # Without a part, this try may have lost the run, and another worker may be using the session.
                await transcript.save(may_replace=part is not None)
        return part

    async def _open(self, is_repeated: bool) -> None:
        """Load the transcript, decide which call Claude resumes, and take over the output of earlier tries."""
        transcript, calls, options = self._transcript, self._calls, self._user_options
        session = transcript.session or (
            self._past_parts[-1].result.session_id if self._past_parts else options.resume or ""
        )
        if not session and options.continue_conversation:
            session = await transcript.newest_session()
        earlier_entries = [part.entries for part in self._turn.earlier_turn_parts if part.result.session_id == session]
        await transcript.open(session, earlier_entries, [part.entries for part in self._past_parts])
        if self._continues_turn:
            self._recover()
            # Use a copy after an earlier try, whose process may still be writing to the local file.
            transcript.is_copy |= is_repeated or bool(transcript.added)
            # Claude's file checkpoints do not work with a temporary copy of the session.
            transcript.is_copy &= not options.enable_file_checkpointing
        else:
            calls.close_earlier_turn()
        if session and not (transcript.is_copy and options.session_store is None):
            await transcript.save(may_replace=self._continues_turn)
        recovered_entries = transcript.added.get("", [])
        if options.fork_session and not self._past_parts:  # A fork's file also has the earlier turns, so skip those.
            prompt_indexes = [index for index, entry in enumerate(recovered_entries) if _is_users_prompt(entry)]
            recovered_entries = recovered_entries[max(prompt_indexes, default=0) :]
        self._sender.resend(recovered_entries, transcript.calls)
        self._turns.recover(recovered_entries)

    def _recover(self) -> None:
        """Restore the state of a turn that continues: the directory, the resumed call, and the decision about it."""
        calls, hooks, last_part = self._calls, self._hooks, self._past_parts[-1] if self._past_parts else None
        if last_part is not None:
            # Old releases only: a part without `directory` gets it from the ``cwd`` of its first and last entries.
            directories = [
                entry["cwd"] for entry in last_part.entries.get("", self._transcript.files[""]) if "cwd" in entry
            ] or ["."]
            calls.directory = last_part.directory or os.path.relpath(directories[-1], directories[0])
        calls.recover()
        message_types = [
            entry["type"] for entry in self._transcript.files[""] if entry["type"] in ("user", "assistant")
        ]
        self._is_before_request = hooks.is_prompted = calls.resumed is None and message_types[-1:] == ["user"]
        if (call := calls.resumed) is not None:
            # The model may reuse an id. A call from this step is not the one that people have decided about.
            is_from_this_step = any(entry.get("uuid") == call.response for entry in self._transcript.added.get("", ()))
            if (
                last_part
                and (deferred := last_part.result.deferred_tool_use)
                and deferred.id == call.id
                and not is_from_this_step
            ):
                hooks.decision, hooks.earlier_answers = self._turn.decision, last_part.hook_answers
            hooks.earlier_answers = hooks.earlier_answers | call.record.fields.get("hooks", {})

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
        options, root, call, decision = (
            self._user_options,
            Path(self._calls.root),
            self._calls.resumed,
            self._hooks.decision,
        )
        if (cwd := (root / self._calls.directory).resolve()) == root:
            return {}
        if not cwd.is_dir():
            if call is None or call.tool.startswith("mcp__") or (decision and not decision.allowed):
                return {}  # No call depends on the directory, and Claude informs the model of the change.
            raise FileNotFoundError(f"Claude called {call.tool} in {cwd}, which is gone. Restore it, and retry the run")
        if not isinstance(options.mcp_servers, dict) or any(
            "command" in server for server in options.mcp_servers.values()
        ):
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
        """Return options with the remainder of `max_turns` and `max_budget_usd`, which Claude counts per process.

        If no turns are left, this also sets `_is_last_turn`, and makes the hooks deny new calls.
        """
        remaining: dict[str, Any] = {}
        if self._user_options.max_turns:
            turns = sum(part.result.num_turns if part.turns is None else part.turns for part in self._past_parts)
            turns += self._turns.count
            # Claude asks the model once more after the resumed call, whatever the limit is.
            if turns >= self._user_options.max_turns and not self._calls.queued:
                self._is_last_turn, self._hooks.denial_reason = True, "No turns are left."
            remaining["max_turns"] = max(self._user_options.max_turns - turns, 1)
        if self._user_options.max_budget_usd is not None:
            recorded_costs = [part.usd for part in self._past_parts if part.usd is not None]
            # Old releases only: if a part has no cost, use Claude's running total.
            spent = (
                sum(recorded_costs)
                if len(recorded_costs) == len(self._past_parts)
                else self._past_parts[-1].result.total_cost_usd or 0
            )
            remaining["max_budget_usd"] = max(
                self._user_options.max_budget_usd - spent, 1e-9
            )  # Claude requires a positive budget.
        return remaining

    async def _run(self) -> Part:
        """Run the process, check how it has ended, and return the part that says how the turn continues."""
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
            is_explained = self._continues_turn and results and results[-1].is_error
            if not is_explained:
                raise
            if not self._is_last_turn:
                result_error = error if isinstance(error, ResultError) else None
                raise session_error(
                    combine_results([*earlier_results, results[-1]]), self._user_options, result_error
                ) from None
        finally:
            self._sender.end_draft()
            self._usd, tokens = (
                spent_in(results[-1], earlier_results, is_new=self._is_new_session) if results else (0, 0)
            )
            current_step().spend(usd=self._usd, tokens=tokens)
        # `duration_api_ms` is a running total, so it grows only if this process has asked the model.
        has_response = results and results[-1].duration_api_ms > (
            earlier_results[-1].duration_api_ms if earlier_results else 0
        )
        if has_response and not tokens:
            warn_of_missing_usage(self._user_options.model)

    def _final_result(self, earlier_results: list[ResultMessage]) -> ResultMessage:
        """Return the last result of the process. Raise an error if a hook has failed or no turns were left."""
        if (failure := self._hooks.failure or self._calls.failure) is not None:
            raise failure
        if not self._results:
            raise RuntimeError("the session ended without a result")
        if self._is_last_turn:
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
        return Part(result, self._transcript.added, self._turns.count, self._usd, directory=self._calls.directory)

    def _call_to_approve(self, result: ResultMessage) -> TranscriptCall | None:
        """Return the waiting call to ask people about next, or None if the policy has deferred none.

        If Claude has stopped for a call that our hook deferred, this is the first waiting call in the model's order.
        Otherwise it is the first queued call, if that is waiting.
        """
        deferred, waiting = result.deferred_tool_use, self._hooks.waiting_calls()
        if deferred and any(call.id == deferred.id for call in waiting):
            return next(call for call in (*self._transcript.calls, *waiting) if call in waiting)
        return next(
            (call for call in self._calls.queued[:1] if call.is_waiting and (not deferred or deferred.id == call.id)),
            None,
        )

    def _owes_prompt(self) -> bool:
        """Return whether Claude has stopped while finishing the resumed call's turn, before it reached the prompt."""
        return self._must_send_prompt and self._calls.resumed is not None and len(self._results) == 1

    async def _read_messages(self) -> None:
        """Start the process, and handle its messages until it ends or must be stopped."""
        hooks, transcript, background_tasks = self._hooks, self._transcript, set[str]()
        is_in_turn = self._calls.resumed or self._is_before_request
        sends_prompt = self._must_send_prompt and not self._calls.queued
        # In the middle of a turn, Claude continues by itself. Otherwise it needs a prompt, the user's or ours.
        prompt = self._turn.prompt if sends_prompt else _no_prompts() if is_in_turn else CONTINUE_PROMPT
        # Only a cancellation makes `query` stop its process before it returns. Rescheduling this timeout causes one.
        stop = asyncio.timeout(None)
        try:
            async with stop:
                async for message in query(prompt=prompt, options=self._process_options()):
                    kind, data = (message.subtype, message.data) if isinstance(message, SystemMessage) else ("", {})
                    if kind in ("task_started", "task_notification"):
                        (background_tasks.add if kind == "task_started" else background_tasks.discard)(data["task_id"])
                    # Claude sends ``init`` whenever it begins a turn.
                    hooks.is_prompted |= kind == "init"
                    try:
                        if not (transcript.is_closed or self._calls.is_deferral_notice(message)):
                            await self._handle_message(message)
                    except Exception as error:  # noqa: BLE001 - raised when the process has ended
                        hooks.failure, transcript.is_closed = error, True
                    # Once the transcript is closed, wait for a normal exit, unless Claude would keep working or a
                    # callback has failed.
                    if (
                        transcript.is_closed
                        and (background_tasks or kind == "init" or hooks.failure)
                        and stop.when() is None
                    ):
                        stop.reschedule(0)
        except TimeoutError:
            if not stop.expired():
                raise

    async def _handle_message(self, message: Message) -> None:
        """Record, count and stream a message from Claude, and pass it to the user's `on_message`."""
        await self._calls.store_results(message)
        self._turns.note(message)
        self._sender.send_message(message)
        if isinstance(message, ResultMessage):
            # Report the call that people will be asked about, which may not be the one that Claude names.
            if (call := self._call_to_approve(message)) and not message.is_error:
                deferred = DeferredToolUse(call.id, call.tool, call.record.fields["input"])
                message = replace(message, deferred_tool_use=deferred, stop_reason="tool_deferred", result="")
            self._results.append(self._turns.with_recovered(message))
            # The turn is suspended, so ignore what follows. The end of a background task would make Claude begin
            # another turn.
            self._transcript.is_closed = bool(call or self._calls.queued)
        is_wanted = self._user_options.include_partial_messages or not isinstance(message, StreamEvent)
        if (
            is_wanted
            and self._turn.on_message
            and inspect.isawaitable(callback_result := self._turn.on_message(message))
        ):
            await callback_result


async def _no_prompts() -> AsyncIterator[Any]:
    """Yield no prompts, so that Claude only continues its unfinished turn."""
    no_prompts: tuple[Any, ...] = ()
    for prompt in no_prompts:
        yield prompt
