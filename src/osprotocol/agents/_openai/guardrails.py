"""Records the decisions of tool guardrails in the OpenAI Agents SDK, so that a replay follows them.

The SDK runs input guardrails before a tool and output guardrails after it. Each one allows the call, replaces its
output with a message (``reject_content``), or fails the agent (``raise_exception``). Guardrails are not steps, so a
replay runs them again, but `Guards.run` (`agents/_guards.py`) returns the decision of the first pass. It keeps that in
the field ``guards`` of the call's *record*, which is stored in the journal (`agents/_calls.py`).

A *rejection* is a ``reject_content``. It is also stored as ``[guardrail name, message]``, in the field ``input`` or
``output <digest>``, so that it holds even if a deploy removes the guardrail. An *objection* is a guardrail's refusal on
replay of a call that it first allowed. It blocks the call only if the call has not begun.

For each call, `tools.py` uses `earlier_rejection` first, `objection_to` after the policy, and `as_filtered` on the
output.
"""

import functools
from collections.abc import Callable
from typing import Any, cast

from agents import FunctionTool, ToolGuardrailFunctionOutput, ToolInputGuardrail, ToolOutputGuardrail

from osprotocol._runtime.adapters import PastOperation, digest_of_text
from osprotocol.agents._calls import BLOCKED, CallRecord
from osprotocol.agents._guards import Guards, objection, warn_of_objection
from osprotocol.agents._openai.scope import AgentScope, ToolCall, current_scope


class _GuardrailRun(Guards):
    """One run of a guardrail for a call. Only the decision's ``behavior`` is recorded, not its ``output_info``."""

    def dump(self, result: Any) -> Any:
        return dict(result.behavior)

    def load(self, data: Any) -> Any:
        # None is the ``output_info``.
        return ToolGuardrailFunctionOutput(None, data)

    def is_failure(self, answer: Any) -> bool:
        return isinstance(answer, Exception) or (answer is not None and answer.behavior["type"] == "raise_exception")


@functools.cache
def install() -> None:
    """Patch the ``run`` method of the SDK's tool guardrails, once. Outside `run_agent`, it behaves as before."""
    for guardrail_class in (ToolInputGuardrail, ToolOutputGuardrail):
        guardrail_class.run = _recorded(guardrail_class.run)


def _recorded(run: Callable[..., Any]) -> Any:
    """Wrap a guardrail's ``run`` method so that its decision is recorded."""

    @functools.wraps(run)
    async def recorded(guardrail: Any, data: Any) -> Any:
        if (scope := current_scope()) is None:
            return await run(guardrail, data)
        call = ToolCall.from_text(data.context.tool_name, data.context.tool_call_id, data.context.tool_arguments)
        record, is_input = scope.record_of(call), isinstance(guardrail, ToolInputGuardrail)

        # Run the real guardrail, and note any refusal for `objection_to`.
        async def ask() -> Any:
            try:
                decision = await run(guardrail, data)
            except Exception:
                scope.objections[call.id] = BLOCKED
                raise
            if not is_input or decision.behavior["type"] == "allow":
                return decision
            scope.objections[call.id] = decision.behavior.get("message", BLOCKED)
            # The call has passed its guardrails before if it has begun (it has an idempotency key), or if the policy
            # has judged it after them (it has ``verdicts``). A granted call was judged before them, so its verdict
            # proves nothing. Let a call that has passed continue, so that its steps replay; `objection_to` blocks it if
            # there is nothing to replay.
            has_passed = record.key is not None or ("verdicts" in record.fields and not scope.is_granted(call))
            return ToolGuardrailFunctionOutput.allow(decision.output_info) if has_passed else decision

        stage = "input" if is_input else _output_stage(data.output)
        name = _name_of(guardrail)
        decision = await _GuardrailRun(record, call.tool, f"{stage} {name}").run(ask)
        if decision.behavior["type"] == "reject_content" and stage not in record.fields:
            record.update_after_replay(**{stage: [name, decision.behavior["message"]]})
        return decision

    return recorded


def _output_stage(output: Any) -> str:
    """Return the field of a call's record for decisions about this particular output."""
    return f"output {digest_of_text(str(output), errors='replace')}"


def _name_of(guardrail: Any) -> str:
    return str(guardrail.name or getattr(guardrail.guardrail_function, "__name__", ""))


def earlier_rejection(record: CallRecord) -> str | None:
    """Return the message with which an input guardrail has rejected a call, or None if none has.

    If the SDK calls the tool despite such a rejection, a deploy has removed that guardrail.
    """
    if "input" not in record.fields:
        return None
    _, message = record.fields["input"]
    return cast(str, message)


def as_filtered(record: CallRecord, tool: FunctionTool, output: Any) -> Any:
    """Return a tool's output, or the message that replaced it if a deploy has since removed that output guardrail.

    A guardrail that still exists gets the real output, and repeats its recorded decision itself.
    """
    # Without any guardrail's record, there is no need to compute the digest of the output.
    rejection = record.fields.get(_output_stage(output)) if "guards" in record.fields else None
    if rejection is None:
        return output
    name, message = rejection
    still_exists = any(_name_of(guardrail) == name for guardrail in tool.tool_output_guardrails or ())
    return output if still_exists else message


def objection_to(scope: AgentScope, call: ToolCall, execution: Callable[[], list[PastOperation]]) -> str | None:
    """Return the message for the model if an objection blocks a call, or None if the call may proceed.

    `execution` returns the journal's records of the call. A call that has any is replayed despite an objection. The
    block is stored, so later passes repeat it.
    """
    record = scope.record_of(call)
    # Each call has its own asyncio task, so this needs no reset. The calls of an inner agent inherit the objection.
    objection.set(scope.objections.get(call.id, objection.get()))
    if objection.get() is not None and "blocked" not in record.fields and not execution():
        warn_of_objection(call.tool)
        record.update(blocked=objection.get())
    return record.fields.get("blocked")
