"""`SharedClock`: virtual time of engines that tell each other through a server what they did."""

import asyncio
from collections.abc import Callable
from typing import Any

from osprotocol._postgres.notify_payload import NotifyPayload
from osprotocol.testing.clock import VirtualClock, Watched

_LOOK_S = 0.000_5
_LOOKS = 10
"""At code that executes, and may be a thread's that gets no processor, or wait for the test."""


class SharedClock(VirtualClock):
    """It is calm when nothing happens in any engine and nothing is on its way from one to another."""

    def __init__(self) -> None:
        super().__init__()
        self.engines: list[Any] = []

    def attach(self, watched: Watched, *, is_engine: bool = True) -> Callable[[], None]:
        """As a clock of one process: we know what the others have heard, and need not wait for it."""
        return super().attach(watched, is_engine=False)

    async def settle(self) -> None:
        """Wait, in real time, until nothing happens any more without time, people or a step that is still at work."""
        with self.hold():
            await super().settle()
            before, looks = -1, 0
            while before != self._commits or (looks < _LOOKS and not self._is_quiet):
                looks = looks + 1 if before == self._commits else 0
                before = self._commits
                await self._hear_all()
                await super().settle()

    @property
    def _commits(self) -> int:
        return sum(engine.writer.round for engine in self.engines)

    async def _hear_all(self) -> None:
        """Let each engine ring, and wait until the others have heard that, and so all that it rang before."""
        engines = [engine for engine in self.engines if not engine._closed]
        for engine in engines if len(engines) > 1 else ():
            engine.store._listener._is_needed = lambda: True
            engine.store.follow()
        for engine in engines:
            heard = {other: other.store.counters.external_commits for other in engines if other is not engine}
            if heard:
                engine.store._listener.send(NotifyPayload())
            while any(not _has_heard(*one) for one in heard.items()):  # noqa: ASYNC110 - a thread brings it about
                await asyncio.sleep(_LOOK_S)


def _has_heard(engine: Any, count: int) -> bool:
    """It has heard something since, and has told everybody there who wants to know."""
    if engine._closed:
        return True
    store = engine.store
    return bool(
        store.counters.external_commits > count
        and (engine.router._external_commits == store.counters.external_commits or not engine.router.is_interested())
    )
