"""Reads the runs that a run's steps have started, so that `osp show` can print what each of them is doing.

These are its child runs and the independent runs from `ctx.start`. A fan-out can start thousands, so the number of
queries is bounded. A database returns them in bulk; through a server, which is slower, some may be left out.

An `Outline` is a short summary of a run's state. An `EventHead` is a journal event without its large values, and is
read here to find the id of each child run. A step's *key* is its position, such as ``3.2``.
"""

from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import NamedTuple

from osprotocol._foundation import limits
from osprotocol._lifecycle.state import START_STEP
from osprotocol._terminal.display import custom_title
from osprotocol._text.outlines import Outline
from osprotocol._text.status import limit_waits, own_pause
from osprotocol.engine import Engine, EventHead, Filter
from osprotocol.errors import RunNotFoundError
from osprotocol.protocol.events import StepRecord
from osprotocol.protocol.snapshot import RunSnapshot
lazy from osprotocol._engine.engine import EmbeddedEngine
lazy from osprotocol._engine.views.outlines import newest_child_ids, outlines_of

# The HTTP API has no bulk query, only pages and single runs. These limit how much is read through it.
_MAX_REMOTE_EVENTS = 5_000
_MAX_REMOTE_CHILDREN = 1_000
_MAX_REMOTE_SINGLE_RUNS = 25


class StartedRuns(NamedTuple):
    """The child runs of a run, and the runs that it started with `ctx.start`.

    Attributes:
        outline_by_key: each run's outline, by the key of the step that started it. A run is missing if it was deleted,
            is hidden from the user, or is beyond the limits on reading.
        child_ids: the ids of the newest child runs, at most one page.
    """

    outline_by_key: dict[str, Outline]
    child_ids: list[str]


async def read_started_runs(engine: Engine, run: RunSnapshot, steps: Sequence[StepRecord]) -> StartedRuns:
    """Return the current state of the runs that the given steps of `run` have started."""
    if isinstance(engine, EmbeddedEngine):
        return await _from_database(engine, run, steps)
    return await _from_server(engine, run, steps)


async def _from_database(engine: EmbeddedEngine, run: RunSnapshot, steps: Sequence[StepRecord]) -> StartedRuns:
    # Read all events of the current chapter. `limits.NUMBER` serves as "no limit".
    heads = await engine.read_heads(run.id, run.chapter_event - 1, limits.NUMBER) if _has_children(steps) else []
    id_by_key = _run_ids(steps, heads)
    outlines = await engine.readers.read(lambda reader: outlines_of(reader, list(id_by_key.values())))
    child_ids = await engine.readers.read(lambda reader: newest_child_ids(reader, run.id, limits.PAGE_SIZE))
    return StartedRuns(_outlines_by_step_key(id_by_key, outlines), child_ids)


async def _from_server(engine: Engine, run: RunSnapshot, steps: Sequence[StepRecord]) -> StartedRuns:
    """List the newest child runs page by page, and then fetch a few of the remaining started runs one by one."""
    id_by_key = _run_ids(steps, await _last_heads(engine, run) if _has_children(steps) else [])
    snapshots = await _newest_children(engine, run)
    child_ids = [child.id for child in snapshots[: limits.PAGE_SIZE]]
    listed_ids = {child.id for child in snapshots}
    unlisted_ids = [run_id for run_id in id_by_key.values() if run_id not in listed_ids]
    for run_id in unlisted_ids[:_MAX_REMOTE_SINGLE_RUNS]:
        with suppress(RunNotFoundError):  # it was deleted
            snapshots.append((await engine.get(run_id)).read())
    return StartedRuns(_outlines_by_step_key(id_by_key, map(_outline_of, snapshots)), child_ids)


async def _last_heads(engine: Engine, run: RunSnapshot) -> list[EventHead]:
    """Return the heads of the current chapter's newest events, at most `_MAX_REMOTE_EVENTS` of them."""
    first = max(run.chapter_event - 1, run.event - _MAX_REMOTE_EVENTS)
    heads: list[EventHead] = []
    for after in range(first, run.event, limits.PAGE_SIZE):
        heads += await engine.read_heads(run.id, after, limits.PAGE_SIZE)
    return heads


async def _newest_children(engine: Engine, run: RunSnapshot) -> list[RunSnapshot]:
    children: list[RunSnapshot] = []
    cursor = None
    for _ in range(_MAX_REMOTE_CHILDREN // limits.PAGE_SIZE):
        page = await engine.list_runs(Filter(parent_id=run.id), limits.PAGE_SIZE, cursor)
        children += page.items
        cursor = page.next_cursor
        if cursor is None:
            break
    return children


def _outline_of(run: RunSnapshot) -> Outline:
    return Outline(
        id=run.id,
        workflow=run.workflow,
        title=custom_title(run),
        status=run.status.value,
        started_at=run.started_at,
        is_cancelling=run.cancelling,
        is_paused=own_pause(run) is not None,
        is_retrying=run.retrying is not None,
        is_scheduled=run.start_at is not None,
        waits_for_step_limit=run.worker is None and bool(limit_waits(run)),
    )


def _has_children(steps: Sequence[StepRecord]) -> bool:
    return any(step.kind == "child" for step in steps)


def _run_ids(steps: Sequence[StepRecord], heads: Sequence[EventHead]) -> dict[str, str]:
    """Return the id of the run that each step started, by the step's key.

    Unfinished steps come first, so that their runs are preferred when only a few can be fetched.
    """
    child_heads = (head for head in heads if head.type in ("child.started", "child.completed"))
    child_id_by_key = {head.key: head.data["runId"] for head in child_heads if head.data.get("runId")}
    id_by_key = {}
    for step in sorted(steps, key=lambda step: step.ended_at is not None):
        if step.kind == "child" and step.key in child_id_by_key:
            id_by_key[step.key] = child_id_by_key[step.key]
        # `ctx.start` is recorded as a step whose result is the id of the new run.
        elif step.name.startswith(START_STEP) and isinstance(step.result, str):
            id_by_key[step.key] = step.result
    return id_by_key


def _outlines_by_step_key(id_by_key: dict[str, str], outlines: Iterable[Outline]) -> dict[str, Outline]:
    outline_by_id = {outline.id: outline for outline in outlines}
    return {key: outline_by_id[run_id] for key, run_id in id_by_key.items() if run_id in outline_by_id}
