"""osprotocol with warm, idle workers, as many as the last argument says: single tasks, and bursts."""

import sys
import time

from workload.turns import Samples, serve, version_of

import osprotocol
from tasks.harness import check_workers, start_worker
from tasks.producer import Producer

WORKERS = int(sys.argv[5])
WARM_UP_TASKS = 600

producer = Producer()
runs = osprotocol.blocking()


def burst(count: int) -> Samples:
    """Drain a backlog that arrives at once."""
    run_ids = runs.start_many(producer.contender.job, range(count))
    producer.enqueued += count
    rate = producer.rate_of_last(count)
    runs.get(run_ids[-1]).result()
    return {"drain": [rate]}


for _ in range(WORKERS):
    start_worker(producer.contender.WORKER)
while len(runs.workers()) < WORKERS:
    check_workers()
    time.sleep(0.1)
burst(WARM_UP_TASKS)
serve([producer.singles, burst], version_of("osprotocol"))
