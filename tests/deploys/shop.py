"""The world outside the order workflow, and what an order does to it as plain Python."""

import asyncio
from collections import defaultdict
from collections.abc import Callable, Coroutine
from typing import Any

POINTS = {"confirmed": 1, "approval": 2, "packed": 3, "delivered": 4, "sleep": 5}
"""Where an order can wait."""
END = 6


class Shop:
    """The name `shop` in the workflow's module. It keeps the effects of each order, and what each has returned."""

    def __init__(self) -> None:
        self.effects: dict[int, list[tuple[Any, ...]]] = defaultdict(list)
        self.results: dict[tuple[int, str], str] = {}
        self._cents_by_receipt: dict[str, int] = {}

    def do(self, number: int, what: str, *details: Any) -> str:
        self.effects[number].append((what, *details))
        self.results[number, what] = f"{what} {number} {details}"
        return self.results[number, what]

    def charge(self, number: int, cents: int, *details: str) -> str:
        receipt = self.do(number, "charge", cents, *details)
        self._cents_by_receipt[receipt] = cents
        return receipt

    def refund(self, number: int, cents: int, receipt: str) -> None:
        self.do(number, "refund", f"{self._cents_by_receipt[receipt] - cents} cents are left")


class Plain:
    """One order as plain Python, to which this is `ctx`.

    Attributes:
        done_by_point: how many of its effects come before each wait.
        questions: the text, payload and approvers of its approvals.
    """

    def __init__(self, source: str, number: int, cents: int) -> None:
        shop = Shop()
        self.effects, self.done_by_point = shop.effects[number], {0: 0}
        self.questions: list[tuple[Any, ...]] = []
        names: dict[str, Any] = {"shop": shop, **dict.fromkeys(("step", "task", "workflow"), _decorator)}
        exec(compile(source, "<plain>", "exec", dont_inherit=True), names)
        asyncio.run(names["order"](self, names["Cart"](number=number, cents=cents)))

    async def step(self, function: Callable[..., Any], *args: Any, **kwargs: Any) -> Any:
        return await function(*args, **kwargs)

    run = step

    async def gather(self, *operations: Coroutine[Any, Any, Any]) -> None:
        for operation in operations:
            await operation

    first = gather

    async def wait_for_message(self, name: str, timeout: Any = None) -> None:
        if name in POINTS:
            self.done_by_point[POINTS[name]] = len(self.effects)

    async def wait_for_approval(self, text: str, payload: Any, approvers: list[str]) -> None:
        self.questions.append((text, payload, approvers))
        await self.wait_for_message("approval")

    async def sleep(self, duration: Any) -> None:
        await self.wait_for_message("sleep")

    def publish(self, **values: Any) -> None:
        pass

    now = publish


def _decorator(function: Any = None, /, **options: Any) -> Any:
    return function or _decorator
