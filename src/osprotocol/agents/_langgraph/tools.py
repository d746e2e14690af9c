"""Records each tool call of a `ToolNode`, so that a finished call is skipped when the node runs again.

A `ToolNode` makes several calls at once inside one step. If one of them is interrupted or fails, or the worker crashes,
the whole node runs again. So each call commits its result to a record of its own, together with its changes to the
state and the context. A later execution returns the recorded result and repeats those changes.

`steps.py` puts a `NodeTools` into `node_tools` for each execution, and the copied graph calls its `invoke`.
"""

import asyncio
import copy
from collections.abc import Awaitable, Callable
from contextvars import ContextVar
from dataclasses import dataclass, field
from functools import cached_property, partial
from itertools import count
from types import MethodType
from typing import Any

from langgraph.prebuilt import ToolNode
from langgraph.runtime import get_runtime

from osprotocol._runtime.adapters import ChangeTracker
from osprotocol.agents._hosted import setting, this_run
from osprotocol.agents._internals import require_internal
from osprotocol.agents._langgraph.answers import Answers
from osprotocol.agents._langgraph.keys import NodeCalls, RequestedCall, current_requested_call
from osprotocol.agents._langgraph.servers import server_of
from osprotocol.agents._langgraph.state import digest_of, resolve_state_references, with_state_references
from osprotocol.agents._langgraph.store import StepStore
from osprotocol.agents._langgraph.values import GraphCodec
from osprotocol.agents._mcp_sessions import call_checking_session

# This module overrides a private method of `ToolNode`. The public hook, `awrap_tool_call`, would displace the user's
# synchronous wrapper, and would turn unhandled errors into results.
require_internal(hasattr(ToolNode, "_arun_one"), "langgraph-prebuilt", "ToolNode._arun_one")
require_internal(hasattr(ToolNode, "_extract_state"), "langgraph-prebuilt", "ToolNode._extract_state")
_VALUES = GraphCodec()
node_tools: ContextVar[NodeTools] = ContextVar("osprotocol_langgraph_tools")


def state_for_tools(node: ToolNode, node_input: Any, config: Any) -> Any:
    """Return the state that a node's tools will get.

    An agent sends its `ToolNode` only a list of calls, and the node then reads the state itself.
    """
    return node._extract_state(node_input, config) if isinstance(node_input, list) else node_input


@dataclass
class NodeTools:
    """Runs the tool calls in one execution of a node.

    Attributes:
        name: the name of the node's step.
        calls: names the calls and finds their records.
        answers: the answers to the node's interrupts.
        live_objects: the live objects that tools may change, by names such as ``context`` and ``state['cart']``.
        send: writes to the graph's state, and records the write with the step.
        effects: the effects that are stored with the step; see `NodeStep` in `steps.py`.
        running: a future for each concurrent execution of this node, which completes when that execution ends. An agent
            starts one execution for each tool call.
        _skipped: the finished calls whose changes have yet to be repeated.
    """

    name: str
    calls: NodeCalls
    answers: Answers
    live_objects: dict[str, Any]
    send: Callable[[Any], None]
    effects: dict[str, list[Any]]
    running: set[asyncio.Future[None]]
    _skipped: list[RequestedCall] = field(default_factory=list)

    @cached_property
    def _trackers(self) -> dict[str, ChangeTracker]:
        """A change tracker for each of the `live_objects`, by name."""
        run = this_run()
        return {name: run.track_changes(name, root, reports_losses=True) for name, root in self.live_objects.items()}

    async def invoke(self, node: Any, state: Any, config: Any) -> Any:
        """Run a `ToolNode` and return its update.

        Before raising an interrupt or an error, wait for the node's other executions, which would otherwise be cut off.
        """
        ended = asyncio.get_running_loop().create_future()
        self.running.add(ended)
        try:
            try:
                return await self._invoke(node, state, config)
            finally:
                self.running.remove(ended)
                ended.set_result(None)
        except Exception:
            if self.running:
                await asyncio.wait(self.running)
            raise

    async def _invoke(self, node: Any, state: Any, config: Any) -> Any:
        """Run a copy of a `ToolNode` whose calls go through `_run_or_skip`. If one call raises, wait for the others."""
        node_copy = copy.copy(node)
        call_indexes = count()
        asyncio_tasks: set[Any] = set()

        # `ToolNode` calls this for every tool call before it awaits any. It is not async, so all finished calls are
        # known before the first tool runs.
        def begin(tool_call: Any, *args: Any) -> Awaitable[Any]:
            record_id = f"{next(call_indexes)} {digest_of([tool_call['name'], tool_call['args']])}"
            call = self._find_call(record_id, tool_call)
            server = server_of(node.tools_by_name.get(tool_call["name"]))
            run_tool = partial(node._arun_one, tool_call, *args)
            # For an MCP tool, `call_checking_session` warns if the session with its server is not the earlier one.
            return self._run_or_skip(call, partial(call_checking_session, server, run_tool), state, asyncio_tasks)

        node_copy._arun_one = begin
        # `afunc` is bound to the original node, so bind it again to the copy.
        node_copy.afunc = MethodType(node.afunc.__func__, node_copy)
        try:
            return await node_copy.ainvoke(state, config)
        except Exception:
            await asyncio.gather(*asyncio_tasks - {asyncio.current_task()}, return_exceptions=True)
            raise

    def _find_call(self, record_id: str, tool_call: Any) -> RequestedCall:
        """Return the call with this record id, creating it on first use.

        The call counts as finished if its record has a result, and the answers that it used are still the same. A fork
        of the run may have other answers.
        """
        if record_id in self.calls.requested_by_record_id:
            return self.calls.requested_by_record_id[record_id]
        call = RequestedCall(record_id, tool_call, self.calls.visit.call_record(record_id))
        self.calls.requested_by_record_id[record_id] = call
        fields = call.record.fields
        # `use` also marks the answers as used.
        if "result" in fields and self.answers.use(fields["used"].get("answers", ())):
            call.is_finished = True
            call.used = fields["used"]
            self._skipped.append(call)
        return call

    async def _run_or_skip(
        self, call: RequestedCall, run: Callable[[], Awaitable[Any]], state: Any, asyncio_tasks: set[Any]
    ) -> Any:
        """Return the recorded result of a finished call, or else call `run` and commit the result to the record.

        `asyncio_tasks` collects the asyncio tasks of all calls, so that `_invoke` can wait for them.
        """
        asyncio_tasks.add(asyncio.current_task())
        # The first call to get here repeats the changes of all skipped calls, in the order in which they finished.
        skipped, self._skipped = self._skipped, []
        for skipped_call in sorted(skipped, key=lambda skipped_call: skipped_call.record.fields["order"]):
            self._repeat_effects(skipped_call)
        # An in-memory store is empty after a restart, so give it the writes of the skipped calls again.
        if isinstance(store := get_runtime().store, StepStore):
            await store.restore(self.effects["writes"])
        if call.is_finished:
            return resolve_state_references(_VALUES.load(call.record.fields["result"]), state)
        for change_tracker in self._trackers.values():
            # Concurrent calls must be watched to tell their changes apart. For a single call, `begin` is cheaper.
            if len(self.calls.requested_by_record_id) > 1:
                run = partial(change_tracker.watch, call.record_id, run)
            else:
                change_tracker.begin(call.record_id)
        with setting(current_requested_call, call):
            result = await run()
        # `_find_call` and `_repeat_effects` read these fields in a later execution. ``used`` has the answers, writes
        # and numbers that the call has used (`note_for_call` in `keys.py`), and ``order`` its rank among the finished
        # calls.
        committed = call.record.commit(
            result=_VALUES.dump(with_state_references(result, state)),
            used=call.used,
            changes={
                name: changes
                for name, tracker in self._trackers.items()
                if (changes := tracker.record(call.record_id, self.name))
            },
            order=sum(other_call.is_finished for other_call in self.calls.requested_by_record_id.values()),
            execution=self.calls.visit.executions,
        )
        call.is_finished = True
        # Return only once the result is durable.
        await asyncio.wrap_future(committed)
        return result

    def _repeat_effects(self, call: RequestedCall) -> None:
        """Repeat the side effects of a skipped call on the live objects, the store and the state.

        Which changes to live objects are missing depends on why the node runs again:

        - After a crash or a retry of the run, the execution that made the call is lost, so all of them are missing.
        - After an interrupt, LangGraph has reset the state, but the context still has its changes.
        - When LangGraph's retry policy repeats the node, the objects still have all changes.
        """
        # The visit spans all executions of this node, and counts them.
        visit = self.calls.visit
        info = get_runtime().execution_info
        is_first_try = info is not None and info.node_attempt == 1
        # An execution that was recorded has a lower number than this one. Otherwise this execution replaces it.
        is_lost = call.record.fields["execution"] >= visit.executions
        if is_lost:
            call.record.update(execution=visit.executions)
            self.effects["writes"] += call.used.get("writes", ())
        for name, changes in call.record.fields["changes"].items():
            was_reset = is_first_try and name.startswith("state")
            if is_lost or was_reset:
                # With `has_displaced_steps`, the tracker warns if the changes overwrite other values.
                self._trackers[name].apply(changes, has_displaced_steps=is_lost)
        for writes in call.used.get("sent", ()):
            self.send(_VALUES.load(writes))
        # Count the skipped call's effects, by which the guard tells whether the node has gone past its question.
        for _ in call.used.get("effects", ()):
            visit.guard.note_effect()
