"""Keeps the record of each call that Claude makes, and continues a session from these records."""

from __future__ import annotations

import asyncio
import os
from contextlib import suppress
from typing import Any

from claude_agent_sdk import ClaudeAgentOptions, Message, ToolResultBlock

from osprotocol._foundation.ids import random_uuid
from osprotocol.agents._claude.modes import Modes
from osprotocol.agents._claude.transcript import Transcript, TranscriptCall, blocks_of
from osprotocol.agents._claude.variables import Changes
from osprotocol.agents._hosted import warn

STALE = (
    "This call belongs to an earlier turn, and its outcome is unknown here: it may have run, or have been rejected. "
    "Do not make it again unless the user asks for it."
)
_RESULT_LOST = "This call has run, but its result was lost in a crash. Do not make it again."
RESPONSE_S, _SUBAGENT_S, _FIRST_ENTRY_S = 600, 60, 10
"""How long a call waits for its entry in the transcript. Claude may be receiving the rest of the response."""


class Calls:
    """The calls of one Claude process.

    Attributes:
        resumed: the call that Claude makes before it asks its model.
        refused: that call, if Claude has gone on without asking about it, as after an edit of a file that has changed.
        queued: the other open calls. Claude resumes only one, so each gets a process of its own.
        checked: those that Claude has asked about.
        failure: why no tool can run. The hooks then stop Claude before it asks its model.
        directory: of Claude's shell, relative to `root`.
    """

    def __init__(
        self, options: ClaudeAgentOptions, transcript: Transcript, changes: Changes, key: str, *, shares_key: bool
    ) -> None:
        self._transcript, self._key, self._shares_key = transcript, key, shares_key
        has_settings = options.setting_sources != [] or options.settings or options.plugins
        hooks = (options.hooks or {}).get("PostToolUse", ())
        self._filters = bool(has_settings) + sum(len(one.hooks) for one in hooks)
        self._changes, self._first_entry_s = changes, _FIRST_ENTRY_S
        self._unanswered: list[TranscriptCall] = []
        self._cut_off: list[TranscriptCall] = []
        self.root, self.directory = os.path.realpath(options.cwd or "."), "."
        self.resumed: TranscriptCall | None = None
        self.refused: TranscriptCall | None = None
        self.failure: Exception | None = None
        self.modes = Modes(options)
        self.queued: list[TranscriptCall] = []
        self.checked: list[TranscriptCall] = []

    def close_earlier_turn(self) -> None:
        """Answer the call at which an earlier turn has stopped. Claude would make it."""
        for call in self._open():
            if call.is_for_caller and "result" not in call.record.fields:
                self.resumed = call
            elif call.is_deferred:
                self._answer(call, STALE, is_ours=False)

    def write_results(self) -> None:
        """Add the results that only the records have to the transcript."""
        for call in self._open():
            if "result" in call.record.fields:
                self._answer(call)

    def recover(self) -> None:
        """Find the open calls, and let Claude resume the first."""
        self.write_results()
        transcript = self._transcript
        if left := self._open():
            self.resumed, *self.queued = left
            transcript.defer(left[0])
        files = transcript.files if left and left[0].record.key else transcript.added  # begun in an earlier step
        unended = {name for name, entries in files.items() if name and not _has_answered(entries)}
        for call in transcript.calls:
            fields = call.record.fields
            if call not in left and _is_cut_off(call, unended):
                self._cut_off.append(call)
            if transcript.added and call not in self.queued:
                self.directory = fields.get("directory", self.directory)

    def is_resuming(self, id: str | None) -> bool:
        """Whether an id means the resumed call. Once that has ended, the model may give its id to another."""
        call = self.resumed
        return call is not None and call.id == id and call.is_open and self.refused is None

    def end_resuming(self) -> None:
        """Note that Claude is past the resumed call. If it was refused, no later call inherits its approval."""
        if self.resumed is not None and self.resumed not in self.checked:
            self.refused = self.resumed
            self.refused.record.update(refused=True)

    def _open(self) -> list[TranscriptCall]:
        return [one for one in self._transcript.calls if one.is_open and not one.file]

    def _answer(self, call: TranscriptCall, otherwise: str = "", *, is_ours: bool = True) -> None:
        fields = call.record.fields
        result = {"content": fields.get("result", otherwise)} | (
            {"is_error": True} if fields.get("failed", True) else {}
        )
        content = [{"type": "tool_result", "tool_use_id": call.id, **result}]
        if notice := fields.get("answer", {}).get("hookSpecificOutput", {}).get("additionalContext"):
            content.append({"type": "text", "text": notice})
        self._transcript.write(is_ours=is_ours, type="user", message={"role": "user", "content": content})

    async def find(self, asked: Any) -> TranscriptCall:
        """The call that a hook is asked about, once the transcript has the response that made it."""
        transcript, id, agent = self._transcript, asked["tool_use_id"], asked.get("agent_id", "")

        limit_s = (_SUBAGENT_S if agent else RESPONSE_S) if transcript.added else self._first_entry_s
        call = self.resumed if self.is_resuming(id) and not self.checked else None
        with suppress(TimeoutError):
            async with asyncio.timeout(limit_s):
                while (call := call or self._unchecked(id, agent)) is None and self.failure is None:
                    transcript.grown.clear()
                    await transcript.grown.wait()
        if self.failure is not None:
            raise self.failure
        if transcript.is_closed:
            await asyncio.Event().wait()  # until the process is stopped
        if call is None:
            warn("Claude reports no transcript for a call, so a retry may repeat it with another key", in_steps=True)
            call, self._first_entry_s = (
                TranscriptCall(agent, random_uuid(), 0, id, asked["tool_name"], asked["tool_input"]),
                0,
            )
        self.checked.append(call)
        self._unanswered.append(call)
        transcript.record()
        same = (one for one in self._cut_off if (one.tool, one.arguments) == (call.tool, call.arguments))
        if not call.record.fields and (earlier := next(same, None)) is not None:
            self._cut_off.remove(earlier)
            call.record.update(**earlier.record.fields)
            earlier.record.update(repeated=True)
        return call

    def _unchecked(self, id: str, agent: str) -> TranscriptCall | None:
        """The first open call with an id that Claude has neither asked about nor refused."""
        taken = {(call.response, call.place) for call in (*self.checked, self.refused) if call is not None}
        for call in self._transcript.calls:
            is_own = agent in call.file if agent else not call.file
            if is_own and call.is_open and call.id == id and (call.response, call.place) not in taken:
                return call
        return None

    def give_key(self, call: TranscriptCall) -> None:
        """Give a call its key. The first has that of its step, as in the releases up to 0.3.0."""
        if call.record.key is None:
            is_taken = any(one.record.key == self._key for one in (*self.checked, *self._transcript.calls))
            call.record.keep_key(self._key + f":{call.response[:8]}{call.place}" * (is_taken and not self._shares_key))

    def running(self, id: str | None, agent: str = "") -> TranscriptCall | None:
        """The newest call with an id."""
        return next((one for one in reversed(self.checked) if one.id == id and agent in one.file), None)

    def awaits_result_of(self, tool: str) -> bool:
        """Whether a call of a tool has passed the policy, and has not ended."""
        records = (call.record for call in self._unanswered if call.tool == tool)
        return any(record.key and "result" not in record.fields for record in records)

    def abort(self, error: Exception) -> None:
        """Fail the session from an in-process server. Its calls stay open for a retry."""
        self.failure = error
        self._transcript.is_closed = True
        self._transcript.grown.set()

    async def commit(self, call: TranscriptCall, asked: Any, **fields: Any) -> None:
        """Store fields, with the directory and the mode that a hook reports. Claude waits for that hook."""
        if not (call.file or any(one.is_waiting for one in self.checked if one is not call)):  # that one may change it
            self.directory = fields["directory"] = os.path.relpath(asked["cwd"], self.root)  # noqa: ASYNC240 - no I/O
        await self._changes.store()
        await asyncio.wrap_future(call.record.commit(**fields, **self.modes.note(asked)))

    async def after_call(self, asked: Any, id: str | None, context: Any, hook: Any = None) -> Any:
        """Commit a call, after a `hook` of the user's. Its result counts only if no other hook can change it."""
        if self.failure is not None and "error" in asked:
            return {}
        answer = {} if hook is None else await hook(asked, id, context)
        if (call := self.running(id, asked.get("agent_id", ""))) is not None and not asked.get("is_interrupt"):
            output = answer.get("hookSpecificOutput", {})
            result = output.get("updatedToolOutput", output.get("updatedMCPToolOutput", asked.get("tool_response")))
            is_final = self._filters == (hook is not None) and "decision" not in answer
            if not (is_final and call.tool.startswith("mcp__") and isinstance(result, list | str)):
                result = call.record.fields.get("result", _RESULT_LOST)
            await self.commit(call, asked, result=asked.get("error", result), failed="error" in asked, executed=True)
        return answer

    async def after_batch(self, asked: Any, id: str | None, context: Any) -> Any:
        """Commit the results as the model receives them, before it does."""
        if self.failure is not None:
            return {"continue_": False}
        for one in {one["tool_use_id"]: one for one in asked["tool_calls"]}.values():
            call = self.running(one["tool_use_id"], asked.get("agent_id", ""))
            if call and "tool_response" in one and not call.is_put_off(call.id, one["tool_response"]):
                await self.commit(call, asked, result=one["tool_response"])
        return {}

    def puts_off(self, message: Message) -> bool:
        """Whether a message only tells the model to repeat a call that will be resumed instead."""
        results = [one for one in getattr(message, "content", ()) if isinstance(one, ToolResultBlock)]
        return any(call.is_put_off(one.tool_use_id, one.content) for one in results for call in self._unanswered)

    async def note(self, message: Message) -> None:
        """Store the results in a message. A resumed call is in no batch, and a batch may take long to end."""
        for block in getattr(message, "content", ()):
            if isinstance(block, ToolResultBlock):
                for call in [one for one in self._unanswered if one.id == block.tool_use_id][:1]:
                    self._unanswered.remove(call)
                    await self._changes.store()
                    call.record.commit(result=block.content or "", failed=bool(block.is_error))


def _is_cut_off(call: TranscriptCall, unended_files: set[str]) -> bool:
    """Whether a call has begun, and an equal one would be its repetition."""
    fields = call.record.fields
    if "key" not in fields or fields.get("repeated") or fields.get("refused"):
        return False
    return call.file in unended_files or "result" not in fields


def _has_answered(entries: list[Any]) -> bool:
    said = [one for one in entries if one["type"] in ("user", "assistant")][-1:]
    return any(one["type"] == "assistant" and not blocks_of(one, "tool_use") for one in said)
