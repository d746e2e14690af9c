"""Runs one execution of a LangGraph node, conditional edge or ``@task`` as a step.

`nodes.py` creates a `NodeStep` whenever LangGraph invokes such code. The step records how the code ended: with an
update of the state, with interrupts, or with a *jump* (a `Command` for a parent graph). It also records the code's
*effects* on the graph, such as writes to the store. Whether the step was executed or replayed, LangGraph then gets the
same outcome.

An interrupt ends the step. After the answer, LangGraph executes the node again from its start, which is another step. A
`Visit` (see `keys.py`) spans all these executions.

A *task* is LangGraph's unit of scheduling: one invocation of a node or of a ``@task`` function. An *inner graph* is a
graph that the code calls inside its step. A *location* identifies a task in every pass; see `location_of`. The
*transcript* and a *sender* (`sending.py`) stream the output of models. Start reading at `NodeStep.result`.
"""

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
from osprotocol._legacy.agents import sent_own_results
from osprotocol._runtime.adapters import PastOperation
from osprotocol.agents._hosted import StepSettings, agent_step, as_step, record_of, setting, warn, with_declared_options
from osprotocol.agents._langgraph.answers import Answers
from osprotocol.agents._langgraph.config import (
    CALL,
    SCRATCHPAD,
    SEND,
    checked_configurable,
    overriding_config,
    state_writes,
    user_configurable,
)
from osprotocol.agents._langgraph.keys import NodeCalls, Visit, joining_tools, note_for_call
from osprotocol.agents._langgraph.nested_nodes import stopping_nested_nodes, with_node_guard
from osprotocol.agents._langgraph.retries import wait_for_try
from osprotocol.agents._langgraph.savers import NodeSaver, writing_task_ids
from osprotocol.agents._langgraph.sending import GraphTranscript, NodeSender, sender
from osprotocol.agents._langgraph.state import (
    assign_message_ids,
    parts_of_state,
    resolve_state_references,
    with_message_ids,
    with_state_references,
)
from osprotocol.agents._langgraph.stopping import note_result
from osprotocol.agents._langgraph.store import StepStore, noting_writes
from osprotocol.agents._langgraph.timeouts import timing_calls
from osprotocol.agents._langgraph.tools import NodeTools, node_tools, state_for_tools
from osprotocol.agents._langgraph.usage import metering
from osprotocol.agents._langgraph.values import EffectsCodec, GraphCodec
from osprotocol.agents._limit_keys import UserCall
from osprotocol.context import current_step
from osprotocol.errors import WorkflowDefinitionError
from osprotocol.protocol.approval import ApprovalConfig
from osprotocol.protocol.timeout import Timeout

Invoke: TypeAlias = Callable[[Any, RunnableConfig], Awaitable[Any]]
# The stored result of a step has exactly one of these keys, which says how the code ended.
_UPDATE, _INTERRUPTS, _PARENT = "$update", "$interrupts", "$parent"
_VALUES = GraphCodec()

parent_location: ContextVar[str] = ContextVar("osprotocol_langgraph_above", default="")
"""The location (see `location_of`) of the node whose subgraph or tasks are running; empty in the outermost graph."""


@dataclass
class _NodeProgress:
    """What an unfinished execution of a node leaves for the next one, after an interrupt or an error.

    Attributes:
        namespace_id: a random id that replaces the task ids in the checkpoint namespace of the graphs that the node
            calls.
        tasks: the results of the ``@task`` calls that have finished, by their numbers.
        task_id_by_call_name: the id of the inner graph's task that made each tool call, by the call's name; see
            `NodeCalls` in `keys.py`.
        caller_by_answer_index: the tool call that first received each answer to an interrupt, by the answer's index;
            see `answers.py`.
    """

    namespace_id: str = field(default_factory=random_uuid)
    tasks: dict[int, Any] = field(default_factory=dict)
    task_id_by_call_name: dict[str, str] = field(default_factory=dict)
    caller_by_answer_index: dict[int, str] = field(default_factory=dict)

    def dump(self) -> Any:
        """Return the stored form: a list of the fields in their order, with each dict as a list of pairs."""
        mappings = (self.tasks, self.task_id_by_call_name, self.caller_by_answer_index)
        pair_lists = [list(mapping.items()) for mapping in mappings]
        return _VALUES.dump([self.namespace_id, *pair_lists])

    @classmethod
    def load(cls, stored: Any) -> _NodeProgress:
        namespace_id, *pair_lists = _VALUES.load(stored)
        return cls(namespace_id, *map(dict, pair_lists))


@dataclass
class GraphRun:
    """The state that the steps of one `run_graph` call share in one pass.

    Attributes:
        at_most_once: the names of the steps that must not be repeated after a crash.
        transcript: what has been sent to the run's stream.
        rules: the approvers and the timeout of the graph's requests.
        location_by_interrupt_id: the location of each interrupt, by its id. `run_graph` sorts by it to ask in the same
            order in every pass.
        progress: what unfinished executions have left, by ``"<location> <step name>"``.
        visits: the visit of each task, by ``"<checkpoint namespace> <step name>"``.
        errors: the newest error at each location, which selects the retry policy for the next try.
        replaced_positions: the position of a task's last step, keyed like `visits`. The next execution streams the same
            parts again, so it tells readers to discard that step's parts.
        tool_nodes: a future for each running execution of a tool node, by ``"<subgraph location> <step name>"``.
    """

    at_most_once: frozenset[str]
    transcript: GraphTranscript
    rules: ApprovalConfig
    location_by_interrupt_id: dict[str, str] = field(default_factory=dict)
    progress: dict[str, _NodeProgress] = field(default_factory=dict)
    visits: dict[str, Visit] = field(default_factory=dict)
    errors: dict[str, Exception] = field(default_factory=dict)
    replaced_positions: dict[str, str] = field(default_factory=dict)
    tool_nodes: dict[str, set[asyncio.Future[None]]] = field(default_factory=dict)

    def running_executions(self, name: str) -> set[asyncio.Future[None]]:
        """Return the live set of futures for the running executions of a tool node in the current subgraph."""
        return self.tool_nodes.setdefault(f"{parent_location.get()} {name}", set())


def location_of(config: RunnableConfig) -> str:
    """Return the *location* of a task: a string that identifies it within one call of a graph.

    Unlike the task's id, the location is the same in every pass, whatever the timing. It consists of the location of
    the enclosing node, the number of LangGraph's superstep, the node's name and any indexes in the task's path, as in
    ``/1 research/3 tools 0``.
    """
    # This is called only to check that LangGraph provides the metadata.
    checked_configurable(config)
    metadata = config["metadata"]
    path = " ".join(str(segment) for segment in _flatten(metadata["langgraph_path"]) if type(segment) is int)
    return f"{parent_location.get()}/{metadata['langgraph_step']} {metadata['langgraph_node']} {path}".rstrip()


def _flatten(path: Sequence[Any]) -> Iterator[Any]:
    for segment in path:
        yield from _flatten(segment) if isinstance(segment, tuple | list) else (segment,)


def as_async(function: Any) -> Callable[..., Awaitable[Any]]:
    """Return an async version of a task's function. A synchronous function runs in a thread."""
    is_async = inspect.iscoroutinefunction(function) or inspect.iscoroutinefunction(type(function).__call__)
    return function if is_async else partial(asyncio.to_thread, function)


def never_repeated(settings: StepSettings) -> StepSettings:
    """Return a copy of step options with `at_most_once` set and without `retry`, which that rules out."""
    once = settings | {"at_most_once": True}
    once.pop("retry", None)
    return once


@dataclass(frozen=True)
class NodeStepSpec:
    """What all executions of one node, edge or task have in common. `nodes.py` builds it.

    Attributes:
        name: the name of the step.
        policies: the retry policies whose delays the step waits out durably; empty if there are none, or if LangGraph
            waits itself. None marks an edge, which is retried with its node.
        message_keys: the keys of the state that hold messages.
        settings: the options of the step. Their timeout applies to each model or tool call that `Durable` makes in the
            step, and not to the whole step.
        tools: the node itself if it is a `ToolNode`, or else None.
        function: the user's function, if known. If it is a `@step` with a limit, its options apply.
    """

    name: str
    policies: Sequence[RetryPolicy] | None
    message_keys: frozenset[str] = frozenset()
    settings: StepSettings = field(default_factory=StepSettings)
    tools: ToolNode | None = None
    function: Callable[..., Any] | None = None

    @property
    def is_edge(self) -> bool:
        return self.policies is None


class NodeStep:
    """One execution of a node, edge or task. Create it, and await `result` once.

    Args:
        run: the current call of `run_graph`.
        definition: the name and the options of the step.
        invoke: the user's code, called as ``invoke(state, config)``.
        state: the input of that code.
        config: the config of the LangGraph task.

    Attributes:
        _task_key: the key of this task in `GraphRun.visits` and `GraphRun.replaced_positions`.
        _replaced_position: the position of the earlier step whose streamed parts this execution replaces, if any.
        _saver: the checkpointer for the graphs that the code calls; None if the graph has no checkpointer.
        _effects: lists of JSON data that are stored with the step's result or error, and filled again on replay.
            ``sent`` has direct writes to the state, ``writes`` those to an in-memory store, ``checkpoints`` those of
            inner graphs, and ``progress`` a `_NodeProgress`.
        _is_replayed: True until `_execute` runs, which it does not if the journal has the outcome.
    """

    def __init__(
        self, run: GraphRun, definition: NodeStepSpec, invoke: Invoke, state: Any, config: RunnableConfig
    ) -> None:
        self._run = run
        self._definition = definition
        self._name = definition.name
        self._invoke = invoke
        self._state = state
        self._config = config
        self._configurable = config["configurable"]
        self._location = location_of(config)
        with overriding_config(config, {}):  # `get_runtime` reads the current config, and an edge has none.
            self._runtime: Any = get_runtime()
        self._progress_key = f"{self._location} {self._name}"
        self._progress = run.progress.pop(self._progress_key, _NodeProgress())
        self._task_key = f"{self._configurable['checkpoint_ns']} {self._name}"
        self._visit = run.visits.setdefault(self._task_key, Visit())
        self._replaced_position = run.replaced_positions.pop(self._task_key, None)
        self._calls = NodeCalls(self._visit, self._progress.task_id_by_call_name)
        saver = self._configurable.get(CONFIG_KEY_CHECKPOINTER)
        self._saver = None if saver is None else NodeSaver(saver)
        self._effects: dict[str, list[Any]] = {"sent": [], "writes": [], "checkpoints": [], "progress": []}
        self._is_replayed = True

    async def result(self, user_call: UserCall) -> Any:
        """Execute or replay the step, and return or raise what the user's code did.

        `user_call` has the user's function and its arguments, from which the step's limit computes its key.
        """
        settings = StepSettings(**self._definition.settings)
        # The timeout applies to each model or tool call, so it is not an option of the step. The text is for errors.
        timeout = timeout_of(settings.pop("timeout", None), "Durable.timeout")
        settings = with_declared_options(settings, user_call.function)
        if self._name in self._run.at_most_once:
            settings = never_repeated(settings)
        user_call = user_call._replace(injected={"config": self._config, "runtime": self._runtime})
        await self._wait_for_try()

        state_by_key = {} if self._definition.is_edge else parts_of_state(self._state)
        shared = self._tracked_objects(state_by_key)
        # Choose the idempotency key. The location serves as the step's identity, here and in `as_step`.
        self._visit.prepare(self._name, self._location, has_tools=True)

        step_sender = recorded = None
        if self._run.transcript.stream:
            step_sender = NodeSender(self._run.transcript, state_by_key, is_step=True)
            # The record is only needed for streaming. Look it up before `as_step` consumes it.
            if recorded := record_of(self._name, self._location):
                self._run.replaced_positions[self._task_key] = recorded.position

        try:
            outcome = await as_step(
                self._name,
                self._location,
                partial(self._execute, shared, step_sender, timeout),
                # The codec stores these lists with the outcome, and fills them again on replay.
                codec=EffectsCodec(**self._effects),
                settings=settings,
                raises=(Exception,),
                shared=shared,
                user_call=user_call,
            )
        except Exception as error:
            self._run.errors[self._location] = error
            await self._apply_effects()
            raise
        finally:
            self._note_results(self._calls.finished_record_ids())
        await self._apply_effects()

        if not isinstance(outcome, dict) or not outcome.keys() & {_UPDATE, _INTERRUPTS, _PARENT}:
            return outcome  # After a crash in an at-most-once step, a person has supplied its result.
        # This adopts the stored idempotency key, and stops the run if the code has ignored a person's answer.
        self._visit.load(outcome)
        if step_sender is not None and recorded is not None and self._is_replayed:
            self._catch_up_transcript(step_sender, recorded, outcome)
        return self._deliver_outcome(outcome)

    def _tracked_objects(self, state_by_key: dict[str, Any]) -> dict[str, Any]:
        """Return, by name, the live objects whose changes in place the step records and a replay repeats."""
        user_options = user_configurable(self._config)
        object_by_name = {
            "context": self._runtime.context,
            **_named("state", state_by_key),
            **_named("configurable", user_options),
        }
        if self._definition.tools is not None:
            tool_state = state_for_tools(self._definition.tools, self._state, self._config)
            object_by_name |= _named("state", parts_of_state(tool_state))
        return object_by_name

    def _catch_up_transcript(self, step_sender: NodeSender, recorded: PastOperation, outcome: dict[str, Any]) -> None:
        """Bring the transcript up to date with what the replayed step streamed in an earlier pass."""
        update = resolve_state_references(outcome.get(_UPDATE, outcome.get(_PARENT)), self._state)
        step_sender.settle(update, (recorded.name, recorded.position), is_sent=True)
        if sent_own_results(recorded):
            self._run.transcript.skip_results()

    async def _wait_for_try(self) -> None:
        """Wait for the retry delay, if LangGraph is retrying the node."""
        policies = self._definition.policies
        try_number = 1 if self._runtime.execution_info is None else self._runtime.execution_info.node_attempt
        if policies and try_number > 1:
            await wait_for_try(policies, self._run.errors.pop(self._location, None), try_number, self._location)

    def _deliver_outcome(self, outcome: dict[str, Any]) -> Any:
        """Return the update in a step's stored outcome, or raise the jump or the interrupts in it."""
        if _PARENT in outcome:
            command = resolve_state_references(outcome[_PARENT], self._state)
            # A jump from an inner graph names the stable namespace that `_execute` gave it, but LangGraph compares the
            # target with the task's real namespace.
            if command.graph == self._namespace():
                command = replace(command, graph=self._configurable["checkpoint_ns"])
            raise ParentCommand(command)
        if _INTERRUPTS in outcome:
            self._note_results(outcome.get("finished", ()))
            self._raise_interrupts(outcome[_INTERRUPTS])
        # The stored update refers to the input state instead of copying it. `note_result` keeps it in case of a cancel.
        return note_result(self._config, resolve_state_references(outcome[_UPDATE], self._state))

    def _note_results(self, record_ids: Sequence[str]) -> None:
        """Report finished tool calls to the checkpointer and the transcript, in case the node never returns."""
        for record_id in record_ids:
            result = _VALUES.load(self._visit.call_record(record_id).fields.get("result"))
            self._run.transcript.note_finished(note_result(self._config, result))

    def _raise_interrupts(self, interrupts: list[dict[str, Any]]) -> None:
        """Raise the `GraphInterrupt` for the stored interrupts of a step; see `_dump_interrupt` for their form.

        The node's own interrupt is raised through ``interrupt()``, so that it gets the id that LangGraph expects in
        this pass. Interrupts of inner graphs keep their stored ids.
        """
        nested = [
            Interrupt(stored["value"], stored["id"], response_schema=stored["schema"])
            for stored in interrupts
            if "id" in stored
        ]
        try:
            # Each call of `interrupt` returns one of the task's earlier answers, and the first call without an answer
            # raises.
            while True:
                interrupt(interrupts[0]["value"], response_schema=interrupts[0]["schema"])
        except GraphInterrupt as own_interrupt:
            raised = nested or own_interrupt.args[0]
            # The index is padded because locations are sorted as text.
            self._run.location_by_interrupt_id |= {
                raised_interrupt.id: f"{self._location} {index:06}" for index, raised_interrupt in enumerate(raised)
            }
            raise GraphInterrupt(raised) from None

    def _namespace(self) -> str:
        """Return the checkpoint namespace for the graphs that the node calls.

        A task's namespace has the form ``outer:<task id>|inner:<task id>``. Those ids differ in each pass, so they are
        replaced with one that is stored.
        """
        names = (part.partition(":")[0] for part in self._configurable["checkpoint_ns"].split("|"))
        return "|".join(f"{name}:{self._progress.namespace_id}" for name in names)

    async def _execute(
        self, shared: dict[str, Any], step_sender: NodeSender | None, timeout: Timeout | None
    ) -> dict[str, Any]:
        """Run the user's code as the body of the step, and return the outcome to store. A replay skips this."""
        self._is_replayed = False
        overrides = self._config_overrides()
        sibling_executions = self._run.running_executions(self._name)
        if step_sender is not None:
            self._replace_streamed_parts()
        is_finished = False
        try:
            with (
                timing_calls(timeout),  # Limits each model or tool call.
                stopping_nested_nodes(),  # Stops threads after a cancel.
                metering(current_step()),  # Counts tokens.
                setting(sender, step_sender),  # Streams the output of models.
                noting_writes(self._effects["writes"]),  # Records writes to the store.
                self._calls.keyed(),  # Gives each call an idempotency key.
                overriding_config(with_node_guard(self._config), overrides) as step_config,
                # Matches answers to their questions.
                (answers := Answers(step_config, self._progress.caller_by_answer_index)).matching() as config,
                # Records the calls of a `ToolNode`.
                setting(
                    node_tools,
                    NodeTools(self._name, self._calls, answers, shared, self._send, self._effects, sibling_executions),
                ),
            ):
                # The guard (`skipped_answers.py`) notices code that no longer asks the question that was answered.
                self._visit.guard.unused_answers = answers.unused
                # After an interrupt, `joining_tools` waits for the node's other running tools.
                result = await joining_tools(self._invoke(self._state, config))
        except GraphInterrupt as interruption:
            return self._interrupted_outcome(interruption.args[0])
        except ParentCommand as jump:
            command = self._prepare_result(jump.args[0], step_sender)
            return {_PARENT: command, **self._visit.guard.dump(is_interrupted=False)}
        else:
            is_finished = True
            update = self._prepare_result(result, step_sender)
            return {_UPDATE: update, **self._visit.guard.dump(is_interrupted=False)}
        finally:
            self._note_progress(is_finished=is_finished)

    def _config_overrides(self) -> dict[str, Any]:
        """Return the entries of ``configurable`` that make state writes, tasks and inner graphs pass through this step.

        They replace internals of LangGraph, which `config.py` describes.
        """
        scratchpad = self._configurable[SCRATCHPAD]
        next_subgraph_number = partial(self._calls.next_number, "graphs", scratchpad.subgraph_counter)
        return {
            SEND: self._send,
            CALL: partial(self._schedule_task, count()),
            "checkpoint_ns": self._namespace(),
            SCRATCHPAD: replace(scratchpad, subgraph_counter=next_subgraph_number),
            CONFIG_KEY_CHECKPOINTER: self._saver,
        }

    def _replace_streamed_parts(self) -> None:
        """Tell readers to discard the parts of the task's previous step, and note this step for the next execution."""
        step = agent_step()
        self._run.replaced_positions[self._task_key] = step.position
        if self._replaced_position is not None:
            step.discard_parts_of(self._replaced_position)

    def _interrupted_outcome(self, interrupts: Sequence[Interrupt]) -> dict[str, Any]:
        """Return the outcome to store for an execution that has stopped at interrupts."""
        if self._name in self._run.at_most_once:
            text = f"{self._name!r} is in at_most_once, but what it does before an interrupt() is repeated"
            warn(f"{text}; use the idempotency key, or ask in an earlier node", in_steps=True)
        nested_ids = set() if self._saver is None else self._saver.interrupt_ids
        stored_interrupts = [_dump_interrupt(raised, is_nested=raised.id in nested_ids) for raised in interrupts]
        return {_INTERRUPTS: stored_interrupts, "finished": self._calls.finished_record_ids(), **self._visit.dump()}

    def _prepare_result(self, result: Any, step_sender: NodeSender | None) -> Any:
        """Return a result in the form to store, after assigning message ids and updating the stream."""
        assign_message_ids(self._state, self._definition.message_keys)
        result = with_message_ids(result, self._definition.message_keys)
        if step_sender is not None:
            # The reference is empty, because the running step supplies its own name and position.
            step_sender.settle(result, ("", ""))
        return with_state_references(result, self._state)

    def _note_progress(self, *, is_finished: bool) -> None:
        """Add the checkpoints of inner graphs to the effects, and the progress too if the node has not finished."""
        saver_writes = [] if self._saver is None else self._saver.writes_for_replay(is_finished=is_finished)
        self._effects["checkpoints"] += map(_VALUES.dump, saver_writes)
        # An inner graph does not repeat its finished tasks, so no other call may take their calls' keys.
        self._calls.reserve_names(writing_task_ids(saver_writes))
        if is_finished:
            return
        # The caller is an empty string if the node's own code got the answer.
        has_tool_with_answer = any(self._progress.caller_by_answer_index.values())
        if saver_writes or self._progress.tasks or has_tool_with_answer:
            self._effects["progress"].append(self._progress.dump())

    def _send(self, writes: Sequence[tuple[str, Any]]) -> None:
        """Record the code's direct writes to the state, and pass all writes on to LangGraph."""
        if user_writes := state_writes(writes):
            # `note_for_call` also adds the writes to the record of a running tool call, and returns them.
            self._effects["sent"].append(note_for_call("sent", _VALUES.dump(user_writes)))
        self._configurable[SEND](writes)

    def _schedule_task(self, numbers: Iterator[int], function: Any, arguments: Any, **options: Any) -> Any:
        """Schedule a ``@task`` that the node calls, in place of LangGraph's function, and return its future.

        The task is part of this step. Its result is kept in the progress, so it does not run again after an interrupt.
        """
        # LangGraph numbers the tasks too, so skipping a number schedules an empty task to keep both counts equal.
        skip = partial(self._configurable[CALL], lambda: None, ((), {}))
        number = self._calls.next_number("tasks", numbers.__next__, skip)
        result_by_number = self._progress.tasks
        call = self._calls.name_call(getattr(function, "__name__", ""), arguments)

        @wraps(function)
        async def task(*args: Any, **kwargs: Any) -> Any:
            if number not in result_by_number:
                self._calls.enter(call)
                try:
                    result_by_number[number] = await as_async(function)(*args, **kwargs)
                except GraphInterrupt:
                    problem = "calls a task that uses interrupt(); call interrupt() here, or the task in an entrypoint"
                    raise WorkflowDefinitionError(self._name, problem) from None
            return result_by_number[number]

        return self._configurable[CALL](task, arguments, **options)

    async def _apply_effects(self) -> None:
        """Keep the step's progress for the next execution, and repeat its effects if the step was replayed."""
        for stored_progress in self._effects["progress"]:
            self._progress = _NodeProgress.load(stored_progress)
            self._run.progress[self._progress_key] = self._progress
        # Finished tasks and inner graphs do not run again, so readers must keep the parts that they streamed.
        if self._progress.tasks or self._effects["checkpoints"]:
            self._run.replaced_positions.pop(self._task_key, None)
        if not self._is_replayed:
            return
        for writes in self._effects["sent"]:
            self._configurable[SEND](_VALUES.load(writes))
        if self._saver is not None:
            await self._saver.replay_writes(_VALUES.load(self._effects["checkpoints"]), self._config)
        if isinstance(self._runtime.store, StepStore):
            await self._runtime.store.restore(self._effects["writes"])


def _named(root: str, value_by_key: dict[str, Any]) -> dict[str, Any]:
    """Return the values under names for messages, such as ``state['cart']``. The empty key is named `root` alone."""
    return {f"{root}[{key!r}]" if key else root: value for key, value in value_by_key.items()}


def _dump_interrupt(raised_interrupt: Interrupt, *, is_nested: bool) -> dict[str, Any]:
    """Return an interrupt in the form to store. It has an ``id`` only if it comes from an inner graph."""
    return {
        "value": raised_interrupt.value,
        "schema": raised_interrupt.response_schema,
        **({"id": raised_interrupt.id} if is_nested else {}),
    }
