"""A tool call on its way through LangChain's middleware, before and after `Durable`."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextvars import ContextVar
from typing import Any, NamedTuple

from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.messages import ToolMessage
from langchain_core.tracers.context import register_configure_hook
from langgraph.errors import GraphBubbleUp

from osprotocol._runtime.adapters import PastOperation
from osprotocol.agents._calls import BLOCKED, CallRecord
from osprotocol.agents._guards import Guards, objection, warn_of_objection
from osprotocol.agents._hosted import running_step, setting, this_run
from osprotocol.agents._langgraph.sending import messages_in
from osprotocol.agents._langgraph.state import digest_of
from osprotocol.agents._langgraph.values import GraphValues
from osprotocol.agents.policy import Allow, rule_for
from osprotocol.errors import WorkflowDefinitionError
from osprotocol.workflow import OwnCode, running

_VALUES = GraphValues()


class ToolGuards(Guards):
    """The middleware around a call.

    Args:
        record: of the call.
        request: as the `ToolNode` has made it.
        execute: runs the tool, below all middleware.
        durable: the agent's `Durable`, if it is known by now.
    """

    jumps = (GraphBubbleUp,)

    def __init__(self, record: CallRecord, request: Any, execute: Callable[..., Any], durable: Any) -> None:
        super().__init__(record, request.tool_call["name"])
        self._request, self._execute, self.durable = request, execute, durable

    def dump(self, result: Any) -> Any:
        return _VALUES.dump(result)

    def load(self, data: Any) -> Any:
        return _VALUES.load(data)

    async def pass_through(self, middleware: Callable[..., Any]) -> Any:
        """Return the result of the call as the model is to get it."""
        with setting(tool_guards, self), setting(allowed, None), setting(_bypass, _Bypass(self)):
            return await self.run(lambda: middleware(self._request, self.execute))

    async def execute(self, request: Any) -> Any:
        """Run the tool, unless middleware after `Durable` has made it a call that the policy has not seen."""
        call, seen = request.tool_call, allowed.get()
        if (reason := objection.get()) is not None and running_step():  # a further attempt of a step that had begun
            warn_of_objection(self.tool)
            return refusal(request, reason)
        if request.tool is not None and seen is not None:
            names = {call["name"], request.tool.name} - seen.names
            for name in names or ([] if seen.is_approved or call["args"] == seen.arguments else [call["name"]]):
                self.require_allowed(name, call["args"], "put Durable last in the list of middleware")
        return await self._execute(request)

    def require_allowed(self, tool: str, arguments: Any, advice: str) -> None:
        """Fail the run unless the policy simply allows a call."""
        if self.durable is not None and not isinstance(rule_for(self.durable._rules, tool, arguments), Allow):
            error = WorkflowDefinitionError(tool, f"would run without the decision that the policy requires; {advice}")
            this_run().fail(error)  # middleware makes texts of errors

    def stops(self, execution: Callable[[], Sequence[PastOperation]]) -> bool:
        """Whether a try must not begin, because the guards have blocked it on this replay or an earlier one."""
        if (objection.get() is None and "blocked" not in self.record.fields) or execution():
            return False
        self.record.fields.setdefault("blocked", objection.get())
        warn_of_objection(self.tool)
        return True

    async def replay(self, label: str, answer: Any) -> None:
        if self.durable is not None and label == label_of(self._request):
            with setting(objection, next((str(one.text) for one in messages_in(answer)), BLOCKED)):
                await self.durable.awrap_tool_call(self._request, self.execute)


class Allowed(NamedTuple):
    """The call that `Durable` has let through: the names of its tool, its arguments, and whether people decided."""

    names: set[str]
    arguments: Any
    is_approved: bool = False


class _Bypass(BaseCallbackHandler):
    """Stops middleware before `Durable` that runs the tool itself."""

    raise_error = run_inline = ignore_chain = ignore_llm = ignore_chat_model = True

    def __init__(self, guards: ToolGuards) -> None:
        self._guards = guards

    def on_tool_start(self, serialized: Any, input_str: str, **kwargs: Any) -> None:
        if allowed.get() is None and serialized["name"] == self._guards.tool and isinstance(running.get(), OwnCode):
            advice = "let the middleware pass it on, with handler(request.override(tool=...))"
            self._guards.require_allowed(serialized["name"], kwargs.get("inputs") or {}, advice)


tool_guards: ContextVar[ToolGuards | None] = ContextVar("osprotocol_langchain_guards", default=None)
allowed: ContextVar[Allowed | None] = ContextVar("osprotocol_langchain_allowed", default=None)
_bypass: ContextVar[_Bypass | None] = ContextVar("osprotocol_langchain_bypass", default=None)
register_configure_hook(_bypass, inheritable=False)


def label_of(request: Any) -> str:
    """Identify a try without its arguments, to which middleware may have added a secret."""
    return digest_of([request.tool_call["name"], request.tool_call["args"]])


def refusal(request: Any, reason: str) -> ToolMessage:
    """The result of a call that was not executed."""
    call = request.tool_call
    return ToolMessage(reason, tool_call_id=call["id"], name=call["name"], status="error")
