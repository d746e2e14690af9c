"""Procrastinate. Each job defers the next. It stores no result, so a trigger tells the client of the last job's end."""

import asyncio
import itertools

import psycopg
from procrastinate import App, PsycopgConnector

from queues.harness import CONCURRENCY, POLL_S, RESULT, ROLE, URL, play

NOTIFY_OF_ENDS = """
CREATE FUNCTION notify_of_end() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    PERFORM pg_notify('ended', concat(NEW.args ->> 'run', ' ', NEW.args ->> 'value'));
    RETURN NULL;
END $$;
CREATE TRIGGER notify_of_end AFTER UPDATE OF status ON procrastinate_jobs FOR EACH ROW
    WHEN (NEW.status = 'succeeded' AND NEW.args ->> 'steps' = '1') EXECUTE FUNCTION notify_of_end();
LISTEN ended
"""

app = App(connector=PsycopgConnector(conninfo=URL, min_size=4, max_size=10))
numbers = itertools.count()
result_by_run: dict[int, asyncio.Future[str]] = {}


@app.task(name="link")
async def link(run: int, steps: int, value: str) -> None:
    if steps > 1:
        await link.defer_async(run=run, steps=steps - 1, value=value)


async def run(steps: int) -> str:
    number = next(numbers)
    result = result_by_run[number] = asyncio.Future()
    await link.defer_async(run=number, steps=steps, value=RESULT)
    return await result


async def hand_out_results(listener: psycopg.AsyncConnection) -> None:
    async for notification in listener.notifies():
        number, value = notification.payload.split()
        result_by_run.pop(int(number)).set_result(value)


async def main() -> None:
    async with app.open_async():
        if ROLE == "worker":
            await app.run_worker_async(concurrency=CONCURRENCY, fetch_job_polling_interval=POLL_S)
            return
        await app.schema_manager.apply_schema_async()
        async with await psycopg.AsyncConnection.connect(URL, autocommit=True) as listener:
            await listener.execute(NOTIFY_OF_ENDS)
            await asyncio.gather(hand_out_results(listener), play(run, "procrastinate"))


asyncio.run(main())
