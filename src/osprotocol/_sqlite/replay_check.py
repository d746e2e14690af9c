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

import apsw

from osprotocol._engine.engine import EmbeddedEngine
from osprotocol._engine.worker.worker import Worker
from osprotocol._foundation import limits
from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.calls.compare import Difference
from osprotocol._runtime.replay_check import check_replay
from osprotocol._sqlite.backend import SqliteBackend
from osprotocol._sqlite.backup import copy_into
from osprotocol._sqlite.database import migrate, translated
from osprotocol._store.queries import ALL_ROWS
from osprotocol._store.rows import event_in_journal_row
from osprotocol.errors import OSProtocolError
from osprotocol.workflow import known_workflows


@dataclass(frozen=True, slots=True)
class ReplayResult:
    """The result of the replay check for one run.

    Attributes:
        problem: why it would stop or fail; None if it would continue.
        difference: where code and journal disagree, if that is the problem.
        replaces_request: it would withdraw an open request and open a different one.
        differences: one for each edit that it meets, also behind the first.
        stops_if_killed: it was executing, and may stop if its worker is dead, which a copy does not show.
    """

    run_id: str
    workflow: str
    problem: str | None = None
    difference: Difference | None = None
    replaces_request: bool = False
    differences: tuple[Difference, ...] = ()
    stops_if_killed: bool = False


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
            while found := engine.store.loop_reader.rows("unfinished_runs", (last, workflow, limits.PAGE_SIZE)):
                for last, run_id, name in found:
                    try:
                        state = engine.store.loop_reader.load(last)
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
    rows = worker.store.loop_reader.rows("events_of_run", (state.key, state.chapter - 1, ALL_ROWS))
    events = [event_in_journal_row(row) for row in rows]
    with contextlib.redirect_stdout(sys.stderr):  # keep what the code prints out of the command's output
        run = killed = await check_replay(worker, workflow, state, events)
        if state.executing and run.problem is None:
            death = events[-1]._replace(type="run.recovered", at=worker.clock.now(), value='{"deaths":1}')
            killed = await check_replay(worker, workflow, state, [*events, death])
    # A rehearsal does not get past a wait whose end the journal lacks.
    is_unseen = any(crash.ended and not crash.is_excused(workflow) for crash in killed.crashes)
    stops_if_killed = run.problem is None and (is_unseen or bool(killed.differences))
    asks_anew = any(run.history.recorded[position].kind == "request" for position in run.matcher.replaced)
    edits = tuple({one.edit or one.remedy: one for one in run.differences}.values())
    return ReplayResult(state.id, state.workflow, run.problem, run.difference, asks_anew, edits, stops_if_killed)
