"""Turns the interrupts of a LangGraph graph into requests to people, and their responses into resume values.

A graph stops when a node calls ``interrupt(value)``, and continues when it is called again with an answer. `run_graph`
uses this module for all interrupts. `_langchain/graphs.py` uses it for an agent without a checkpointer, which the
user's code could not resume.
"""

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


async def ask_for_answers(
    interrupts: list[tuple[str, Interrupt]], round: int, content: Any, rules: ApprovalConfig
) -> dict[str, Any]:
    """Ask people about all interrupts at once, and return their answers by interrupt id, for ``Command(resume=...)``.

    Args:
        interrupts: pairs of a location in the graph and an interrupt, in an order that is the same in every pass.
        round: how many times this call of the graph has stopped, including this time.
        content: data that distinguishes this call of the graph from concurrent ones, such as its input.
        rules: the approvers and the timeout of each request.
    """
    ctx = current_context()
    host_key = f"interrupt {round}"

    async def ask(interrupt: Interrupt) -> Any:
        # The id of an interrupt differs in each pass, so `about` lets a replay recognize the request by its question.
        with about([content, to_json(interrupt.value, fallback=repr).decode()]):
            return await ctx.host(_ask_for_answer(ctx, rules, interrupt), key=host_key)

    answers = await asyncio.gather(*(ask(interrupt) for _, interrupt in interrupts))
    return {interrupt.id: answer for (_, interrupt), answer in zip(interrupts, answers, strict=True)}


async def _ask_for_answer(ctx: Context, rules: ApprovalConfig, interrupt: Interrupt) -> Any:
    """Ask people about one interrupt, and return the value that ``interrupt()`` is to return.

    The interrupt's value decides how people are asked:

    - The ``action_requests`` of LangChain's `HumanInTheLoopMiddleware` get one review for each tool call.
    - A dict of the type ``tool_approval`` gets a single review. A *review* is a request to approve a tool call.
    - Anything else is the prompt of a request for input, which uses the interrupt's response schema if it has one.
    """
    value = interrupt.value
    if isinstance(value, dict) and value.keys() >= {"action_requests", "review_configs"}:
        reviews = enumerate(zip(value["action_requests"], value["review_configs"], strict=True))
        pending_reviews = [
            ctx.host(
                _review(ctx, rules, action, review["allowed_decisions"], review.get("args_schema")), key=str(number)
            )
            for number, (action, review) in reviews
        ]
        return {"decisions": await asyncio.gather(*pending_reviews)}
    if isinstance(value, dict) and value.get("type") == "tool_approval":
        # A decision is allowed if its name occurs as a string anywhere in the response schema.
        schema_text = to_json(interrupt.response_schema).decode()
        allowed = [choice for choice in ("approve", "edit", "respond") if f'"{choice}"' in schema_text]
        return await _review(ctx, rules, value, allowed, schema=None)
    prompt = value if isinstance(value, str) and value.strip() else to_json(value, fallback=repr).decode()
    schema: Any = interrupt.response_schema or {}
    # This type hands the interrupt's schema to the request, which takes a type and not a schema.
    answer_type: Any = Annotated[JsonValue, WithJsonSchema(_inline_references(schema, schema))] if schema else Any
    return await _wait_for_input(ctx, rules, _shortened(prompt), InterruptAnswer(TypeAdapter(answer_type)))


async def _wait_for_input(ctx: Context, rules: ApprovalConfig, prompt: str, answer_type: Any) -> Any:
    timeout = None if rules.timeout_ms is None else timedelta(milliseconds=rules.timeout_ms)
    return await ctx.wait_for_input(prompt, answer_type, approvers=rules.approvers, timeout=timeout)


def _inline_references(part: Any, root: Any, seen: tuple[str, ...] = ()) -> Any:
    """Return a part of the JSON Schema `root` with its references inlined, because pydantic does not pass them on.

    `seen` holds the references that are being expanded. A recursive reference is dropped, so it allows any value.
    """
    if isinstance(part, list):
        return [_inline_references(subschema, root, seen) for subschema in part]
    if not isinstance(part, dict):
        return part
    own_keywords = {
        key: _inline_references(subschema, root, seen)
        for key, subschema in part.items()
        if not _is_about_references(key, subschema)
    }
    reference = part.get("$ref")
    target = None if reference in seen else resolve_reference(reference, root)
    if not isinstance(target, dict):
        return own_keywords
    return _inline_references(target, root, (*seen, part["$ref"])) | own_keywords


def _is_about_references(key: str, value: Any) -> bool:
    """Return whether an entry of a schema is a keyword that inlining makes obsolete.

    A property may also be named ``$ref`` or ``discriminator``, so the value is checked too.
    """
    if key == "$ref":
        return isinstance(value, str)
    if key == "discriminator":  # This keyword refers to ``$defs``.
        return isinstance(value, dict) and "propertyName" in value
    return key == "$defs"


def _shortened(prompt: str) -> str:
    limit = limits.TEXT_CHARACTERS
    return prompt if len(prompt) <= limit else f"{prompt[: limit - 1]}…"


async def _review(
    ctx: Context, rules: ApprovalConfig, action: dict[str, Any], allowed: Sequence[str], schema: Any
) -> dict[str, Any]:
    """Ask people about one tool call, and return the decision in the form that `HumanInTheLoopMiddleware` expects.

    Args:
        ctx: the context of the workflow.
        rules: the approvers and the timeout of the request.
        action: the tool's ``name``, its ``args`` and an optional ``description``.
        allowed: the permitted decisions, such as ``approve``, ``edit`` and ``respond``. To respond is to supply the
            tool's result instead of running the tool.
        schema: the JSON Schema for edited arguments; None allows any object.
    """
    name, arguments = action["name"], action["args"]
    prompt = _shortened(action.get("description") or f"Allow {name}?")
    if "respond" in allowed and "approve" not in allowed and "edit" not in allowed:
        return {"type": "respond", "message": await _wait_for_input(ctx, rules, prompt, str)}
    # None forbids edits.
    edit_schema = (schema or {"type": "object"}) if "edit" in allowed else None
    # `consent` waits for people. It gets a policy whose only rule is to ask about this tool.
    decision = await consent(ctx, {name: Ask(rules, prompt)}, name, arguments, edit=edit_schema)
    if not decision.allowed:
        return {"type": "reject", "message": decision.reason}
    # If only editing is permitted, an approval is returned as an edit with unchanged arguments.
    if decision.arguments == arguments and "approve" in allowed:
        return {"type": "approve"}
    return {"type": "edit", "edited_action": {"name": name, "args": decision.arguments}}
