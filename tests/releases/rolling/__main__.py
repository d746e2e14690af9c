"""``python -m rolling URL`` is a worker that answers each JSON line of its input with null, or an error's text."""

import asyncio
import json
import sys
from datetime import timedelta

import psycopg

from osprotocol import OSProtocolError, connect
from osprotocol.workflow import known_workflows

from . import flows


async def main(url):
    workflows = dict(known_workflows())
    async with connect(url, durability="off") as client:
        while line := await asyncio.to_thread(sys.stdin.readline):
            error = None
            match json.loads(line):
                case ["forget"]:
                    known_workflows().clear()
                case ["define"]:
                    known_workflows().update(workflows)
                case ["start in a transaction"]:
                    async with await psycopg.AsyncConnection.connect(url.partition("?")[0]) as connection:
                        run = await flows.plain.with_options(connection=connection).start(False)
                    await run.result
                case ["schedule", name]:
                    await client.schedule(name, "@yearly", flows.plain.with_options(queue="default").create_run(False))
                case ["prune"]:
                    await client.prune(older_than=timedelta(0))
                case ["evict", worker_id]:
                    await client.evict(worker_id)
                case ["force", run_id]:
                    await (await client.get(run_id)).cancel(graceful=False)
                case [verb, run_id, *arguments]:
                    try:
                        await getattr(await client.get(run_id), verb)(*arguments)
                    except OSProtocolError as raised:
                        error = str(raised)
            print(json.dumps(error), flush=True)


asyncio.run(main(sys.argv[1]))
