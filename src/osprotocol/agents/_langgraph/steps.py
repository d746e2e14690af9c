"""One execution of a node, a conditional edge or a task as a step.

An interrupt ends the step. LangGraph then runs the node again from its start, which is another step.
"""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextvars import ContextVar
from dataclasses import dataclass, field, replace
from functools import partial, wraps
from itertools import count
from typing import Any, TypeAlias

from langchain_core.runnables import RunnableConfig
from langgraph.constants import CONFIG_KEY_CHECKPOINTER
from langgraph.errors import GraphInterrupt, ParentCommand
from langgraph.prebuilt import ToolNode
from langgraph.runtime import get_runtime
from langgraph.types import Interrupt, RetryPolicy, interrupt

from osprotocol._definition.options import timeout_of
from osprotocol._foundation.ids import random_uuid
from osprotocol._lifecycle.formats import SAFE_RECOVERY
from osprotocol.agents._hosted import StepSettings, agent_step, as_step, record_of, setting, warn, with_declared
from osprotocol.agents._langgraph.answers import Answers
from osprotocol.agents._langgraph.config import CALL, SCRATCHPAD, SEND, options_of, own_options, own_writes, using
from osprotocol.agents._langgraph.keys import Calls, Visit, note, with_all_tools
from osprotocol.agents._langgraph.nested_nodes import stopping_nested_nodes, with_node_guard
from osprotocol.agents._langgraph.retries import wait_for_try
from osprotocol.agents._langgraph.savers import NodeSaver
from osprotocol.agents._langgraph.sending import GraphTranscript, Sender, sender
from osprotocol.agents._langgraph.state import (
    identify_messages_in,
    parts_of_state,
    with_message_ids,
    with_state,
    without_state,
)
from osprotocol.agents._langgraph.stopping import note_result
from osprotocol.agents._langgraph.store import StepStore, noting_writes
from osprotocol.agents._langgraph.timeouts import timing_calls
from osprotocol.agents._langgraph.tools import NodeTools, node_tools, state_for_tools
from osprotocol.agents._langgraph.usage import metering
from osprotocol.agents._langgraph.values import GraphValues, WithEffects
from osprotocol.agents._limit_keys import UserCall
from osprotocol.context import current_step
from osprotocol.errors import WorkflowDefinitionError
from osprotocol.protocol.approval import ApprovalConfig
from osprotocol.protocol.timeout import Timeout

Invoke: TypeAlias = Callable[[Any, RunnableConfig], Awaitable[Any]]
_UPDATE, _INTERRUPTS, _PARENT = "$update", "$interrupts", "$parent"
_VALUES = GraphValues()

above: ContextVar[str] = ContextVar("osprotocol_langgraph_above", default="")
"""The place of the subgraph that runs here."""


@dataclass
class _Progress:
    """What an execution of a node leaves for the next one, after an interrupt or an error.

    Attributes:
        name: of the namespace below which the graphs that it calls have their checkpoints.
        tasks: by their numbers, the results of the tasks that it has called.
        calls: see `Calls`.
        callers: see `Answers`.
    """

    name: str = field(default_factory=random_uuid)
    tasks: dict[int, Any] = field(default_factory=dict)
    calls: dict[str, str] = field(default_factory=dict)
    callers: dict[int, str] = field(default_factory=dict)


@dataclass
class GraphRun:
    """One call of `run_graph` in one pass.

    Attributes:
        rules: the approvers and the timeout of its requests.
        places: by the id of an interrupt, where it was raised.
        progress: by place and name.
        visits: by task and name.
        errors: the newest one at each place.
        repeated: by task and name, the position of the step whose parts the next execution sends again.
        tool_nodes: by subgraph and name; see `NodeTools`.
    """

    at_most_once: frozenset[str]
    transcript: GraphTranscript
    rules: ApprovalConfig
    places: dict[str, str] = field(default_factory=dict)
    progress: dict[str, _Progress] = field(default_factory=dict)
    visits: dict[str, Visit] = field(default_factory=dict)
    errors: dict[str, Exception] = field(default_factory=dict)
    repeated: dict[str, str] = field(default_factory=dict)
    tool_nodes: dict[str, set[asyncio.Future[None]]] = field(default_factory=dict)

    def running_beside(self, name: str) -> set[asyncio.Future[None]]:
        """Return the `tool_nodes` of the subgraph that runs here."""
        return self.tool_nodes.setdefault(f"{above.get()} {name}", set())


def place_of(config: RunnableConfig) -> str:
    """Where a task stands in the run of its graph. That is the same on replay, whatever the timing; its id is not."""
    options_of(config)
    metadata = config["metadata"]
    path = " ".join(str(one) for one in _flat(metadata["langgraph_path"]) if type(one) is int)
    return f"{above.get()}/{metadata['langgraph_step']} {metadata['langgraph_node']} {path}".rstrip()


def _flat(path: Sequence[Any]) -> Iterator[Any]:
    for one in path:
        yield from _flat(one) if isinstance(one, tuple | list) else (one,)


def as_async(function: Any) -> Callable[..., Awaitable[Any]]:
    """The function of a task. A synchronous one runs in a thread."""
    is_async = inspect.iscoroutinefunction(function) or inspect.iscoroutinefunction(type(function).__call__)
    return function if is_async else partial(asyncio.to_thread, function)


def never_repeated(settings: StepSettings) -> StepSettings:
    """The options of a step that `run_graph` has in `at_most_once`, which rules out retries."""
    once = settings | {"at_most_once": True}
    once.pop("retry", None)
    return once


class NodeStep:
    """One execution.

    Args:
        run: that it is a part of.
        name: of the step.
        invoke: the user's code.
        state: what that is given.
        config: likewise.
        keys: of the state, which hold messages.
    """

    def __init__(
        self, run: GraphRun, name: str, invoke: Invoke, state: Any, config: RunnableConfig, keys: frozenset[str]
    ) -> None:
        self._run, self._name, self._invoke = run, name, invoke
        self._state, self._config, self._keys = state, config, keys
        self._options = config["configurable"]
        self._place = place_of(config)
        with using(config, {}):  # an edge has no current config
            self._runtime: Any = get_runtime()
        self._progress = run.progress.pop(f"{self._place} {name}", _Progress())
        self._task = f"{self._options['checkpoint_ns']} {name}"
        self._visit = run.visits.setdefault(self._task, Visit())
        self._repeats = run.repeated.pop(self._task, None)
        self._calls = Calls(self._visit, self._progress.calls)
        saver = self._options.get(CONFIG_KEY_CHECKPOINTER)
        self._saver = None if saver is None else NodeSaver(saver)
        self._effects: dict[str, list[Any]] = {"sent": [], "writes": [], "checkpoints": [], "progress": []}
        self._is_replayed = True

    async def result(
        self,
        policies: Sequence[RetryPolicy] | None,
        settings: StepSettings,
        tools: ToolNode | None,
        user_call: UserCall,
    ) -> Any:
        """What the user's code returns, or raises.

        Args:
            policies: None for an edge, which is tried again with its node.
            settings: of the step. Their timeout is for each call that `Durable` makes in it.
            tools: the node, if it is a `ToolNode`.
            user_call: the call of the user's function, which may be a step with a limit.
        """
        settings = StepSettings(**settings)
        timeout = timeout_of(settings.pop("timeout", None), "Durable.timeout")
        settings = with_declared(settings, user_call.function)
        user_call = user_call._replace(injected={"config": self._config, "runtime": self._runtime})
        await self._wait_for_try(policies)
        parts = parts_of_state(self._state) if policies is not None else {}
        own = own_options(self._config)
        shared = {"context": self._runtime.context, **_named("state", parts), **_named("configurable", own)}
        if tools is not None:
            shared |= _named("state", parts_of_state(state_for_tools(tools, self._state, self._config)))
        self._visit.prepare(self._name, self._place, has_tools=True)
        transcript = self._run.transcript
        sending = Sender(transcript, parts, is_step=True) if transcript.stream else None
        if recorded := None if sending is None else record_of(self._name, self._place):
            self._run.repeated[self._task] = recorded.position
        try:
            found = await as_step(
                self._name,
                self._place,
                partial(self._execute, shared, sending, timeout),
                codec=WithEffects(**self._effects),
                settings=never_repeated(settings) if self._name in self._run.at_most_once else settings,
                raises=(Exception,),
                shared=shared,
                user_call=user_call,
            )
        except Exception as error:
            self._run.errors[self._place] = error
            await self._replay()
            raise
        finally:
            self._note_results(self._calls.finished())
        await self._replay()
        if not isinstance(found, dict) or not found.keys() & {_UPDATE, _INTERRUPTS, _PARENT}:
            return found  # a person said what the interrupted step gave
        self._visit.load(found)
        if sending is not None and recorded is not None and self._is_replayed:
            update = with_state(found.get(_UPDATE, found.get(_PARENT)), self._state)
            sending.settle(update, (recorded.name, recorded.position), is_sent=True)
            if recorded.format < SAFE_RECOVERY:
                transcript.skip_results()
        return self._update_in(found)

    async def _wait_for_try(self, policies: Sequence[RetryPolicy] | None) -> None:
        number = 1 if self._runtime.execution_info is None else self._runtime.execution_info.node_attempt
        if policies and number > 1:
            await wait_for_try(policies, self._run.errors.pop(self._place, None), number, self._place)

    def _update_in(self, found: dict[str, Any]) -> Any:
        """Return the update that a step has stored, or raise its jump or its interrupts."""
        if _PARENT in found:
            command = with_state(found[_PARENT], self._state)
            is_for_us = command.graph == self._namespace()
            raise ParentCommand(replace(command, graph=self._options["checkpoint_ns"]) if is_for_us else command)
        if _INTERRUPTS in found:
            self._note_results(found.get("finished", ()))
            self._stop(found[_INTERRUPTS])
        return note_result(self._config, with_state(found[_UPDATE], self._state))

    def _note_results(self, places: Sequence[str]) -> None:
        for place in places:
            result = _VALUES.load(self._visit.record(place).fields.get("result"))
            self._run.transcript.note_finished(note_result(self._config, result))

    def _stop(self, interrupts: list[dict[str, Any]]) -> None:
        nested = [
            Interrupt(one["value"], one["id"], response_schema=one["schema"]) for one in interrupts if "id" in one
        ]
        try:
            while True:  # uses up the answers that the node had, and stops where it stopped
                interrupt(interrupts[0]["value"], response_schema=interrupts[0]["schema"])
        except GraphInterrupt as own:
            raised = nested or own.args[0]
            self._run.places |= {one.id: f"{self._place} {at:06}" for at, one in enumerate(raised)}
            raise GraphInterrupt(raised) from None

    def _namespace(self) -> str:
        """For the graphs that it calls. The task's own has ids that are others in each pass."""
        names = (part.partition(":")[0] for part in self._options["checkpoint_ns"].split("|"))
        return "|".join(f"{name}:{self._progress.name}" for name in names)

    async def _execute(self, shared: dict[str, Any], sending: Sender | None, timeout: Timeout | None) -> dict[str, Any]:
        self._is_replayed, is_finished = False, False
        changes = {SEND: self._send, CALL: partial(self._call, count()), "checkpoint_ns": self._namespace()}
        graphs = partial(self._calls.number, "graphs", self._options[SCRATCHPAD].subgraph_counter)
        changes[SCRATCHPAD] = replace(self._options[SCRATCHPAD], subgraph_counter=graphs)
        beside = self._run.running_beside(self._name)
        if sending is not None:
            step = agent_step()
            self._run.repeated[self._task] = step.position
            if self._repeats is not None:
                step.discard_parts_of(self._repeats)
        try:
            with (
                timing_calls(timeout),
                stopping_nested_nodes(),
                metering(current_step()),
                setting(sender, sending),
                noting_writes(self._effects["writes"]),
                self._calls.keyed(),
                using(with_node_guard(self._config), {**changes, CONFIG_KEY_CHECKPOINTER: self._saver}) as own,
                (answers := Answers(own, self._progress.callers)).matching() as config,
                setting(
                    node_tools, NodeTools(self._name, self._calls, answers, shared, self._send, self._effects, beside)
                ),
            ):
                self._visit.guard.unused = answers.unused
                result = await with_all_tools(self._invoke(self._state, config))
        except GraphInterrupt as stop:
            if self._name in self._run.at_most_once:
                text = f"{self._name!r} is in at_most_once, but what it does before an interrupt() is repeated"
                warn(f"{text}; use the idempotency key, or ask in an earlier node", in_steps=True)
            nested = set() if self._saver is None else self._saver.interrupt_ids
            told = [_told(one, is_nested=one.id in nested) for one in stop.args[0]]
            return {_INTERRUPTS: told, "finished": self._calls.finished(), **self._visit.dump()}
        except ParentCommand as jump:
            return {_PARENT: self._prepared(jump.args[0], sending), **self._visit.guard.dump(is_interrupted=False)}
        else:
            is_finished = True
            return {_UPDATE: self._prepared(result, sending), **self._visit.guard.dump(is_interrupted=False)}
        finally:
            self._note_progress(is_finished=is_finished)

    def _prepared(self, result: Any, sending: Sender | None) -> Any:
        identify_messages_in(self._state, self._keys)
        result = with_message_ids(result, self._keys)
        if sending is not None:
            sending.settle(result, ("", ""))
        return without_state(result, self._state)

    def _note_progress(self, *, is_finished: bool) -> None:
        noted = [] if self._saver is None else self._saver.noted(is_finished=is_finished)
        self._effects["checkpoints"] += map(_VALUES.dump, noted)
        self._calls.keep({one[3] for one in noted if one[0] == "writes"})
        left = self._progress
        if not is_finished and (noted or left.tasks or any(left.callers.values())):
            parts = [list(one.items()) for one in (left.tasks, left.calls, left.callers)]
            self._effects["progress"].append(_VALUES.dump([left.name, *parts]))

    def _send(self, writes: Sequence[tuple[str, Any]]) -> None:
        if own := own_writes(writes):
            self._effects["sent"].append(note("sent", _VALUES.dump(own)))
        self._options[SEND](writes)

    def _call(self, numbers: Iterator[int], function: Any, arguments: Any, **options: Any) -> Any:
        """A task that the step calls is part of it, and does not run again with it after an interrupt."""
        skip = partial(self._options[CALL], lambda: None, ((), {}))  # LangGraph numbers the tasks too
        number, done = self._calls.number("tasks", numbers.__next__, skip), self._progress.tasks
        call = self._calls.claim(getattr(function, "__name__", ""), arguments)

        @wraps(function)
        async def task(*args: Any, **kwargs: Any) -> Any:
            if number not in done:
                self._calls.enter(call)
                try:
                    done[number] = await as_async(function)(*args, **kwargs)
                except GraphInterrupt:
                    problem = "calls a task that uses interrupt(); call interrupt() here, or the task in an entrypoint"
                    raise WorkflowDefinitionError(self._name, problem) from None
            return done[number]

        return self._options[CALL](task, arguments, **options)

    async def _replay(self) -> None:
        """Do to the graph what the step did besides returning."""
        for name, *parts in map(_VALUES.load, self._effects["progress"]):
            self._progress = self._run.progress[f"{self._place} {self._name}"] = _Progress(name, *map(dict, parts))
        if self._progress.tasks or self._effects["checkpoints"]:  # these do not run again, so their parts must stay
            self._run.repeated.pop(self._task, None)
        if not self._is_replayed:
            return
        for writes in self._effects["sent"]:
            self._options[SEND](_VALUES.load(writes))
        if self._saver is not None:
            await self._saver.repeat(_VALUES.load(self._effects["checkpoints"]), self._config)
        if isinstance(self._runtime.store, StepStore):
            await self._runtime.store.restore(self._effects["writes"])


def _named(root: str, parts: dict[str, Any]) -> dict[str, Any]:
    return {f"{root}[{key!r}]" if key else root: one for key, one in parts.items()}


def _told(one: Interrupt, *, is_nested: bool) -> dict[str, Any]:
    return {"value": one.value, "schema": one.response_schema, **({"id": one.id} if is_nested else {})}
