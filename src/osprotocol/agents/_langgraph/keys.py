"""Gives stable idempotency keys to code that LangGraph executes again, and to the tools that a node calls.

After an ``interrupt()``, LangGraph executes a node again from its start. Each *execution* is a new step, which would
normally have a new key, so an effect before the interrupt could happen twice. A `Visit` spans all executions and gives
them the key of the first.

One node may also call several tools, which must not share a key. `NodeCalls` gives each call a *name* that is the same
in every execution, and the call's key is ``<key of the visit>:<name>``. `steps.py` uses both classes for nodes, and
`_langchain/tools.py` for tools.

A `RequestedCall` is what a model has asked for. An `_Invocation` is one actual start of a tool or ``@task``, and is
what gets a name. Middleware that retries makes several invocations for one requested call. A call's *record*
(`agents/_calls.py`) is stored in the journal while the step runs, so it survives a crash of that step.
"""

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

from osprotocol._legacy.agents import takes_new_path
from osprotocol._runtime.adapters import AgentStep, PastOperation, digest_of_text
from osprotocol.agents._calls import CallRecord, complete_key
from osprotocol.agents._hosted import agent_step, key_prefix, record_of, setting, warn
from osprotocol.agents._langgraph.skipped_answers import AnswerGuard
from osprotocol.agents._langgraph.state import digest_of

_TOOL_WAIT_TIMEOUT_S = 60
"""How long an interrupt waits for the node's other tools. It is bounded since a tool may never report its end."""


class Visit:
    """All executions of a node or tool until it finishes. Each is a step, and all have the first one's key.

    For each execution, call `prepare` before the step, `enter` inside it, and `load` with its result afterward. A step
    that is interrupted includes `dump()` in its result. A replayed step skips `enter` and `dump`.

    Attributes:
        executions: the number of executions so far, including the current one.
        key: the idempotency key; None until the first execution has begun or was found in the journal.
        is_from_old_release: whether each execution has its own key, which all its tools share.
        guard: notices when an execution no longer asks a question that a person has answered; see
            `skipped_answers.py`.
        _key_prefix: the prefix of all keys of this run.
        _inherits_key: whether the current execution uses the key of an earlier one.
        _replayed_record: the journal's record of the current execution, as long as that is replayed and not executed.
    """

    def __init__(self) -> None:
        self._key_prefix = key_prefix()
        self.executions = 0
        self._inherits_key = False
        self.key: str | None = None
        self.is_from_old_release = False
        self.guard = AnswerGuard()
        self._replayed_record: PastOperation | None = None

    def prepare(self, name: str, call: object, content: Any = None, *, has_tools: bool = False) -> None:
        """Begin an execution, and decide which key it will use.

        `name`, `call` and `content` are those that `as_step` is about to get. Pass `has_tools` if the calls inside the
        step will get keys of their own from `NodeCalls`.
        """
        self.executions += 1
        self._replayed_record = record = record_of(name, call, content)
        recorded_key = None if record is None else record.idempotency_key
        if self._must_keep_old_keys(name, call, has_tools=has_tools, is_recorded=recorded_key is not None):
            self.key = None
            self.is_from_old_release = True
        self._inherits_key = self.key is not None
        self.key = self.key or recorded_key

    def enter(self) -> AgentStep:
        """Make the running step use the visit's idempotency key, and return the step."""
        step = agent_step()
        key = str(self.key) if self._inherits_key else step.idempotency_key
        self.key = key

        def find_key() -> str:
            # Code that reads the key is presumably about to cause an effect.
            self.guard.note_effect()
            return key

        # From here on, reading the step's `idempotency_key` calls `find_key`.
        step.use_keys(find_key)
        self._replayed_record = None
        return step

    def call_record(self, record_id: str) -> CallRecord:
        """Return the stored record of a call in this visit. `record_id` must cover the tool and its arguments."""
        # The visit's key and `record_id` identify the record, so the tool ("") and the arguments (None) stay empty.
        return CallRecord.in_step(str(self.key).removeprefix(self._key_prefix), record_id, "", None)

    def dump(self) -> dict[str, Any]:
        """Return the fields that an interrupted execution adds to its result.

        They include the key, because a retry of the run may move the step to another position. The key is stored
        without the run's prefix, which differs in a fork.
        """
        return {"key": str(self.key).removeprefix(self._key_prefix), **self.guard.dump(is_interrupted=True)}

    def load(self, step_result: dict[str, Any]) -> None:
        """Read the result of an execution, whether replayed or new, and adopt the key in it if there is one."""
        self.guard.load(step_result, self._replayed_record)
        if key := step_result.get("key"):
            self.key = complete_key(key, self._key_prefix)

    def _must_keep_old_keys(self, name: str, call: object, *, has_tools: bool, is_recorded: bool) -> bool:
        """Return whether an earlier pass may have given this execution other keys."""
        if self.executions == 1 and not has_tools:
            return False  # Such an execution has always had this key.
        return not takes_new_path([name, call, self.executions], is_recorded=is_recorded)


@dataclass
class RequestedCall:
    """A tool call that a model has requested from a `ToolNode`, including its middleware and all its tries.

    Attributes:
        record_id: identifies the call within its visit, by its index in the node and a digest of tool and arguments.
        tool_call: LangChain's tool call, a dict with ``name``, ``args`` and ``id``.
        record: the stored record. `tools.py` writes the result there, and `NodeCalls.name_call` the names of the tries,
            under ``keys``.
        used: what `note_for_call` has collected, by kind.
        is_finished: whether the call has a result.
    """

    record_id: str
    tool_call: dict[str, Any]
    record: CallRecord
    used: dict[str, list[Any]] = field(default_factory=dict)
    is_finished: bool = False

    @property
    def invocation_names(self) -> Collection[str]:
        """The names that the invocations of this call have got, in this execution or in an earlier one."""
        names: Collection[str] = self.record.fields.get("keys", ())
        return names


current_requested_call: ContextVar[RequestedCall | None] = ContextVar("osprotocol_langgraph_model_call", default=None)
"""The requested tool call that is running in this context, if any. `tools.py` sets it."""


def note_for_call(kind: str, value: Any) -> Any:
    """Add a value to `used` of the running `RequestedCall`, if there is one, and return the value.

    When a later execution skips the finished call, these values make up for what the call did to its node. The kinds,
    which are stored, are ``answers`` (to interrupts), ``tasks`` and ``graphs`` (the numbers that it took), ``sent``
    (writes to the state), ``writes`` (to a store) and ``effects`` (see `AnswerGuard`).
    """
    if (call := current_requested_call.get()) is not None:
        call.used.setdefault(kind, []).append(value)
    return value


@dataclass
class _Invocation:
    """One actual invocation of a tool or ``@task`` inside a node.

    Attributes:
        name: a digest that is the same in each execution of the node.
        outer: the invocation inside which this one runs; None if the node's own code made it.
        id: the model's id for the call, if any. It may differ between executions.
        task: the id of the LangGraph task that made the call; empty for the call of a ``@task``.
        has_failed: whether the tool raised.
        ended: completes when the tool has returned or raised.
    """

    name: str
    outer: _Invocation | None
    id: str | None
    task: str
    has_failed: bool = False
    ended: Future[None] = field(default_factory=Future)


_current_invocation: ContextVar[_Invocation | None] = ContextVar("osprotocol_langchain_call", default=None)


def _running_invocation() -> _Invocation | None:
    """Return the innermost invocation that is still running in this context, or None."""
    invocation = _current_invocation.get()
    # `_current_invocation` is never reset, because LangChain may report the end of a tool in another context.
    while invocation is not None and invocation.ended.done():
        invocation = invocation.outer
    return invocation


def running_call_name() -> str:
    """Return the name of the tool or task call that is running in this context, or "" in a node's own code."""
    return "" if (invocation := _running_invocation()) is None else invocation.name


class NodeCalls(BaseCallbackHandler):
    """Names the calls in one execution of a node by their tool, their arguments and their number among equal calls.

    Inside `keyed`, LangChain reports the start and end of every tool to this callback handler.

    Args:
        visit: the visit that the execution belongs to.
        task_by_name: for each call that an earlier execution made in an inner graph, the id of its task. That graph
            does not repeat finished tasks, so an equal call of another task must not take the same name.
            `reserve_names` adds to this dict.

    Attributes:
        requested_by_record_id: the calls that models have requested from a `ToolNode`. `tools.py` adds them.
        running: the tools that have started and not ended, by LangChain's run id.
    """

    # These flags tell LangChain to propagate the handler's errors, to call it without a thread pool, and to send it no
    # events of chains or models.
    raise_error = run_inline = ignore_chain = ignore_llm = ignore_chat_model = True

    def __init__(self, visit: Visit, task_by_name: dict[str, str]) -> None:
        self.visit, self._task_by_name = visit, task_by_name
        self._by_name: dict[str, _Invocation] = {}
        self.requested_by_record_id: dict[str, RequestedCall] = {}
        self.running: dict[UUID, _Invocation] = {}
        self._lock = threading.Lock()

    def _note_effect(self) -> None:
        """Count a possible effect. `AnswerGuard` raises if the code has thereby skipped an answered question."""
        note_for_call("effects", 1)
        self.visit.guard.note_effect()

    @contextmanager
    def keyed(self) -> Iterator[None]:
        """Enter the visit in the running step, and give each call in the block its own idempotency key."""
        visit = self.visit
        step = visit.enter()
        key_readers: set[str] = set()

        def find_key() -> str:
            self._note_effect()
            name = running_call_name()
            if not visit.is_from_old_release:
                return f"{visit.key}:{name}" if name else str(visit.key)
            # All calls share the visit's key, which matters once a second call reads it.
            key_readers.add(name)
            if len(key_readers) > 1:
                text = f"the calls in {step.name!r} share one idempotency key, since release 0.2.0 began that node"
                warn(f"{text}; check that each had its effect", in_steps=True)
            return str(visit.key)

        step.use_keys(find_key)
        with setting(_current_calls, self), setting(_current_invocation, None):
            yield

    def name_call(self, tool: str, arguments: Any, id: str | None = None, task: str = "") -> _Invocation:
        """Assign a name to a call that is about to start, and return the call.

        The name is a digest of the enclosing call, the tool, the arguments and the lowest free number. So two calls of
        ``pay(7)`` get the numbers 0 and 1 in every execution. A retry reuses the name, and thus the key, of the call
        that it repeats. `id` and `task` are as in `_Invocation`.
        """
        self._note_effect()
        outer_name = running_call_name()
        call_digest = digest_of([outer_name, tool, arguments])
        # A call inside another tool belongs to that tool, and not directly to the model's request.
        owner = None if outer_name else current_requested_call.get()
        candidates = (digest_of_text(f"{call_digest} {number}") for number in count())
        with self._lock:
            name = next(name for name in candidates if self._is_free(name, owner, tool=tool, id=id, task=task))
            # A record for a name that is new in this execution means that the tool finished in an earlier one.
            is_repeated = name not in self._by_name and self.visit.call_record(name).fields
            invocation = self._by_name[name] = _Invocation(name, _running_invocation(), id, task)
            if owner is not None:
                # The stored field is called ``keys``, but holds names.
                owner.record.update(keys=sorted({name, *owner.invocation_names}))
        if is_repeated:
            text = f"the tool {tool!r} had finished, but runs again with the code that calls it"
            warn(f"{text}; use the idempotency key, or make a ToolNode a node of its own", in_steps=True)
        return invocation

    def _is_free(self, name: str, owner: RequestedCall | None, *, tool: str, id: str | None, task: str) -> bool:
        """Return whether a new invocation may take a name. `owner` is the requested call that it belongs to, if any.

        A wrong True makes two calls share an idempotency key, so one effect may be lost. A wrong False gives a repeated
        call a new key, so its effect may happen twice.
        """
        # The name belongs to another requested call, perhaps to a finished one that this execution skips.
        for requested in self.requested_by_record_id.values():
            if requested is not owner and name in requested.invocation_names:
                return False

        # This execution has used the name, so only a repetition of that invocation may take it.
        if earlier := self._by_name.get(name):
            is_further_try = owner is not None and owner.tool_call["name"] == tool
            repeats_failed_call = earlier.has_failed and earlier.id == id
            return is_further_try or repeats_failed_call

        # An earlier execution may have reserved the name for a task of an inner graph; see `reserve_names`.
        return name not in self._task_by_name or self._task_by_name[name] == task

    def next_number(self, kind: str, counter: Callable[[], int], skip: Callable[[], Any] = lambda: None) -> int:
        """Return the next number from `counter` for a task or subgraph, passing over numbers that calls have used.

        Results of tasks and subgraphs are found by number, so reusing the number of a skipped call would return that
        call's result. `kind` is ``tasks`` or ``graphs``. `skip` is called for each number that is passed over.
        """
        taken = {number for call in self.requested_by_record_id.values() for number in call.used.get(kind, ())}
        while (number := counter()) in taken:
            skip()
        return int(note_for_call(kind, number))

    def enter(self, call: _Invocation) -> None:
        """Make a call the running call of this context."""
        _current_invocation.set(call)

    def reserve_names(self, tasks: Collection[str]) -> None:
        """Reserve the names of the calls that these LangGraph tasks have made, for the node's next execution."""
        with self._lock:
            self._task_by_name |= {
                name: invocation.task for name, invocation in self._by_name.items() if invocation.task in tasks
            }

    def finished_record_ids(self) -> list[str]:
        """Return the `RequestedCall.record_id` of each finished call whose id is unique.

        If the graph is cancelled, `stopping.py` matches results to calls by id, which would be ambiguous for the
        others.
        """
        ids = [call.tool_call["id"] for call in self.requested_by_record_id.values()]
        return [
            record_id
            for record_id, call in self.requested_by_record_id.items()
            if call.is_finished and ids.count(call.tool_call["id"]) == 1
        ]

    # ------------------------------------------------- overrides of `BaseCallbackHandler`, which LangChain calls

    def on_tool_start(self, serialized: Any, input_str: str, *, run_id: UUID, **kwargs: Any) -> None:
        # A checkpoint namespace ends in ``:<task id>``.
        task = kwargs["metadata"].get("langgraph_checkpoint_ns", "").rpartition(":")[2]
        arguments = input_str if kwargs.get("inputs") is None else kwargs["inputs"]
        self.running[run_id] = self.name_call(serialized["name"], arguments, kwargs.get("tool_call_id"), task)
        self.enter(self.running[run_id])

    def on_tool_end(self, output: Any, *, run_id: UUID, **kwargs: Any) -> None:
        # This record lets `name_call` warn if a later execution runs the finished tool again.
        record = self.visit.call_record(self.running[run_id].name)
        # A requested call commits its result next, which makes this update durable too.
        if current_requested_call.get():
            record.update(finished=True)
        else:
            record.commit(finished=True)
        self.running.pop(run_id).ended.set_result(None)

    def on_tool_error(self, error: BaseException, *, run_id: UUID, **kwargs: Any) -> None:
        self.running[run_id].has_failed = True
        self.running.pop(run_id).ended.set_result(None)


_current_calls: ContextVar[NodeCalls | None] = ContextVar("osprotocol_langchain_calls", default=None)
# LangChain adds the handler in this variable, if there is one, to the callbacks of everything that starts.
register_configure_hook(_current_calls, inheritable=False)


async def joining_tools(node: Awaitable[Any], task: str | None = None) -> Any:
    """Await a node. If a tool interrupts it, wait for the other running tools before raising the interrupt.

    A node runs its tools with `asyncio.gather`, which raises at the first interrupt and leaves the others running. With
    the id of a LangGraph `task`, wait only for that task's tools.
    """
    try:
        return await node
    except GraphInterrupt:
        calls = _current_calls.get()
        running = [] if calls is None else list(calls.running.values())
        ends = [asyncio.wrap_future(call.ended) for call in running if task is None or call.task == task]
        if ends:
            await asyncio.wait(ends, timeout=_TOOL_WAIT_TIMEOUT_S)
        raise
