"""Keeps the transcript of a Claude session in the journal, so that any worker can continue the session.

Claude Code (*Claude*) writes a conversation as JSON lines, called *entries*. There is a main file, and one file per
subagent. Entries of the conversation have a ``uuid`` and point to their predecessor with ``parentUuid``; bookkeeping
entries have neither. `SessionTranscript` is passed to the SDK as its session store, and so receives each new entry. It
also finds the tool calls in the entries, and writes entries of its own to control which call Claude resumes.

A *turn* is one call of `run_claude`, with one prompt. It takes several steps, each with its own Claude process, if
calls need approvals: our PreToolUse hook (`_claude/hooks.py`) *defers* such a call, which ends the process, and the
next step's process *resumes* it. `_claude/session.py` runs these steps.

The journal has only the entries that this run has added. The session's *home*, which is Claude's local file or the
user's own store, has what came before. It is also where a later turn looks, so `SessionTranscript.save` keeps it up to
date.
"""

import asyncio
import json
import os
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property
from itertools import product, takewhile
from pathlib import Path
from typing import Any, Literal

from claude_agent_sdk import ClaudeAgentOptions, SessionStore, project_key_for_directory

from osprotocol._foundation.ids import random_uuid
from osprotocol.agents._calls import CallRecord

Entries = dict[str, list[Any]]
"""The entries of a session, by file name."""
MAIN_FILE = ""
"""The name of the main agent's file in `Entries`. All other files belong to subagents."""
FOR_CALLER = "osprotocol-deferred-for-caller"
"""The type of our entry which says that the user's own hook has deferred a call, so that a later turn may resume it."""
_COPIED_FIELDS = ("sessionId", "timestamp", "cwd", "version", "isSidechain")
"""The fields that an entry written by us copies from an entry of Claude's."""


@dataclass(eq=False)
class TranscriptCall:
    """A tool call in the transcript.

    A call is *open* until it has a result. Meanwhile, one of two hooks may defer it:

    - Our hook, because the tool policy asks for an approval. The call is then *held*, which its `record` says, and is
      *waiting* until it has a result. Several calls can be held at once.
    - A hook of the user's. The call is then *for the caller*.

    `is_deferred` says only that the transcript has Claude's entry for a deferral, by whichever hook.

    Attributes:
        file: the name of its file.
        response: the ``uuid`` of the entry that contains the call.
        index: the index among that entry's calls. With `response`, it identifies the call.
        id: the model's id for the call, which may not be unique.
        tool: the name of the tool.
        arguments: the arguments as the model gave them.
        is_open: whether the transcript has neither the call's result nor a later prompt.
        is_deferred: whether the transcript says that a hook has deferred the call, for a later process to resume.
        is_for_caller: whether that was the user's own hook, so that the caller of `run_claude` handles the call.
        outcome: the kind of result that the transcript has, or None if it has none.
    """

    file: str
    response: str
    index: int
    id: str
    tool: str
    arguments: dict[str, Any]
    is_open: bool = True
    is_deferred: bool = False
    is_for_caller: bool = False
    outcome: Literal["result", "error"] | None = None

    @cached_property
    def record(self) -> CallRecord:
        """The call's record in the journal. `_claude/calls.py` lists its fields."""
        # The response and the index already identify the call, so the tool and the arguments are left empty.
        return CallRecord.in_step(self.response, self.index, tool="", arguments=None)

    @property
    def is_of_subagent(self) -> bool:
        """Whether a subagent has made the call, instead of the main agent."""
        return self.file != MAIN_FILE

    @property
    def is_held(self) -> bool:
        """Whether our hook has deferred the call because of the policy."""
        answer = self.record.fields.get("answer", {}).get("hookSpecificOutput", {})
        return bool(answer.get("permissionDecision") == "defer")

    @property
    def is_waiting(self) -> bool:
        """Whether the call is held, and has no result in the transcript or in its record."""
        return self.is_open and self.is_held and "result" not in self.record.fields

    def is_deferral_notice(self, id: str, result: object) -> bool:
        """Return whether a tool result is only Claude's placeholder for this waiting call.

        Claude defers just one call per response. For other deferred calls, it writes a result that tells the model to
        repeat them. We hide that result, and resume the call instead. The placeholder is recognized by its wording. If
        that changes, the call counts as answered, and the model has to repeat it.
        """
        return id == self.id and "hook deferred this call" in str(result) and self.is_waiting

    def deferral(self) -> dict[str, Any]:
        """Return the fields of an entry that marks the call as deferred, in Claude's own format."""
        note = {"toolUseID": self.id, "toolName": self.tool, "toolInput": self.arguments, "permissionMode": "default"}
        hook = {"type": "hook_deferred_tool", "hookName": "settings", "hookEvent": "PreToolUse"}
        return {"type": "attachment", "attachment": hook | note}


def blocks_of(entry: Any, *kinds: str) -> list[Any]:
    """Return the content blocks of the given types in an entry's message. Plain text counts as a text block."""
    content = entry["message"]["content"] if entry.get("type") in ("user", "assistant") else []
    blocks = [{"type": "text", "text": content}] if isinstance(content, str) else content
    return [block for block in blocks if block["type"] in kinds]


def is_prompt(entry: Any) -> bool:
    """Return whether an entry is a prompt, which begins a turn. Tool results have the type ``user`` too."""
    return entry.get("type") == "user" and not (entry.get("isMeta") or blocks_of(entry, "tool_result"))


def _uuids(entries: list[Any]) -> set[str]:
    return {entry["uuid"] for entry in entries if "uuid" in entry}


def _completed(home: list[Any], steps: list[Entries]) -> list[Any]:
    """Return the home's entries, followed by the main file's entries of each step that the home lacks."""
    home_uuids = _uuids(home)
    entries = list(home)
    for step in steps:
        if _uuids(step.get(MAIN_FILE, [])) - home_uuids:
            entries += step[MAIN_FILE]
    return entries


def _entries_before_turn(entries: list[Any], turn_entries: list[Any]) -> list[Any]:
    """Cut a conversation off where a turn begins, because from there on only the journal's `turn_entries` count."""
    turn_uuids = _uuids(turn_entries)
    before_first_message = takewhile(lambda entry: entry.get("uuid") not in turn_uuids, entries)
    # The turn may begin with bookkeeping entries. They have no uuid, so the cut misses them, and they would be doubled.
    leading_bookkeeping = list(takewhile(lambda entry: "uuid" not in entry, turn_entries))
    return [entry for entry in before_first_message if entry not in leading_bookkeeping]


def _missing_in(home: list[Any], entries: list[Any]) -> list[Any]:
    """Return the entries that must be added to the home. Claude's bookkeeping entries are not needed there."""
    home_uuids = _uuids(home)
    missing = [entry for entry in entries if "uuid" in entry and entry["uuid"] not in home_uuids]
    # Our `FOR_CALLER` entry has no uuid. If it is saved, it is last in the home, or followed only by the entry from
    # `SessionTranscript._resume_marker`.
    if entries and entries[-1].get("type") == FOR_CALLER and entries[-1] not in home[-2:]:
        missing.append(entries[-1])
    return missing


class SessionTranscript(SessionStore):
    """The transcript as one Claude process sees it, and the session store of that process.

    The constructor loads what the step's earlier tries have stored. `session.py` then calls `open` and `choose_copy`,
    and `save` before and after the process. The SDK calls `load` and `list_subkeys` before it starts Claude, and then
    `append`. Each batch of entries goes to `files` and `added` at once, and to the journal with the next
    `store_new_entries`, which `_claude/calls.py` calls before each tool call. The step's result has all of `added`.

    Args:
        options: the user's options. Their `session_store`, if any, gets the new entries too.
        step: JSON data that identifies the step in all of its tries.

    Attributes:
        files: the entries of the whole session.
        added: the entries that this step has added, in any of its tries.
        calls: the tool calls in `files`.
        session: the id of the session; empty until it is known.
        needs_copy: whether Claude must work on a temporary copy, which the SDK makes from `load`. That is needed if the
            local file is not as this run has left the session.
        is_closed: whether Claude's further entries are dropped, because they must not become part of the conversation.
        _grown: an event that is set whenever entries are added.
        _record_count: how many records with entries the journal has for this step.
        _last_batch: the list that was last passed to `append`.
        _unstored: the added entries that are not yet in the journal.
    """

    def __init__(self, options: ClaudeAgentOptions, step: object) -> None:
        self._user_store = options.session_store
        self._step = step
        self._record_count = 0
        self._project = project_key_for_directory(options.cwd)
        env = os.environ | options.env
        config_folder = env.get("CLAUDE_CONFIG_DIR") or Path(env.get("HOME") or Path.home(), ".claude")
        self._folder = Path(config_folder, "projects")
        self._last_batch: list[Any] | None = None
        self._unstored: Entries = {}
        self.files: Entries = {MAIN_FILE: []}
        self.added: Entries = {}
        self.calls: list[TranscriptCall] = []
        self.session = ""
        self.needs_copy = False
        self.is_closed = False
        self._grown = asyncio.Event()
        # Read the step's numbered records until one is empty.
        while stored := self._next_record().fields:
            self.session = stored["session"]
            self._record_count += 1
            for name, entries in stored["entries"].items():
                self.added.setdefault(name, []).extend(entries)

    def _next_record(self) -> CallRecord:
        """Return the next of the step's numbered records. Its fields are empty unless an earlier try has stored it."""
        return CallRecord.in_step(self._step, self._record_count, tool="transcript", arguments=None)

    def store_new_entries(self) -> None:
        """Store the new entries in the journal. They become durable with the run's next write."""
        if self._unstored:
            self._next_record().update(session=self.session, entries=self._unstored)
            self._unstored = {}
            self._record_count += 1

    def close(self) -> None:
        """Drop Claude's further entries, because the turn is suspended or has failed. This is final."""
        self.is_closed = True

    async def wait_for_entries(self) -> None:
        """Wait until entries are added, or `wake_waiters` is called."""
        self._grown.clear()
        await self._grown.wait()

    def wake_waiters(self) -> None:
        """End the current calls of `wait_for_entries`."""
        self._grown.set()

    async def newest_session(self) -> str:
        """Return the id of the session that `continue_conversation` continues, or an empty string if there is none."""
        sessions = await (
            self._user_store.list_sessions(self._project)
            if self._user_store is not None
            else asyncio.to_thread(self._list_local_sessions)
        )
        return str(max(sessions, key=lambda session: session["mtime"])["session_id"]) if sessions else ""

    async def open(self, session: str, steps_before_turn: list[Entries], steps_of_turn: list[Entries]) -> None:
        """Assemble the session from its home and the journal, and set `needs_copy`, which `choose_copy` may revise.

        Args:
            session: the id of the session; empty for a new one.
            steps_before_turn: the entries that each step of this run's earlier turns has added to the session.
            steps_of_turn: the entries that each earlier step of this turn has added.

        Raises:
            FileNotFoundError: this turn continues a conversation that this machine does not have.
        """
        self.session = session
        home = await self._read_home()
        steps = [*steps_of_turn, self.added]
        turn_entries = [entry for step in steps for entry in step.get(MAIN_FILE, ())]
        # The conversation before this turn comes from the home, plus any earlier steps that the home lacks. This turn
        # itself comes only from the journal.
        earlier_entries = _entries_before_turn(_completed(home, steps_before_turn), turn_entries)
        first_message = next((entry for entry in turn_entries if "uuid" in entry), None)
        parent_uuid = None if first_message is None else first_message.get("parentUuid")
        # The turn's first message continues from an entry that neither the home nor the journal has.
        if parent_uuid is not None and parent_uuid not in _uuids(earlier_entries):
            raise FileNotFoundError(
                f"The earlier turns of Claude's session {session} are not on this machine. "
                "Share CLAUDE_CONFIG_DIR or a session_store between the workers, and retry the run"
            )
        self._index(MAIN_FILE, earlier_entries)
        for step in steps:
            for name, entries in step.items():
                self._index(name, entries)
        # A turn that has no message yet simply continues the home.
        self.needs_copy = first_message is not None and _uuids(self.files[MAIN_FILE]) != _uuids(home)

    def choose_copy(self, *, is_repeated: bool, has_file_checkpoints: bool) -> None:
        """Revise `needs_copy` for a turn that continues. Call this after `open`, once our own entries are written.

        Args:
            is_repeated: whether the step has had an earlier try.
            has_file_checkpoints: whether Claude keeps checkpoints of files, which do not work with a temporary copy.
        """
        if has_file_checkpoints:
            self.needs_copy = False
        elif is_repeated or self.added:
            # The process of an earlier try may still be writing to the local file.
            self.needs_copy = True

    def executed_calls(self, earlier_steps: list[Entries]) -> list[TranscriptCall]:
        """Return the calls whose tools have run, in this step or in the steps that added `earlier_steps`."""
        files = (entries for step in (*earlier_steps, self.added) for entries in step.values())
        responses = _uuids([entry for entries in files for entry in entries])
        calls_in_steps = (call for call in self.calls if call.response in responses)
        return [call for call in calls_in_steps if call.outcome == "result" or call.record.fields.get("executed")]

    def _index(self, name: str, entries: list[Any]) -> None:
        """Append entries to the file `name` in `files`, and update `calls` from them."""
        self.files.setdefault(name, []).extend(entries)
        open_calls = [call for call in self.calls if call.is_open and call.file == name]
        for entry in entries:
            results = blocks_of(entry, "tool_result")
            for call in open_calls:
                _update_open_call(call, entry, results)
            uses = enumerate(blocks_of(entry, "tool_use"))
            new_calls = [
                TranscriptCall(name, entry["uuid"], index, use["id"], use["name"], use["input"]) for index, use in uses
            ]
            self.calls += new_calls
            open_calls = [call for call in open_calls if call.is_open] + new_calls

    def _add(self, name: str, entries: list[Any]) -> None:
        """Append entries that belong to this step, and queue them for the journal."""
        self._index(name, entries)
        for files in (self.added, self._unstored):
            files.setdefault(name, []).extend(entries)
        self.wake_waiters()

    def write(self, *, belongs_to_step: bool = True, **fields: Any) -> None:
        """Append an entry of our own making to the main file. Except for `FOR_CALLER`, it is linked to the last entry.

        With `belongs_to_step` False, the entry completes an earlier turn, so it is not stored with this step.
        """
        last = next((entry for entry in reversed(self.files[MAIN_FILE]) if "uuid" in entry), {"uuid": None})
        copied_fields = {name: last.get(name) for name in _COPIED_FIELDS}
        chained = copied_fields | {"parentUuid": last["uuid"], "uuid": random_uuid()}
        # Our `FOR_CALLER` entry is bookkeeping, so it is not part of the chain.
        new_entry = fields if fields["type"] == FOR_CALLER else chained | fields
        if belongs_to_step:
            self._add(MAIN_FILE, [new_entry])
        else:
            self._index(MAIN_FILE, [new_entry])

    def defer(self, call: TranscriptCall) -> None:
        """Make Claude resume this call. Claude resumes the call that was deferred last, so add a deferral if needed."""
        attachments = [entry.get("attachment", {}) for entry in self.files[MAIN_FILE]]
        deferred_ids = [
            attachment["toolUseID"] for attachment in attachments if attachment.get("type") == "hook_deferred_tool"
        ]
        if not call.is_deferred or deferred_ids[-1] != call.id:
            self.write(**call.deferral())

    def _corrected(self, entry: Any) -> Any:
        """Return an entry from Claude, or a deferral in its place if it is the placeholder result of a waiting call."""
        for block, call in product(blocks_of(entry, "tool_result"), self.calls):
            if call.is_deferral_notice(block["tool_use_id"], block.get("content")):
                return {name: entry.get(name) for name in ("uuid", "parentUuid", *_COPIED_FIELDS)} | call.deferral()
        return entry

    async def save(self, *, may_replace: bool = True) -> None:
        """Bring the session's home up to date with the main file.

        The user's store gets the missing entries, and a local file is rewritten. A local file that has entries which we
        lack has *diverged*. It is replaced only with `may_replace`, and is then kept as a backup.
        """
        home, entries = await self._read_home(), self.files[MAIN_FILE]
        our_uuids = _uuids(entries)
        leading_entries = list(takewhile(lambda entry: entry.get("uuid") not in our_uuids, home))
        if _uuids(leading_entries):
            # The home has messages before all of ours: Claude resumed the session by its title or path, so `open` could
            # not read its beginning.
            entries = leading_entries + entries
        missing = _missing_in(home, entries)
        if self._user_store is not None:
            if missing:
                await self._user_store.append(self._key(), missing + self._resume_marker())
            return
        has_diverged = bool(_uuids(home) - _uuids(entries))
        must_write = may_replace if has_diverged else bool(missing)
        if must_write:
            await asyncio.to_thread(self._replace_local_file, entries + self._resume_marker(), keeps_old=has_diverged)

    def _resume_marker(self) -> list[Any]:
        """Return a list with the entry that makes Claude resume after our last message, or an empty list.

        Claude resumes at the message that the ``last-prompt`` entry names, and writes that entry only now and then.
        """
        last_uuids = [entry["uuid"] for entry in self.files[MAIN_FILE] if "uuid" in entry][-1:]
        return [{"type": "last-prompt", "leafUuid": uuid, "sessionId": self.session} for uuid in last_uuids]

    async def _read_home(self) -> list[Any]:
        """Return the main file's entries from the user's store, or else from the local file. The list may be empty."""
        if not self.session.replace("-", "").isalnum():  # This is no id: Claude also accepts a title or a path.
            return []
        stored = None if self._user_store is None else await self._user_store.load(self._key())
        return list(stored) if stored else await asyncio.to_thread(self._read_local_file)

    def _key(self, key: Any = None) -> Any:
        """Return a key for the user's store: the SDK's `key`, or that of the main file, in the original project.

        A key is a dict with the project, the session's id and, for a subagent's file, a ``subpath``.
        """
        return {"session_id": self.session, **(key or {}), "project_key": self._project}

    def _list_local_sessions(self) -> list[Any]:
        """List the project's local sessions, in the form of `SessionStore.list_sessions`."""
        files = (self._folder / self._project).glob("*.jsonl")
        return [{"session_id": path.stem, "mtime": path.stat().st_mtime} for path in files]

    def _path(self) -> Path:
        """Return the path of the session's local file. An existing file in another project's folder counts too."""
        path = self._folder / self._project / f"{self.session}.jsonl"
        return path if path.exists() else next(self._folder.glob(f"*/{path.name}"), path)

    def _read_local_file(self) -> list[Any]:
        entries = []
        with suppress(FileNotFoundError), self._path().open("rb") as file:
            for line in file:
                with suppress(ValueError):  # Claude also skips a line that a crash has cut off
                    entries.append(json.loads(line))
        return entries

    def _replace_local_file(self, entries: list[Any], *, keeps_old: bool) -> None:
        """Replace the local file atomically. With `keeps_old`, the previous file is kept with the suffix ``.old``."""
        path = self._path()
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        temporary_path = path.with_suffix(f".{random_uuid()}.new")
        temporary_path.touch(mode=0o600)
        temporary_path.write_text("".join(json.dumps(entry, separators=(",", ":")) + "\n" for entry in entries))
        if keeps_old:
            path.replace(temporary_path.with_suffix(".old"))
        temporary_path.replace(path)

    async def append(self, key: Any, entries: list[Any]) -> None:
        """Receive a batch of new entries from the SDK, and pass them on to the user's store."""
        if key["session_id"] != self.session:  # a new session or a fork, which Claude writes from its beginning
            self.session, self.files = key["session_id"], {MAIN_FILE: []}
            self.calls, self.added, self._unstored = [], {}, {}
        # A closed transcript still accepts the entry in which Claude keeps the session's cost.
        accepted = [self._corrected(entry) for entry in entries if not self.is_closed or entry["type"] == "cost-state"]
        if entries is not self._last_batch:  # the SDK repeats a batch if the user's store fails
            self._last_batch = entries
            self._add(key.get("subpath") or MAIN_FILE, accepted)
        if self._user_store is not None and accepted:
            await self._user_store.append(self._key(key), accepted)

    async def load(self, key: Any) -> list[Any] | None:
        """Return the entries from which the SDK resumes a file, or None to let Claude use its local file."""
        name = key.get("subpath") or MAIN_FILE
        if self.needs_copy and self.files.get(name):
            return self.files[name] + (self._resume_marker() if name == MAIN_FILE else [])
        return None if self._user_store is None else await self._user_store.load(self._key(key))

    async def list_subkeys(self, key: Any) -> list[str]:
        """Return the names of the subagents' files, for the SDK to `load`."""
        names = set(self.files) - {MAIN_FILE}
        if self._user_store is not None and hasattr(self._user_store, "list_subkeys"):
            with suppress(NotImplementedError):
                names.update(await self._user_store.list_subkeys(self._key(key)))
        return sorted(names)


def _update_open_call(call: TranscriptCall, entry: Any, results: list[Any]) -> None:
    """Note what an entry says about an open call. `results` has the entry's unused results, and loses the call's."""
    attachment = entry.get("attachment", {})
    if attachment.get("type") == "hook_deferred_tool" and attachment.get("toolUseID") == call.id:
        call.is_deferred = True
    if entry.get("type") == FOR_CALLER and entry.get("id") == call.id:
        call.is_for_caller = True
    result = next((block for block in results if block["tool_use_id"] == call.id), None)
    # A later prompt also closes the call, without a result.
    call.is_open = result is None and not is_prompt(entry)
    if result is not None:
        call.outcome = "error" if result.get("is_error") else "result"
        # Two calls may have the same id, and each result closes only one.
        results.remove(result)
