"""One contender on a file: single tasks until their results, and four web processes that enqueue at once."""

import importlib
import itertools
import subprocess
import sys
import time

from workload.turns import Samples, serve, version_of

from tasks.harness import SUBJECT, marks, ms_since, now, prepare, start_worker, tasks_begun, wait_for

WEBS = 4
PAUSES_MS = itertools.cycle(range(first, 101, 20) for first in (5, 10, 15, 20))
"""Those of each turn. A constant pause would keep in step with a poll."""


def web() -> None:
    enqueue, _ = importlib.import_module(f"tasks.{SUBJECT}").client()
    enqueue(1)
    for count in sys.stdin:
        for number in range(int(count)):
            enqueue(number)


def main() -> None:
    prepare()
    contender = importlib.import_module(f"tasks.{SUBJECT}")
    enqueue, result_of = contender.client()
    enqueue(1)
    start_worker(contender.WORKER)
    wait_for(1)
    command = [sys.executable, "-m", "tasks.webs", *sys.argv[1:], "web"]
    webs = [subprocess.Popen(command, stdin=subprocess.PIPE, bufsize=0) for _ in range(WEBS)]
    wait_for(1 + WEBS)

    def result_ms(pause_ms: int = 0) -> float:
        time.sleep(pause_ms / 1_000)
        began = now()
        if (result := result_of(enqueue(pause_ms + 1))) != pause_ms + 1:
            raise ValueError(f"task {pause_ms + 1} returned {result!r}")
        return ms_since(began)

    def singles() -> Samples:
        result_ms()  # Huey polls ever more rarely while it is idle, and a task resets that.
        return {"result": [result_ms(pause_ms) for pause_ms in next(PAUSES_MS)]}

    def burst(tasks_per_web: int) -> Samples:
        result_ms()
        earlier = tasks_begun()
        began = now()
        for process in webs:
            process.stdin.write(b"%d\n" % tasks_per_web)
        wait_for(earlier + WEBS * tasks_per_web)
        return {"webs": [WEBS * tasks_per_web * 1e9 / (max(marks(earlier)) - began)]}

    serve([singles, burst], version_of(contender.PACKAGE))


if sys.argv[5:] == ["web"]:
    web()
else:
    main()
