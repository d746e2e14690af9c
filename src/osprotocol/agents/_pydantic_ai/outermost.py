"""`Outermost`: the half of `Durable` that wraps a tool call outside all other capabilities.

Capabilities are Pydantic AI's middleware. `Durable` must be the innermost, so it sees only the calls that the others
let through. But those *guards* run again on replay, and might then answer differently. `Outermost` sees each call as
the model made it and each result as the model will get it, so it can record the guards' answer and repeat it on replay
(see `agents/_guards.py`). `Durable.for_agent` adds it to the agent.
"""

from dataclasses import dataclass
from functools import partial
from typing import Any

from pydantic import ValidationError
from pydantic_ai.capabilities import (
    AbstractCapability,
    CapabilityOrdering,
    ValidatedToolArgs,
    WrapOutputProcessHandler,
    WrapToolExecuteHandler,
)
from pydantic_ai.exceptions import ApprovalRequired, RunCancelled, ToolFailed
from pydantic_ai.messages import ToolCallPart, ToolReturn
from pydantic_ai.output import OutputContext
from pydantic_ai.tools import RunContext, ToolDefinition

from osprotocol.agents._calls import ModelToolCall
from osprotocol.agents._hosted import is_hosted, setting
from osprotocol.agents._pydantic_ai.run import call_of, run_of
from osprotocol.agents._pydantic_ai.steps import ToolGuards, tool_guards

_HANDLED_ERRORS = (*ToolGuards.answer_errors, ValidationError, RunCancelled)
"""The errors of a tool call for which Pydantic AI does not cancel the response's other calls."""


@dataclass
class Outermost(AbstractCapability[Any]):
    """Gives each tool call its `CallRecord`, and runs the other capabilities under a `ToolGuards`.

    It has no effect outside hosted code, or while the run `is_from_old_release`.
    """

    def get_ordering(self) -> CapabilityOrdering:
        return CapabilityOrdering(position="outermost")

    async def wrap_tool_execute(
        self,
        ctx: RunContext[Any],
        *,
        call: ToolCallPart,
        tool_def: ToolDefinition,
        args: ValidatedToolArgs,
        handler: WrapToolExecuteHandler,
    ) -> Any:
        run = run_of(ctx)
        if not is_hosted() or run.is_from_old_release:
            return await handler(args)
        record = run.calls.take(call_of(call))
        # A guard blocked this call in an earlier pass, and that stands.
        if "blocked" in record.fields:
            raise ToolFailed(record.fields["blocked"])
        try:
            # `Durable` finds the guards through the context variable. `parallel.run` holds an error back while other
            # calls run steps, because Pydantic AI would cancel those calls.
            with setting(tool_guards, guards := ToolGuards(record, ctx, args)):
                result = await run.calls.parallel.run(
                    partial(guards.run, lambda: handler(args)), record, _HANDLED_ERRORS
                )
        except ApprovalRequired:
            # The call will come through here again after its approval, and must get the same record.
            run.calls.put_back(call_of(call), record)
            raise
        run.results[call.tool_call_id] = result.return_value if isinstance(result, ToolReturn) else result
        return result

    async def wrap_output_process(
        self, ctx: RunContext[Any], *, output_context: OutputContext, output: Any, handler: WrapOutputProcessHandler
    ) -> Any:
        """Run an output tool's function as one of the response's parallel calls.

        With ``end_strategy="exhaustive"``, it runs concurrently with the other calls, so its error could cancel them.
        """
        run = run_of(ctx)
        if not is_hosted() or run.is_from_old_release or ctx.partial_output or ctx.tool_call_id is None:
            return await handler(output)
        record = run.calls.find(ModelToolCall(ctx.tool_call_id, ctx.tool_name or "", None))
        return await run.calls.parallel.run(partial(handler, output), record, _HANDLED_ERRORS)
