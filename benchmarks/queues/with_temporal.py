"""Temporal's Python SDK, without its sandbox. A step is an activity."""

import asyncio
import uuid
from datetime import timedelta

from temporalio import activity, workflow
from temporalio.client import Client
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

from queues.harness import RESULT, ROLE, URL, play

QUEUE = "benchmark"


@activity.defn
async def noop() -> str:
    return RESULT


@workflow.defn
class Sequence:
    @workflow.run
    async def run(self, steps: int) -> str:
        for _ in range(steps):
            result = await workflow.execute_activity(noop, start_to_close_timeout=timedelta(minutes=1))
        return result


async def main() -> None:
    client = await Client.connect(URL)

    async def run(steps: int) -> str:
        return await client.execute_workflow(Sequence.run, steps, id=str(uuid.uuid4()), task_queue=QUEUE)

    if ROLE == "worker":
        runner = UnsandboxedWorkflowRunner()
        await Worker(client, task_queue=QUEUE, workflows=[Sequence], activities=[noop], workflow_runner=runner).run()
    else:
        await play(run, "temporalio")


asyncio.run(main())
