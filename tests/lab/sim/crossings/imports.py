"""The code of steps that save checkpoints. `checkpoints.py` has their rules."""

import asyncio
import threading
from collections.abc import Iterator
from typing import Any

from osprotocol import Retry, current_step
from tests.lab.sim.crossings.ledger import Ledger
from tests.lab.sim.crossings.options import STEP_TIMEOUT_MS, Draw
from tests.lab.sim.crossings.undos import Effect
from tests.lab.sim.threads import SteppedThread

SAVES = "current_step.save_checkpoint"
"""Every step that takes time, and may save checkpoints, is an import."""
IDLE_STEP, IDLE_TASK = "step.idle_timeout", "task.idle_timeout"
ITEM_MS = 50
_HANG_MS = 3 * STEP_TIMEOUT_MS
_SLOW_ITEM_MS = STEP_TIMEOUT_MS + ITEM_MS
LONG_STEPS = ("import", "import_thread")


def draw_long_steps(draw: Draw) -> Iterator[tuple[str, dict[str, Any], list[str]]]:
    """Yield the name, the options and the features of each step for long imports."""
    for name in LONG_STEPS if SAVES in draw.features else ():
        options = draw.options("step", without=("at_most_once", "retry", "timeout"), share=0.9)
        if draw.chance.random() < 0.5:
            options["retry"] = Retry(attempts=2, delay_ms=draw.chance.choice((0, 150)))
        if draw.chance.random() < 0.25:
            options["timeout"] = 2.1 * STEP_TIMEOUT_MS / 1_000
        yield name, options, draw.take_used()


class Importer:
    """One try of an import. Its argument may say that an item `stalls` once, or that one `is_slow`."""

    def __init__(self, ledger: Ledger, effect: Effect, work: dict[str, Any], *, has_idle_timeout: bool) -> None:
        self._ledger, self._warehouse, self._work = ledger, ledger.warehouse, work
        self._has_idle_timeout = has_idle_timeout
        self._step: Any = current_step()
        self._import = self._warehouse.begin(effect, work, self._step.checkpoint, self._step.started_at)
        ledger.note(effect.run.id, SAVES)

    async def run(self) -> None:
        """Import on the event loop."""
        for ms in self._waits(in_thread=False):
            await asyncio.sleep(ms / 1_000)

    def run_in_thread(self) -> bool:
        """Import in a thread, and return whether it has stopped early. A deaf one leaves that to its next save."""
        thread = threading.current_thread()
        assert isinstance(thread, SteppedThread)
        for ms in self._waits(in_thread=True):
            thread.sleep(ms / 1_000)
            if "is_deaf" not in self._work and self._step.cancelled.is_set():
                return True
        return False

    def _waits(self, *, in_thread: bool) -> Iterator[int]:
        """Do the work, and yield each time that it takes. A try that is to fail ends in the middle."""
        current, work, tries = self._import, self._work, self._ledger.tries
        count, first = work["ms"] // ITEM_MS, current.done
        while current.done < count:
            is_halfway = current.done > first and 2 * current.done >= count
            if is_halfway and tries[work["label"]] < work.get("failures", 0):
                current.ending = "an error"
                return
            if current.done == work.get("stalls") and not tries[f"stall {work['label']}"]:
                tries[f"stall {work['label']}"] += 1
                yield from self._hang(in_thread=in_thread)
            checkpoint = self._warehouse.store(current)
            yield from self._slow_item() if current.done == work.get("is_slow") else [ITEM_MS]
            self._step.save_checkpoint(checkpoint)
            self._warehouse.saved(current)
        self._warehouse.finish(current)

    def _hang(self, *, in_thread: bool) -> Iterator[int]:
        self._import.ending = "a hang"
        yield _HANG_MS
        # Not through the override, by which the engine would take the step for one that looks at the signal.
        is_stopped = in_thread and threading.Event.is_set(self._step.cancelled)
        if self._has_idle_timeout and not is_stopped:
            self._warehouse.outlasted_hang(self._import)

    def _slow_item(self) -> Iterator[int]:
        """Take longer than the idle timeout, and report progress meanwhile."""
        for _ in range(_SLOW_ITEM_MS // ITEM_MS):
            yield ITEM_MS
            self._step.report_progress(self._import.done)
            self._warehouse.shows_life(self._import)
