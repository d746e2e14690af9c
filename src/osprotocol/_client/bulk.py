"""Bulk actions. A retry or resume goes oldest first, so that runs keep their order under a limit.

A bulk cancel or pause goes newest first, so that no queued run takes the slot that an older one has just freed.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterable, Iterator, Sequence

from osprotocol._client.responder import check_command, check_text
from osprotocol._lifecycle import commands as c
from osprotocol.engine import Engine
from osprotocol.errors import OSProtocolError
from osprotocol.protocol.events import BulkResult
from osprotocol.protocol.snapshot import RunSnapshot

ORDERED = ("retry", "resume", "retry-now")
"""The actions that go oldest first."""
PAUSING = "pausing; running steps finish first"


async def steer(engine: Engine, run_ids: Sequence[str], command: c.Steering) -> AsyncIterator[BulkResult]:
    """Yield a result for each run. An error that stops the action is the result of all runs that are left."""
    left = dict.fromkeys(run_ids)
    try:
        check_text(getattr(command, "reason", None), "reason")
        check_command(command)
        async for result in engine.steer(list(left), command):
            del left[result.run_id]
            yield result
    except OSProtocolError as error:
        for run_id in left:
            yield rejected(run_id, error)


def rejected(run_id: str, error: OSProtocolError) -> BulkResult:
    """Return the result of a run for which the action failed."""
    return BulkResult(run_id=run_id, ok=False, code=error.code, message=str(error))


async def ids_in_order(runs: AsyncIterator[RunSnapshot], command: c.Steering) -> list[str]:
    """Return the ids of runs that are listed newest first, in the order that a command needs."""
    if isinstance(command, c.Cancel | c.Pause):
        return [run.id async for run in runs]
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
