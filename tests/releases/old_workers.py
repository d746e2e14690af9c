"""A real worker of a release beside today's, and checks of which of the two executes a run."""

import asyncio
import json
import subprocess
import sys
from contextlib import asynccontextmanager, contextmanager
from pathlib import Path

import psycopg

from osprotocol import __version__, connect
from tests.patience import PATIENCE_S
from tests.postgres.harness import new_schema
from tests.releases import catalog
from tests.releases.programs.scenario import until
from tests.releases.rolling import flows

PREVIOUS_RELEASE = catalog.RELEASES[-1]


class OldWorker:
    def __init__(self, process, url):
        self.process, self.url = process, url

    def do(self, *words):
        print(json.dumps(words), file=self.process.stdin, flush=True)
        return json.loads(self.process.stdout.readline())


def sql(url, text, *arguments):
    address, _, schema = url.partition("?schema=")
    with psycopg.connect(address, options=f"-c search_path={schema}") as connection:
        cursor = connection.execute(text, arguments)
        return cursor.fetchall() if cursor.description else None


@contextmanager
def working(checkout, server, stderr=None):
    environment = catalog.environment_of(checkout)
    url, pipes = f"{server.url}?schema={new_schema()}", {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    command = [sys.executable, "-m", "rolling", url]
    with subprocess.Popen(
        command, cwd=Path(__file__).parent, env=environment, text=True, stderr=stderr, **pipes
    ) as process:
        try:
            yield OldWorker(process, url)
        finally:
            process.kill()


@asynccontextmanager
async def only_new(old, *broken, **settings):
    """Today's worker, while the old one has no workflows."""
    old.do("forget")
    flows.BROKEN.update(broken)
    try:
        async with asyncio.timeout(PATIENCE_S), connect(old.url, durability="off", **settings) as client:
            yield client
    finally:
        flows.BROKEN.clear()


@asynccontextmanager
async def only_old(old):
    old.do("define")
    async with asyncio.timeout(PATIENCE_S), connect(old.url, worker=False, durability="off") as client:
        yield client


async def assert_left(client, run_id):
    """The run is ready, and the old worker passes it over for a younger one."""
    run = await until(await client.get(run_id), lambda run: run.snapshot.stuck or run.status.is_final)
    event = run.snapshot.event
    assert await (await flows.plain.start(False)).result != __version__
    assert ((await run.refresh()).status, run.snapshot.event, run.requests) == ("in-progress", event, [])


async def result_of(old, run_id):
    async with asyncio.timeout(PATIENCE_S), connect(old.url, durability="off") as client:
        return await (await client.get(run_id)).result
