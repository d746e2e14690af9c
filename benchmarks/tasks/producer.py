"""The process that enqueues a contender's tasks, and what it can measure in a turn.

A contender's module has the `PACKAGE` whose version counts, the Python arguments of its `WORKER`, and `client()`, which
returns two functions: one enqueues a number, the other (or None) waits for the result.
"""

import importlib
import subprocess
import time

from workload.turns import Samples, during_turn

from tasks.harness import PAUSE_S, SUBJECT, marks, ms_since, now, prepare, start_worker, wait_for

STALL_MS = 1_000
"""A worker that misses a notification waits for its next poll, which can be half a minute away."""


class Producer:
    def __init__(self) -> None:
        prepare()
        self.contender = importlib.import_module(f"tasks.{SUBJECT}")
        self._enqueue, self._result_of = self.contender.client()
        self.enqueued = 0

    def enqueue(self, count: int) -> Samples:
        """Add to the backlog, one call at a time."""
        times_ms = []
        for number in range(count):
            began = now()
            self._enqueue(number)
            times_ms.append(ms_since(began))
        self.enqueued += count
        return {"enqueue": times_ms[1:]}

    def drain(self) -> Samples:
        """Start the worker, and wait until it has executed the backlog."""
        worker = start_worker(self.contender.WORKER)
        rate = self.rate_of_last(self.enqueued)
        time.sleep(0.5)  # for the last results
        return {"drain": [rate], "memory": [_resident_mb(worker)]}

    def rate_of_last(self, count: int) -> float:
        """Wait until all tasks have begun. Return the rate of the last `count`, without their first fifth."""
        wait_for(self.enqueued)
        warm = sorted(marks(self.enqueued - count))[count // 5 :]
        return (len(warm) - 1) * 1e9 / (warm[-1] - warm[0])

    def singles(self) -> Samples:
        """Time tasks on idle workers. The first only warms up."""
        _, *tasks = [self._single() for _ in during_turn(at_least=4)]
        return {figure: [task[figure] for task in tasks] for figure in tasks[0]}

    def _single(self) -> dict[str, float]:
        earlier = self.enqueued
        self.enqueued += 1
        figures = {}
        began = now()
        handle = self._enqueue(-self.enqueued)
        if self._result_of is not None:
            if (result := self._result_of(handle)) != -self.enqueued:
                raise ValueError(f"task {-self.enqueued} returned {result!r}")
            figures["result"] = ms_since(began)
        time.sleep(PAUSE_S)
        while not wait_for(self.enqueued, PAUSE_S, STALL_MS):
            self.enqueue(1)  # Its notification ends the stall. The sample still counts, as a slow one.
        begins = marks(earlier)
        if earlier + len(begins) != self.enqueued:
            raise ValueError("a task ran twice")
        return figures | {"begin": (begins[0] - began) / 1e6}


def _resident_mb(worker: subprocess.Popen) -> float:
    """The resident memory of the worker and its descendants."""
    listing = subprocess.check_output(["ps", "-A", "-o", "pid=", "-o", "ppid=", "-o", "rss="])
    rows, family = [tuple(map(int, line.split())) for line in listing.splitlines()], {worker.pid}
    while children := {pid for pid, parent, _ in rows if parent in family} - family:
        family |= children
    return sum(kib for pid, _, kib in rows if pid in family) * 1_024 / 1e6
