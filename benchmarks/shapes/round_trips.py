"""A worker's round trips to PostgreSQL for a run of one step, with 1 and with 50 workflows."""

import asyncio

from workload.workflows import sequence

from osprotocol import connect
from shapes import workers
from shapes.shape import Row, Setting

RUNS = 20
PAUSE_S = 0.02
"""After each run, so that what the worker sends afterwards is counted, and not shared with the next run."""


async def measure(setting: Setting) -> list[Row]:
    rows = []
    for workflows, words in ((1, "1 workflow"), (50, "50 workflows")):
        url, trips = setting.new_database(), []
        async with connect(url, worker=False), workers.started(url, 1, workflows) as relay:
            for _ in range(setting.rounds + 1):  # The first connects, and prepares statements.
                before = relay.round_trips
                for _ in range(RUNS):
                    await (await sequence.start(1)).result
                    await asyncio.sleep(PAUSE_S)
                trips.append((relay.round_trips - before) / RUNS)
        rows.append(Row(f"a worker's round trips per run, with {words}", "", 6, trips[1:]))
    return rows
