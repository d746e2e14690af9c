"""Supervises a tool call on its way through the middleware of a LangChain agent.

The order is `ToolGuards.pass_through`, which `agents.py` calls, then the outer middleware (the *guards*), `Durable`,
any inner middleware, `ToolGuards.execute`, and the tool. Each time that the guards call `Durable` is a *try*: `Durable`
applies the policy, asks `ToolGuards.blocks_try`, and makes a step.

The base class in `agents/_guards.py` stores the tries and the guards' *answer* (what they return or raise) in the
call's record, so that a replay yields the same result. If the guards skip a recorded try on replay, it calls
`ToolGuards.replay`. Meanwhile, the context variable `objection` holds their reason; otherwise it is None.

This module also fails the run if middleware would get around the policy: inner middleware by changing a call after its
check, or outer middleware by running the tool itself.
"""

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
from osprotocol.agents._langgraph.values import GraphCodec
from osprotocol.agents.policy import Allow, rule_for
from osprotocol.errors import WorkflowDefinitionError
from osprotocol.workflow import OwnCode, running

_VALUES = GraphCodec()


class ToolGuards(Guards):
    """One passage of a tool call through LangChain's middleware.

    Args:
        record: the record of the call.
        request: the request as ``ToolNode`` has made it, before any middleware.
        execute: runs the tool, without middleware.
        durable: the agent's `Durable`, or None if it has not been called yet. `Durable` then assigns it itself.
    """

    control_flow_errors = (GraphBubbleUp,)
    """LangGraph's interrupts and jumps, which leave the call unfinished and are not stored as an answer."""

    def __init__(self, record: CallRecord, request: Any, execute: Callable[..., Any], durable: Any) -> None:
        super().__init__(record, request.tool_call["name"])
        self._request, self._execute, self.durable = request, execute, durable

    def dump(self, result: Any) -> Any:
        return _VALUES.dump(result)

    def load(self, data: Any) -> Any:
        return _VALUES.load(data)

    async def pass_through(self, middleware: Callable[..., Any]) -> Any:
        """Run the call through the chain of middleware, and return the result that the model is to get."""
        with setting(tool_guards, self), setting(allowed_call, None), setting(_bypass, _BypassDetector(self)):
            return await self.run(lambda: middleware(self._request, self.execute))

    async def execute(self, request: Any) -> Any:
        """Run the tool. This is the handler that the innermost middleware calls.

        If inner middleware has switched to another tool, or has changed the arguments of a call that people have not
        approved, the policy must allow the new call outright.
        """
        call = request.tool_call
        checked = allowed_call.get()
        # The guards block the call on replay, but its step had already begun and is being executed again.
        if (reason := objection.get()) is not None and running_step():
            warn_of_objection(self.tool)
            return rejection_message(request, reason)
        if request.tool is not None and checked is not None:
            for name in _names_to_check_again(request, checked):
                self.require_allowed(name, call["args"], "put Durable last in the list of middleware")
        return await self._execute(request)

    def require_allowed(self, tool: str, arguments: Any, advice: str) -> None:
        """Fail the run unless the policy's rule for a call is `Allow`. `advice` ends the error's message."""
        if self.durable is not None and not isinstance(rule_for(self.durable._rules, tool, arguments), Allow):
            error = WorkflowDefinitionError(tool, f"would run without the decision that the policy requires; {advice}")
            this_run().fail(error)  # A plain raise would not do, because middleware may turn it into a message.

    def blocks_try(self, execution: Callable[[], Sequence[PastOperation]]) -> bool:
        """Return whether a try must not begin, because the guards have blocked it in this replay or an earlier one.

        If so, the reason is in the record's field ``blocked``. `execution` returns the journal's records of the try. A
        try that has any has already begun, and is not stopped here.
        """
        is_blocked = objection.get() is not None or "blocked" in self.record.fields
        if not is_blocked or execution():
            return False
        self.record.fields.setdefault("blocked", objection.get())
        warn_of_objection(self.tool)
        return True

    async def replay(self, label: str, answer: Any) -> None:
        """Replay a try that the guards have skipped, by calling `Durable` directly with the original request.

        `label` is the try's `try_label`, and `answer` is what the guards have returned or raised instead. `objection`
        is set meanwhile, so that the tool is not executed. A try whose request middleware had changed cannot be
        rebuilt, and is left out.
        """
        if self.durable is not None and label == try_label(self._request):
            # The reason is the text that the guards have returned instead, or else a standard text.
            reason = next((str(message.text) for message in messages_in(answer)), BLOCKED)
            with setting(objection, reason):
                await self.durable.awrap_tool_call(self._request, self.execute)


class AllowedCall(NamedTuple):
    """A tool call in the form in which `Durable` has let it through.

    Attributes:
        names: the tool's name in the call, and that of the tool object, which may differ.
        arguments: the arguments that the policy has seen.
        is_approved: whether people have decided about the call.
    """

    names: set[str]
    arguments: Any
    is_approved: bool = False


def _names_to_check_again(request: Any, checked: AllowedCall) -> set[str]:
    """Return the tool names for which the policy must be consulted again, because middleware has changed a call."""
    call = request.tool_call
    if unchecked_names := {call["name"], request.tool.name} - checked.names:
        return unchecked_names
    if checked.is_approved or call["args"] == checked.arguments:
        return set()
    return {call["name"]}


class _BypassDetector(BaseCallbackHandler):
    """A callback handler that checks the policy if outer middleware runs the tool itself, without `Durable`."""

    # LangChain ignores a handler's errors unless `raise_error` is set. `run_inline` keeps it in the caller's thread.
    raise_error = run_inline = ignore_chain = ignore_llm = ignore_chat_model = True

    def __init__(self, guards: ToolGuards) -> None:
        self._guards = guards

    def on_tool_start(self, serialized: Any, input_str: str, **kwargs: Any) -> None:
        if (
            # `Durable` has let nothing through, and yet this call's tool starts, outside any step.
            allowed_call.get() is None
            and serialized["name"] == self._guards.tool
            and isinstance(running.get(), OwnCode)
        ):
            advice = "let the middleware pass it on, with handler(request.override(tool=...))"
            self._guards.require_allowed(serialized["name"], kwargs.get("inputs") or {}, advice)


tool_guards: ContextVar[ToolGuards | None] = ContextVar("osprotocol_langchain_guards", default=None)
"""The guards of the current tool call, through which `Durable` makes its tries."""
allowed_call: ContextVar[AllowedCall | None] = ContextVar("osprotocol_langchain_allowed", default=None)
"""The current call as `Durable` has let it through; None while the outer middleware runs."""
_bypass: ContextVar[_BypassDetector | None] = ContextVar("osprotocol_langchain_bypass", default=None)
# LangChain adds the handler in a registered variable to every call that begins while the variable is set.
register_configure_hook(_bypass, inheritable=False)


def try_label(request: Any) -> str:
    """Return a digest that identifies a try. The arguments are not stored, because middleware may add secrets."""
    return digest_of([request.tool_call["name"], request.tool_call["args"]])


def rejection_message(request: Any, reason: str) -> ToolMessage:
    """Return the error message that the model gets for a call that was not executed."""
    call = request.tool_call
    return ToolMessage(reason, tool_call_id=call["id"], name=call["name"], status="error")
