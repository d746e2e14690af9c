"""What the processes of these tests do: workflows whose effects go into an append-only file, and workers for them."""

import asyncio
import ctypes
import hashlib
import os
import resource
import secrets
import shutil
import signal
import subprocess
import sys
import threading
import time
from collections import Counter
from datetime import timedelta
from pathlib import Path
from typing import Any

from osprotocol import Context, Retry, connect, current_step, step, workflow
from osprotocol._sqlite.store import SqliteStore
from osprotocol._store.interface import CommitBatch
from osprotocol._store.operations import Operation
from osprotocol._values.json import decode
from osprotocol.cli.target import load_workflows
from osprotocol.connect import connect_hooked

_descriptors: dict[str, int] = {}


def note(ledger: str, *words: object) -> None:
    """Append a line to the ledger, through a descriptor of its own. It is there when this returns."""
    descriptor = _descriptors.get(ledger)
    if descriptor is None:
        descriptor = _descriptors[ledger] = os.open(ledger, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600)
    os.write(descriptor, (" ".join(map(str, words)) + "\n").encode())


class Ledger:
    """The file that effects go into, as the test reads it."""

    def __init__(self, path: Path) -> None:
        self.path = path
        path.touch()

    def lines(self) -> list[list[str]]:
        """Every line, in words."""
        return [line.split() for line in self.path.read_text(encoding="utf-8").splitlines()]

    def count(self, *words: object) -> int:
        """How many lines begin with these words."""
        wanted = [str(word) for word in words]
        return sum(line[: len(wanted)] == wanted for line in self.lines())

    def effects(self) -> Counter[str]:
        """How often each step's effect began."""
        return Counter(line[1] for line in self.lines() if line[0] == "effect")

    def pids(self) -> set[int]:
        """The processes that had effects."""
        return {int(line[2]) for line in self.lines() if line[0] == "effect"}


@step
async def slow(ledger: str, ms: int) -> int:
    note(ledger, "effect", current_step().idempotency_key, os.getpid())
    await asyncio.sleep(ms / 1_000)
    return os.getpid()


@workflow(name="processes.pair")
async def pair(ctx: Context, ledger: str) -> list[int]:
    """Two steps of some milliseconds."""
    return [await ctx.step(slow, ledger, 5), await ctx.step(slow, ledger, 5)]


@step
async def blocked(ledger: str, gate: str) -> int:
    """Begins, and ends when a file appears."""
    note(ledger, "effect", current_step().idempotency_key, os.getpid())
    while not Path(gate).exists():  # noqa: ASYNC110 - another process makes it
        await asyncio.sleep(0.005)
    note(ledger, "returns", current_step().idempotency_key, os.getpid())
    return os.getpid()


@workflow(name="processes.gated")
async def gated(ctx: Context, files: list[str]) -> list[int]:
    """A step that waits for a file, and one after it."""
    ledger, gate = files
    return [await ctx.step(blocked, ledger, gate), await ctx.step(slow, ledger, 1)]


@workflow(name="processes.thinking")
async def thinking(ctx: Context, files: list[str]) -> list[int]:
    """Two steps, and between them code that asks nobody anything until a file appears."""
    ledger, gate = files
    first = await ctx.step(slow, ledger, 1)
    while not Path(gate).exists():  # noqa: ASYNC110 - another process makes it
        await asyncio.sleep(0.005)
    return [first, await ctx.step(slow, ledger, 1)]


@workflow(name="processes.last")
async def last(ctx: Context, files: list[str]) -> int:
    """One step that waits for a file, and nothing after it."""
    ledger, gate = files
    return await ctx.step(blocked, ledger, gate)


@step
def deadly(ledger: str, cure: str) -> str:
    """Takes its process with it, as a crash in a C library does, unless the cure is there."""
    note(ledger, "effect", current_step().idempotency_key, os.getpid())
    if not Path(cure).exists():
        os._exit(70)
    return "cured"


@workflow(name="processes.poison")
async def poison(ctx: Context, files: list[str]) -> str:
    return await ctx.step(deadly, *files)


@workflow(name="processes.asking")
async def asking(ctx: Context, ledger: str) -> Any:
    """An approval, then a step, then a sleep of a day."""
    approval = await ctx.wait_for_approval("Begin?")
    await ctx.step(slow, ledger, 1)
    await ctx.sleep(timedelta(days=1))
    return approval.reason


@workflow(name="processes.expiring")
async def expiring(ctx: Context, ledger: str) -> str:
    """A step, and an approval that nobody gives in time."""
    await ctx.step(slow, ledger, 1)
    return (await ctx.wait_for_approval("Now?", timeout=0.4)).outcome


@step
def searched(folder: str, archive: str) -> bool:
    """Archives a project, hashes its files and greps them: the database lies among them."""
    shutil.make_archive(archive, "tar", folder)
    digests = [hashlib.sha256(path.read_bytes()).digest() for path in Path(folder).rglob("*") if path.is_file()]
    return bool(digests) and subprocess.run(["grep", "-rq", "processes.searching", folder], check=False).returncode == 0


@workflow(name="processes.searching")
async def searching(ctx: Context, places: list[str]) -> bool:
    """A step that reads everything in a folder."""
    return await ctx.step(searched, *places)


_witness: list[str] = []


@step(retry=Retry(attempts=3, delay_ms=1, backoff="none", jitter=0))
async def witnessed(ledger: str, label: str, given: str = "-", ms: float = 0) -> str:
    """An effect that tells of whom and of which epoch it is, and gives what no other try of it gives."""
    step, token = current_step(), secrets.token_hex(6)
    epoch = step.run.epoch  # type: ignore[attr-defined] # only its owner may have effects that count
    note(ledger, "effect", step.idempotency_key, os.getpid(), token, step.attempt, epoch, given)
    if label == "flaky" and step.attempt < 3:
        raise ConnectionError(label)
    await asyncio.sleep(ms / 1_000)
    note(ledger, "returns", step.idempotency_key, os.getpid(), token)
    return token


@workflow(name="processes.mixed-child")
async def mixed_child(ctx: Context, ledger: str) -> str:
    """What a mixed run has below it."""
    token = await ctx.step(witnessed, ledger, "child")
    await ctx.sleep(0.003)
    return await ctx.step(witnessed, ledger, "child's last", token, 2)


def set_witness(ledger: str) -> None:
    """Where the callbacks of this process are noted."""
    _witness[:] = [ledger]


def _tell_end(tokens: list[str]) -> None:
    note(_witness[0], "callback", ",".join(tokens))


@workflow(name="processes.mixed", on_complete=_tell_end)
async def mixed(ctx: Context, options: list[Any]) -> list[str]:
    """Steps alone and beside each other, retries, a timer, a child and a person. Takes the ledger, and a slowness."""
    ledger, slowness = options
    first = await ctx.step(witnessed, ledger, "first", "-", 2 * slowness)
    flaky = await ctx.step(witnessed, ledger, "flaky", first)
    await ctx.sleep(0.002)
    beside = await ctx.gather(
        ctx.run(mixed_child, ledger),
        ctx.step(witnessed, ledger, "left", flaky, 4 * slowness),
        ctx.step(witnessed, ledger, "right", flaky),
    )
    approval = await ctx.wait_for_approval("Go on?")
    last = await ctx.step(witnessed, ledger, f"last, {approval.outcome}", beside[1], slowness)
    return [first, flaky, *beside, last]


@step
async def aborting(ledger: str) -> None:
    note(ledger, "effect", current_step().idempotency_key, os.getpid())
    os.abort()


@workflow(name="processes.aborts")
async def aborts(ctx: Context, ledger: str) -> None:
    """Takes its process with it as a failed assertion in C code does."""
    await ctx.step(aborting, ledger)


@step
def devouring(ledger: str) -> int:
    """Wants more memory than there is."""
    note(ledger, "effect", current_step().idempotency_key, os.getpid())
    size = int(Path("/proc/self/statm").read_text().split()[0]) * resource.getpagesize()
    before = resource.getrlimit(resource.RLIMIT_AS)
    resource.setrlimit(resource.RLIMIT_AS, (size + (64 << 20), before[1]))
    try:
        return len([bytearray(1 << 20) for _ in range(1_000)])
    finally:
        resource.setrlimit(resource.RLIMIT_AS, before)


@workflow(name="processes.hungry")
async def hungry(ctx: Context, ledger: str) -> int:
    return await ctx.step(devouring, ledger)


def _note_commits(kind: Any, ledger: str) -> None:
    """Note every result of a step that stores of this kind commit here, as soon as that is known."""
    commit = kind.commit
    set_witness(ledger)

    def told(store: Any, operations: list[Operation]) -> CommitBatch:
        group: CommitBatch = commit(store, operations)
        for change in group.changes.values():
            for event in change.events:
                if event.type == "step.completed":
                    note(ledger, "committed", f"{change.state.id}:{event.position}", os.getpid(), decode(event.value))
        return group

    kind.commit = told


def witnessed_work(path: str, ledger: str) -> None:
    """A worker that tells when it is open, and what it has committed."""
    _note_commits(SqliteStore, ledger)

    async def main() -> None:
        async with connect(path, durability="off"):
            note(ledger, "open", os.getpid())
            await asyncio.get_running_loop().create_future()

    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    asyncio.run(main())


def witnessed_command(url: str, ledger: str, *words: str) -> None:
    """``osp worker`` or ``osp serve`` on PostgreSQL, which tells what it has committed; its words go beside that."""
    from osprotocol._postgres.store import PostgresStore as SharedStore
    from osprotocol.cli import main

    _note_commits(SharedStore, ledger)
    os.dup2(os.open(f"{ledger}.log", os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600), 2)
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    main([*words, "--db", url, __name__])


def work_while_files_are_read(path: str) -> None:
    """A worker in whose process C code opens, reads and closes the database's files all the time."""
    libc, buffer = ctypes.CDLL(None), ctypes.create_string_buffer(64)

    def read() -> None:
        while True:
            for suffix in ("", "-wal", "-shm"):
                descriptor = libc.open(f"{path}{suffix}".encode(), os.O_RDONLY)
                if descriptor >= 0:
                    libc.read(descriptor, buffer, 64)
                    libc.close(descriptor)
            time.sleep(0.0001)

    threading.Thread(target=read, daemon=True).start()
    work(path)


def work_and_freeze_in_a_commit(url: str, ledger: str) -> None:
    """A worker on PostgreSQL that freezes once during a step, while its transaction locks its own row."""
    from osprotocol._postgres.commits.transaction import PostgresTransaction

    execute, book = PostgresTransaction.execute, Ledger(Path(ledger))

    def freezing(transaction: PostgresTransaction, query: str, *arguments: object) -> int:
        changed = execute(transaction, query, *arguments)
        if query == "touch_worker" and book.count("effect") and not book.count("frozen"):
            note(ledger, "frozen")
            signal.raise_signal(signal.SIGSTOP)
        return changed

    PostgresTransaction.execute = freezing
    work(url)


def deploy(path: str, code: str) -> None:
    """As ``osp worker code.py``: a worker with the workflows of a file."""
    load_workflows([code])
    work(path)


def order(path: str, code: str, number: str) -> None:
    """Start so many runs of a file's workflow, and end when each of them waits for a person."""

    async def main() -> None:
        (shop,) = load_workflows([code])
        async with connect_hooked(path, durability="off", linger_ms=0) as client:
            orders = [{"number": one, "amount": 10 * one} for one in range(int(number))]
            await asyncio.gather(*(client.create_run(shop, given).start() for given in orders))
            asked = 0
            async for event in client.events():
                asked += event.type == "request.opened"
                if asked == int(number):
                    return

    asyncio.run(main())


def work(path: str, concurrency: str = "100") -> None:
    """A worker until it is killed or asked to end."""

    async def main() -> None:
        async with connect(path, durability="off", concurrency=int(concurrency)):
            await asyncio.get_running_loop().create_future()

    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    sys.stderr.flush()
    asyncio.run(main())
