"""Idempotency keys for code that LangGraph runs again from its start, and for the tools that a node calls."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Awaitable, Callable, Collection, Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from itertools import count
from typing import Any
from uuid import UUID

from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.tracers.context import register_configure_hook
from langgraph.errors import GraphInterrupt

from osprotocol._runtime.adapters import AgentStep, PastOperation, digest_of_text
from osprotocol.agents._calls import CallRecord, whole_key
from osprotocol.agents._hosted import agent_step, key_prefix, record_of, setting, takes_new_path, warn
from osprotocol.agents._langgraph.skips import AnswerGuard
from osprotocol.agents._langgraph.state import digest_of

_JOIN_S = 60
"""How long a question waits for the other tools of its node, one of which may never report its end."""


class Visit:
    """The executions of a node or tool until it finishes. Each is a step, and all have the key of the first.

    Attributes:
        key: None before the first execution.
        is_old: release 0.2.0 may have executed it. There, each execution had its own key, which its tools shared.
    """

    def __init__(self) -> None:
        self._root = key_prefix()
        self.executions, self._inherits = 0, False
        self.key: str | None = None
        self.is_old = False
        self.guard = AnswerGuard()
        self._record: PastOperation | None = None

    def prepare(self, name: str, call: object, content: Any = None, *, has_tools: bool = False) -> None:
        """Call this before each `as_step`, with its arguments."""
        self.executions += 1
        self._record = found = record_of(name, call, content)
        recorded = None if found is None else found.idempotency_key
        is_changed = has_tools or self.executions > 1
        if is_changed and not takes_new_path([name, call, self.executions], is_recorded=recorded is not None):
            self.key, self.is_old = None, True
        self.key, self._inherits = self.key or recorded, self.key is not None

    def enter(self) -> AgentStep:
        """Give the key to the step that runs here."""
        step = agent_step()
        self.key = key = str(self.key) if self._inherits else step.idempotency_key

        def find_key() -> str:
            self.guard.note_effect()
            return key

        step.use_keys(find_key)
        self._record = None
        return step

    def record(self, place: str) -> CallRecord:
        """The record of a call in it, whose `place` covers the tool and the arguments."""
        return CallRecord.in_step(str(self.key).removeprefix(self._root), place, "", None)

    def dump(self) -> dict[str, Any]:
        """The key for the record of an interrupt, which a retry may move. It omits the run: a fork has other keys."""
        return {"key": str(self.key).removeprefix(self._root), **self.guard.dump(is_interrupted=True)}

    def load(self, record: dict[str, Any]) -> None:
        """Take in the record of an execution, with its key if it has one."""
        self.guard.load(record, self._record)
        if key := record.get("key"):
            self.key = whole_key(key, self._root)


@dataclass
class ModelCall:
    """A call that a `ToolNode` was `asked` for, with its guard and all its tries. See `note` for `used`."""

    place: str
    asked: dict[str, Any]
    record: CallRecord
    used: dict[str, list[Any]] = field(default_factory=dict)
    is_finished: bool = False


model_call: ContextVar[ModelCall | None] = ContextVar("osprotocol_langgraph_model_call", default=None)


def note(kind: str, value: Any) -> Any:
    """Note what the `ModelCall` that runs here takes from its node or adds to it, and return that."""
    if (call := model_call.get()) is not None:
        call.used.setdefault(kind, []).append(value)
    return value


@dataclass
class _NodeCall:
    """A call of a tool or task. Its `name` is the same in each execution of the node; the model's `id` may not be."""

    name: str
    outer: _NodeCall | None
    id: str | None
    task: str
    has_failed: bool = False
    ended: Future[None] = field(default_factory=Future)


_call: ContextVar[_NodeCall | None] = ContextVar("osprotocol_langchain_call", default=None)


def _running_call() -> _NodeCall | None:
    call = _call.get()
    while call is not None and call.ended.done():  # its end may be reported in another context
        call = call.outer
    return call


def caller() -> str:
    """The name of the call that runs here; empty in a node's own code."""
    return "" if (call := _running_call()) is None else call.name


class Calls(BaseCallbackHandler):
    """Names the calls in one execution of a node: by tool, arguments, and number among equal calls.

    Args:
        visit: of the node.
        task_by_name: calls of earlier executions, made in an inner graph. That graph does not repeat finished tasks,
            so an equal call of another task must not take their name.
    """

    raise_error = run_inline = ignore_chain = ignore_llm = ignore_chat_model = True

    def __init__(self, visit: Visit, task_by_name: dict[str, str]) -> None:
        self.visit, self._task_by_name = visit, task_by_name
        self._by_name: dict[str, _NodeCall] = {}
        self.by_place: dict[str, ModelCall] = {}
        self.running: dict[UUID, _NodeCall] = {}
        self._lock = threading.Lock()

    def _note_effect(self) -> None:
        note("effects", 1)
        self.visit.guard.note_effect()

    @contextmanager
    def keyed(self) -> Iterator[None]:
        """In the block, each call has its own idempotency key."""
        visit, step, readers = self.visit, self.visit.enter(), set[str]()

        def find_key() -> str:
            self._note_effect()
            readers.add(name := caller())
            if visit.is_old and len(readers) > 1:
                text = f"the calls in {step.name!r} share one idempotency key, since release 0.2.0 began that node"
                warn(f"{text}; check that each had its effect", in_steps=True)
            return f"{visit.key}:{name}" if name and not visit.is_old else str(visit.key)

        step.use_keys(find_key)
        with setting(_calls, self), setting(_call, None):
            yield

    def claim(self, tool: str, arguments: Any, id: str | None = None, task: str = "") -> _NodeCall:
        """Name the next call. One that repeats a failed call has its name."""
        self._note_effect()
        kind, owner = digest_of([caller(), tool, arguments]), None if caller() else model_call.get()
        is_try = owner is not None and owner.asked["name"] == tool

        def is_free(name: str) -> bool:
            if any(name in one.record.fields.get("keys", ()) for one in self.by_place.values() if one is not owner):
                return False
            if known := self._by_name.get(name):
                return is_try or (known.has_failed and known.id == id)
            return self._task_by_name.get(name, task) == task

        with self._lock:
            name = next(filter(is_free, (digest_of_text(f"{kind} {number}") for number in count())))
            is_repeated = name not in self._by_name and self.visit.record(name).fields
            call = self._by_name[name] = _NodeCall(name, _running_call(), id, task)
            if owner is not None:
                owner.record.update(keys=sorted({name, *owner.record.fields.get("keys", ())}))
        if is_repeated:
            text = f"the tool {tool!r} had finished, but runs again with the code that calls it"
            warn(f"{text}; use the idempotency key, or make a ToolNode a node of its own", in_steps=True)
        return call

    def number(self, kind: str, counter: Callable[[], int], skip: Callable[[], Any] = list) -> int:
        """The next number for a task or a graph. One that a skipped call had would lead to its result."""
        taken = {number for one in self.by_place.values() for number in one.used.get(kind, ())}
        while (number := counter()) in taken:
            skip()
        return int(note(kind, number))

    def enter(self, call: _NodeCall) -> None:
        """Let a call run in this context."""
        _call.set(call)

    def keep(self, tasks: Collection[str]) -> None:
        """Note the calls of these tasks for the next execution."""
        with self._lock:
            self._task_by_name |= {name: one.task for name, one in self._by_name.items() if one.task in tasks}

    def finished(self) -> list[str]:
        """The places of the calls that have a result, and an id of their own by which a stopped turn can find it."""
        ids = [one.asked["id"] for one in self.by_place.values()]
        return [place for place, one in self.by_place.items() if one.is_finished and ids.count(one.asked["id"]) == 1]

    def on_tool_start(self, serialized: Any, input_str: str, *, run_id: UUID, **kwargs: Any) -> None:
        task = kwargs["metadata"].get("langgraph_checkpoint_ns", "").rpartition(":")[2]
        arguments = input_str if kwargs.get("inputs") is None else kwargs["inputs"]
        self.running[run_id] = self.claim(serialized["name"], arguments, kwargs.get("tool_call_id"), task)
        self.enter(self.running[run_id])

    def on_tool_end(self, output: Any, *, run_id: UUID, **kwargs: Any) -> None:
        record = self.visit.record(self.running[run_id].name)
        (record.update if model_call.get() else record.commit)(finished=True)
        self.running.pop(run_id).ended.set_result(None)

    def on_tool_error(self, error: BaseException, *, run_id: UUID, **kwargs: Any) -> None:
        self.running[run_id].has_failed = True
        self.running.pop(run_id).ended.set_result(None)


_calls: ContextVar[Calls | None] = ContextVar("osprotocol_langchain_calls", default=None)
register_configure_hook(_calls, inheritable=False)


async def with_all_tools(node: Awaitable[Any], task: str | None = None) -> Any:
    """Await a node. A tool's interrupt waits for the others, or those of a `task`: `gather` leaves them behind."""
    try:
        return await node
    except GraphInterrupt:
        running = [] if (calls := _calls.get()) is None else list(calls.running.values())
        if ends := [asyncio.wrap_future(one.ended) for one in running if task in (None, one.task)]:
            await asyncio.wait(ends, timeout=_JOIN_S)
        raise
