"""The rate of a burst of tasks: `plain`, with `on_failed` or `on_complete`, or with `large` results."""

import osprotocol
from tasks.harness import SCALE, SUBJECT, finish, marks, now, prepare, start_worker, wait_for

TASKS = {"full": 1_000, "quick": 200}[SCALE]
MARKS_PER_TASK = 2 if SUBJECT == "on_complete" else 1


def main() -> None:
    prepare()
    from tasks.with_options import WORKER, job

    worker, runs = start_worker(WORKER), osprotocol.blocking()
    runs.start(job, 0)
    wait_for(worker, MARKS_PER_TASK)
    last = runs.get(runs.start_many(job, range(TASKS))[-1])
    wait_for(worker, (1 + TASKS) * MARKS_PER_TASK, 0.005)
    last.result()
    finish({"rate": TASKS * 1e9 / (now() - marks()[MARKS_PER_TASK])})


main()
