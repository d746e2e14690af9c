"""Workers that got SIGKILL so early in a step that the journal has nothing of it.

Only the code version then says whether the run may continue. So each scenario has a project of its own, with a
library in its ``.venv``. ``python -m programs.fifth_release.kills URL PROJECT`` is the worker that dies.
"""

import asyncio
import importlib
import json
import os
import signal
import sys
import tempfile
from pathlib import Path

from osprotocol import connect, step

from ..bank import PAYMENTS, transfer
from ..past import move_to_the_past
from ..scenario import PHASE, approved_by, asked, outcome, scenario
from .watching import answer, answered_with, journaled

SOURCE = """
import {project}_mailer
from osprotocol import Context, workflow

pay = None  # `deploy` supplies the step

@workflow
async def {project}(ctx: Context):
    paid = await ctx.step(pay, "{project}")
    if {waits}:
        await ctx.wait_for_approval("Close?")
    return paid  # edition {edition}
"""
FOLDER = tempfile.TemporaryDirectory(prefix="projects-", dir="." if PHASE == "before" else None)


@step
async def pay_or_die(name: str) -> str:
    paid = await transfer(name)
    if __name__ == "__main__":
        print(json.dumps(PAYMENTS), flush=True)
        os.kill(os.getpid(), signal.SIGKILL)
    return paid


def deploy(project, *, edition=1, library=1):
    """Write and import a project, and return its workflow."""
    folder = Path(FOLDER.name, project).resolve()
    package = folder / ".venv" / "lib" / "python3" / "site-packages" / f"{project}_mailer"
    package.mkdir(parents=True)
    (package / "__init__.py").write_text(f"VERSION = {library}\n", encoding="utf-8")
    source = SOURCE.format(project=project, edition=edition, waits=project == "accepted_shop_that_waits")
    (folder / f"{project}.py").write_text(source, encoding="utf-8")
    sys.path += [str(folder), str(package.parent)]
    module = importlib.import_module(project)
    module.pay = pay_or_die
    return getattr(module, project)


async def work_and_die(url, project):
    move_to_the_past()
    flow = deploy(project)
    async with connect(url):
        await (await flow.start()).wait()


async def killed(client, project):
    command = [sys.executable, "-m", __name__, sys.argv[1], project]
    worker = await asyncio.create_subprocess_exec(*command, stdout=asyncio.subprocess.PIPE)
    output, _ = await worker.communicate()
    PAYMENTS.extend(json.loads(output))
    [found] = await client.runs(workflow=project)
    return await journaled(await client.get(found.id), "run.recovered")


@scenario(name="killed, with the same code: in flight")
async def unchanged(client):
    return await killed(client, "unchanged_shop")


@scenario(answered_with("accept"), "killed before an edit: in flight")
async def edited(client):
    return await killed(client, "edited_shop")


async def accept_if_asked(client, run):
    """0.4.0 takes the upgrade of a library for an edit. A later release need not."""
    await answer(run, "accept")
    return await outcome(client, run)


@scenario(accept_if_asked, "killed before the upgrade of a library: in flight")
async def upgraded(client):
    return await killed(client, "upgraded_shop")


async def stopped_by_an_edit(client, project):
    run = await killed(client, project)
    deploy(project, edition=2)
    return await asked(run)


@scenario(answered_with("accept"), "killed, and stopped by an edit: waiting")
async def stopped(client):
    return await stopped_by_an_edit(client, "stopped_shop")


async def resume_the_workflow(client, run):
    await client.resume_workflow("accepted_shop", by="ann")
    return await outcome(client, run)


@scenario(resume_the_workflow, "killed, with an accept that is yet to be used: waiting")
async def accepted(client):
    run = await stopped_by_an_edit(client, "accepted_shop")
    await client.pause_workflow("accepted_shop", by="ann")
    await answer(run, "accept")
    return run


@scenario(approved_by("ann"), "killed, and continued after an accept: waiting")
async def continued(client):
    run = await stopped_by_an_edit(client, "accepted_shop_that_waits")
    await answer(run, "accept")
    return await asked(run)


if __name__ == "__main__":
    asyncio.run(work_and_die(*sys.argv[1:]))
elif PHASE == "after":
    deploy("unchanged_shop")
    deploy("upgraded_shop", library=2)
    for _project in ("edited_shop", "stopped_shop", "accepted_shop", "accepted_shop_that_waits"):
        deploy(_project, edition=2)
