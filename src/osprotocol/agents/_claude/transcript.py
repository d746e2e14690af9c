"""The transcript of a session, and the tool calls in it.

The journal has what this run has added. The session's home, a local file or the user's store, has what was said before,
and is where the next turn looks.
"""

from __future__ import annotations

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
"""Lines of the files of a session. The main file is the empty name, the others are those of subagents."""
FOR_CALLER = "osprotocol-deferred-for-caller"
"""The type of an entry which says that a hook of the user's has deferred a call, so that a later turn may make it."""
_SHARED = ("sessionId", "timestamp", "cwd", "version", "isSidechain")


@dataclass(eq=False)
class TranscriptCall:
    """A tool call. It is open until the transcript has its result, or the next prompt."""

    file: str
    response: str
    place: int
    id: str
    tool: str
    arguments: dict[str, Any]
    is_open: bool = True
    is_deferred: bool = False
    is_for_caller: bool = False
    outcome: Literal["result", "error"] | None = None

    @cached_property
    def record(self) -> CallRecord:
        """Its record."""
        return CallRecord.in_step(self.response, self.place, "", None)

    @property
    def is_held(self) -> bool:
        """Whether the policy has deferred it."""
        answer = self.record.fields.get("answer", {}).get("hookSpecificOutput", {})
        return bool(answer.get("permissionDecision") == "defer")

    @property
    def is_waiting(self) -> bool:
        """Whether it is held, and nothing has answered it since."""
        return self.is_open and self.is_held and "result" not in self.record.fields

    def is_put_off(self, id: str, result: object) -> bool:
        """Whether a result only tells the model to repeat this call, since Claude defers one call of a response."""
        return id == self.id and "hook deferred this call" in str(result) and self.is_waiting

    def deferral(self) -> dict[str, Any]:
        """The fields of the entry which says that it is deferred."""
        note = {"toolUseID": self.id, "toolName": self.tool, "toolInput": self.arguments, "permissionMode": "default"}
        hook = {"type": "hook_deferred_tool", "hookName": "settings", "hookEvent": "PreToolUse"}
        return {"type": "attachment", "attachment": hook | note}


def blocks_of(entry: Any, *kinds: str) -> list[Any]:
    """The blocks of some types in an entry's message."""
    content = entry["message"]["content"] if entry.get("type") in ("user", "assistant") else []
    blocks = [{"type": "text", "text": content}] if isinstance(content, str) else content
    return [one for one in blocks if one["type"] in kinds]


def is_prompt(entry: Any) -> bool:
    """Whether an entry begins a turn."""
    return entry.get("type") == "user" and not (entry.get("isMeta") or blocks_of(entry, "tool_result"))


def _uuids(entries: list[Any]) -> set[str]:
    return {one["uuid"] for one in entries if "uuid" in one}


class Transcript(SessionStore):
    """The store of one Claude process.

    Attributes:
        files: the whole session.
        added: what this step has added, in any of its tries.
        is_copy: Claude works on a temporary copy, because the local file is not as this run has left the session.
        is_closed: what Claude says from now on is not part of the conversation.
    """

    def __init__(self, options: ClaudeAgentOptions, step: object) -> None:
        self._store, self._step, self._increments = options.session_store, step, 0
        self._project, env = project_key_for_directory(options.cwd), os.environ | options.env
        self._folder = Path(env.get("CLAUDE_CONFIG_DIR") or Path(env.get("HOME") or Path.home(), ".claude"), "projects")
        self._batch: list[Any] | None = None
        self._unstored: Entries = {}
        self.files: Entries = {"": []}
        self.added: Entries = {}
        self.calls: list[TranscriptCall] = []
        self.session, self.grown = "", asyncio.Event()
        self.is_copy = self.is_closed = False
        while stored := self._increment().fields:
            self.session, self._increments = stored["session"], self._increments + 1
            for name, entries in stored["entries"].items():
                self.added.setdefault(name, []).extend(entries)

    def _increment(self) -> CallRecord:
        return CallRecord.in_step(self._step, self._increments, "transcript", None)

    def record(self) -> None:
        """Add the new entries to the journal."""
        if self._unstored:
            self._increment().update(session=self.session, entries=self._unstored)
            self._unstored, self._increments = {}, self._increments + 1

    async def newest_session(self) -> str:
        """The session that `continue_conversation` continues."""
        times = await (
            self._store.list_sessions(self._project) if self._store is not None else asyncio.to_thread(self._list)
        )
        return str(max(times, key=lambda one: one["mtime"])["session_id"]) if times else ""

    async def open(self, session: str, turns: list[Entries], parts: list[Entries]) -> None:
        """Read a session, given what this run's earlier turns and this turn's earlier steps have added."""
        self.session = session
        home = await self._home()
        known, own = _uuids(home), [one for part in (*parts, self.added) for one in part.get("", ())]
        before = home + [one for part in turns if _uuids(part.get("", [])) - known for one in part[""]]
        ours, lead = _uuids(own), list(takewhile(lambda one: "uuid" not in one, own))
        before = [one for one in takewhile(lambda one: one.get("uuid") not in ours, before) if one not in lead]
        if ours and own[len(lead)].get("parentUuid") not in {None, *_uuids(before)}:
            raise FileNotFoundError(
                f"The earlier turns of Claude's session {session} are not on this machine. "
                "Share CLAUDE_CONFIG_DIR or a session_store between the workers, and retry the run"
            )
        for part in ({"": before}, *parts, self.added):
            for name, entries in part.items():
                self._index(name, entries)
        self.is_copy = bool(ours) and _uuids(self.files[""]) != known

    def executed_calls(self, parts: list[Entries]) -> list[TranscriptCall]:
        """The calls that have reached their tools, in this step or in some earlier ones."""
        responses = _uuids([entry for part in (*parts, self.added) for entries in part.values() for entry in entries])
        own = (call for call in self.calls if call.response in responses)
        return [call for call in own if call.outcome == "result" or call.record.fields.get("executed")]

    def _index(self, name: str, entries: list[Any]) -> None:
        self.files.setdefault(name, []).extend(entries)
        waiting = [one for one in self.calls if one.is_open and one.file == name]
        for entry in entries:
            results = blocks_of(entry, "tool_result")
            note = entry.get("attachment", {})
            for call in waiting:
                call.is_deferred |= (note.get("type"), note.get("toolUseID")) == ("hook_deferred_tool", call.id)
                call.is_for_caller |= (entry.get("type"), entry.get("id")) == (FOR_CALLER, call.id)
                result = next((block for block in results if block["tool_use_id"] == call.id), None)
                call.is_open = result is None and not is_prompt(entry)
                if result is not None:
                    call.outcome = "error" if result.get("is_error") else "result"
                    results.remove(result)
            uses = enumerate(blocks_of(entry, "tool_use"))
            new = [
                TranscriptCall(name, entry["uuid"], place, one["id"], one["name"], one["input"]) for place, one in uses
            ]
            self.calls += new
            waiting = [one for one in waiting if one.is_open] + new

    def _add(self, name: str, entries: list[Any]) -> None:
        self._index(name, entries)
        for files in (self.added, self._unstored):
            files.setdefault(name, []).extend(entries)
        self.grown.set()

    def write(self, *, is_ours: bool = True, **fields: Any) -> None:
        """Add an entry to the main file. One that is not ours completes an earlier turn."""
        last = next((one for one in reversed(self.files[""]) if "uuid" in one), {"uuid": None})
        same = {name: last.get(name) for name in _SHARED}
        chained = same | {"parentUuid": last["uuid"], "uuid": random_uuid()}
        (self._add if is_ours else self._index)("", [fields if fields["type"] == FOR_CALLER else chained | fields])

    def defer(self, call: TranscriptCall) -> None:
        """Make a call the one that Claude resumes, which is the last that was deferred."""
        notes = [one.get("attachment", {}) for one in self.files[""]]
        ids = [one["toolUseID"] for one in notes if one.get("type") == "hook_deferred_tool"]
        if not call.is_deferred or ids[-1] != call.id:
            self.write(**call.deferral())

    def _corrected(self, entry: Any) -> Any:
        """An entry of Claude's, or a deferral in its place if it puts a call off."""
        for block, call in product(blocks_of(entry, "tool_result"), self.calls):
            if call.is_put_off(block["tool_use_id"], block.get("content")):
                return {name: entry.get(name) for name in ("uuid", "parentUuid", *_SHARED)} | call.deferral()
        return entry

    async def save(self, *, may_replace: bool = True) -> None:
        """Bring the home up to date. A local file that has taken another course is kept beside the new one."""
        home, entries = await self._home(), self.files[""]
        known, ours = _uuids(home), _uuids(entries)
        if _uuids(before := list(takewhile(lambda one: one.get("uuid") not in ours, home))):
            entries = before + entries  # Claude has found the session by its title or path
        missing = [one for one in entries if "uuid" in one and one["uuid"] not in known]
        missing += [one for one in entries[-1:] if one.get("type") == FOR_CALLER and one not in home[-2:]]
        has_diverged = bool(known - _uuids(entries))
        if self._store is not None and missing:
            await self._store.append(self._key(), missing + self._end())
        elif self._store is None and (may_replace if has_diverged else missing):
            await asyncio.to_thread(self._replace, entries + self._end(), has_diverged)

    def _end(self) -> list[Any]:
        """Claude resumes at the entry that this one names. It writes its own only now and then."""
        last = [one["uuid"] for one in self.files[""] if "uuid" in one][-1:]
        return [{"type": "last-prompt", "leafUuid": one, "sessionId": self.session} for one in last]

    async def _home(self) -> list[Any]:
        if not self.session.replace("-", "").isalnum():  # Claude also resumes by a title or a path
            return []
        stored = None if self._store is None else await self._store.load(self._key())
        return list(stored) if stored else await asyncio.to_thread(self._read)

    def _key(self, key: Any = None) -> Any:
        return {"session_id": self.session, **(key or {}), "project_key": self._project}

    def _list(self) -> list[Any]:
        files = (self._folder / self._project).glob("*.jsonl")
        return [{"session_id": one.stem, "mtime": one.stat().st_mtime} for one in files]

    def _path(self) -> Path:
        path = self._folder / self._project / f"{self.session}.jsonl"
        return path if path.exists() else next(self._folder.glob(f"*/{path.name}"), path)

    def _read(self) -> list[Any]:
        entries = []
        with suppress(FileNotFoundError), self._path().open("rb") as file:
            for line in file:
                with suppress(ValueError):  # Claude also skips a line that a crash has cut off
                    entries.append(json.loads(line))
        return entries

    def _replace(self, entries: list[Any], keeps_old: bool) -> None:
        path = self._path()
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        new = path.with_suffix(f".{random_uuid()}.new")
        new.touch(mode=0o600)
        new.write_text("".join(json.dumps(one, separators=(",", ":")) + "\n" for one in entries))
        if keeps_old:
            path.replace(new.with_suffix(".old"))
        new.replace(path)

    async def append(self, key: Any, entries: list[Any]) -> None:
        if key["session_id"] != self.session:  # a new session or a fork, which Claude writes from its beginning
            self.session, self.files = key["session_id"], {"": []}
            self.calls, self.added, self._unstored = [], {}, {}
        kept = [self._corrected(one) for one in entries if not self.is_closed or one["type"] == "cost-state"]
        if entries is not self._batch:  # the SDK repeats a batch if the user's store fails
            self._batch = entries
            self._add(key.get("subpath") or "", kept)
        if self._store is not None and kept:
            await self._store.append(self._key(key), kept)

    async def load(self, key: Any) -> list[Any] | None:
        name = key.get("subpath") or ""
        if self.is_copy and self.files.get(name):
            return self.files[name] + ([] if name else self._end())
        return None if self._store is None else await self._store.load(self._key(key))

    async def list_subkeys(self, key: Any) -> list[str]:
        names = set(self.files) - {""}
        if self._store is not None and hasattr(self._store, "list_subkeys"):
            with suppress(NotImplementedError):
                names.update(await self._store.list_subkeys(self._key(key)))
        return sorted(names)
