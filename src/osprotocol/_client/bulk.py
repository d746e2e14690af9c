"""The order of a bulk retry or resume: oldest first, so that runs keep their order under a limit.

A bulk cancel or pause goes newest first, so that no queued run takes the slot that an older one has just freed.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterable, Iterator, Sequence

from osprotocol.engine import Engine
from osprotocol.errors import OSProtocolError
from osprotocol.protocol.snapshot import RunSnapshot

ORDERED = ("retry", "resume")
"""The actions that go oldest first, one run after the other."""


async def oldest_first(runs: AsyncIterator[RunSnapshot]) -> list[str]:
    """Return the ids of runs that are listed newest first, in the order of `families_in_order`."""
    return families_in_order(reversed([(run.id, run.parent_id) async for run in runs]))


def families_in_order(runs: Iterable[tuple[str, str | None]]) -> list[str]:
    """Return the ids in the given order, but children right before their parent, whose resume would resume them too.

    Args:
        runs: the id of each run and that of its parent, oldest first.
    """
    parents = dict(runs)
    children: dict[str | None, list[str]] = {}
    for run_id, parent in parents.items():
        children.setdefault(parent if parent in parents else None, []).append(run_id)

    def below(parent: str | None) -> Iterator[str]:
        for run_id in children.get(parent, ()):
            yield from below(run_id)
            yield run_id

    return list(below(None))


async def named_oldest_first(engine: Engine, run_ids: Sequence[str]) -> list[str]:
    """Sort run ids, oldest first. Runs that cannot be read come first; the action on them reports the error."""

    async def age(run_id: str) -> int:
        try:
            started = await engine.read_events(run_id, 0, 1)
        except OSProtocolError:
            return 0
        return started[0].cursor if started else 0

    ages = {run_id: await age(run_id) for run_id in run_ids}
    return sorted(run_ids, key=ages.__getitem__)
