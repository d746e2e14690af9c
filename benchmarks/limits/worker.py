"""The workflow that calls the mock API, and its worker: python -m limits.worker URL."""

import asyncio
import logging
import sys
from contextlib import closing
from http import HTTPStatus
from http.client import HTTPConnection

from suite.relay import HOST

from osprotocol import Context, Limit, Retry, RetryLater, connect, step, workflow

CALLS_PER_RUN = 4
LIMIT = Limit(5, starts=1, per=0.12, name="api")
"""The starts are spaced, and leave headroom below the API's ten a second."""


@step(retry=Retry(5, delay_ms=200))
def call_api(port: int, has_limit: bool) -> None:
    with closing(HTTPConnection(HOST, port)) as connection:
        connection.request("GET", "/")
        response = connection.getresponse()
    if response.status == HTTPStatus.TOO_MANY_REQUESTS:
        raise RetryLater(int(response.headers["Retry-After"]), pause_limit=has_limit)
    if response.status != HTTPStatus.OK:
        raise ConnectionError(f"the API answered {response.status}")


call_with_limit = call_api.with_options(limit=LIMIT)


@workflow(name="api_job")
async def job(ctx: Context, port: int, has_limit: bool) -> None:
    for _ in range(CALLS_PER_RUN):
        await ctx.step(call_with_limit if has_limit else call_api, port, has_limit)


async def _work(url: str) -> None:
    logging.disable(logging.ERROR)  # failed tries and runs are what is counted
    async with connect(url):
        print("ready", flush=True)
        await asyncio.to_thread(sys.stdin.read)  # until the measurement closes the pipe, or dies


if __name__ == "__main__":
    asyncio.run(_work(sys.argv[1]))
