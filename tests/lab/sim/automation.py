"""What happens without people in a simulated world: schedules, runs that stand in line, and messages."""

import json
from collections import defaultdict
from collections.abc import Iterator
from datetime import timedelta
from itertools import pairwise
from typing import TYPE_CHECKING, Any

from osprotocol._foundation.clock import US_PER_S
from osprotocol._store.interface import CommitBatch
from tests.lab.sim.program import PLACES, STARTS, WINDOW_US, Op, program

if TYPE_CHECKING:
    from tests.lab.sim.people import Desk
    from tests.lab.sim.world import World

_MOST_MISSED = 1_000
_PLACED = """
SELECT line, count(*) FROM runs WHERE line IS NOT NULL AND placed_at IS NOT NULL AND ended_at IS NULL GROUP BY line
"""
_TICKS = """
SELECT labels ->> '$.schedule', labels ->> '$."scheduled-at"', r.id,
       (SELECT id FROM journal WHERE run = r.key AND number = 1),
       (SELECT min(id) FROM journal WHERE run = r.key AND status IN ('completed', 'failed', 'cancelled'))
FROM runs r WHERE labels ->> '$.schedule' IS NOT NULL ORDER BY 4
"""


def news_in(ops: list[Op]) -> Iterator[tuple[str, int]]:
    """The messages that a program waits for: what they are about, and how many."""
    for kind, *told in ops:
        if kind == "news":
            yield told[0], told[1]
        elif kind == "both":
            for branch in told:
                yield from news_in(branch)
        elif kind in ("child", "guard"):
            yield from news_in(told[0])


async def send_news(desk: Desk, label: str, count: int) -> None:
    """Send so many messages, each when the one before has arrived; what nobody confirmed is sent again."""
    sent = desk.account.sent
    while sent[label] < count:
        number = sent[label] + 1

        async def send(number: int = number) -> int:
            return await desk.node.client.send("news", f"{label} {number}", key=label, id=f"{label} {number}", by="eve")

        waiting = await desk.persist(send)
        if waiting is None:
            return
        desk.world.mark("a message came to a run that waited" if waiting else "a message came before its wait")
        sent[label] = max(sent[label], number)


async def keep_schedule(desk: Desk, ops: list[Op], overlap: Any) -> None:
    """Let a run start every second."""
    run = desk.node.client.create_run(program, ops)
    await desk.persist(lambda: desk.node.client.schedule("ticking", timedelta(seconds=1), run, overlap=overlap))


async def come_to_rest(desk: Desk) -> None:
    """Start nothing more by schedules."""
    for schedule in await desk.node.client.schedules():
        if schedule.info.paused_at is None:
            await schedule.pause(by="fay")


# -------------------------------------------------------------------- looking


def look_at_places(world: World, group: CommitBatch) -> None:
    """No place is given twice."""
    lines = [change.state for change in group.changes.values() if change.state.line is not None]
    if not lines:
        return
    if any(state.placed_at is None and state.ended_at is None for state in lines):
        world.mark("a run stood in line")
    placed = any(event.type == "run.placed" for change in group.changes.values() for event in change.events)
    if placed and any(state.ended_at is not None for state in lines):
        world.mark("a place was passed on")
    for line, taken in world.rows(_PLACED):
        if taken > PLACES[json.loads(line)[0]]:
            world.wrong(f"{taken} runs have a place in line {line}")


def wrong_ticks(world: World) -> list[str]:
    """Ticks that started two runs, or were lost, and runs that overlap although they should not."""
    wrong, runs = [], defaultdict(list)
    for name, tick, run_id, began, ended in world.rows(_TICKS):
        runs[name].append((tick, run_id, began, ended))
    sql = "SELECT name, overlap, since, created_at, settled_at, skipped, missed FROM schedules"
    for name, overlap, since, created_at, settled_at, skipped, missed in world.rows(sql):
        started = runs[name]
        world.mark("a schedule started a run", len(started))
        world.mark("a tick was skipped", skipped)
        world.mark("a tick was missed", missed)
        if len({tick for tick, *_ in started}) != len(started):
            wrong.append(f"a tick of schedule {name} has several runs: {started}")
        # The interval counts from the call, but there are no ticks before the commit that stores the schedule.
        # The call itself is a tick if the clock has jumped, so that this commit has the earlier time.
        ticks = max(0, (settled_at - since) // US_PER_S + 1) - max(0, (created_at - since) // US_PER_S + 1)
        if missed < _MOST_MISSED and len(started) + skipped + missed != ticks:
            told = f"{len(started)} runs, {skipped} skipped and {missed} missed"
            wrong.append(f"schedule {name} had {ticks} ticks; it tells of {told}")
        if overlap == "skip":
            for (_, before, _, ended), (_, after, began, _) in pairwise(started):
                if ended is None or ended > began:
                    wrong.append(f"run {after} of schedule {name} began before {before} had ended")
    return wrong


def crowded_starts(world: World) -> list[str]:
    """Windows in which more runs began than the limit lets; unless a clock was wrong."""
    if world.has_wrong_clocks:
        return []
    wrong, placed = [], defaultdict(list)
    begun = "SELECT line, started_at FROM runs WHERE line IS NOT NULL AND started_at IS NOT NULL ORDER BY started_at"
    for line, at in world.rows(begun):
        placed[line].append(at)
    for line, instants in placed.items():
        most = STARTS.get(json.loads(line)[0])
        if most is None:
            continue
        world.mark("starts were counted")
        for first, last in zip(instants, instants[most:], strict=False):
            if last - first < WINDOW_US:
                wrong.append(f"{most + 1} runs of line {line} began within {last - first} us")
    return wrong
