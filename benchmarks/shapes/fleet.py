"""Twenty workers with ten workflows: what they ask of PostgreSQL while idle, and how they share slow runs."""

import asyncio
import time
from collections import Counter

from osprotocol import connect
from shapes import workers
from shapes.shape import Row, Setting

WORKFLOWS, SHARE = 10, 4
SETTLE_S, IDLE_S = 2, 3
CONNECTIONS_EACH = STATEMENTS_EACH = 3


async def measure(setting: Setting) -> list[Row]:
    count, url = 4 if setting.is_quick else 20, setting.new_database()
    runs = count * SHARE
    batch = Row(f"most runs on one worker: {runs} slow runs, {count} idle workers", "", 2 * SHARE, [])
    children = Row(f"most runs on one worker: {runs} slow children", "", 2 * SHARE, [])
    connections = Row(f"connections of {count} idle workers", "", count * CONNECTIONS_EACH, [])
    statements = Row(f"statements per second from {count} idle workers", "", count * STATEMENTS_EACH, [])
    async with connect(url, worker=False) as client, workers.started(url, count, WORKFLOWS) as relay:
        await asyncio.sleep(SETTLE_S)
        for _ in range(setting.rounds):
            before, began = relay.statements, time.perf_counter()
            await asyncio.sleep(IDLE_S)
            statements.values.append((relay.statements - before) / (time.perf_counter() - began))
            connections.values.append(len(relay.links))
        for _ in range(setting.rounds):
            run_ids = await client.start_many(workers.slow, range(runs))
            batch.values.append(_most([await (await client.get(one)).result for one in run_ids]))
            children.values.append(_most(await (await workers.slow_children.start(runs)).result))
    return [batch, children, connections, statements]


def _most(process_ids: list[int]) -> int:
    return max(Counter(process_ids).values())
