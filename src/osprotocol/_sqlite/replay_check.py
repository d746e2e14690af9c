"""The replay check of `osp check`: would the unfinished runs continue with the code of this process?

Each run is replayed up to its first new operation, on a temporary copy of the database. So edits that break runs are
found before they are deployed. The check has no effects: no step is executed, nothing is written, no callback is
called. Code between the steps runs, as it does in every replay.

This module finds the runs and sums up the results. `check_replay` in `_runtime/replay_check.py` replays one journal,
and returns an attempt with the `problem` and the `differences` between code and journal that it has found.
"""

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
from osprotocol._legacy.crashes import is_excused
from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.calls.compare import Difference
from osprotocol._runtime.replay_check import check_replay
from osprotocol._sqlite.backend import SqliteBackend
from osprotocol._sqlite.backup import copy_into
from osprotocol._sqlite.database import migrate, translate_errors
from osprotocol._store.queries import ALL_ROWS
from osprotocol._store.rows import event_in_journal_row
from osprotocol.errors import OSProtocolError
from osprotocol.workflow import known_workflows


@dataclass(frozen=True, slots=True)
class ReplayResult:
    """The result of the replay check for one run.

    Attributes:
        run_id: the run's id.
        workflow: the name of its workflow.
        problem: why the run would stop or fail; None if it would continue.
        difference: where the code and the journal disagree, if that is the problem.
        replaces_request: whether the run would withdraw an open request and open a different one.
        differences: one difference for each distinct edit that the replay meets, including those after the first.
        stops_if_killed: whether the run was executing, and would continue after a clean shutdown but may stop after a
            crash of its worker. The copy does not show whether that worker is alive.
    """

    run_id: str
    workflow: str
    problem: str | None = None
    difference: Difference | None = None
    replaces_request: bool = False
    differences: tuple[Difference, ...] = ()
    stops_if_killed: bool = False


async def check_replays(database: Path, workflow: str | None) -> AsyncIterator[ReplayResult]:
    """Replay the unfinished runs of a database with the workflows of this process, and yield a result for each.

    Args:
        database: the file, which may be in use. It is copied, and never changed.
        workflow: the name of the only workflow to check; None means all.
    """
    with tempfile.TemporaryDirectory(prefix="osp-check-") as folder:
        copy = Path(folder) / "runs.db"
        await asyncio.to_thread(_copy_database, database, copy)
        engine = EmbeddedEngine(copy, backend=SqliteBackend(), durability="off")
        try:
            last_key = 0
            while page := engine.store.loop_reader.rows("unfinished_runs", (last_key, workflow, limits.PAGE_SIZE)):
                # The loop variable `last_key` is also the cursor for the next page.
                for last_key, run_id, workflow_name in page:
                    try:
                        state = engine.store.loop_reader.load(last_key)
                        assert state is not None, "nobody else has the copy"
                        yield await _check_run(engine.worker, state)
                    except OSProtocolError as error:  # this run is damaged; the others are still checked
                        yield ReplayResult(run_id, workflow_name, str(error))
        finally:
            await engine.close()


def _copy_database(database: Path, copy: Path) -> None:
    """Copy the database to a temporary file, and bring the copy to the current schema."""
    with translate_errors(database), contextlib.closing(apsw.Connection(str(copy))) as destination:
        copy_into(destination, database)
        # Migrate here, or the store would back the copy up and warn about the upgrade.
        migrate(destination, copy)
        # The store would also warn about this table; see `warn_of_restate_copy`.
        destination.execute("DROP TABLE IF EXISTS replica")


async def _check_run(worker: Worker, state: RunState) -> ReplayResult:
    """Replay the current chapter of one run, and return what would happen to the run.

    A run that was executing and passes is replayed a second time, as if its worker had crashed. After a crash, a step
    may have begun without leaving a record, so fewer edits are safe.
    """
    workflow = known_workflows().get(state.workflow)
    if workflow is None:
        advice = f"if you renamed the function, write @workflow(name={state.workflow!r}) or @task(name=...)"
        return ReplayResult(state.id, state.workflow, f"The code has no workflow {state.workflow!r}; {advice}")
    # `chapter` is the number of the chapter's first event, and the query returns the events after the given number.
    rows = worker.store.loop_reader.rows("events_of_run", (state.key, state.chapter - 1, ALL_ROWS))
    events = [event_in_journal_row(row) for row in rows]
    with contextlib.redirect_stdout(sys.stderr):  # keep what the code prints out of the command's output
        replay = crash_replay = await check_replay(worker, workflow, state, events)
        if state.executing and replay.problem is None:
            # This is the event that the recovery from a worker's first death would append.
            crash_event = events[-1]._replace(type="run.recovered", at=worker.clock.now(), value='{"deaths":1}')
            crash_replay = await check_replay(worker, workflow, state, [*events, crash_event])
    # A wait may have ended before the crash without its end being in the journal. The replay cannot get past such a
    # wait, so assume that the run may stop behind it. A crash is excused if an upgrade of packages may be all that has
    # changed since.
    has_unchecked_crash = any(crash.ended_waits and not is_excused(crash, workflow) for crash in crash_replay.crashes)
    stops_if_killed = replay.problem is None and (has_unchecked_crash or bool(crash_replay.differences))
    # `replaced` has the positions at which the changed code has replaced an operation that had started.
    replaces_request = any(replay.history.recorded[position].kind == "request" for position in replay.matcher.replaced)
    # One edit may cause many differences, and the last of them stands for all. Differences that are not an edited call
    # are grouped by their remedy.
    difference_by_edit = {difference.edit or difference.remedy: difference for difference in replay.differences}
    return ReplayResult(
        state.id,
        state.workflow,
        problem=replay.problem,
        difference=replay.difference,
        replaces_request=replaces_request,
        differences=tuple(difference_by_edit.values()),
        stops_if_killed=stops_if_killed,
    )
