"""The rate of a burst of tasks: `plain`, with `on_failed` or `on_complete`, or with `large` results."""

from workload.turns import Samples, serve, version_of

import osprotocol
from tasks.harness import SCALE, SUBJECT, marks, now, prepare, start_worker, tasks_begun, wait_for

TASKS = {"full": 1_000, "quick": 200}[SCALE]
MARKS_PER_TASK = 2 if SUBJECT == "on_complete" else 1


def main() -> None:
    prepare()
    from tasks.with_options import WORKER, job

    start_worker(WORKER)
    runs = osprotocol.blocking()
    runs.start(job, 0)
    wait_for(MARKS_PER_TASK)

    def burst() -> Samples:
        earlier = tasks_begun()
        last = runs.get(runs.start_many(job, range(TASKS))[-1])
        wait_for(earlier + TASKS * MARKS_PER_TASK, 0.005)
        last.result()
        return {"rate": [TASKS * 1e9 / (now() - marks(earlier)[0])]}

    serve([burst], version_of("osprotocol"))


main()
