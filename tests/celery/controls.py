"""What an operator does with a site: revoking a task, checking a process, and finding a task's run or its question."""

import os

from tests.patience import PATIENCE_S
from tests.processes.waiting import until_it


def revoke(site, id, **options):
    """Celery's worker handles commands in order, so it knows of the revocation once it answers a ping."""
    site.evaluate("app.control.revoke(id, **options)", id=id, options=options)
    assert site.ping()


def is_alive(pid):
    try:
        os.kill(pid, 0)
    except ProcessLookupError:
        return False
    return True


async def run_of(client, id, *, ended=True):
    run = await client.get((await client.runs(label=f"celery-id={id}")).items[0].id)
    if ended:
        await run.wait(PATIENCE_S)
    return run


async def question(client):
    async def found():
        return (await client.requests(kind="attention")).items

    await until_it(found)
    (request,) = await found()
    return request
