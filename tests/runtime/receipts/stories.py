"""Stories about one transactional step. As a program, it plays each in a process, and prints what came of them."""

import asyncio
import json
import logging
import os
import signal
import subprocess
import sys
import threading
import traceback
from contextlib import suppress
from pathlib import Path

from osprotocol import Limit, Retry, RetryLater, connect, current_step, testing, workflow
from osprotocol.errors import RunFailedError
from tests.patience import PATIENCE_S
from tests.runtime.receipts.libraries import LIBRARIES, connected

RESULT = "booked"
EXPECTED = {
    "first steps at once create the table": ([RESULT] * 8, 8),
    "kill -9 before the commit": ([RESULT, "calls: 2"], 1),
    "kill -9 after the commit": ([RESULT, "calls: 1"], 1),
    "a try that fails leaves no row": (RESULT, 1),
    "a try that fails after its commit is not repeated": ([RESULT, 1], 1),
    "retry() of the run keeps the receipt": (RESULT, 1),
    "fork() writes again": (RESULT, 2),
    "a try that times out is rolled back": (RESULT, 1),
    "a run that is deleted and started again writes again": (RESULT, 2),
    "a step that waits for its limit has no transaction": ([[RESULT] * 3, True], 3),
    "a try that pauses its limit leaves no row": (RESULT, 1),
    "savepoints work": (RESULT, 1),
    "a commit inside is rejected": ("failed", 0),
    "a rollback inside is rejected": ("failed", 0),
    "a result that cannot be stored leaves no row": ("failed", 0),
}
"""By story: what it returns, and how many rows it leaves."""


def one_step(book):
    @workflow(name="booking")
    async def booking(ctx):
        return await ctx.step(book)

    return booking


async def outcome(execution):
    try:
        return await execution.result
    except RunFailedError:
        return "failed"


async def run(book):
    async with testing.connect():
        return await outcome(await one_step(book).start())


def fail(*_):
    raise ConnectionError("the answer to the commit is lost")


def has_no_writer(url):
    """Take a lock that the transaction of any step would block, since that begins by writing its receipt."""
    with connected(url) as execute:
        execute("BEGIN EXCLUSIVE" if url.startswith("sqlite") else "LOCK TABLE osp_receipts NOWAIT")
    return True


class Stories:
    def __init__(self, library, url, tag):
        self.library, self.url, self.tag = library, url, tag

    def booking(self, then=lambda session: None, **options):
        def body(session):
            self.library.insert(session, self.tag)
            then(session)
            return RESULT

        return self.library.step(body, **options)

    async def at_once(self):
        book = self.booking()

        @workflow
        async def many(ctx):
            return list(await ctx.gather(*(ctx.step(book) for _ in range(8))))

        async with testing.connect():
            return await (await many.start()).result

    async def _killed(self, when):
        calls = Path(f"{self.tag}.calls")

        def then(session):
            with calls.open("a") as file:
                file.write(".")
            if calls.read_text() == ".":
                when(session, lambda: os.kill(os.getpid(), signal.SIGKILL))

        async with connect(f"{self.tag}.db"):
            execution = await one_step(self.booking(then)).with_options(key="only").start()
            return [await execution.result, f"calls: {len(calls.read_text())}"]

    async def killed_before(self):
        return await self._killed(lambda session, kill: kill())

    async def killed_after(self):
        return await self._killed(self.library.after_commit)

    async def failing_try(self):
        return await run(self.booking(lambda _: current_step().attempt > 1 or fail(), retry=1))

    async def failing_after_commit(self):
        tries = []
        then = lambda session: (tries.append(1), self.library.after_commit(session, fail))  # noqa: E731
        return [await run(self.booking(then, retry=1)), len(tries)]

    async def _continued(self, verb):
        is_down = True

        def then(session):
            if is_down:
                self.library.after_commit(session, fail)

        async with testing.connect():
            execution = await one_step(self.booking(then)).start()
            assert await outcome(execution) == "failed"
            is_down = False
            return await outcome(await getattr(execution, verb)())

    async def retried(self):
        return await self._continued("retry")

    async def forked(self):
        return await self._continued("fork")

    async def timed_out(self):
        has_written = threading.Event()

        def then(session):
            if current_step().attempt == 1:
                has_written.set()
                self.library.wait_until_given_up()

        async with testing.connect(autojump=False) as client:
            execution = await one_step(self.booking(then, timeout=60, retry=Retry(attempts=1, delay_ms=0))).start()
            await asyncio.to_thread(has_written.wait)
            await client.clock.advance(60)
            return await outcome(execution)

    async def started_again(self):
        flow = one_step(self.booking()).with_options(key="order-1")
        async with testing.connect() as client:
            first = await flow.start()
            await first.result
            await client.delete(first.id)
            second = await flow.start()
            assert second.id == first.id
            return await outcome(second)

    async def limited(self):
        book = self.booking(limit=Limit(starts=1, per=3_600))

        async with testing.connect(autojump=False, always_park=True) as client:
            executions = [await one_step(book).start() for _ in range(3)]
            await executions[0].result
            await client.clock.settle()
            is_free = has_no_writer(self.url)
            for execution in executions[1:]:
                await client.clock.advance(3_600)
                await execution.result
            return [[await execution.result for execution in executions], is_free]

    async def pausing(self):
        def then(session):
            if current_step().attempt == 1:
                raise RetryLater(3_600, pause_limit=True)

        return await run(self.booking(then, retry=1, limit=Limit(1)))

    async def savepoints(self):
        def then(session):
            with self.library.savepoint(session):
                pass
            with suppress(ConnectionError), self.library.savepoint(session):
                self.library.insert(session, self.tag)
                fail()

        return await run(self.booking(then))

    async def committing(self):
        return await run(self.booking(lambda session: session.commit()))

    async def rolling_back(self):
        return await run(self.booking(self.library.roll_back))

    async def unstorable(self):
        return await run(self.library.step(lambda session: (self.library.insert(session, self.tag), object())))


_METHODS = (
    "at_once", "killed_before", "killed_after", "failing_try", "failing_after_commit", "retried", "forked", "timed_out",
    "started_again", "limited", "pausing", "savepoints", "committing", "rolling_back", "unstorable",
)  # fmt: skip


def _play(library, url, method):
    """In a process of its own. Returns the signal that ended it, or 0."""
    if pid := os.fork():
        return os.waitpid(pid, 0)[1]
    try:
        found = asyncio.run(getattr(Stories(library, url, method), method)())
    except BaseException:  # noqa: BLE001 - it becomes the outcome
        found = traceback.format_exc()
    Path(f"{method}.json").write_text(json.dumps(found))
    os._exit(0)


def main(name, url):
    import osprotocol._engine.engine
    import osprotocol._runtime.operations.context
    import osprotocol._sqlite.backend  # noqa: F401 - once for all processes

    logging.disable(logging.CRITICAL)
    with connected(url) as execute:
        execute("CREATE TABLE entries (tag TEXT)")
    library, outcomes = LIBRARIES[name](url), {}
    for story, method in zip(EXPECTED, _METHODS, strict=True):
        if method.startswith("killed"):
            assert _play(library, url, method) == signal.SIGKILL
        _play(library, url, method)
        with connected(url) as execute:
            rows = execute(f"SELECT count(*) FROM entries WHERE tag = '{method}'").scalar()
        outcomes[story] = json.loads(Path(f"{method}.json").read_text()), rows
    sys.stdout.write(json.dumps(outcomes))


def played(name, url, folder):
    """What came of all stories with that library and database."""
    root = str(Path(__file__).parents[3])
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(filter(None, (os.environ.get("PYTHONPATH"), root)))}
    command = [sys.executable, "-m", __name__, name, url]
    output = subprocess.check_output(command, cwd=folder, env=environment, timeout=PATIENCE_S)
    return {story: tuple(found) for story, found in json.loads(output).items()}


if __name__ == "__main__":
    main(*sys.argv[1:])
