"""`Site`: a database, and real `osp` processes that execute the code that a test deploys."""

import asyncio
import subprocess
import sys
from pathlib import Path

import pytest

from osprotocol import Workflow, connect
from tests.cli.terminal import COMMAND, environment
from tests.patience import PATIENCE_S
from tests.processes.waiting import until, until_it, worker_of

HEADER = """
import asyncio, atexit, fcntl, multiprocessing, os, signal, sys, threading
from pathlib import Path
from pydantic import BaseModel
import osprotocol
from osprotocol import Context, step, workflow

def wait_for(name):
    while not Path(name).exists():
        threading.Event().wait(0.01)
"""


class Site:
    def __init__(self, folder: Path, url: str) -> None:
        self.folder, self.url = folder, url
        self._processes = []

    def close(self) -> None:
        for process in self._processes:
            process.kill()
            process.wait()

    def client(self):
        return connect(self.url, worker=False, durability="off")

    def write(self, code: str) -> str:
        """A new file with this code; returns its name."""
        name = f"flow_{len(list(self.folder.glob('flow_*.py')))}.py"
        (self.folder / name).write_text(HEADER + code, encoding="utf-8")
        return name

    def osp(self, *words: str):
        return self._spawn(*COMMAND, *words)

    def python(self, code: str):
        return self._spawn(sys.executable, self.write(code))

    def _spawn(self, *command: str):
        with (self.folder / "output").open("a") as output:
            process = subprocess.Popen(
                command,
                cwd=self.folder,
                env={**environment(), "OSP_URL": self.url},
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
            )
        self._processes.append(process)
        return process

    async def worker(self, client, *words: str, command: str = "worker"):
        """Start a worker, and wait until it has joined."""
        process = self.osp(command, *words)
        await until_it(lambda: worker_of(client, process.pid))
        return process

    @property
    def output(self) -> str:
        return (self.folder / "output").read_text(encoding="utf-8")

    async def has(self, name: str) -> None:
        await until((self.folder / name).exists)

    def touch(self, name: str) -> None:
        (self.folder / name).touch()


ENGINES = ["sqlite", pytest.param("postgres", marks=pytest.mark.postgres)]


def site_on(request, folder: Path) -> Site:
    """Return a site on the engine that a fixture has as its parameter. Its module needs the fixture `server`."""
    if request.param == "sqlite":
        return Site(folder, str(folder / "runs.db"))
    from tests.postgres.harness import new_schema

    return Site(folder, f"{request.getfixturevalue('server').url}?schema={new_schema()}")


async def exit_code(process) -> int:
    return await asyncio.to_thread(process.wait, PATIENCE_S)


def named(name: str, **settings) -> Workflow:
    """A workflow without input, to start runs of one that only other processes have."""

    async def elsewhere(ctx):
        raise NotImplementedError

    return Workflow(elsewhere, name=name, **settings)
