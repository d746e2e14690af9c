"""One contender on a file: single tasks until their results, then four web processes that enqueue at once."""

import importlib
import statistics
import subprocess
import sys
import time

from tasks.harness import SCALE, SUBJECT, finish, marks, now, prepare, start_worker, wait_for

WEBS = 4
SINGLES, TASKS_PER_WEB = {"full": (20, 500), "quick": (5, 50)}[SCALE]


def web() -> None:
    enqueue, _ = importlib.import_module(f"tasks.{SUBJECT}").client()
    enqueue(1)
    input()
    for number in range(TASKS_PER_WEB):
        enqueue(number)
    input()  # to exit would take processor time from the others


def main() -> None:
    prepare()
    contender = importlib.import_module(f"tasks.{SUBJECT}")
    enqueue, result_of = contender.client()
    first = enqueue(1)
    worker = start_worker(contender.WORKER)
    wait_for(worker, 1)
    result_of(first)

    results_ns = []
    for number in range(1, SINGLES + 1):
        time.sleep(0.1 * number / SINGLES)  # a constant pause would keep in step with a poll
        began = now()
        if (result := result_of(enqueue(number))) != number:
            raise ValueError(f"task {number} returned {result!r}")
        results_ns.append(now() - began)

    command = [sys.executable, "-m", "tasks.webs", *sys.argv[1:], "web"]
    webs = [subprocess.Popen(command, stdin=subprocess.PIPE, bufsize=0) for _ in range(WEBS)]
    wait_for(worker, earlier := 1 + SINGLES + WEBS)
    began = now()
    for one in webs:
        one.stdin.write(b"\n")
    wait_for(worker, earlier + WEBS * TASKS_PER_WEB)
    rate = WEBS * TASKS_PER_WEB * 1e9 / (max(marks()) - began)
    finish({"result": statistics.median(results_ns) / 1e6, "webs": rate}, contender.PACKAGE)


if sys.argv[5:] == ["web"]:
    web()
else:
    main()
