"""Reads and writes of a session of the OpenAI Agents SDK, as steps."""

from __future__ import annotations

import functools
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from typing import Any
from weakref import WeakKeyDictionary

from agents import ItemHelpers, OpenAIConversationsSession, Session, SQLiteSession
from agents.memory import is_openai_responses_compaction_aware_session
from pydantic_core import to_jsonable_python

from osprotocol._runtime.adapters import stopped_turn_name
from osprotocol.agents._hosted import (
    INTERRUPTED,
    as_step,
    has_steps,
    keeps_stopped_turn,
    warn,
    warn_of_calls,
    without_warning,
)
from osprotocol.agents._openai.proxies import Proxy, awaited
from osprotocol.agents._openai.scope import Scope
from osprotocol.context import Context, current_context, current_step

_METHODS = ("get_items", "add_items", "pop_item", "clear_session")

_writes_in_memory: WeakKeyDictionary[SQLiteSession, set[str]] = WeakKeyDictionary()
"""The steps whose writes a session without a file has."""
_checked: WeakKeyDictionary[Context, set[str]] = WeakKeyDictionary()
"""The ids of the sessions that the replay of a run has looked into."""


def problem_of(session: Session) -> str | None:
    """Why the calls of a session cannot be steps; None if they can."""
    if is_openai_responses_compaction_aware_session(session):
        return "compacts its history by a state that a restart loses; pass the session below it, and compact in a step"
    if isinstance(session, OpenAIConversationsSession):
        try:
            _ = session.session_id
        except ValueError:
            return (
                "would begin another conversation after a restart; create one in a step, and pass its conversation_id"
            )
    return None


def watch(session: Session) -> None:
    """Warn from now on if the workflow's own code changes a session."""
    for name in _METHODS[1:]:
        text = f"session.{name}() in the workflow's own code is not durable, so each replay repeats it"
        warn_of_calls(session, name, f"{text}; call it in a step")


async def save_stopped(scope: Scope, session: Session | None) -> None:
    """Add the round of tool calls that a cancel has interrupted. The SDK stores a round only when it has ended."""
    calls = [one for one in scope.response if one.type == "function_call"]
    name = stopped_turn_name("session.add_items")
    ids = [call.call_id for call in calls]
    if session is None or not calls or not keeps_stopped_turn(name, ids):
        return
    asked = [one.model_dump(mode="json", exclude_unset=True, warnings=False) for one in scope.response]
    results = [ItemHelpers.tool_call_output_item(call, scope.outputs.get(call.call_id, INTERRUPTED)) for call in calls]

    async def write() -> None:
        latest = await awaited(session.get_items(limit=len(asked) + len(results)))
        known = {(one.get("type"), one.get("call_id")) for one in latest}
        has_calls = any(("function_call", id) in known for id in ids)  # it has stored them before an approval
        missing = [one for one in results if (one["type"], one["call_id"]) not in known]
        if missing:
            await awaited(session.add_items(missing if has_calls else [*asked, *missing]))

    await as_step(name, ids, write, raises=(Exception,))


class SessionInSteps(Proxy):
    """A replay reads the history that the run read before, and writes nothing again."""

    _target: Session
    _is_replayed = False
    """Whether the previous call was."""
    _latest: Sequence[Any] = ()
    """The end of the history, as far as this run knows it."""

    def __getattr__(self, name: str) -> Any:
        found = super().__getattr__(name)
        if name not in _METHODS:
            if name.startswith("_") and callable(found):
                raise AttributeError(name)  # an optional shortcut of the SDK, which would be no step
            return found

        @functools.wraps(found)  # by the signature, the SDK decides whether it passes its context
        async def method(*args: Any, **kwargs: Any) -> Any:
            call = functools.partial(without_warning(found), *args, **kwargs)
            return await (self._read(call) if name == "get_items" else self._write(name, call))

        return method

    async def _read(self, call: functools.partial[Any]) -> list[Any]:
        async def read() -> Any:
            return to_jsonable_python(await awaited(call()))

        items: list[Any] = await self._step("get_items", read, call)
        self._latest = items[:]
        return items

    async def _write(self, method: str, call: functools.partial[Any]) -> Any:
        items = to_jsonable_python(call.args[0]) if method == "add_items" else []
        written = _writes_in_memory.setdefault(self._target, set()) if self._is_in_memory else set()
        may_be_interrupted = self._is_replayed

        async def write() -> Any:
            is_there = may_be_interrupted and await self._has_gained(items, call.keywords)
            result = None if is_there else await awaited(call())
            written.add(current_step().idempotency_key)
            return {"write": current_step().idempotency_key, "result": to_jsonable_python(result)}

        outcome = await self._step(method, write, call)
        self._latest = [*self._latest, *items] if items else ()
        if self._is_in_memory and outcome["write"] not in written:
            written.add(outcome["write"])
            await awaited(call())  # the session was made anew, and has lost that write
        elif self._is_replayed and items and not self._is_in_memory:
            await self._warn_if_empty(call.keywords)
        return outcome["result"]

    async def _warn_if_empty(self, options: dict[str, Any]) -> None:
        """Warn if the session has none of the items that the run added before this replay."""
        id, checked = self._target.session_id, _checked.setdefault(current_context(), set())
        if id in checked or has_steps((".session.clear_session", ".session.pop_item")):
            return
        checked.add(id)
        with suppress(Exception):  # a replay does not depend on the session
            if not await awaited(self._target.get_items(limit=1, **options)):
                lost = f"session {id!r} has lost the items that this run added"
                warn(f"{lost}; unless you have cleared it, use a session that survives a restart")

    async def _step(self, method: str, body: Callable[[], Awaitable[Any]], call: functools.partial[Any]) -> Any:
        name, wrapper = f"{self._scope.agent}.session.{method}", call.keywords.get("wrapper")
        self._is_replayed = True

        async def run() -> Any:
            self._is_replayed = False
            return await body()

        shared = None if wrapper is None else {"context": wrapper.context}
        content = to_jsonable_python(call.args, fallback=str)
        return await as_step(name, None, run, raises=(Exception,), shared=shared, content=content)

    async def _has_gained(self, items: list[Any], options: dict[str, Any]) -> bool:
        """Whether the history has come to end in these items: a step added them, and its process died."""
        if not items or self._latest[-len(items) :] == items:
            return False
        return bool(await awaited(self._target.get_items(limit=len(items), **options)) == items)

    @property
    def _is_in_memory(self) -> bool:
        return isinstance(self._target, SQLiteSession) and str(self._target.db_path) == ":memory:"
