"""`Scratch`: the checkpointer for one call of a graph that has none."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

from langgraph.types import Interrupt

from osprotocol.agents._langgraph.threads import OwnSaver, Questions, interrupts_in


class _Copies(NamedTuple):
    """Copies data and serializes nothing: without a checkpointer, a state may have any object."""

    copy: Callable[[Any], Any]

    def dumps_typed(self, value: Any) -> tuple[str, Any]:
        return "object", self.copy(value)

    def loads_typed(self, data: tuple[str, Any]) -> Any:
        return self.copy(data[1])


def _copied(value: Any, depth: int = 3) -> Any:
    """A copy of the outer dicts and lists, which LangGraph goes on to change after it has saved them."""
    if depth and type(value) is dict:
        return {key: _copied(one, depth - 1) for key, one in value.items()}
    return [_copied(one, depth - 1) for one in value] if depth and type(value) is list else value


class Scratch(OwnSaver):
    """Keeps the place at which one call of a graph stopped. That call has no thread id."""

    def __init__(self, copy: Callable[[Any], Any] = _copied) -> None:
        super().__init__(serde=_Copies(copy))
        self.questions = Questions()
        self._interrupts: dict[str, list[Interrupt]] = {}

    def take_interrupts(self) -> list[tuple[str, Interrupt]]:
        """The interrupts since the last time, each with its place in the graph."""
        found, self._interrupts = self._interrupts, {}
        return [(path, one) for path, several in sorted(found.items()) for one in several]

    def get_tuple(self, config: Any) -> Any:
        return self.questions.note(super().get_tuple(_in_thread(config)))

    def get_delta_channel_history(self, *, config: Any, channels: Sequence[str]) -> Any:
        return super().get_delta_channel_history(config=_in_thread(config), channels=channels)

    def put(self, config: Any, *args: Any) -> Any:
        return super().put(_in_thread(config), *args)

    def put_writes(self, config: Any, writes: Sequence[tuple[str, Any]], task_id: str, task_path: str = "") -> None:
        if not config["configurable"].get("checkpoint_ns") and (interrupts := interrupts_in(writes)):
            self._interrupts[task_path or task_id] = interrupts
        super().put_writes(_in_thread(config), writes, task_id, task_path)


def _in_thread(config: Any) -> dict[str, Any]:
    return {**config, "configurable": {**config["configurable"], "thread_id": ""}}
