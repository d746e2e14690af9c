"""What the guardrails of a tool have said about a call stands on replay."""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import Any

from agents import ToolGuardrailFunctionOutput, ToolInputGuardrail, ToolOutputGuardrail

from osprotocol._runtime.marks import short_digest
from osprotocol._runtime.records import Recorded
from osprotocol.agents._calls import BLOCKED
from osprotocol.agents._guards import Guards, objection, warn_of_objection
from osprotocol.agents._openai.scope import Scope, ToolCall, current_scope


class _Guardrail(Guards):
    def dump(self, result: Any) -> Any:
        return dict(result.behavior)

    def load(self, data: Any) -> Any:
        return ToolGuardrailFunctionOutput(None, data)

    def is_failure(self, answer: Any) -> bool:
        return isinstance(answer, Exception) or (answer is not None and answer.behavior["type"] == "raise_exception")


@functools.cache
def install() -> None:
    """Wrap the method that runs a guardrail. Outside `run_agent`, it does what it did."""
    for kind in (ToolInputGuardrail, ToolOutputGuardrail):
        kind.run = _recorded(kind.run)


def _recorded(run: Callable[..., Any]) -> Any:
    @functools.wraps(run)
    async def recorded(guardrail: Any, data: Any) -> Any:
        if (scope := current_scope()) is None:
            return await run(guardrail, data)
        call = ToolCall.of_text(data.context.tool_name, data.context.tool_call_id, data.context.tool_arguments)
        record, is_input = scope.record_of(call), isinstance(guardrail, ToolInputGuardrail)

        async def ask() -> Any:
            try:
                answer = await run(guardrail, data)
            except Exception:
                scope.objections[call.id] = BLOCKED
                raise
            if not is_input or answer.behavior["type"] == "allow":
                return answer
            scope.objections[call.id] = answer.behavior.get("message", BLOCKED)
            return answer if record.key is None else ToolGuardrailFunctionOutput.allow(answer.output_info)

        stage = "input" if is_input else f"output {short_digest(str(data.output).encode(errors='replace'))}"
        return await _Guardrail(record, call.tool, stage).run(ask)

    return recorded


def objection_to(scope: Scope, call: ToolCall, execution: Callable[[], list[Recorded]]) -> str | None:
    """What the model is told about a call that has no result, and that a guardrail has blocked only on replay."""
    record = scope.record_of(call)
    objection.set(scope.objections.get(call.id, objection.get()))  # each call has its own task
    if objection.get() is not None and "blocked" not in record.fields and not execution():
        warn_of_objection(call.tool)
        record.update(blocked=objection.get())
    return record.fields.get("blocked")
