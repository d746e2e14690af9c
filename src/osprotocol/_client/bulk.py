"""Selects and orders the runs of a bulk action, for the Python client, the CLI, the API and the console.

A caller finds runs with a `RunSelector`, or has their ids, and passes them to `apply_command`. The order matters:

- A retry or resume goes oldest first, so that runs keep their order under a limit.
- A cancel or pause goes newest first, so that no queued run takes the slot that an older run has just freed.
- A cancel also reaches a run before its descendants, because the run would take their end for a failure.

The engine ensures the order within one call (`_engine/bulk.py`). This module ensures it across pages and HTTP requests.
The *depth* of a run is its number of ancestors, and its *key* is its number in the store, which grows with each run.
Lists are newest first by default, and a list's cursor is a key as text: the list continues with the lower keys.
"""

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
PAUSING_MESSAGE = "pausing; running steps finish first"
"""The message for a run that was paused while steps are still running."""
_UNFINISHED_STATUSES = tuple(status for status in RunStatus if not status.is_final)
_CANCEL_CURSOR = re.compile(r"([0-9]{1,18})\.([0-9]{1,18})\.([0-9]{1,4})\.([0-9]{1,4})")
"""The text of a `_DepthCursor`: its four fields, joined by dots."""


class _DepthCursor(NamedTuple):
    """Where a cancel that is paged by depth continues. A *scan* is one reading of the list, for one depth.

    Attributes:
        before_key: the current scan continues with the runs whose key is lower.
        end_key: each further scan begins with the runs whose key is lower.
        depth: the depth that the current scan selects.
        max_depth: the greatest depth seen so far.
    """

    before_key: int
    end_key: int
    depth: int
    max_depth: int

    @classmethod
    def parse(cls, text: str | None) -> _DepthCursor | None:
        """Return the cursor that `to_text` has written; None for any other cursor."""
        match = _CANCEL_CURSOR.fullmatch(text or "")
        return None if match is None else cls(*map(int, match.groups()))

    def to_text(self) -> str:
        return ".".join(map(str, self))


class Action(NamedTuple):
    """An operator's action on a run.

    Attributes:
        name: the name in the API and the CLI.
        command: the class of the command that performs the action.
        statuses: the statuses of the runs to which the action applies.
        is_oldest_first: whether a bulk action begins with the oldest run.
        done: the words that report success, such as ``paused``.
    """

    name: ActionName
    command: type[c.ControlCommand]
    statuses: tuple[RunStatus, ...]
    is_oldest_first: bool
    done: str

    def command_with(self, **options: Any) -> c.ControlCommand:
        """Return the action's command, ignoring the options for which it has no field."""
        return self.command(**{name: value for name, value in options.items() if name in self.command._fields})


ACTION_BY_NAME = {
    action.name: action
    for action in (
        Action("pause", c.Pause, _UNFINISHED_STATUSES, is_oldest_first=False, done="paused"),
        Action("resume", c.Resume, _UNFINISHED_STATUSES, is_oldest_first=True, done="resumed"),
        Action("retry", c.RetryRun, (RunStatus.FAILED, RunStatus.CANCELLED), is_oldest_first=True, done="retried"),
        Action("retry-now", c.RetryNow, _UNFINISHED_STATUSES, is_oldest_first=True, done="tries again now"),
        Action("cancel", c.Cancel, _UNFINISHED_STATUSES, is_oldest_first=False, done="cancelled"),
    )
}
ACTION_BY_COMMAND = {action.command: action for action in ACTION_BY_NAME.values()}


def reject_empty(filter: Mapping[str, object]) -> None:
    """Raise `InvalidOptionError` for an empty filter value. An unset shell variable must not select all runs."""
    for name, value in filter.items():
        if (value.strip() if isinstance(value, str) else value) in ("", (), [], {}, set()):
            raise InvalidOptionError(name, "is empty; give it a value, or leave it out to match all runs")


class RunSelector:
    """Finds the runs to which a bulk action applies. Clients call `all`; a server calls `page`.

    Args:
        engine: lists the runs.
        command: the command to be applied. It determines the order, and the defaults of the filter.
        run_filter: the user's filter.
        only_applicable: if the filter has no status, leave out the runs whose status the action rejects.
    """

    def __init__(
        self, engine: Engine, command: c.ControlCommand, run_filter: Filter, *, only_applicable: bool = False
    ) -> None:
        self._engine = engine
        self._action = ACTION_BY_COMMAND[type(command)]
        reject_empty(
            {
                "workflow": run_filter.workflow,
                "text": run_filter.text,
                "parent": run_filter.parent_id,
                "failure": run_filter.failure,
            }
        )
        if isinstance(command, c.RetryRun):
            # By default, select the failed top-level runs that have not been retried yet; with `again`, also those that
            # have.
            run_filter = to_retry(run_filter, command.again)
        elif only_applicable and not run_filter.status:
            run_filter = replace(run_filter, status=self._action.statuses)
        # "retry-now" applies only to runs that are waiting to try again.
        self._filter = replace(run_filter, retrying=run_filter.retrying or isinstance(command, c.RetryNow))

    async def all(self, limit: int | None = None, cursor: str | None = None) -> list[RunSnapshot]:
        """Return the matching runs, in the order in which their results are reported.

        `limit` keeps only the runs to act on first. `cursor`, from a list of runs, skips the runs before it.
        """
        if limit is not None and (type(limit) is not int or limit < 1):
            raise InvalidOptionError("limit", f"must be a whole number of at least 1, not {limit!r}")
        # `runs_of` reads all pages, newest first.
        runs = [run async for run in runs_of(self._engine, self._filter, cursor)]
        if self._action.is_oldest_first:
            runs.reverse()
        elif self._action.name == "cancel" and limit is not None and limit < len(runs):
            # The limit must not select a child run and leave out its parent.
            runs = await _parents_first(self._engine, runs)
        return self._in_order(runs[:limit])

    async def page(
        self, limit: int, cursor: str | None, find: Callable[[str], Awaitable[RunState]]
    ) -> tuple[list[RunSnapshot], str | None]:
        """Return the next runs to act on, and the cursor of the following page; None after the last page.

        `find` reads a run's state by id. It also finds runs that are hidden from the user, such as a run's parent.
        """
        run_filter = replace(self._filter, oldest_first=self._action.is_oldest_first)
        # A cancel that may match both a run and its descendants is paged by depth, unless it fits in one page.
        # `children` is True for only child runs, False for only top-level runs, and None for both.
        needs_depth_order = (
            self._action.name == "cancel" and run_filter.children is not False and run_filter.parent_id is None
        )
        if needs_depth_order and (depth_cursor := _DepthCursor.parse(cursor)) is not None:
            return await self._page_by_depth(limit, find, depth_cursor)
        page = await self._engine.list_runs(run_filter, limit, cursor)
        if not needs_depth_order or page.next_cursor is None or not page.items:
            return self._in_order(page.items), page.next_cursor
        # Leave out the runs that start from now on, such as the child runs of a cleanup.
        end_key = (await find(page.items[0].id)).key + 1
        # Begin at depth 0, or at 1 if only child runs match. Depth 1 is always scanned, which reveals any deeper runs.
        first_depth = 1 if run_filter.children else 0
        start = _DepthCursor(before_key=end_key, end_key=end_key, depth=first_depth, max_depth=1)
        return await self._page_by_depth(limit, find, start)

    async def _page_by_depth(
        self, limit: int, find: Callable[[str], Awaitable[RunState]], start: _DepthCursor
    ) -> tuple[list[RunSnapshot], str | None]:
        """Return a page of a cancel that takes all runs of depth 0 first, then those of depth 1, and so on.

        The engine cannot filter by depth, so the list is scanned once for each depth, newest first. If A has the child
        B, B has the child C, and D is the newest top-level run, the order is D, A, B, C. `find` and the result are as
        in `page`.
        """
        before_key, end_key, depth, max_depth = start
        runs: list[RunSnapshot] = []
        depth_by_id: dict[str, int] = {}

        async def parent_of(run_id: str) -> str | None:
            return (await find(run_id)).parent_id

        while depth <= max_depth:
            async for run in runs_of(self._engine, replace(self._filter, children=depth > 0), str(before_key)):
                # The scan for depth 0 lists no child runs, so it needs no lookup.
                run_depth = 0 if depth == 0 else await _depth(run.id, parent_of, depth_by_id)
                max_depth = max(max_depth, run_depth)
                if run_depth != depth:
                    continue
                if len(runs) == limit:
                    before_key = (await find(run.id)).key + 1  # so that the next page begins with this run
                    return runs, _DepthCursor(before_key, end_key, depth, max_depth).to_text()
                runs.append(run)
            depth += 1
            before_key = end_key
        return runs, None

    def _in_order(self, runs: Sequence[RunSnapshot]) -> list[RunSnapshot]:
        """Return the runs unchanged for a newest-first action, otherwise with children just before their parent."""
        if not self._action.is_oldest_first:
            return list(runs)
        run_by_id = {run.id: run for run in runs}
        return [run_by_id[run_id] for run_id in children_before_parents((run.id, run.parent_id) for run in runs)]


async def _depth(run_id: str, parent_of: Callable[[str], Awaitable[str | None]], depth_by_id: dict[str, int]) -> int:
    """Return the number of a run's ancestors, and cache it in `depth_by_id`. A run that is not found has depth 0."""
    if run_id not in depth_by_id:
        depth_by_id[run_id] = 0
        with suppress(RunNotFoundError):  # hidden, or deleted since
            if parent := await parent_of(run_id):
                depth_by_id[run_id] = 1 + await _depth(parent, parent_of, depth_by_id)
    return depth_by_id[run_id]


async def _parents_first(engine: Engine, runs: Sequence[RunSnapshot]) -> list[RunSnapshot]:
    """Sort runs by depth, keeping their order within each depth."""
    run_by_id = {run.id: run for run in runs}
    depth_by_id: dict[str, int] = {}

    async def parent_of(run_id: str) -> str | None:
        return (run_by_id.get(run_id) or (await engine.get(run_id)).read()).parent_id

    for run in runs:
        await _depth(run.id, parent_of, depth_by_id)
    return sorted(runs, key=lambda run: depth_by_id[run.id])


async def apply_command(
    engine: Engine, run_ids: Sequence[str], command: c.ControlCommand, snapshots: Sequence[RunSnapshot] = ()
) -> AsyncIterator[BulkResult]:
    """Apply a command to runs, and yield a result for each. Errors are reported in the results, not raised.

    If a `RunSelector` has found the runs, pass them as `snapshots`. That saves reading them again to order them.
    """
    if engine.name == "http" and len(run_ids) > limits.PAGE_SIZE:  # a server orders only the runs of one request
        if isinstance(command, c.Cancel):
            for result in await _cancel_in_batches(engine, run_ids, command, list(snapshots)):
                yield result
            return
        # With snapshots, the `RunSelector` has already put the ids in order.
        if isinstance(command, c.Resume | c.RetryRun) and not snapshots:
            run_ids = await _sort_oldest_first(engine, run_ids)
    async for result in _send_command(engine, run_ids, command):
        yield result


async def _cancel_in_batches(
    engine: Engine, run_ids: Sequence[str], command: c.Cancel, runs: list[RunSnapshot]
) -> list[BulkResult]:
    """Cancel more runs than fit in one HTTP request, parents first. Return the results in the order of `run_ids`.

    `runs` has the snapshots of those runs. If it is empty, they are read here.
    """
    if not runs:
        for run_id in run_ids:
            with suppress(OSProtocolError):  # the action reports it
                runs.append((await engine.get(run_id)).read())
    ordered_ids = [run.id for run in await _parents_first(engine, runs)]
    # `run_ids` adds the runs that could not be read. `_send_command` drops the duplicates.
    result_by_id = {result.run_id: result async for result in _send_command(engine, [*ordered_ids, *run_ids], command)}
    for run in runs:
        # `run` was read before the cancel, so this means that the run had not ended then.
        if not run.status.is_final:
            result_by_id[run.id] = await cancelled_with_parent(engine, result_by_id[run.id], was_unfinished=True)
    return [result_by_id[run_id] for run_id in dict.fromkeys(run_ids)]


async def cancelled_with_parent(engine: Engine, result: BulkResult, *, was_unfinished: bool = False) -> BulkResult:
    """Turn the rejection of a cancel into a success if the run was already cancelled together with an ancestor.

    That happens when an earlier request of the same bulk cancel has reached the ancestor. Any child run that is
    cancelled counts. With `was_unfinished`, the caller knows that the run had not ended before, so it need not be a
    child.
    """
    if result.code == InvalidTransitionError.code:
        with suppress(OSProtocolError):  # the rejection stands
            run = (await engine.get(result.run_id)).read()
            if (was_unfinished or run.parent_id is not None) and run.status is RunStatus.CANCELLED:
                return BulkResult(run_id=run.id, ok=True, status=run.status)
    return result


async def _send_command(engine: Engine, run_ids: Sequence[str], command: c.ControlCommand) -> AsyncIterator[BulkResult]:
    """Validate and send the command. An error that stops the action becomes the result of every remaining run."""
    remaining_ids = dict.fromkeys(run_ids)
    try:
        check_text(getattr(command, "reason", None), "reason")
        check_command(command)
        async for result in engine.steer(list(remaining_ids), command):
            del remaining_ids[result.run_id]
            yield result
    except OSProtocolError as error:
        for run_id in remaining_ids:
            yield failed_result(run_id, error)


def failed_result(run_id: str, error: OSProtocolError) -> BulkResult:
    """Return the result of a run for which the action failed."""
    return BulkResult(run_id=run_id, ok=False, code=error.code, message=str(error))


def children_before_parents(runs: Iterable[tuple[str, str | None]]) -> list[str]:
    """Return the run ids in the given order, except that children come just before their parent.

    Resuming a parent resumes its children too, so they must have their own turn first.

    Args:
        runs: the id of each run and of its parent, oldest first.
    """
    parent_by_id = dict(runs)
    children_by_parent: dict[str | None, list[str]] = {}
    for run_id, parent in parent_by_id.items():
        # A run whose parent is not in the list is a root, under None.
        children_by_parent.setdefault(parent if parent in parent_by_id else None, []).append(run_id)

    def descendants_of(parent: str | None) -> Iterator[str]:
        for run_id in children_by_parent.get(parent, ()):
            yield from descendants_of(run_id)
            yield run_id

    return list(descendants_of(None))


async def _sort_oldest_first(engine: Engine, run_ids: Sequence[str]) -> list[str]:
    """Sort run ids, oldest first. Runs that cannot be read come first; the action on them reports the error."""

    async def start_cursor(run_id: str) -> int:
        try:
            # Read the run's first event. Its cursor orders it among the events of all runs.
            first_events = await engine.read_events(run_id, after=0, limit=1)
        except OSProtocolError:
            return 0
        return first_events[0].cursor if first_events else 0

    start_cursor_by_id = {run_id: await start_cursor(run_id) for run_id in run_ids}
    return sorted(run_ids, key=start_cursor_by_id.__getitem__)
