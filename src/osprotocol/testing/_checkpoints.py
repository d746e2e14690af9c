"""Counts the checkpoints that steps save under `verify`, and simulates a crash right after a chosen one.

A *trial* is one execution of the verified run (`trials.py`). The first trial counts the saves, and
`CheckpointTracker.cuts` chooses some of them as *cuts*. For each cut, `verification.py` runs a trial that crashes
there, to check that the step continues correctly from its checkpoint. A step *saves* a checkpoint in memory, and the
worker later *stores* it in the database.
"""

import threading
from collections import Counter
from collections.abc import Callable
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from osprotocol._runtime.core.pools.running_steps import RunningStep
    from osprotocol.testing._spots import Spot


class CheckpointCut(NamedTuple):
    """The save of a checkpoint after which the process crashes.

    Attributes:
        spot: the run and position of the step.
        number: which save it is, counted from 1 across all tries of the step.
    """

    spot: Spot
    number: int


class CheckpointTracker:
    """The checkpoints that the steps of one trial save.

    A worker stores checkpoints on a timer, in real time. Trials must be repeatable, so they store a checkpoint only
    when its try ends, and at the cut. Any other crash loses the saves of the running try, as a real crash does with a
    quick step.

    Attributes:
        cut: the save after which the process is to crash; None if this trial does not crash after a save.
        cut_value: the JSON that was saved at the cut; None until the cut is reached.
        count_by_spot: how many checkpoints each step call has saved.
        on_cut: called on the event loop, right after the checkpoint of the cut is queued for its commit. `Trial` sets
            it, to crash the process.
    """

    def __init__(self) -> None:
        self.cut: CheckpointCut | None = None
        self.cut_value: str | None = None
        self.count_by_spot: Counter[Spot] = Counter()
        self.on_cut: Callable[[], None] = lambda: None
        self._name_by_spot: dict[Spot, str] = {}
        self._lock = threading.Lock()

    def has_saves_of(self, step_name: str) -> bool:
        """Return whether a step of this name has saved a checkpoint."""
        return step_name in self._name_by_spot.values()

    def cuts(self) -> list[CheckpointCut]:
        """Return the first, middle and last save of each step name, taken from the call that saved most often."""
        busiest_spot_by_name: dict[str, Spot] = {}
        for spot in sorted(self.count_by_spot, key=lambda spot: (-self.count_by_spot[spot], spot)):
            busiest_spot_by_name.setdefault(self._name_by_spot[spot], spot)
        cuts = []
        for spot in busiest_spot_by_name.values():
            count = self.count_by_spot[spot]
            cuts += [CheckpointCut(spot, number) for number in sorted({1, (count + 1) // 2, count})]
        return cuts

    def watch(self, spot: Spot, step: RunningStep) -> None:
        """Replace the methods with which one try saves and stores checkpoints. Call this before its function runs."""
        keep, store = step.keep_checkpoint, step.store_checkpoint
        is_cut_off = False
        if self.cut is not None and self.cut.spot == spot and self.cut_value is None:
            # A step with `process=True` saves in another process, which must stop by itself at the cut.
            step.exit_after_saves(self.cut.number - self.count_by_spot[spot])

        # This runs in the step's thread. Like `keep_checkpoint`, it returns False if the try must not continue.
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
