"""Runs a case on an engine, one worker after another. Only the database and the `History` outlive a worker."""

import asyncio
import logging
import re
import warnings
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from typing import Any, Literal
from unittest import mock

from osprotocol import Context, Execution, current_step, step, task, workflow
from osprotocol._client.responder import call_of
from osprotocol._foundation.ids import Ids
from osprotocol._store.messages import send_call
from osprotocol._store.reader import last_successor
from osprotocol.errors import OSProtocolError, RunFailedError
from osprotocol.workflow import known_workflows
from tests.crash.clock import START_US, ManualClock
from tests.crash.life import live
from tests.oracle.behaviour import describe
from tests.oracle.cases import Case, Program, Stop
from tests.oracle.lives import Process
from tests.oracle.world import HOST, TENANT, Answer, World
from tests.patience import PATIENCE_S

_US_PER_S = 1_000_000
_IN_MEMORY_MS = 3_600_000
_MOST_WAITS = 1_000


@dataclass(frozen=True)
class Effect:
    """An entry of the ledger, with the idempotency key of its step and the number of the worker that ran it."""

    entry: str
    key: str
    worker: int
    is_retried: bool


@dataclass(frozen=True)
class Ending:
    """What became of a caller's run. `text` describes the result, or is the error or the request."""

    status: Literal["completed", "failed", "rejected", "attention", "stuck"]
    text: str

    @property
    def names_rejection(self) -> bool:
        return bool(re.search(r"\b(InvalidValueError|WorkflowDefinitionError)\b", self.text))

    @property
    def is_outage(self) -> bool:
        """Whether a retry helps. It would also repeat a step whose result was rejected, after its effect."""
        return "outage" in self.text and not self.names_rejection


@dataclass
class History:
    """What has happened so far.

    Attributes:
        workers: how many have ended.
        killed: the numbers of those that were killed.
        commits: how many the last worker made.
        waits: how often all runs waited under the last worker.
        due: the answers that will come, each with its time.
        expected: the names of all answers that the code has waited for.
        replies: by the name of a call, the run that replied last, and its reply.
        failed: the runs that the outage has ended.
        is_retried: the outage is over, and runs have been retried.
        warnings: those of Python and of the runs' logs, if the program may lose a field.
        endings: one for each caller, once the case is over.
    """

    now: int = START_US
    workers: int = 0
    killed: list[int] = field(default_factory=list)
    commits: int = 0
    waits: int = 0
    ledger: list[Effect] = field(default_factory=list)
    due: dict[str, tuple[int, Answer]] = field(default_factory=dict)
    expected: list[str] = field(default_factory=list)
    replies: dict[str, tuple[str, str]] = field(default_factory=dict)
    failed: list[str] = field(default_factory=list)
    is_retried: bool = False
    warnings: list[str] = field(default_factory=list)
    endings: list[Ending] = field(default_factory=list)


Work = Callable[[Case, str, History], History]


def work(case: Case, database: str, history: History) -> History:
    """Import the program and work on its runs, until they are over or the next stop of the case."""
    shift = _Shift(case, database, history)
    world = World(
        record=shift.record,
        expect=shift.expect,
        attempt=lambda: current_step().attempt,
        is_down=lambda: not history.is_retried,
        recover=shift.recover,
        isolates=True,
        run_of=lambda ctx: ctx._attempt.claim.id,  # reading ctx.id would make a retry doubt its calls
        replied=lambda run, name, reply: history.replies.update({name: (run, reply)}),
        names={"step": step, "task": task, "workflow": workflow, "Context": Context},
    )
    with (
        mock.patch.dict(known_workflows(), clear=True),
        _warnings(case.program, history),
        world.loaded(case.program.source) as module,
    ):
        asyncio.run(asyncio.wait_for(shift.work(module), PATIENCE_S))
    return history


def history_of(case: Case, database: str, work: Work = work) -> History:
    """Run a case to its end in an empty database."""
    history = History()
    while not history.endings:
        history = work(case, database, history)
    return history


@contextmanager
def _warnings(program: Program, history: History) -> Iterator[None]:
    """Keep the engine's log quiet, and note Python's warnings of lost fields. Others stay what they are."""
    with mock.patch.object(logging.getLogger("osprotocol"), "disabled", True), warnings.catch_warnings():
        for name in program.lossy:
            warnings.filterwarnings("always", f".*{name}", RuntimeWarning)
            warnings.showwarning = lambda message, *place: history.warnings.append(str(message))
        yield


class _Shift:
    """The life of one worker, and the downtime after it."""

    def __init__(self, case: Case, database: str, history: History) -> None:
        self._case, self._database, self._history = case, database, history
        self._stop = case.stops[history.workers] if history.workers < len(case.stops) else Stop("at wait", 0)
        self._clock = ManualClock(history.now)
        self._module: Any = None

    def record(self, entry: str) -> None:
        history = self._history
        history.ledger.append(Effect(entry, current_step().idempotency_key, history.workers, history.is_retried))

    def expect(self, name: str, answer: Answer) -> None:
        if answer.after is not None and name not in self._history.expected:
            self._history.expected.append(name)
            self._history.due[name] = self._clock.now() + answer.after * _US_PER_S, answer

    def recover(self) -> None:
        """End the outage. What the code waits for in the retry is answered again."""
        history = self._history
        if not history.is_retried:
            history.is_retried, history.expected = True, list(history.due)

    async def work(self, module: Any) -> None:
        history, stop, self._module = self._history, self._stop, module
        TENANT.set(HOST)
        worker = Process(
            self._database,
            self._clock,
            dies_at=0 if stop.how == "at wait" else stop.number,
            dies_after=stop.how == "after commit",
            linger_ms=0 if self._case.parks else _IN_MEMORY_MS,
            ids=Ids(2 * history.workers),
        )
        history.waits = 0
        await live(worker, self._attend)
        if worker.is_dead:
            history.killed.append(history.workers)
        elif stop.downtime and not history.endings:
            client = Process(self._database, self._clock, worker=False, ids=Ids(2 * history.workers + 1))
            await live(client, self._pass_downtime)
        history.now, history.commits = self._clock.now(), worker.commits
        history.workers += 1

    async def _attend(self, worker: Process) -> None:
        history = self._history
        runs = await asyncio.gather(*map(self._start, self._case.names))
        if rejections := [run for run in runs if isinstance(run, Ending)]:
            history.endings = rejections
            return
        runs = await self._retried(runs)  # the last worker may have been killed between two retries
        while history.waits < _MOST_WAITS:
            await worker.rest()
            if await self._deliver(worker):
                continue
            if all([(await run.refresh()).status.is_final for run in runs]) and not await _has_started_runs(worker):
                if not history.is_retried:
                    history.failed = [run.id for run in runs if (await _ending(worker, run)).is_outage]
                if not any(run.id in history.failed for run in runs):
                    break
                self.recover()
                runs = await self._retried(runs)
                continue
            history.waits += 1
            if self._stop.how == "at wait" and self._stop.number == history.waits:
                return
            if not self._jump():
                break
        if self._case.program.lossy:
            async for listed in worker.client.runs():
                lines = await (await worker.client.get(listed.id)).read_logs()
                history.warnings += [line.message for line in lines if line.level == "warning"]
        for name, (run_id, reply) in history.replies.items():
            callee = await worker.client.get(run_id)
            assert (await callee.call(name, id=name, timeout=1), (await callee.state())[name]) == (reply, reply)
        history.endings = [await _ending(worker, run) for run in runs]

    async def _retried(self, runs: list[Any]) -> list[Any]:
        """The same runs, with a retry in place of each that the outage has ended."""
        failed = self._history.failed if self._history.is_retried else []
        return [await run.retry() if run.id in failed else run for run in runs]

    async def _start(self, name: str) -> Any:
        """Start the caller's run, or find it by its key."""
        TENANT.set(name)
        given = eval(self._case.program.given, vars(self._module))
        try:
            return await self._module.main.with_options(key=name).start(name, given)
        except OSProtocolError as error:
            return Ending("rejected", f"{type(error).__name__}: {error}")

    def _jump(self) -> bool:
        """Move the clock to the next timer or answer. Returns False if there is none."""
        timers = [self._clock.call_at(at, lambda: None) for at, _ in self._history.due.values()]
        has_moved = self._clock.jump()
        for timer in timers:
            timer.cancel()
        return has_moved

    async def _pass_downtime(self, client: Process) -> None:
        end = self._clock.now() + self._stop.downtime * _US_PER_S
        while self._clock.now() < end:
            self._clock.set(min([end, *(at for at, _ in self._history.due.values())]))
            while await self._deliver(client):
                pass

    async def _deliver(self, process: Process) -> bool:
        """Send one answer whose time has come. After a kill it is sent again, which changes nothing."""
        due, client = self._history.due, process.client
        name = next((name for name in sorted(due) if due[name][0] <= self._clock.now()), None)
        if name is None:
            return False
        answer = due[name][1]
        if answer.is_vote:
            for request in [one async for one in client.requests(kind="approval") if one.prompt == name]:
                with suppress(OSProtocolError):  # it has expired while no worker looked
                    await (request.approve if answer.value else request.reject)(by="ann")
        elif answer.callee is not None:
            await _send_call(process, name, answer)
        else:
            await client.send("note", answer.value, key=name, id=name)
        del due[name]
        return True


async def _send_call(process: Process, name: str, answer: Answer) -> None:
    """Send a call as a caller who does not stay for the reply."""
    call = call_of(name, answer.value, name)
    await process.engine.writer.execute(
        lambda one: send_call(one, last_successor(one.find, answer.callee), call, "ann", None)
    )


async def _has_started_runs(process: Process) -> bool:
    """Whether a run that `ctx.start` has started is unfinished."""
    return bool(await process.client.runs(status=("pending", "in-progress"), children=False, limit=1))


async def _ending(process: Process, run: Execution[Any]) -> Ending:
    if (await run.refresh()).status.is_final:
        try:
            return Ending("completed", describe(await run.result))
        except RunFailedError as error:
            lines = [f"{line.message} {line.fields}" for line in await run.read_logs()]
            return Ending("failed", "\n".join((f"{error.error_type}: {error.message}", *lines)))
    asked = [f"{one.prompt} {one.payload}" async for one in process.client.requests(kind="attention")]
    return Ending("attention", "\n".join(asked)) if asked else Ending("stuck", f"{run.status}: {run.waiting_on}")
