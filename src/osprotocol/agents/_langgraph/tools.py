"""The calls of a `ToolNode`. Each has a record, and one with a result does not run again with its node."""

from __future__ import annotations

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
from osprotocol.agents._langgraph.keys import Calls, ModelCall, model_call
from osprotocol.agents._langgraph.servers import server_of
from osprotocol.agents._langgraph.state import digest_of, with_state, without_state
from osprotocol.agents._langgraph.store import StepStore
from osprotocol.agents._langgraph.values import GraphValues
from osprotocol.agents._mcp_sessions import call_on

# Its public hook, awrap_tool_call, would displace a sync guard and turn unhandled errors into results.
require_internal(hasattr(ToolNode, "_arun_one"), "langgraph-prebuilt", "ToolNode._arun_one")
require_internal(hasattr(ToolNode, "_extract_state"), "langgraph-prebuilt", "ToolNode._extract_state")
_VALUES = GraphValues()
node_tools: ContextVar[NodeTools] = ContextVar("osprotocol_langgraph_tools")


def state_for_tools(node: ToolNode, given: Any, config: Any) -> Any:
    """The state that tools get. An agent sends its `ToolNode` only the calls, and that reads the state itself."""
    return node._extract_state(given, config) if isinstance(given, list) else given


@dataclass
class NodeTools:
    """The calls in one execution of a node, with the live objects (`roots`) and the `effects` of its step.

    `running` has the ends of the executions of that node side by side. An agent makes one for each call.
    """

    name: str
    calls: Calls
    answers: Answers
    roots: dict[str, Any]
    send: Callable[[Any], None]
    effects: dict[str, list[Any]]
    running: set[asyncio.Future[None]]
    _skipped: list[ModelCall] = field(default_factory=list)

    @cached_property
    def _shared(self) -> dict[str, ChangeTracker]:
        run = this_run()
        return {name: run.track_changes(name, root, reports_losses=True) for name, root in self.roots.items()}

    async def invoke(self, node: Any, state: Any, config: Any) -> Any:
        """Run a `ToolNode`. An interrupt or an error waits for the other calls, which it would leave behind."""
        self.running.add(ended := asyncio.get_running_loop().create_future())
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
        own, places, tasks = copy.copy(node), count(), set[Any]()

        def begin(asked: Any, *args: Any) -> Awaitable[Any]:  # for all calls, before the first one runs
            call = self._find(f"{next(places)} {digest_of([asked['name'], asked['args']])}", asked)
            server = server_of(node.tools_by_name.get(asked["name"]))
            return self._result(call, partial(call_on, server, partial(node._arun_one, asked, *args)), state, tasks)

        own._arun_one, own.afunc = begin, MethodType(node.afunc.__func__, own)
        try:
            return await own.ainvoke(state, config)
        except Exception:
            await asyncio.gather(*tasks - {asyncio.current_task()}, return_exceptions=True)
            raise

    def _find(self, place: str, asked: Any) -> ModelCall:
        if place not in self.calls.by_place:
            call = self.calls.by_place[place] = ModelCall(place, asked, self.calls.visit.record(place))
            if "result" in (fields := call.record.fields) and self.answers.use(fields["used"].get("answers", ())):
                call.is_finished, call.used = True, fields["used"]
                self._skipped.append(call)
        return self.calls.by_place[place]

    async def _result(self, call: ModelCall, run: Callable[[], Awaitable[Any]], state: Any, tasks: set[Any]) -> Any:
        tasks.add(asyncio.current_task())
        skipped, self._skipped = self._skipped, []
        for one in sorted(skipped, key=lambda one: one.record.fields["order"]):
            self._restore(one)
        if isinstance(store := get_runtime().store, StepStore):
            await store.restore(self.effects["writes"])
        if call.is_finished:
            return with_state(_VALUES.load(call.record.fields["result"]), state)
        for shared in self._shared.values():
            if len(self.calls.by_place) > 1:
                run = partial(shared.watch, call.place, run)
            else:
                shared.begin(call.place)
        with setting(model_call, call):
            result = await run()
        stored = call.record.commit(
            result=_VALUES.dump(without_state(result, state)),
            used=call.used,
            changes={name: found for name, one in self._shared.items() if (found := one.record(call.place, self.name))},
            order=sum(one.is_finished for one in self.calls.by_place.values()),
            execution=self.calls.visit.executions,
        )
        call.is_finished = True
        await asyncio.wrap_future(stored)
        return result

    def _restore(self, call: ModelCall) -> None:
        """Do what it did besides returning. An interrupt resets the state; a crash or a retry also the context."""
        visit, info = self.calls.visit, get_runtime().execution_info
        if is_lost := call.record.fields["execution"] >= visit.executions:
            call.record.update(execution=visit.executions)
            self.effects["writes"] += call.used.get("writes", ())
        for name, changes in call.record.fields["changes"].items():
            if is_lost or (name.startswith("state") and info and info.node_attempt == 1):
                self._shared[name].apply(changes, has_displaced_steps=is_lost)
        for writes in call.used.get("sent", ()):
            self.send(_VALUES.load(writes))
        for _ in call.used.get("effects", ()):
            visit.guard.note_effect()
