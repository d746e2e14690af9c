"""What the guardrails of a tool have said about a call stands on replay."""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import Any

from agents import FunctionTool, ToolGuardrailFunctionOutput, ToolInputGuardrail, ToolOutputGuardrail

from osprotocol._runtime.adapters import PastOperation, digest_of_text
from osprotocol.agents._calls import BLOCKED, CallRecord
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
            has_passed = record.key is not None or ("verdicts" in record.fields and not scope.is_granted(call))
            return ToolGuardrailFunctionOutput.allow(answer.output_info) if has_passed else answer

        stage, name = "input" if is_input else _stage_of(data.output), _name_of(guardrail)
        answer = await _Guardrail(record, call.tool, f"{stage} {name}").run(ask)
        if answer.behavior["type"] == "reject_content" and stage not in record.fields:
            record.update_after_replay(**{stage: [name, answer.behavior["message"]]})
        return answer

    return recorded


def _stage_of(output: Any) -> str:
    return f"output {digest_of_text(str(output), errors='replace')}"


def _name_of(guardrail: Any) -> str:
    return str(guardrail.name or getattr(guardrail.guardrail_function, "__name__", ""))


def earlier_rejection(record: CallRecord) -> str | None:
    """What a guardrail has said against a call. If the tool is called anyway, a deploy has removed that guardrail."""
    return record.fields["input"][1] if "input" in record.fields else None


def as_filtered(record: CallRecord, tool: FunctionTool, output: Any) -> Any:
    """An output, or what a guardrail that a deploy has removed had put in its place."""
    name, message = (
        record.fields.get(_stage_of(output), (None, output)) if "guards" in record.fields else (None, output)
    )
    return output if any(_name_of(one) == name for one in tool.tool_output_guardrails or ()) else message


def objection_to(scope: Scope, call: ToolCall, execution: Callable[[], list[PastOperation]]) -> str | None:
    """What the model is told about a call that has no result, and that a guardrail has blocked only on replay."""
    record = scope.record_of(call)
    objection.set(scope.objections.get(call.id, objection.get()))  # each call has its own task
    if objection.get() is not None and "blocked" not in record.fields and not execution():
        warn_of_objection(call.tool)
        record.update(blocked=objection.get())
    return record.fields.get("blocked")
