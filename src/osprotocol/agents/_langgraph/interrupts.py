"""Asks people about the interrupts of an agent that has no checkpointer, and that its code could not resume."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from datetime import timedelta
from typing import Annotated, Any

from langgraph.types import Interrupt
from pydantic import JsonValue, TypeAdapter, WithJsonSchema
from pydantic_core import to_json

from osprotocol._foundation import limits
from osprotocol._runtime.adapters import InterruptAnswer, about
from osprotocol._values.schemas.reader import resolve_reference
from osprotocol.agents.consent import consent
from osprotocol.agents.policy import Ask
from osprotocol.context import Context, current_context
from osprotocol.protocol.approval import ApprovalConfig


async def answers_to(
    interrupts: list[tuple[str, Interrupt]], round: int, content: Any, rules: ApprovalConfig
) -> dict[str, Any]:
    """What people answer, by the ids of the interrupts.

    Args:
        interrupts: where the agent has stopped.
        round: how often it has stopped.
        content: tells its call from others at the same time.
        rules: the approvers and the timeout of each request.
    """
    ctx, key = current_context(), f"interrupt {round}"

    async def ask(one: Interrupt) -> Any:
        with about([content, to_json(one.value, fallback=repr).decode()]):
            return await ctx.host(_answer_to(ctx, rules, one), key=key)

    answers = await asyncio.gather(*(ask(one) for _, one in interrupts))
    return {one.id: answer for (_, one), answer in zip(interrupts, answers, strict=True)}


async def _answer_to(ctx: Context, rules: ApprovalConfig, interrupt: Interrupt) -> Any:
    value = interrupt.value
    if isinstance(value, dict) and value.keys() >= {"action_requests", "review_configs"}:
        reviews = enumerate(zip(value["action_requests"], value["review_configs"], strict=True))
        asked = [
            ctx.host(
                _review(ctx, rules, action, review["allowed_decisions"], review.get("args_schema")), key=str(number)
            )
            for number, (action, review) in reviews
        ]
        return {"decisions": await asyncio.gather(*asked)}
    if isinstance(value, dict) and value.get("type") == "tool_approval":
        choices = to_json(interrupt.response_schema).decode()
        return await _review(
            ctx, rules, value, [one for one in ("approve", "edit", "respond") if f'"{one}"' in choices], None
        )
    prompt = value if isinstance(value, str) and value.strip() else to_json(value, fallback=repr).decode()
    schema: Any = interrupt.response_schema or {}
    form: Any = Annotated[JsonValue, WithJsonSchema(_inlined(schema, schema))] if schema else Any
    return await _input(ctx, rules, _shortened(prompt), InterruptAnswer(TypeAdapter(form)))


async def _input(ctx: Context, rules: ApprovalConfig, prompt: str, form: Any) -> Any:
    timeout = None if rules.timeout_ms is None else timedelta(milliseconds=rules.timeout_ms)
    return await ctx.wait_for_input(prompt, form, approvers=rules.approvers, timeout=timeout)


def _inlined(part: Any, root: Any, seen: tuple[str, ...] = ()) -> Any:
    """A JSON Schema without references, which pydantic does not pass on. One that leads back to itself allows all."""
    if isinstance(part, list):
        return [_inlined(one, root, seen) for one in part]
    if not isinstance(part, dict):
        return part
    rest = {
        key: _inlined(one, root, seen)
        for key, one in part.items()
        if key != "$defs" and not (key == "$ref" and isinstance(one, str)) and not _is_discriminator(key, one)
    }
    reference = part.get("$ref")
    target = None if reference in seen else resolve_reference(reference, root)
    return _inlined(target, root, (*seen, part["$ref"])) | rest if isinstance(target, dict) else rest


def _is_discriminator(key: str, value: Any) -> bool:
    return key == "discriminator" and isinstance(value, dict) and "propertyName" in value


def _shortened(prompt: str) -> str:
    limit = limits.TEXT_CHARACTERS
    return prompt if len(prompt) <= limit else f"{prompt[: limit - 1]}…"


async def _review(
    ctx: Context, rules: ApprovalConfig, action: dict[str, Any], allowed: Sequence[str], schema: Any
) -> dict[str, Any]:
    """A decision for `HumanInTheLoopMiddleware`."""
    name, arguments = action["name"], action["args"]
    prompt = _shortened(action.get("description") or f"Allow {name}?")
    if "respond" in allowed and "approve" not in allowed and "edit" not in allowed:
        return {"type": "respond", "message": await _input(ctx, rules, prompt, str)}
    edit = (schema or {"type": "object"}) if "edit" in allowed else None
    decision = await consent(ctx, {name: Ask(rules, prompt)}, name, arguments, edit=edit)
    if not decision.allowed:
        return {"type": "reject", "message": decision.reason}
    if decision.arguments == arguments and "approve" in allowed:
        return {"type": "approve"}
    return {"type": "edit", "edited_action": {"name": name, "args": decision.arguments}}
