"""The actions on runs, and which runs a bulk action means, for Python, the terminal, HTTP and the console.

A retry or resume goes oldest first, so that runs keep their order under a limit. A cancel or pause goes newest first,
so that no queued run takes the slot that an older one has just freed. But a cancel reaches a run before its
descendants: it would take their end for a failure. The engine sees to that within one call, this module across calls.
"""

from __future__ import annotations

import re
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any, Literal, NamedTuple

from osprotocol._client.responder import check_command, check_text
from osprotocol._foundation import limits
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.state import RunState
from osprotocol.engine import Engine, Filter, runs_of, to_retry
from osprotocol.errors import InvalidOptionError, InvalidTransitionError, OSProtocolError, RunNotFoundError
from osprotocol.protocol.events import BulkResult
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.snapshot import RunSnapshot

ActionName = Literal["pause", "resume", "retry", "retry-now", "cancel"]
PAUSING = "pausing; running steps finish first"
_UNFINISHED = tuple(status for status in RunStatus if not status.is_final)
_CANCEL_CURSOR = re.compile(r"([0-9]{1,18})\.([0-9]{1,18})\.([0-9]{1,4})\.([0-9]{1,4})")


class Action(NamedTuple):
    """What an operator can do to a run with one of `statuses`. `done` describes the result."""

    name: ActionName
    command: type[c.ControlCommand]
    statuses: tuple[RunStatus, ...]
    is_oldest_first: bool
    done: str

    def command_with(self, **options: Any) -> c.ControlCommand:
        """Return the command, with those of the options that it has."""
        return self.command(**{name: value for name, value in options.items() if name in self.command._fields})


ACTION_BY_NAME = {
    action.name: action
    for action in (
        Action("pause", c.Pause, _UNFINISHED, False, "paused"),
        Action("resume", c.Resume, _UNFINISHED, True, "resumed"),
        Action("retry", c.RetryRun, (RunStatus.FAILED, RunStatus.CANCELLED), True, "retried"),
        Action("retry-now", c.RetryNow, _UNFINISHED, True, "tries again now"),
        Action("cancel", c.Cancel, _UNFINISHED, False, "cancelled"),
    )
}
ACTION_BY_COMMAND = {action.command: action for action in ACTION_BY_NAME.values()}


def reject_empty(filter: Mapping[str, object]) -> None:
    """Reject a part of a filter that was given but is empty, as an unset variable makes it."""
    for name, value in filter.items():
        if (value.strip() if isinstance(value, str) else value) in ("", (), [], {}, set()):
            raise InvalidOptionError(name, "is empty; give it a value, or leave it out to match all runs")


class Selector:
    """Finds the runs that a command means by a filter.

    Args:
        only_applicable: a filter without a status leaves out the runs whose status the action rejects.
    """

    def __init__(
        self, engine: Engine, command: c.ControlCommand, chosen: Filter, *, only_applicable: bool = False
    ) -> None:
        self._engine, self._action = engine, ACTION_BY_COMMAND[type(command)]
        reject_empty(
            {"workflow": chosen.workflow, "text": chosen.text, "parent": chosen.parent_id, "failure": chosen.failure}
        )
        if isinstance(command, c.RetryRun):
            chosen = to_retry(chosen, command.again)
        elif only_applicable and not chosen.status:
            chosen = replace(chosen, status=self._action.statuses)
        self._chosen = replace(chosen, retrying=chosen.retrying or isinstance(command, c.RetryNow))

    async def all(self, limit: int | None = None, cursor: str | None = None) -> list[RunSnapshot]:
        """Return the runs in the order of their results: all after a list's cursor, or the first `limit` to act on."""
        if limit is not None and (type(limit) is not int or limit < 1):
            raise InvalidOptionError("limit", f"must be a whole number of at least 1, not {limit!r}")
        runs = [run async for run in runs_of(self._engine, self._chosen, cursor)]
        if self._action.is_oldest_first:
            runs.reverse()
        elif self._action.name == "cancel" and limit is not None and limit < len(runs):
            runs = await _parents_first(self._engine, runs)
        return self._in_order(runs[:limit])

    async def page(
        self, limit: int, cursor: str | None, find: Callable[[str], Awaitable[RunState]]
    ) -> tuple[list[RunSnapshot], str | None]:
        """On a server: return the next runs to act on, and the cursor after them. `find` also finds hidden runs."""
        chosen = replace(self._chosen, oldest_first=self._action.is_oldest_first)
        has_families = self._action.name == "cancel" and chosen.children is not False and chosen.parent_id is None
        if has_families and (place := _CANCEL_CURSOR.fullmatch(cursor or "")):
            return await self._page_by_depth(limit, find, *map(int, place.groups()))
        page = await self._engine.list_runs(chosen, limit, cursor)
        if not has_families or page.next_cursor is None or not page.items:
            return self._in_order(page.items), page.next_cursor
        end = (await find(page.items[0].id)).key + 1  # later runs, such as those of a cleanup, are not meant
        return await self._page_by_depth(limit, find, end, end, int(bool(chosen.children)), 1)

    async def _page_by_depth(
        self, limit: int, find: Callable[[str], Awaitable[RunState]], before: int, end: int, depth: int, deepest: int
    ) -> tuple[list[RunSnapshot], str | None]:
        """Go through the list below the key `end` once for each generation, up to the deepest that it has shown."""
        runs, depth_by_id = list[RunSnapshot](), dict[str, int]()

        async def parent_of(run_id: str) -> str | None:
            return (await find(run_id)).parent_id

        while depth <= deepest:
            async for run in runs_of(self._engine, replace(self._chosen, children=depth > 0), str(before)):
                own = depth and await _depth(run.id, parent_of, depth_by_id)
                deepest = max(deepest, own)
                if own == depth:
                    if len(runs) == limit:
                        return runs, f"{(await find(run.id)).key + 1}.{end}.{depth}.{deepest}"
                    runs.append(run)
            depth, before = depth + 1, end
        return runs, None

    def _in_order(self, runs: Sequence[RunSnapshot]) -> list[RunSnapshot]:
        if not self._action.is_oldest_first:
            return list(runs)
        run_by_id = {run.id: run for run in runs}
        return [run_by_id[run_id] for run_id in families_in_order((run.id, run.parent_id) for run in runs)]


async def _depth(run_id: str, parent_of: Callable[[str], Awaitable[str | None]], depth_by_id: dict[str, int]) -> int:
    if run_id not in depth_by_id:
        depth_by_id[run_id] = 0
        with suppress(RunNotFoundError):  # hidden, or deleted since
            if parent := await parent_of(run_id):
                depth_by_id[run_id] = 1 + await _depth(parent, parent_of, depth_by_id)
    return depth_by_id[run_id]


async def _parents_first(engine: Engine, runs: Sequence[RunSnapshot]) -> list[RunSnapshot]:
    run_by_id, depth_by_id = {run.id: run for run in runs}, dict[str, int]()

    async def parent_of(run_id: str) -> str | None:
        return (run_by_id.get(run_id) or (await engine.get(run_id)).read()).parent_id

    for run in runs:
        await _depth(run.id, parent_of, depth_by_id)
    return sorted(runs, key=lambda run: depth_by_id[run.id])


async def steer(
    engine: Engine, run_ids: Sequence[str], command: c.ControlCommand, found: Sequence[RunSnapshot] = ()
) -> AsyncIterator[BulkResult]:
    """Yield a result for each run. `found` has the same runs, if a `Selector` has found them."""
    if engine.name == "http" and len(run_ids) > limits.PAGE_SIZE:  # a server orders only the runs of one request
        if isinstance(command, c.Cancel):
            for result in await _cancel_in_requests(engine, run_ids, command, list(found)):
                yield result
            return
        if isinstance(command, c.Resume | c.RetryRun) and not found:
            run_ids = await _named_oldest_first(engine, run_ids)
    async for result in _steer(engine, run_ids, command):
        yield result


async def _cancel_in_requests(
    engine: Engine, run_ids: Sequence[str], command: c.Cancel, runs: list[RunSnapshot]
) -> list[BulkResult]:
    for run_id in () if runs else run_ids:
        with suppress(OSProtocolError):  # the action reports it
            runs.append((await engine.get(run_id)).read())
    ordered = [run.id for run in await _parents_first(engine, runs)]
    result_by_id = {one.run_id: one async for one in _steer(engine, [*ordered, *run_ids], command)}
    for run in runs:
        if not run.status.is_final:
            result_by_id[run.id] = await cancelled_with_parent(engine, result_by_id[run.id], was_unfinished=True)
    return [result_by_id[run_id] for run_id in dict.fromkeys(run_ids)]


async def cancelled_with_parent(engine: Engine, result: BulkResult, *, was_unfinished: bool = False) -> BulkResult:
    """Correct the result of a child that an earlier request of the same cancel has ended, through an ancestor."""
    if result.code == InvalidTransitionError.code:
        with suppress(OSProtocolError):  # the rejection stands
            run = (await engine.get(result.run_id)).read()
            if (was_unfinished or run.parent_id is not None) and run.status is RunStatus.CANCELLED:
                return BulkResult(run_id=run.id, ok=True, status=run.status)
    return result


async def _steer(engine: Engine, run_ids: Sequence[str], command: c.ControlCommand) -> AsyncIterator[BulkResult]:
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


async def _named_oldest_first(engine: Engine, run_ids: Sequence[str]) -> list[str]:
    """Sort run ids, oldest first. Runs that cannot be read come first; the action on them reports the error."""

    async def age(run_id: str) -> int:
        try:
            started = await engine.read_events(run_id, 0, 1)
        except OSProtocolError:
            return 0
        return started[0].cursor if started else 0

    ages = {run_id: await age(run_id) for run_id in run_ids}
    return sorted(run_ids, key=ages.__getitem__)
