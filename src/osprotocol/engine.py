"""`Engine`: the interface between a client and whatever stores and executes its runs.

`Client` and `Execution` call only this interface. `_engine/engine.py` implements it on a database, `_http/engine.py` on
a remote server, and `server/auth/scoped_engine.py` wraps an engine to apply a user's permissions. Most changes to a run
are commands for `Engine.execute`, so a new command needs no new method.

The module also has the types that cross the interface, and the context variables that say who is acting.

Three things have similar names. A *message* is sent to a run and gets no reply. A *call* is a message that waits for
the run's reply. A *request* goes the other way: the run asks people for an approval, an input or attention.
"""

from abc import ABC, abstractmethod
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import aclosing
from contextvars import Context as Variables
from contextvars import ContextVar, copy_context
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any, Literal, NamedTuple, Protocol, cast

from osprotocol._definition.catalog import Catalog
from osprotocol._foundation import limits
from osprotocol._foundation.clock import Clock
from osprotocol._foundation.platform import system
from osprotocol._foundation.systems import posix
from osprotocol._lifecycle.commands import Command, ControlCommand
from osprotocol._starters import callback_starters, given_unnamed
from osprotocol._text.alerts import Alerts
from osprotocol._tracing.contexts import caller_context_override
from osprotocol.errors import InvalidOptionError
from osprotocol.protocol._pauses import PauseInfo, PauseKind
from osprotocol.protocol._previews import Holder
from osprotocol.protocol._pruning import Removed
from osprotocol.protocol._queues import QueueHealth
from osprotocol.protocol._stream import StreamItem
from osprotocol.protocol.events import BulkResult, Event, LogLine, Page, Part, StepRecord, WorkerInfo, WorkflowInfo
from osprotocol.protocol.failures import Failures, Histogram
from osprotocol.protocol.request import Request
from osprotocol.protocol.run import RunOptions, RunStatus
from osprotocol.protocol.schedule import Overlap, ScheduleInfo
from osprotocol.protocol.snapshot import RunSnapshot
from osprotocol.protocol.statistics import Statistics
from osprotocol.workflow import Workflow, running

ScheduleAction = Literal["pause", "resume", "delete"]


@dataclass(frozen=True, slots=True)
class Acting:
    """The person on whose behalf a server acts. It is recorded in the same commit as the change.

    Attributes:
        person: the name of the signed-in person.
        via: how the person was authenticated: ``session``, ``token ID`` or ``link ID``.
        reply_key: the scope and key of the ``Idempotency-Key``, if any. A second change with it is rejected.
        reply_digest: the digest of the HTTP request that carried the key.
        answers: whether the person has the permission to answer requests.
        strict: whether the person is barred from approving runs that they started, unless no other person could
            approve.
    """

    person: str
    via: str
    reply_key: str | None = None
    reply_digest: str = ""
    answers: bool = False
    strict: bool = True


def operating_system_user() -> str:
    """Return the name of the process's user, who is the default actor of an embedded engine.

    The name comes from the user id, because anyone can set variables such as ``LOGNAME``.
    """
    return system.user_name()


def name_of_user(uid: int) -> str:
    """Return the name of a user of this machine, or the user id as text if it has no name."""
    return posix.name_of_user(uid)


acting: ContextVar[Acting | None] = ContextVar("osprotocol_acting", default=None)
"""Set by a server while it handles a person's request; None elsewhere."""


def for_nobody() -> Variables:
    """Return a copy of the current context variables, without the actor, the current run and the trace context.

    Background work runs in this copy. A run must not act as the person whose request happened to wake it, and a
    callback is not part of the workflow code that triggered it.
    """
    variables = copy_context()
    variables.run(acting.set, None)
    variables.run(running.set, None)
    variables.run(callback_starters.set, None)
    variables.run(given_unnamed.set, None)
    variables.run(caller_context_override.set, None)
    return variables


@dataclass(frozen=True, slots=True)
class Filter:
    """Selects runs. A run must match every field; None or empty matches all runs, except in `workflows`.

    Attributes:
        status: the run has one of these statuses.
        workflow: the workflow's name.
        labels: the run has all of these labels.
        text: a part of the id, title, workflow name, progress message, error or a label.
        started_after, started_before: bounds on when the run was accepted.
        parent_id: the run is a child of this run.
        continued: True for runs that have a successor, such as a retry; False for runs that have none.
        children: True for child runs, False for the others.
        ended_after, ended_before: bounds on when the run ended.
        failure: the run failed for this reason, given by its id in `Engine.failures`.
        oldest_first: list the oldest runs first. Not supported over HTTP.
        workflows: only runs of these workflows; None means all, and empty means none. Not supported over HTTP.
        retrying: only runs whose snapshot has `retrying`.
        arguments: words to search for in the run's arguments.
    """

    status: tuple[RunStatus, ...] = ()
    workflow: str | None = None
    labels: Mapping[str, str] = field(default_factory=dict)
    text: str | None = None
    started_after: datetime | None = None
    started_before: datetime | None = None
    parent_id: str | None = None
    continued: bool | None = None
    children: bool | None = None
    ended_after: datetime | None = None
    ended_before: datetime | None = None
    failure: str | None = None
    oldest_first: bool = False
    workflows: frozenset[str] | None = None
    retrying: bool = False
    arguments: str | None = None

    def _bounded(self, now: datetime) -> Filter:
        """Return the filter with a search of arguments limited to the last 24 hours, unless it has a bound in time."""
        has_time = self.started_after or self.started_before or self.ended_after or self.ended_before
        return replace(self, started_after=now - timedelta(days=1)) if self.arguments and not has_time else self


def page_size(limit: int, option: str = "limit") -> int:
    """Validate and return the size of a page, or a number of columns. `option` names it in the error.

    Raises:
        InvalidOptionError: the number is not from 1 to PAGE_SIZE.
    """
    if not 1 <= limit <= limits.PAGE_SIZE:
        raise InvalidOptionError(option, f"must be from 1 to PAGE_SIZE = {limits.PAGE_SIZE}, not {limit}")
    return limit


async def every[T](read: Callable[[str | None], Awaitable[Page[T]]]) -> AsyncIterator[T]:
    """Yield the items of all pages. `read` returns the page at a cursor, and the first page for None."""
    cursor: str | None = None
    while True:
        page = await read(cursor)
        for item in page.items:
            yield item
        cursor = page.next_cursor
        if cursor is None:
            return


def to_retry(chosen: Filter, again: bool = False) -> Filter:
    """Return a filter with the defaults of a bulk retry. Fields that the caller has set are kept.

    By default, a bulk retry selects the failed runs that have no successor. It leaves out child runs, because the retry
    of their parent continues them.

    Args:
        chosen: the caller's filter.
        again: also select runs that already have a successor.
    """
    return replace(
        chosen,
        status=chosen.status or (RunStatus.FAILED,),
        # In a `Filter`, None matches both kinds of run, and False only the runs without a successor.
        continued=False if chosen.continued is None and not again else chosen.continued,
        # A filter by parent asks for child runs, so they are not left out then.
        children=False if chosen.children is None and chosen.parent_id is None else chosen.children,
    )


def runs_of(engine: Engine, chosen: Filter, cursor: str | None = None) -> AsyncIterator[RunSnapshot]:
    """Iterate over all runs that match a filter, newest first by default, optionally starting at a cursor."""
    return every(lambda next_cursor: engine.list_runs(chosen, limits.PAGE_SIZE, next_cursor or cursor))


@dataclass(frozen=True, slots=True)
class RequestFilter:
    """Selects requests. None matches all requests.

    Attributes:
        open: True for open requests, False for closed ones.
        person: only requests that this person may answer.
        strict: leave out approvals of runs that `person` started, unless no other person could answer them.
        kind: ``approval``, ``input`` or ``attention``.
        run_id: only requests of this run.
        workflows: as in `Filter`.
    """

    open: bool | None = True
    person: str | None = None
    kind: str | None = None
    run_id: str | None = None
    strict: bool = False
    workflows: frozenset[str] | None = None


async def is_for(engine: Engine, request: Request, person: str) -> bool:
    """Return whether a request is open and a person may answer it."""
    request_filter = RequestFilter(person=person, kind=request.kind, run_id=request.run_id)
    answerable = every(lambda cursor: engine.requests(request_filter, limits.PAGE_SIZE, cursor))
    return any([candidate.id == request.id async for candidate in answerable])


class Message(NamedTuple):
    """A message or call that is sent to runs from outside.

    Attributes:
        name: the name that `ctx.wait_for_message` waits for.
        value: the content, as JSON.
        key: selects the waiting runs, for example by an order number. Ignored if the message is sent to one run.
        id: the sender's id for deduplication. A message with the same id counts as the same message.
        by: the sender; None for `Engine.person`.
        is_shared: whether any run may wait for the key. False if the key identifies the one run that receives it.
    """

    name: str
    value: str
    key: str = ""
    id: str | None = None
    by: str | None = None
    is_shared: bool = True


class NewSchedule(NamedTuple):
    """A schedule to create. It replaces an existing schedule of the same name.

    Attributes:
        rule: when runs are due, such as a cron expression.
        zone: the time zone of the rule.
        overlap: what happens if a run is due while an earlier one has not ended.
        data: the input of its runs, as JSON.
        options: the options of its runs, which may not contain functions.
    """

    name: str
    rule: str
    zone: str
    overlap: Overlap
    workflow: str
    data: bytes
    options: RunOptions


class EventHead(NamedTuple):
    """An `Event` without its input, result or answer, which may be large.

    Attributes:
        data: the remaining details of the event. ``startedAt`` is a datetime.
    """

    number: int
    type: str
    at: datetime
    status: RunStatus | None
    key: str | None
    name: str | None
    data: dict[str, Any]


class Update(ABC):
    """The current state of a run, and its events since the previous update.

    The snapshot, requests and events are methods, so that an engine can build them only when they are needed.

    Attributes:
        event: the number of the last event that the update includes.
        result: the result as JSON, or a placeholder (see `_values/large.py`). None unless the update reports that the
            run has completed.
        reply: what the command that caused the update has returned, such as the `Request` for a vote.
        may_rewind: whether the update replaces even one with a higher `event`, which a failover may have lost.
    """

    __slots__ = ("event", "may_rewind", "reply", "result", "run_id", "status")
    run_id: str
    status: RunStatus
    event: int
    result: str | None
    reply: Any
    may_rewind: bool

    @abstractmethod
    def read(self) -> RunSnapshot:
        """Return the run's snapshot."""

    @abstractmethod
    def requests(self) -> list[Request]:
        """Return the run's open requests, oldest first."""

    @abstractmethod
    def events(self) -> Sequence[Event]:
        """Return the events since the previous update."""

    def attention_below(self) -> list[tuple[str, str, str]]:
        """Return the run id, request id and prompt of each attention request in the descendants that the run awaits."""
        attention_waits = [wait for wait in self.read().waiting_on if wait.kind == "attention"]
        return [
            (wait.run_id, wait.request_id or "", wait.prompt or "")
            for wait in attention_waits
            if wait.run_id is not None
        ]


Listener = Callable[[Update | None], None]
"""Receives the updates of a run. None means that no more will come: the run was deleted, or the engine closed."""


class Engine(Protocol):
    """Stores and executes runs, either embedded on SQLite or PostgreSQL, or on a remote server.

    Several arguments recur. `by` is the actor, and None stands for `person`. A `listener` receives the run's updates
    after the returned one; it must be a bound method, because it is held weakly. A `cursor` is the `next_cursor` of the
    previous page, or None for the first page.
    """

    name: str
    """The kind of engine, such as ``http``."""
    capabilities: Mapping[str, bool]
    """Whether the engine supports each optional feature, such as ``backup`` or ``callbacks``."""
    person: str
    """The default actor: the operating-system user, or the signed-in person over HTTP."""
    clock: Clock
    notices: Alerts
    """Logs immediate alerts for the people who run workers or await a run."""

    def workflows(self) -> list[WorkflowInfo]:
        """Return the workflows that can be started, sorted by name."""

    def _catalog(self) -> Catalog:
        """Return the same workflows as a catalog, for callers that need only one of them, or only their names."""

    async def start(
        self,
        workflow: Workflow[..., Any] | str,
        data: bytes,
        options: RunOptions | None,
        listener: Listener | None = None,
    ) -> Update:
        """Start a run with `data` as the JSON of its input. The run is durable when this returns."""

    async def start_many(
        self, workflow: Workflow[..., Any], inputs: Sequence[bytes], options: RunOptions | None, first: int = 0
    ) -> list[str]:
        """Start a run for each input, and return the runs' ids.

        If the options have an idempotency key, input n gets that key followed by ``/n``. The count begins at `first`.
        """

    async def take_over(
        self,
        run_id: str,
        kind: str,
        after_step: str | None,
        listener: Listener | None = None,
        *,
        again: bool = False,
        by: str | None = None,
    ) -> Update:
        """Retry or fork a run: start a new run from its journal, and return the new run's update.

        Where an effect might be repeated, the new run asks again for approvals that `by` could not have given alone.

        Args:
            run_id: the original run.
            kind: ``retry`` or ``fork``.
            after_step: for a fork: the last step to keep.
            listener: receives the updates of the new run.
            again: allow the retry of a run that has already been retried.
            by: the actor.
        """

    async def execute(self, run_id: str, command: Command) -> Update:
        """Apply a command to a run. The change is durable when this returns."""

    def steer(self, run_ids: Sequence[str], command: ControlCommand) -> AsyncIterator[BulkResult]:
        """Apply a control command to many runs, and yield each result once it is durable.

        A retry or resume is applied to the oldest run first.
        """

    async def send(self, message: Message, run_id: str | None = None) -> int:
        """Send a message to one run, or to all runs that wait for it now or later. Return how many were waiting."""

    async def call(self, run_id: str, call: Message, timeout_s: float | None) -> bytes:
        """Send a call to a run, and return the reply as JSON. Cancelling this coroutine does not withdraw the call."""

    async def state(self, run_id: str) -> bytes:
        """Return the state that a run has published, as JSON."""

    async def schedules(self) -> list[ScheduleInfo]:
        """Return all schedules, sorted by name."""

    async def set_schedule(self, schedule: NewSchedule, by: str | None) -> ScheduleInfo:
        """Create a schedule, or replace the schedule of the same name."""

    async def change_schedule(self, name: str, action: ScheduleAction, by: str | None) -> ScheduleInfo:
        """Pause, resume or delete a schedule. Return its new state, or its last state if it was deleted."""

    async def backfill(self, name: str, start: datetime, end: datetime, by: str | None) -> list[str]:
        """Start a run for each tick of a schedule in a period. Return the ids, also of runs that already existed."""

    async def trigger(self, name: str, by: str | None) -> str:
        """Start one run of a schedule as if it were due now, and return the run's id."""

    async def get(self, run_id: str, listener: Listener | None = None) -> Update:
        """Return the current state of a run. A listener receives every change after exactly that state."""

    async def list_runs(self, filter: Filter, limit: int, cursor: str | None) -> Page[RunSnapshot]:
        """Return a page of matching runs, newest first unless the filter has `oldest_first`."""

    async def requests(self, filter: RequestFilter, limit: int, cursor: str | None) -> Page[Request]:
        """Return a page of matching requests, oldest first."""

    async def find_request(self, request_id: str) -> Request:
        """Return a request by its id, which may be shortened as long as it is unambiguous."""

    def recent_logs(self, run_id: str) -> list[str]:
        """Return the newest log lines of a run that this process has in memory."""

    async def logs(self, run_id: str, after: int, limit: int) -> list[LogLine]:
        """Return up to `limit` log lines with a number above `after`. A negative `limit` returns the newest lines."""

    async def steps(self, run_id: str) -> list[StepRecord]:
        """Return the recorded operations of a run."""

    def events(self, run_id: str | None, after: int) -> AsyncIterator[Event]:
        """Yield the stored events after `after`, and then new events as they happen.

        For one run, `after` is an event number, and the iterator ends with the run. If `run_id` is None, the events are
        those of all runs, and `after` is an `Event.cursor`.
        """

    def parts(self, run_id: str) -> AsyncIterator[Part]:
        """Yield the parts that a run's running steps have sent, and then new parts until the run ends."""

    def stream_items(self, run_id: str, after: str | None) -> AsyncGenerator[list[StreamItem]]:
        """Yield the items of a run's stream after a cursor, in batches, until the run ends.

        An empty batch means that there are no more items for now.
        """

    async def read_events(self, run_id: str | None, after: int, limit: int) -> list[Event]:
        """Return up to `limit` stored events; see `events` for `after`. A negative `limit` returns the newest."""

    async def read_heads(self, run_id: str, after: int, limit: int) -> list[EventHead]:
        """Return the same events as `read_events`, without their potentially large values."""

    async def whole[H: Holder](self, holder: H) -> H:
        """Return an event, step or request with its preview replaced by the value, if that is at most 1 MiB."""

    def read_value(self, run_id: str, digest: str) -> AsyncIterator[bytes]:
        """Yield the JSON of a run's large value, in chunks."""

    async def read_file(self, request_id: str, digest: str) -> bytes:
        """Return the content of a file in the payload of a request, by its SHA-256."""

    async def settled(self, run_id: str) -> None:
        """Wait until this process has called its callbacks for a run that has ended."""

    async def delete(self, run_id: str) -> None:
        """Delete a run that has ended, its child runs, and all their data."""

    async def prune_and_report(self, older_than: datetime | timedelta, only: Filter, started: bool) -> Removed:
        """Remove the final runs that ended before an instant, or longer ago, and report what remains.

        `only` narrows that to a workflow and labels. With `started`, also remove the runs that these started.
        """

    async def backup(self, target: Path) -> None:
        """Copy the whole database to a file while work continues."""

    async def queues(self) -> list[QueueHealth]:
        """Return the health of each workflow and queue."""

    async def statistics(self) -> Statistics:
        """Return counts over all runs and requests."""

    async def failures(self, filter: Filter, columns: int) -> Failures:
        """Return the failed runs that were not retried, grouped by reason. The arguments are as for `histogram`."""

    async def histogram(self, filter: Filter, columns: int) -> Histogram:
        """Count the ended runs in `columns` time buckets, over the last day unless the filter bounds their end."""

    async def problems(self) -> list[str]:
        """Return the reasons why the engine cannot accept work at the moment; empty if it is healthy."""

    async def workers(self) -> list[WorkerInfo]:
        """Return the current and former workers, newest first."""

    async def set_paused(self, kind: PauseKind, name: str, paused: bool, reason: str | None, by: str) -> PauseInfo:
        """Pause or resume a whole queue or workflow."""

    async def evict(self, worker_id: str) -> int:
        """Take all runs away from a worker that hangs, and return their number."""

    async def close(self) -> None:
        """Stop the worker, park its runs, and release all resources."""


async def whole_events(engine: Engine, after: int) -> AsyncIterator[Event]:
    """Yield the events of all runs after a cursor, loading each large value only just before it is yielded."""
    async with aclosing(cast("AsyncGenerator[Event]", engine.events(None, after))) as events:
        async for event in events:
            yield await engine.whole(event)
