"""DBOS on PostgreSQL: through a queue to a worker, or alone and without one."""

import asyncio

from dbos import DBOS
from workload.contender import step_body

from queues.harness import POLL_S, ROLE, URL, play

noop = DBOS.step(name="noop")(step_body)


@DBOS.workflow()
async def sequence(steps: int) -> str:
    for _ in range(steps):
        result = await noop()
    return result


async def main() -> None:
    DBOS(
        config={
            "name": "benchmark",
            "system_database_url": URL,
            "application_version": "benchmark",
            "executor_id": ROLE,
            "log_level": "ERROR",
            "enable_otlp": False,
        }
    )
    if ROLE == "client":
        DBOS.listen_queues([])
    DBOS.launch()
    start = DBOS.start_workflow_async
    if ROLE != "alone":
        start = (await DBOS.register_queue_async("benchmark", polling_interval_sec=POLL_S)).enqueue_async

    async def run(steps: int) -> str:
        handle = await start(sequence, steps)
        return await handle.get_result(polling_interval_sec=POLL_S)

    await play(run, "dbos")


asyncio.run(main())
