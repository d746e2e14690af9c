"""The workflows that the state machine runs: each obeys the orders that it gets as messages."""

import asyncio
from datetime import datetime
from typing import Any

from osprotocol import Context, Limit, RunOptions, Workflow
from tests.conformance.scenarios.harness import Harness
from tests.model.model import CLEANUP_S, PERIOD_S, Rule


def limit_of(rule: Rule | None) -> Limit | None:
    if rule is None:
        return None
    key = (lambda account, received: account) if rule.is_keyed else None
    when_full: Any = rule.when_full
    return Limit(rule.runs, rule.starts, rule.starts and PERIOD_S, key=key, name=rule.name, when_full=when_full)


class Program:
    """Workflows ``a`` and ``b``, and what their code has seen.

    Attributes:
        seen: by the id of a run, the messages that its code has received, and its ``ctx.scheduled_at``.
    """

    def __init__(self, harness: Harness) -> None:
        self._harness = harness
        self._failed: set[str] = set()
        self.seen: dict[str, tuple[tuple[str, ...], datetime | None]] = {}
        self.workflows: dict[str, Workflow[..., Any]] = {}

    def deploy(self, rule: Rule | None) -> None:
        """Define both workflows with a limit."""

        async def fail_once(order: str) -> None:
            if order not in self._failed:
                self._failed.add(order)
                raise ValueError(order)

        async def obey(ctx: Context, account: str, received: tuple[str, ...] = ()) -> None:
            key = None
            while True:
                self.seen[ctx.id] = received, ctx.scheduled_at
                try:
                    message = await ctx.wait_for_message("order", str, key=key)
                except asyncio.CancelledError:
                    await ctx.sleep(CLEANUP_S)
                    raise
                received += (message,)
                self.seen[ctx.id] = received, ctx.scheduled_at
                order, *details = message.split()
                key = details[0] if order == "listen" else None
                if order == "finish":
                    return
                if order == "fail":
                    await ctx.step(fail_once, message)
                elif order == "child":
                    await ctx.run(self.workflows[details[0]].with_options(labels={"work": message}), details[1])
                elif order == "chapter":
                    await ctx.continue_with(account, received)

        options = RunOptions(limit=limit_of(rule))
        self.workflows = {name: self._harness.define(obey, name=f"model-{name}", options=options) for name in "ab"}
