"""Counts the checkpoints that the steps of a trial save, and cuts a step off after one of them."""

from __future__ import annotations

import threading
from collections import Counter
from collections.abc import Callable
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from osprotocol._runtime.core.pools.running_steps import RunningStep
    from osprotocol.testing._spots import Spot


class Cut(NamedTuple):
    """The save after which the process dies: that with this `number`, from 1, in all tries of the step at `spot`."""

    spot: Spot
    number: int


class Saves:
    """The saves of one trial.

    A worker stores checkpoints on a timer, in real time. Trials have to be repeatable, so they store one only when its
    try ends, and at the cut. Any other crash loses the saves of the running try, as a real one does with a quick step.

    Attributes:
        cut: where the process is to die; None if not after a save.
        cut_value: the JSON that was saved at the cut; None until then.
        count_by_spot: how often each call has saved.
        on_cut: called on the event loop, right after the checkpoint of the cut is queued for its commit.
    """

    def __init__(self) -> None:
        self.cut: Cut | None = None
        self.cut_value: str | None = None
        self.count_by_spot: Counter[Spot] = Counter()
        self.on_cut: Callable[[], None] = lambda: None
        self._name_by_spot: dict[Spot, str] = {}
        self._lock = threading.Lock()

    def include(self, step_name: str) -> bool:
        """Return whether a step of this name has saved a checkpoint."""
        return step_name in self._name_by_spot.values()

    def cuts(self) -> list[Cut]:
        """Return the first, the middle and the last save of each step, in the call of it that saves most often."""
        longest_by_name: dict[str, Spot] = {}
        for spot in sorted(self.count_by_spot, key=lambda spot: (-self.count_by_spot[spot], spot)):
            longest_by_name.setdefault(self._name_by_spot[spot], spot)
        cuts = []
        for spot in longest_by_name.values():
            count = self.count_by_spot[spot]
            cuts += [Cut(spot, number) for number in sorted({1, (count + 1) // 2, count})]
        return cuts

    def watch(self, spot: Spot, step: RunningStep) -> None:
        """Take over the saving and storing of a try that is about to call its function."""
        keep, store = step.keep_checkpoint, step.store_checkpoint
        is_cut_off = False
        if self.cut is not None and self.cut.spot == spot and self.cut_value is None:
            step.exit_after_saves(self.cut.number - self.count_by_spot[spot])

        def keep_and_count(json: str) -> bool:
            nonlocal is_cut_off
            with self._lock:
                if is_cut_off or not keep(json):
                    return False
                self._name_by_spot[spot] = step.name
                self.count_by_spot[spot] += 1
                is_cut_off = self.cut == (spot, self.count_by_spot[spot])
                if not is_cut_off:
                    return True
            self.cut_value = json
            step.run.owner.on_loop(store_and_crash)
            return False

        def store_and_crash() -> None:
            store()
            self.on_cut()

        def store_if_ended() -> None:
            if step._is_over or step._is_run_leaving:
                store()

        vars(step).update(keep_checkpoint=keep_and_count, store_checkpoint=store_if_ended)
