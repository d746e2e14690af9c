"""Keeps a record of each tool call that Claude makes, so that a new process does not repeat finished calls.

One process of Claude Code (*Claude*) is one step, with many tool calls. Before and after each call, Claude waits for a
hook, which commits the call's `CallRecord`. `session.py` first calls `ProcessCalls.recover` or
`ProcessCalls.close_earlier_turn`. Then, for each call, `hooks.py` calls `find`, `assign_key` and `commit`, and Claude
calls the hooks `after_call` and `after_batch`.

A call is *open* while the transcript has no result for it. A hook can *defer* a call, which ends the process; the next
process *resumes* that call before it asks the model. A call is *checked* once Claude has asked our PreToolUse hook
about it, and *waiting* while that hook has deferred it and it has no result. A *turn* is one call of `run_claude`.

A `TranscriptCall` (`transcript.py`) is a call as the conversation shows it. Its `record` has these fields:

- ``key``: the idempotency key, which the call has once the policy has let it pass.
- ``answer``, ``hooks``: the outputs of our PreToolUse hook, and of the user's.
- ``input``: the arguments of a deferred call, as Claude has normalized them.
- ``result``, ``failed``, ``executed``: the result, whether it is an error, and whether the tool has run.
- ``refused``: Claude has rejected the resumed call itself, without asking our hook.
- ``repeated``: a later, identical call has taken over this record's fields.
- ``directory``, ``mode``: the shell's directory and the permission mode (`modes.py`) at that time.
"""

import asyncio
import os
from contextlib import suppress
from typing import Any

from claude_agent_sdk import ClaudeAgentOptions, Message, ToolResultBlock

from osprotocol._foundation.ids import random_uuid
from osprotocol.agents._claude.modes import ModeTracker
from osprotocol.agents._claude.transcript import MAIN_FILE, SessionTranscript, TranscriptCall, blocks_of
from osprotocol.agents._claude.variables import VariableChanges
from osprotocol.agents._hosted import warn

STALE_CALL_TEXT = (
    "This call belongs to an earlier turn, and its outcome is unknown here: it may have run, or have been rejected. "
    "Do not make it again unless the user asks for it."
)
"""The result that the model gets for an unfinished call of an earlier turn."""
_RESULT_LOST = "This call has run, but its result was lost in a crash. Do not make it again."
"""The placeholder for the result of a finished call, until the form that the model will get is known."""
RESPONSE_TIMEOUT_S = 600
"""How long a hook waits for its call to appear in the transcript, while Claude may still be receiving the response."""
_SUBAGENT_TIMEOUT_S = 60
"""The same limit for the call of a subagent."""
_FIRST_ENTRY_TIMEOUT_S = 10
"""The same limit in a step in which Claude has reported no entry at all."""


class ProcessCalls:
    """The tool calls of one Claude process.

    Args:
        options: the user's options for the session.
        transcript: the session's transcript.
        changes: stores what tools have changed in the workflow's variables.
        key: the idempotency key of the step.
        shares_key: whether all calls get that key; see `_legacy/tool_calls.py`.

    Attributes:
        resumed: the open call that Claude makes before it asks the model, if any.
        refused: the resumed call, if Claude has continued without asking our hook about it. It does so, for example,
            with an edit of a file that has changed since.
        queued: the other open calls. Claude resumes only one, so each needs a process of its own.
        checked: the calls that Claude has asked our hook about, in order.
        failure: the error passed to `abort`, if any. The hooks then stop Claude before it asks the model.
        root: the absolute path of the session's working directory.
        directory: the current directory of Claude's shell, relative to `root`.
        modes: tracks the permission mode.
        _filter_count: how many PostToolUse hooks of the user might change a result. Settings files and plugins may
            define hooks that we cannot see, and count as one.
        _unanswered: the checked calls whose results have not yet appeared in Claude's messages.
        _cut_off: interrupted calls that Claude cannot resume, such as those of a subagent. If the model makes an
            identical call, that inherits the record, including the key.
    """

    def __init__(
        self,
        options: ClaudeAgentOptions,
        transcript: SessionTranscript,
        changes: VariableChanges,
        key: str,
        *,
        shares_key: bool,
    ) -> None:
        self._transcript, self._step_key, self._shares_key = transcript, key, shares_key
        # With `setting_sources` None, Claude may load its settings files. Only an empty list rules that out.
        has_settings = options.setting_sources != [] or options.settings or options.plugins
        hooks = (options.hooks or {}).get("PostToolUse", ())
        self._filter_count = (1 if has_settings else 0) + sum(len(matcher.hooks) for matcher in hooks)
        self._changes = changes
        self._first_entry_timeout_s = _FIRST_ENTRY_TIMEOUT_S
        self._unanswered: list[TranscriptCall] = []
        self._cut_off: list[TranscriptCall] = []
        self.root = os.path.realpath(options.cwd or ".")
        self.directory = "."
        self.resumed: TranscriptCall | None = None
        self.refused: TranscriptCall | None = None
        self.failure: Exception | None = None
        self.modes = ModeTracker(options)
        self.queued: list[TranscriptCall] = []
        self.checked: list[TranscriptCall] = []

    def close_earlier_turn(self) -> None:
        """Close the deferred calls of an earlier turn, which Claude would otherwise resume without an approval.

        A call that the user's own hook has deferred is resumed, as it would be without this adapter.
        """
        for call in self._open_calls():
            if call.is_for_caller and "result" not in call.record.fields:
                self.resumed = call
            elif call.is_deferred:
                self._write_result(call, STALE_CALL_TEXT, belongs_to_step=False)

    def write_results(self) -> None:
        """Add results to the transcript for the open calls whose records have one."""
        for call in self._open_calls():
            if "result" in call.record.fields:
                self._write_result(call)

    def recover(self, directory: str) -> None:
        """Prepare to continue a turn: make Claude resume the first open call, and queue the others.

        This also finds the calls that were cut off, and restores the shell's directory. That is `directory`, where the
        previous step has left it, unless an earlier try of this step has recorded another.
        """
        self.directory = directory
        self.write_results()
        transcript = self._transcript
        if open_calls := self._open_calls():
            self.resumed, *self.queued = open_calls
            transcript.defer(open_calls[0])
        # Find the subagents that have not finished. If the resumed call has a key, it has already begun, so its
        # subagents may have written their files in an earlier step.
        has_resumed_call_begun = open_calls and open_calls[0].record.key
        files = transcript.files if has_resumed_call_begun else transcript.added
        unfinished_files = {
            name for name, entries in files.items() if name != MAIN_FILE and not _has_final_answer(entries)
        }
        for call in transcript.calls:
            fields = call.record.fields
            if call not in open_calls and _is_cut_off(call, unfinished_files):
                self._cut_off.append(call)
            # At this point, `added` has entries only if an earlier try, or this recovery, has written some. The
            # directory of the last call wins.
            if transcript.added and call not in self.queued:
                self.directory = fields.get("directory", self.directory)

    def is_resuming(self, id: str | None) -> bool:
        """Return whether an id refers to the resumed call. Once that call has ended, the model may reuse its id."""
        call = self.resumed
        return call is not None and call.id == id and call.is_open and self.refused is None

    def end_resuming(self) -> None:
        """Note that Claude has moved past the resumed call, and mark it as `refused` if our hook never saw it.

        This keeps a later call with the same id from inheriting its approval.
        """
        if self.resumed is not None and self.resumed not in self.checked:
            self.refused = self.resumed
            self.refused.record.update(refused=True)

    def _open_calls(self) -> list[TranscriptCall]:
        """Return the open calls of the main agent."""
        return [call for call in self._transcript.calls if call.is_open and not call.is_of_subagent]

    def _write_result(self, call: TranscriptCall, fallback: str = "", *, belongs_to_step: bool = True) -> None:
        """Write a call's recorded result to the transcript, or the error text `fallback` if it has none.

        Any notice that our hook had for the model is added. See `SessionTranscript.write` for `belongs_to_step`.
        """
        fields = call.record.fields
        result = {"content": fields.get("result", fallback)}
        # A call without a recorded result gets `fallback`, which is an error.
        if fields.get("failed", True):
            result["is_error"] = True
        content = [{"type": "tool_result", "tool_use_id": call.id, **result}]
        if notice := fields.get("answer", {}).get("hookSpecificOutput", {}).get("additionalContext"):
            content.append({"type": "text", "text": notice})
        self._transcript.write(
            belongs_to_step=belongs_to_step, type="user", message={"role": "user", "content": content}
        )

    async def find(self, hook_input: Any) -> TranscriptCall:
        """Return the call that a PreToolUse hook is asked about, and add it to `checked`.

        A call is identified by the model's response that contains it. The hook may fire before Claude has reported that
        response, so this waits for the transcript. After a timeout, the call gets a random identity, which a retry
        cannot recognize.
        """
        id, agent_id = hook_input["tool_use_id"], hook_input.get("agent_id", "")
        call = await self._wait_for_call(id, agent_id)
        if self.failure is not None:
            raise self.failure
        if self._transcript.is_closed:
            await asyncio.Event().wait()  # Never answer, so that the tool cannot run before the process is stopped.
        if call is None:
            warn("Claude reports no transcript for a call, so a retry may repeat it with another key", in_steps=True)
            tool, arguments = hook_input["tool_name"], hook_input["tool_input"]
            call = TranscriptCall(file=agent_id, response=random_uuid(), index=0, id=id, tool=tool, arguments=arguments)
            # Later calls do not wait for a transcript that has never reported anything.
            self._first_entry_timeout_s = 0
        self.checked.append(call)
        self._unanswered.append(call)
        self._transcript.store_new_entries()
        # The record is empty, so no earlier process has seen this call.
        if not call.record.fields:
            self._inherit_from_cut_off(call)
        return call

    async def _wait_for_call(self, id: str, agent_id: str) -> TranscriptCall | None:
        """Wait until the transcript has the call with this id, and return it; None after a timeout or `abort`."""
        if not self._transcript.added:
            timeout_s = self._first_entry_timeout_s
        elif agent_id:
            timeout_s = _SUBAGENT_TIMEOUT_S
        else:
            timeout_s = RESPONSE_TIMEOUT_S
        # Claude makes the resumed call before any other, so only the first hook can be about it.
        call = self.resumed if self.is_resuming(id) and not self.checked else None
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout_s):
                call = call or self._find_unchecked(id, agent_id)
                while call is None and self.failure is None:
                    await self._transcript.wait_for_entries()
                    call = self._find_unchecked(id, agent_id)
        return call

    def _inherit_from_cut_off(self, call: TranscriptCall) -> None:
        """Give a new call the record's fields of an identical call that was cut off, if any, as its repetition."""
        for earlier in self._cut_off:
            if (earlier.tool, earlier.arguments) == (call.tool, call.arguments):
                self._cut_off.remove(earlier)
                call.record.update(**earlier.record.fields)
                earlier.record.update(repeated=True)
                return

    def _find_unchecked(self, id: str, agent_id: str) -> TranscriptCall | None:
        """Return the first open call with this id that is neither checked nor refused, or None.

        `agent_id` names a subagent, and is empty for the main agent.
        """
        handled_calls = {(call.response, call.index) for call in (*self.checked, self.refused) if call is not None}
        for call in self._transcript.calls:
            # The name of a subagent's file contains the subagent's id.
            is_of_agent = agent_id in call.file if agent_id else not call.is_of_subagent
            if is_of_agent and call.is_open and call.id == id and (call.response, call.index) not in handled_calls:
                return call
        return None

    def assign_key(self, call: TranscriptCall) -> None:
        """Give a call an idempotency key, unless it has one.

        The first call gets the step's key. Later calls get a suffix made from their
        response and their index in it, unless all calls share the key.
        """
        if call.record.key is not None:
            return
        is_step_key_taken = any(
            other.record.key == self._step_key for other in (*self.checked, *self._transcript.calls)
        )
        if is_step_key_taken and not self._shares_key:
            call.record.store_key(f"{self._step_key}:{call.response[:8]}{call.index}")
        else:
            call.record.store_key(self._step_key)

    def find_checked(self, id: str | None, agent_id: str = "") -> TranscriptCall | None:
        """Return the newest checked call with this id, or None. A non-empty `agent_id` limits it to that subagent."""
        return next((call for call in reversed(self.checked) if call.id == id and agent_id in call.file), None)

    def awaits_result_of(self, tool: str) -> bool:
        """Return whether a call of a tool has passed the policy and has no result yet."""
        records = (call.record for call in self._unanswered if call.tool == tool)
        return any(record.key and "result" not in record.fields for record in records)

    def abort(self, error: Exception) -> None:
        """Fail the session with an error from an in-process MCP server.

        The transcript accepts no more entries, so the unfinished calls stay open for a retry.
        """
        self.failure = error
        self._transcript.close()
        self._transcript.wake_waiters()  # These are the hooks in `find`.

    async def commit(self, call: TranscriptCall, hook_input: Any, **fields: Any) -> None:
        """Add fields to a call's record, and wait until they are durable. Claude waits for the calling hook.

        The directory and the permission mode in `hook_input` are stored too, and so are the changes to the workflow's
        variables.
        """
        # Follow only the main agent's directory, and not while another call waits for an approval: that call must be
        # resumed where it was made.
        is_other_waiting = any(other.is_waiting for other in self.checked if other is not call)
        if not call.is_of_subagent and not is_other_waiting:
            self.directory = os.path.relpath(hook_input["cwd"], self.root)  # noqa: ASYNC240 - no I/O
            fields["directory"] = self.directory
        await self._changes.store()
        await asyncio.wrap_future(call.record.commit(**fields, **self.modes.note(hook_input)))

    async def after_call(self, hook_input: Any, id: str | None, context: Any, hook: Any = None) -> Any:
        """Commit a finished call. This is the hook for PostToolUse and PostToolUseFailure.

        With `hook`, this wraps a PostToolUse hook of the user's, and returns that hook's output. The tool's result is
        stored only if it is certainly what the model will get, because a hook may still redact it. Otherwise the record
        gets a placeholder, which `after_batch` or `store_results` replaces.
        """
        # After `abort`, do not store the error, so that a retry makes the call again.
        if self.failure is not None and "error" in hook_input:
            return {}
        hook_output = {} if hook is None else await hook(hook_input, id, context)
        call = self.find_checked(id, hook_input.get("agent_id", ""))
        if call is None or hook_input.get("is_interrupt"):
            return hook_output
        # The user's hook may have replaced the tool's result, under either of two names.
        specific_output = hook_output.get("hookSpecificOutput", {})
        result = specific_output.get("updatedMCPToolOutput", hook_input.get("tool_response"))
        result = specific_output.get("updatedToolOutput", result)
        # The result is final if there is no filter, or if the only filter is `hook` and has not blocked it.
        seen_filter_count = 0 if hook is None else 1
        is_final = self._filter_count == seen_filter_count and "decision" not in hook_output
        # Only for MCP tools does a hook see the result in the form that the model gets.
        has_models_form = call.tool.startswith("mcp__") and isinstance(result, list | str)
        if not (is_final and has_models_form):
            result = call.record.fields.get("result", _RESULT_LOST)
        has_failed = "error" in hook_input
        await self.commit(call, hook_input, result=hook_input.get("error", result), failed=has_failed, executed=True)
        return hook_output

    async def after_batch(self, hook_input: Any, id: str | None, context: Any) -> Any:
        """Commit the results of a response's calls just before the model gets them. This is the PostToolBatch hook.

        After `abort`, it stops Claude instead.
        """
        if self.failure is not None:
            return {"continue_": False}
        # If the model has used an id twice, keep the last result, because `find_checked` returns the last call.
        reported_by_id = {reported["tool_use_id"]: reported for reported in hook_input["tool_calls"]}
        for reported in reported_by_id.values():
            call = self.find_checked(reported["tool_use_id"], hook_input.get("agent_id", ""))
            if call and "tool_response" in reported and not call.is_deferral_notice(call.id, reported["tool_response"]):
                await self.commit(call, hook_input, result=reported["tool_response"])
        return {}

    def is_deferral_notice(self, message: Message) -> bool:
        """Return whether a message is the placeholder for a held call; see `TranscriptCall.is_deferral_notice`."""
        results = [block for block in getattr(message, "content", ()) if isinstance(block, ToolResultBlock)]
        return any(
            call.is_deferral_notice(block.tool_use_id, block.content) for block in results for call in self._unanswered
        )

    async def store_results(self, message: Message) -> None:
        """Store the tool results in a message from Claude.

        `after_batch` does not suffice: a resumed call is in no batch, and a batch may take long to end.
        """
        for block in getattr(message, "content", ()):
            if not isinstance(block, ToolResultBlock):
                continue
            call = next((candidate for candidate in self._unanswered if candidate.id == block.tool_use_id), None)
            if call is not None:
                self._unanswered.remove(call)
                # Store the changes to the workflow's variables first, so that the result is never durable without them.
                await self._changes.store()
                call.record.commit(result=block.content or "", failed=bool(block.is_error))


def _is_cut_off(call: TranscriptCall, unfinished_files: set[str]) -> bool:
    """Return whether a call has begun, and either has no result or belongs to a subagent that has not finished.

    A call that was refused, or has already been repeated, does not count.
    """
    fields = call.record.fields
    if "key" not in fields or fields.get("repeated") or fields.get("refused"):
        return False
    return call.file in unfinished_files or "result" not in fields


def _has_final_answer(entries: list[Any]) -> bool:
    """Return whether a subagent's entries end in a final answer, which is a response without tool calls."""
    messages = [entry for entry in entries if entry["type"] in ("user", "assistant")]
    if not messages:
        return False
    return messages[-1]["type"] == "assistant" and not blocks_of(messages[-1], "tool_use")
