"""Turns the reads and writes of an OpenAI Agents SDK session into steps.

A session stores a conversation's history outside the run. The SDK reads the history before an agent starts and appends
to it as the agent proceeds. Without steps, a replay would read a history that already has the run's own items, and
would add those items again. `_openai/runner.py` therefore passes the SDK a `DurableSession` in place of the user's
session, unless `durability_problem_of` objects. `agents/openai.py` calls `save_stopped` if the agent is cancelled.
"""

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
    should_save_stopped_turn,
    warn,
    warn_of_calls,
    without_warning,
)
from osprotocol.agents._openai.proxies import Proxy, awaited
from osprotocol.agents._openai.scope import AgentScope
from osprotocol.context import Context, current_context, current_step

_WRITE_METHODS = ("add_items", "pop_item", "clear_session")
_METHODS = ("get_items", *_WRITE_METHODS)
"""The methods of the SDK's `Session` protocol."""

_applied_keys_by_session: WeakKeyDictionary[SQLiteSession, set[str]] = WeakKeyDictionary()
"""For each in-memory session, the idempotency keys of the steps whose writes that session object contains."""
_checked_ids_by_context: WeakKeyDictionary[Context, set[str]] = WeakKeyDictionary()
"""For each pass, the ids of the sessions that have already been checked for lost items."""


def durability_problem_of(session: Session) -> str | None:
    """Return why a session cannot be made durable, as a phrase for a message, or None if it can be."""
    if is_openai_responses_compaction_aware_session(session):
        return "compacts its history by a state that a restart loses; pass the session below it, and compact in a step"
    if isinstance(session, OpenAIConversationsSession):
        try:
            # This property raises an error until the session has a conversation on OpenAI's server.
            _ = session.session_id
        except ValueError:
            return (
                "would begin another conversation after a restart; create one in a step, and pass its conversation_id"
            )
    return None


def warn_of_direct_writes(session: Session) -> None:
    """Patch a session so that it warns when workflow code writes to it directly, outside a step."""
    for name in _WRITE_METHODS:
        text = f"session.{name}() in the workflow's own code is not durable, so each replay repeats it"
        warn_of_calls(session, name, f"{text}; call it in a step")


async def save_stopped(scope: AgentScope, session: Session | None) -> None:
    """Add the tool calls that a cancellation has interrupted, and their results, to the session.

    The SDK stores a model response and its tool results only after all the calls have ended. Without this function, the
    history would omit calls that may have had an effect. An unfinished call gets the result `INTERRUPTED`.
    """
    # `scope.response` is the model's latest response, and `scope.outputs` has the results of its finished calls.
    calls = [item for item in scope.response if item.type == "function_call"]
    name = stopped_turn_name("session.add_items")
    call_ids = [call.call_id for call in calls]
    # `should_save_stopped_turn` is false if this pass is over, or if it replays a release that did not make this step.
    if session is None or not calls or not should_save_stopped_turn(name, call_ids):
        return
    response_items = [item.model_dump(mode="json", exclude_unset=True, warnings=False) for item in scope.response]
    results = [ItemHelpers.tool_call_output_item(call, scope.outputs.get(call.call_id, INTERRUPTED)) for call in calls]

    async def write() -> None:
        latest = await awaited(session.get_items(limit=len(response_items) + len(results)))
        stored_types_and_ids = {(item.get("type"), item.get("call_id")) for item in latest}
        # The SDK has already stored the calls if it stopped for an approval.
        has_calls = any(("function_call", call_id) in stored_types_and_ids for call_id in call_ids)
        missing_results = [item for item in results if (item["type"], item["call_id"]) not in stored_types_and_ids]
        if missing_results:
            await awaited(session.add_items(missing_results if has_calls else [*response_items, *missing_results]))

    await as_step(name, call_ids, write, raises=(Exception,))


class DurableSession(Proxy):
    """A proxy for a session, whose reads and writes are steps.

    A replay gets the history that the first pass read, and does not repeat a write. The exception is an in-memory
    session, which a replay fills again. `Proxy` provides `_target`, the user's session, and `_scope`, the state of the
    agent's run.
    """

    _target: Session
    _was_last_step_replayed = False
    """Whether the most recent session step was replayed from the journal instead of being executed."""
    _last_items: Sequence[Any] = ()
    """The last items of the history, as far as this run has read or written them. Empty if they are unknown."""

    def __getattr__(self, name: str) -> Any:
        attribute = super().__getattr__(name)
        if name not in _METHODS:
            if name.startswith("_") and callable(attribute):
                # The SDK uses some private methods as shortcuts if they exist. Hide them, since they would bypass the
                # steps.
                raise AttributeError(name)
            return attribute

        # Keep the signature: the SDK passes its run context only to a method that has a `wrapper` parameter.
        @functools.wraps(attribute)
        async def method(*args: Any, **kwargs: Any) -> Any:
            # Bypass the patch of `warn_of_direct_writes`, because `_write` may repeat this call outside a step.
            call = functools.partial(without_warning(attribute), *args, **kwargs)
            return await (self._read(call) if name == "get_items" else self._write(name, call))

        return method

    async def _read(self, call: functools.partial[Any]) -> list[Any]:
        async def read() -> Any:
            return to_jsonable_python(await awaited(call()))

        items: list[Any] = await self._step("get_items", read, call)
        self._last_items = items[:]
        return items

    async def _write(self, method: str, call: functools.partial[Any]) -> Any:
        """Make a writing call as a step, and return its result. `method` is the name of the session's method.

        - An executed step makes the call, unless a crashed try has already added the items.
        - A replayed step repeats the call on an in-memory session that lacks the write.
        - With any other session, a replayed ``add_items`` only warns if the session has become empty.
        """
        items = to_jsonable_python(call.args[0]) if method == "add_items" else []
        applied_keys = _applied_keys_by_session.setdefault(self._target, set()) if self._is_in_memory else set()
        # If the previous step was replayed, the earlier pass may have crashed in this step, after it had added the
        # items.
        may_be_interrupted = self._was_last_step_replayed

        async def write() -> Any:
            is_already_added = may_be_interrupted and await self._has_appended(items, call.keywords)
            result = None if is_already_added else await awaited(call())
            applied_keys.add(current_step().idempotency_key)
            return {"write": current_step().idempotency_key, "result": to_jsonable_python(result)}

        outcome = await self._step(method, write, call)
        # After `pop_item` or `clear_session`, the end of the history is unknown.
        self._last_items = [*self._last_items, *items] if items else ()
        if self._is_in_memory and outcome["write"] not in applied_keys:
            applied_keys.add(outcome["write"])
            await awaited(call())  # The step was replayed, but this session object is new and lacks the write.
        elif self._was_last_step_replayed and items and not self._is_in_memory:
            await self._warn_if_empty(call.keywords)
        return outcome["result"]

    async def _warn_if_empty(self, options: dict[str, Any]) -> None:
        """Warn if the session is empty although the run added items to it before this replay.

        `options` are the keyword arguments that the SDK passed to the session. Each session is checked once per pass.
        """
        session_id, checked_ids = self._target.session_id, _checked_ids_by_context.setdefault(current_context(), set())
        # An empty session is no surprise if the run itself has removed items.
        if session_id in checked_ids or has_steps((".session.clear_session", ".session.pop_item")):
            return
        checked_ids.add(session_id)
        with suppress(Exception):  # A replay must succeed even if the session cannot be read.
            if not await awaited(self._target.get_items(limit=1, **options)):
                lost = f"session {session_id!r} has lost the items that this run added"
                warn(f"{lost}; unless you have cleared it, use a session that survives a restart")

    async def _step(self, method: str, body: Callable[[], Awaitable[Any]], call: functools.partial[Any]) -> Any:
        """Execute or replay `body` as the step ``AGENT.session.METHOD``, and note whether it was replayed.

        `call` is the SDK's call of the session. Only its arguments are used here.
        """
        name, wrapper = f"{self._scope.agent}.session.{method}", call.keywords.get("wrapper")
        self._was_last_step_replayed = True

        async def run() -> Any:
            self._was_last_step_replayed = False
            return await body()

        # A session that gets the SDK's `RunContextWrapper` may change the user's context, so record such changes.
        shared = None if wrapper is None else {"context": wrapper.context}
        content = to_jsonable_python(call.args, fallback=str)
        # The step needs no call id (None): a session's calls follow one another.
        return await as_step(name, None, run, raises=(Exception,), shared=shared, content=content)

    async def _has_appended(self, items: list[Any], options: dict[str, Any]) -> bool:
        """Return whether an interrupted try has already appended `items` to the session.

        That is assumed if the history ends in these items. If it was known to end in equal items beforehand, the
        comparison proves nothing, so the result is False and the items are added.
        """
        if not items or self._last_items[-len(items) :] == items:
            return False
        return bool(await awaited(self._target.get_items(limit=len(items), **options)) == items)

    @property
    def _is_in_memory(self) -> bool:
        return isinstance(self._target, SQLiteSession) and str(self._target.db_path) == ":memory:"
