"""The servers that the benchmark starts on loopback. Each syncs every commit, unless Redis is told not to."""

import shutil
import subprocess
import tempfile
import time
import uuid
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import NamedTuple

import psycopg

from suite.environments import clean_environment
from suite.phases import PhaseFailedError
from suite.relay import HOST
from tests.postgres.server import Server, find_binaries, free_port, wait_for_port

POSTGRES, REDIS, TEMPORAL = "postgres", "redis-server", "temporal"
START_LIMIT_S = 60


class Address(NamedTuple):
    """Where a server is. `template` is its URL with a field for the port, which may be that of a relay."""

    port: int
    template: str


def is_installed(program: str) -> bool:
    """Whether that server can be started here."""
    return (find_binaries() if program == POSTGRES else shutil.which(program)) is not None


class Servers(ExitStack):
    """Gives each measurement an empty store: a database on the one PostgreSQL server, or a server of its own."""

    def __init__(self, *, syncs_redis: bool = True) -> None:
        super().__init__()
        self._syncs_redis = syncs_redis
        self._postgres: Server | None = None
        self.versions: dict[str, str] = {}

    @contextmanager
    def empty(self, program: str) -> Iterator[Address]:
        """A store of that server with nothing in it."""
        with {POSTGRES: self._database, REDIS: self._redis, TEMPORAL: _temporal}[program]() as address:
            if program not in self.versions:
                told = subprocess.run([program, "--version"], capture_output=True, text=True, check=True).stdout
                self.versions[program] = next(word for word in told.split() if "." in word).removeprefix("v=")
            yield address

    @contextmanager
    def _database(self) -> Iterator[Address]:
        self._postgres = self._postgres or self.enter_context(Server(find_binaries()))
        name = f"bench_{uuid.uuid4().hex}"
        with psycopg.connect(self._postgres.url, autocommit=True) as owner:
            self.versions[POSTGRES] = owner.info.parameter_status("server_version").split()[0]
            owner.execute(f"CREATE DATABASE {name}")
            try:
                yield Address(self._postgres.port, f"postgresql://osp@{HOST}:{{}}/{name}")
            finally:
                owner.execute(f"DROP DATABASE {name} WITH (FORCE)")  # or it is vacuumed in the next one's time

    @contextmanager
    def _redis(self) -> Iterator[Address]:
        settings = ["--save", "", "--appendonly", "yes", "--appendfsync", "always"] if self._syncs_redis else []
        with _serving([REDIS, "--bind", HOST, *settings]) as port:
            yield Address(port, f"redis://{HOST}:{{}}/0")


@contextmanager
def _temporal() -> Iterator[Address]:
    command = [TEMPORAL, "server", "start-dev", "--headless", "--ip", HOST, "--db-filename", "temporal.db"]
    for pragma in ("journal_mode=wal", "synchronous=full"):
        command += ["--sqlite-pragma", pragma]
    for setting in (
        "matching.numTaskqueueReadPartitions=1",
        "matching.numTaskqueueWritePartitions=1",
        "frontend.enableServerVersionCheck=false",
    ):
        command += ["--dynamic-config-value", setting]
    with _serving(command) as port:
        deadline = time.monotonic() + START_LIMIT_S
        probe = [TEMPORAL, "workflow", "list", "--address", f"{HOST}:{port}"]
        while subprocess.run(probe, capture_output=True, env=clean_environment()).returncode:
            if time.monotonic() > deadline:
                raise PhaseFailedError(f"{TEMPORAL} did not answer within {START_LIMIT_S} s")
            time.sleep(0.1)
        yield Address(port, f"{HOST}:{{}}")


@contextmanager
def _serving(command: list[str]) -> Iterator[int]:
    port = free_port()
    with (
        tempfile.TemporaryDirectory() as folder,
        subprocess.Popen(
            [*command, "--port", str(port)],
            cwd=folder,
            env=clean_environment(),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        ) as server,
    ):
        try:
            try:
                wait_for_port(port)
            except ConnectionRefusedError:
                raise PhaseFailedError(f"{command[0]} did not start") from None
            yield port
        finally:
            server.kill()
