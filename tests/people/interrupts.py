"""Workflows that ask as a graph's ``interrupt()`` does, without importing LangGraph."""

from typing import Any

from osprotocol import Context, workflow
from osprotocol._runtime.adapters import InterruptAnswer


@workflow(name="interrupt-pay")
async def pay(ctx: Context, approver: str = "", is_boolean: bool = False) -> str:
    form = InterruptAnswer(bool if is_boolean else Any)
    return f"got {await ctx.wait_for_input('Pay?', form, approvers=[approver] if approver else None, timeout=3600)!r}"


@workflow(name="interrupt-child")
async def child(ctx: Context) -> None:
    await ctx.wait_for_approval("Ship?")


@workflow(name="interrupt-beside")
async def beside(ctx: Context, other: str) -> None:
    ask_by_name = {
        "approval": lambda: ctx.wait_for_approval("Ship?"),
        "interrupt": lambda: ctx.wait_for_input("Ship?", InterruptAnswer(Any)),
        "input": lambda: ctx.wait_for_input("Ship?", Any),
        "child": lambda: ctx.run(child),
    }
    await ctx.gather(ctx.wait_for_input("Pay?", InterruptAnswer(Any)), ask_by_name[other]())
