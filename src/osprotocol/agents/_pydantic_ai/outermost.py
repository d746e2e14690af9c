"""`Outermost`: the part of `Durable` that sees calls and responses as all other capabilities have left them."""

from __future__ import annotations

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

_HANDLED = (*ToolGuards.signals, ValidationError, RunCancelled)
"""The errors of a call after which Pydantic AI lets the other calls go on."""


@dataclass
class Outermost(AbstractCapability[Any]):
    """Gives each call its record. `Durable` itself must be the innermost capability."""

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
        if not is_hosted() or run.is_from_release:
            return await handler(args)
        record = run.calls.take(call_of(call))
        if "blocked" in record.fields:
            raise ToolFailed(record.fields["blocked"])
        try:
            with setting(tool_guards, guards := ToolGuards(record, ctx, args)):
                result = await run.calls.parallel.run(partial(guards.run, lambda: handler(args)), record, _HANDLED)
        except ApprovalRequired:
            run.calls.put_back(call_of(call), record)
            raise
        run.results[call.tool_call_id] = result.return_value if isinstance(result, ToolReturn) else result
        return result

    async def wrap_output_process(
        self, ctx: RunContext[Any], *, output_context: OutputContext, output: Any, handler: WrapOutputProcessHandler
    ) -> Any:
        """With ``end_strategy="exhaustive"``, the function of an output tool runs beside the other calls."""
        run = run_of(ctx)
        if not is_hosted() or run.is_from_release or ctx.partial_output or ctx.tool_call_id is None:
            return await handler(output)
        record = run.calls.find(ModelToolCall(ctx.tool_call_id, ctx.tool_name or "", None))
        return await run.calls.parallel.run(partial(handler, output), record, _HANDLED)
