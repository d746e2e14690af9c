"""What the steps of a recipe act on. It outlives their process."""

from collections.abc import Callable
from types import ModuleType, SimpleNamespace
from typing import Any
from uuid import uuid4

from osprotocol import current_step


class World:
    """Records effects. Like a real service, it ignores a repetition with the same idempotency key.

    An effect is a line that a step prints ("charged 7"), a payment ("paid 7"), or a call that returns ("ship(7)").
    A payment has a key only if the example passes one.

    Attributes:
        page: the example's module.
        effects: in the order in which they happened.
        on_effect: called in the step, after each line or payment.
        result: that of the run, or of its retry.
        row_ids, imported: the rows that an import can read, and each write of one.
    """

    page: ModuleType

    def __init__(self, on_effect: Callable[[], None]) -> None:
        self.effects: list[str] = []
        self.on_effect = on_effect
        self.result: Any = None
        self.row_ids = range(3, 12, 3)
        self.imported: list[int] = []
        self._seen: set[tuple[str, str]] = set()

    @property
    def services(self) -> dict[str, Any]:
        """The names through which examples reach it."""
        return {
            "print": self._print,
            "payments": SimpleNamespace(charge=self._charge),
            "carrier": SimpleNamespace(buy_label=self._charge),
            "search": SimpleNamespace(update=self._index),
            "orders_of": self._orders_of,
            "store": self._store,
        }

    def record(self, effect: str, key: str) -> None:
        if (effect, key) not in self._seen:
            self._seen.add((effect, key))
            self.effects.append(effect)

    def has_once(self, *effects: str) -> bool:
        """Return whether each of these has happened exactly once."""
        return all(self.effects.count(effect) == 1 for effect in effects)

    def still_has(self, effect: str, *, undo: str) -> bool:
        """Return whether an effect has happened, and no undo after it. Both are given by how they begin."""
        history = [happened for happened in self.effects if happened.startswith((effect, undo))]
        return bool(history) and history[-1].startswith(effect)

    def _print(self, *words: object, file: object = None) -> None:
        self.record(" ".join(map(str, words)), current_step().idempotency_key)
        self.on_effect()

    def _index(self, products: list[int]) -> None:
        for product in products:
            self._print("indexed", product)

    def _orders_of(self, shop: str, after: int | None) -> list[SimpleNamespace]:
        return [SimpleNamespace(id=row_id) for row_id in self.row_ids if after is None or row_id > after]

    def _store(self, order: SimpleNamespace) -> None:
        self.on_effect()
        self.imported.append(order.id)
        self.on_effect()

    def _charge(self, order: int, idempotency_key: str | None = None) -> SimpleNamespace:
        self.record(f"paid {order}", idempotency_key or uuid4().hex)
        self.on_effect()
        return SimpleNamespace(status_code=200)
