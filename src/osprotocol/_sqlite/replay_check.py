"""The replay check: replays unfinished runs with the code of this process, up to their first new operation.

It has no effects: no step is executed, nothing is written, no callback is called. Code between the steps runs, as it
does in every replay.
"""

from __future__ import annotations

import asyncio
import contextlib
import sys
import tempfile
from collections.abc import AsyncIterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import apsw

from osprotocol._engine.engine import EmbeddedEngine
from osprotocol._engine.worker.worker import Worker
from osprotocol._foundation import limits
from osprotocol._lifecycle.state import Event, RunState
from osprotocol._runtime.calls.compare import Difference
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import causes_of
from osprotocol._runtime.core.write_buffer import Write, WriteBuffer
from osprotocol._runtime.failures import summary_of
from osprotocol._runtime.operations.context import execute
from osprotocol._runtime.replay import read_journal
from osprotocol._runtime.signals import ChapterEnded
from osprotocol._sqlite.backend import SqliteBackend
from osprotocol._sqlite.backup import copy_into
from osprotocol._sqlite.database import migrate, translated
from osprotocol._store.queries import ALL_ROWS
from osprotocol._store.transaction import event_in_journal_row
from osprotocol.engine import for_nobody
from osprotocol.errors import OSProtocolError
from osprotocol.workflow import Workflow, known_workflows


@dataclass(frozen=True, slots=True)
class ReplayResult:
    """The result of the replay check for one run.

    Attributes:
        problem: why it would stop or fail; None if it would continue.
        difference: where code and journal disagree, if that is the problem.
        replaces_request: it would withdraw an open request and open a different one.
    """

    run_id: str
    workflow: str
    problem: str | None = None
    difference: Difference | None = None
    replaces_request: bool = False


async def check_replays(database: Path, workflow: str | None) -> AsyncIterator[ReplayResult]:
    """Replay every unfinished run of a database, or those of one workflow, with the workflows of this process.

    Args:
        database: the file, which may be in use. It is copied, and never changed.
        workflow: the name of one; None means all.
    """
    with tempfile.TemporaryDirectory(prefix="osp-check-") as folder:
        copy = Path(folder) / "runs.db"
        await asyncio.to_thread(_copy, database, copy)
        engine = EmbeddedEngine(copy, backend=SqliteBackend(), durability="off")
        try:
            last = 0
            while found := engine.store.here.rows("unfinished_runs", (last, workflow, limits.PAGE_SIZE)):
                for last, run_id, name in found:
                    try:
                        state = engine.store.here.load(last)
                        assert state is not None, "nobody else has the copy"
                        yield await _check_run(engine.worker, state)
                    except OSProtocolError as error:  # this run is damaged; the others are still checked
                        yield ReplayResult(run_id, name, str(error))
        finally:
            await engine.close()


def _copy(database: Path, copy: Path) -> None:
    with translated(database), contextlib.closing(apsw.Connection(str(copy))) as writing:
        copy_into(writing, database)
        # A temporary file needs neither a copy before its upgrade nor warnings.
        migrate(writing, copy)
        writing.execute("DROP TABLE IF EXISTS replica")


async def _check_run(worker: Worker, state: RunState) -> ReplayResult:
    workflow = known_workflows().get(state.workflow)
    if workflow is None:
        advice = f"if you renamed the function, write @workflow(name={state.workflow!r}) or @task(name=...)"
        return ReplayResult(state.id, state.workflow, f"The code has no workflow {state.workflow!r}; {advice}")
    rows = worker.store.here.rows("events_of_run", (state.key, state.chapter - 1, ALL_ROWS))
    events = [event_in_journal_row(row) for row in rows]
    run = ReplayCheck(worker, workflow, state, events)
    with contextlib.redirect_stdout(sys.stderr):  # keep what the code prints out of the command's output
        for_nobody().run(run.start, execute(run))
        problem = await run.result()
    return ReplayResult(state.id, state.workflow, problem, run.difference, bool(run.matcher.replaced))


class _DiscardingBuffer(WriteBuffer):
    """A write buffer that discards everything."""

    def _put(self, operation: Write, *, critical: bool = True, is_seen: bool = True) -> None:
        pass


class ReplayCheck(Attempt):
    """An attempt that unwinds where it would do something new."""

    _buffer = _DiscardingBuffer

    def __init__(self, worker: Worker, workflow: Workflow[..., Any], state: RunState, events: list[Event]) -> None:
        super().__init__(worker, workflow, state, read_journal(events))
        self.gate.hold("check")
        self.difference: Difference | None = None
        self._problem: str | None = None
        self._ended = asyncio.Event()

    async def result(self) -> str | None:
        """Return why the run would not continue; None if it would."""
        try:
            async with asyncio.timeout(limits.REHEARSAL_MS / 1_000):
                await self._ended.wait()
        except TimeoutError:
            how = f"awaited something that is not from its context for over {limits.REHEARSAL_MS} ms"
            if not self.stop_if_unclaimed(f"it {how}"):
                self.residence.leave(None)
                return f"Its code {how}"
        return self._problem

    def pump(self) -> None:
        """Deliver the next outcome. When all are delivered and every branch is suspended, the run has passed."""
        if self.scheduler.runnable or self.claim.is_over or "spreading" in self.gate.holds:
            return
        if not self.replay.is_over or self.replay.unclaimed:
            self._replay_next()
        elif all(branch.wait is not None for branch in self.scheduler.branches.values()):
            self.residence.leave(None)

    def codes_elsewhere(self, *, for_input: bool = False) -> set[str]:
        """Return no versions: a copy has no workers."""
        return set()

    def stop_for_mismatch(self, difference: Difference) -> None:
        self.difference = difference
        self._problem = difference.text
        self.residence.leave(None)

    def has_ended(self, error: BaseException | None, result: Any) -> None:
        if not self.claim.is_over:
            self.claim.move("end")
            self._judge(error)
        self._ended.set()

    def _judge(self, error: BaseException | None) -> None:
        error = self.diagnostics.verdict(error)
        if isinstance(error, ChapterEnded):
            error = None  # it continues in the next chapter
        how = "it returned" if error is None else f"it raised {summary_of(error)}"
        if self.cancellation.is_delivered or self.stop_if_unclaimed(how):
            return
        if error is not None and not causes_of(error):
            # Not for a failure in the journal: such a run fails with the old code as well.
            self._problem = f"It would fail: {how}"
