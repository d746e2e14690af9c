"""The port: what a client needs of an engine. It takes commands, so a new verb is no new method."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import aclosing
from contextvars import Context as Variables
from contextvars import ContextVar, copy_context
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any, Literal, NamedTuple, Protocol, TypeVar, cast

from osprotocol._definition.catalog import Catalog
from osprotocol._foundation import limits
from osprotocol._foundation.platform import system
from osprotocol._foundation.systems import posix
from osprotocol._lifecycle.commands import Command, ControlCommand
from osprotocol._text.alerts import Alerts
from osprotocol._tracing.contexts import given_context
from osprotocol.errors import InvalidOptionError, NotSupportedError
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
from osprotocol.workflow import OwnCode, Workflow, running

T = TypeVar("T")
ScheduleAction = Literal["pause", "resume", "delete"]


@dataclass(frozen=True, slots=True)
class Acting:
    """For whom a server acts: kept, in the same commit, with what it changes.

    Attributes:
        person: name of the signed-in person.
        via: by what the person was known: ``session``, ``token ID``, ``link ID``.
        reply_key: scope and key of an ``Idempotency-Key``; a second change under it is refused.
        reply_digest: of the request that the key came with.
        answers: whether the person may answer requests at all.
        strict: whether they may not approve runs that they started, as long as somebody else could.
    """

    person: str
    via: str
    reply_key: str | None = None
    reply_digest: str = ""
    answers: bool = False
    strict: bool = True


def operating_system_user() -> str:
    """The name under which people act in a process of one's own when nothing else is said.

    It is that of the process's user id: variables like ``LOGNAME`` say whatever somebody set them to.
    """
    return system.user_name()


def name_of_user(uid: int) -> str:
    """The name of a user of this machine; the number where it has none."""
    return posix.name_of_user(uid)


acting: ContextVar[Acting | None] = ContextVar("osprotocol_acting", default=None)
"""Set by a server around what it does for somebody; None in a process of one's own."""
callback_starters: ContextVar[tuple[str, ...]] = ContextVar("osprotocol_callback_starters", default=())
"""The starters of the run whose callback executes here."""


def inherited_starters() -> tuple[str, ...]:
    """The starters of the run whose code, step or callback executes here. A run that starts here has them too."""
    here = running.get()
    if here is None:
        return callback_starters.get()
    return (here.context if isinstance(here, OwnCode) else here)._starters


def for_nobody() -> Variables:
    """A copy of the context here in which nobody acts, and no run's code executes.

    Runs go on by themselves, whoever's request woke them, and callbacks are no part of the code that they follow.
    """
    variables = copy_context()
    variables.run(acting.set, None)
    variables.run(running.set, None)
    variables.run(callback_starters.set, ())
    variables.run(given_context.set, None)
    return variables


@dataclass(frozen=True, slots=True)
class Filter:
    """Which runs are meant. None and empty mean any.

    Attributes:
        status: one or several statuses.
        workflow: the workflow's name.
        labels: every one of these has to match.
        text: is part of the id, title, workflow, progress message, error or a label.
        started_after, started_before: bounds on when the run was accepted.
        parent_id: children of that run.
        continued: True for those that have a successor, False for those that have none.
        children: True for runs that another run started, False for the others.
        ended_after, ended_before: bounds on when the run ended.
        failure: id of a reason; runs that failed for it.
        oldest_first: the order of a list. Only an engine that has the database itself supports it.
        workflows: the runs of these only; None means all, and empty means none. Supported likewise.
        retrying: only those whose snapshot has `retrying`.
        arguments: words in the arguments.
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
        """Limit a search of arguments to the last 24 hours, unless the filter has a time of its own."""
        has_time = self.started_after or self.started_before or self.ended_after or self.ended_before
        return replace(self, started_after=now - timedelta(days=1)) if self.arguments and not has_time else self


def page_size(limit: int, option: str = "limit") -> int:
    """The limit of a page, or how many columns there are, checked.

    Raises:
        InvalidOptionError: not from 1 to PAGE_SIZE.
    """
    if not 1 <= limit <= limits.PAGE_SIZE:
        raise InvalidOptionError(option, f"must be from 1 to PAGE_SIZE = {limits.PAGE_SIZE}, not {limit}")
    return limit


async def every(read: Callable[[str | None], Awaitable[Page[T]]]) -> AsyncIterator[T]:
    """The items of a whole list, page after page; `read` gives the page of a cursor."""
    cursor: str | None = None
    while True:
        page = await read(cursor)
        for item in page.items:
            yield item
        cursor = page.next_cursor
        if cursor is None:
            return


def to_retry(chosen: Filter, again: bool = False) -> Filter:
    """The runs that a retry of many means: failed ones, unless the filter names a status, that no other run continues.

    Child runs are continued by the retry of their parent, so they are meant only if the filter asks for them.

    Args:
        chosen: the filter.
        again: also those that another run continues.
    """
    return replace(
        chosen,
        status=chosen.status or (RunStatus.FAILED,),
        continued=False if chosen.continued is None and not again else chosen.continued,
        children=False if chosen.children is None and chosen.parent_id is None else chosen.children,
    )


def runs_of(engine: Engine, chosen: Filter, cursor: str | None = None) -> AsyncIterator[RunSnapshot]:
    """All runs that a filter finds, newest first, or those after a cursor."""
    return every(lambda later: engine.list_runs(chosen, limits.PAGE_SIZE, later or cursor))


@dataclass(frozen=True, slots=True)
class RequestFilter:
    """Which requests are meant.

    Attributes:
        open: True for those that wait, False for those that are decided, None for both.
        person: those that this person may answer.
        strict: without approvals of runs that the person started, as long as somebody else could answer them.
        kind: approval, input or attention.
        run_id: of that run.
        workflows: as in `Filter`.
    """

    open: bool | None = True
    person: str | None = None
    kind: str | None = None
    run_id: str | None = None
    strict: bool = False
    workflows: frozenset[str] | None = None


async def is_for(engine: Engine, request: Request, person: str) -> bool:
    """Whether a request is for somebody to answer now."""
    chosen = RequestFilter(person=person, kind=request.kind, run_id=request.run_id)
    found = every(lambda cursor: engine.requests(chosen, limits.PAGE_SIZE, cursor))
    return any([one.id == request.id async for one in found])


class Message(NamedTuple):
    """A message from outside on its way to runs.

    Attributes:
        name: what it is about, as `ctx.wait_for_message` names it.
        value: JSON.
        key: which of those, for example the number of an order; not looked at where it is sent to one run.
        id: the sender's own name for it: the same one again is the same message.
        by: who sends it; by default who acts on the engine.
        is_shared: any run may wait for its key. False if the key stands for the one run that it is sent to.
    """

    name: str
    value: str
    key: str = ""
    id: str | None = None
    by: str | None = None
    is_shared: bool = True


class NewSchedule(NamedTuple):
    """A schedule to be made, or to take the place of the one of its name.

    Attributes:
        data: JSON of the input of its runs.
        options: of its runs, without functions.
    """

    name: str
    rule: str
    zone: str
    overlap: Overlap
    workflow: str
    data: bytes
    options: RunOptions


class EventHead(NamedTuple):
    """An event without the values that it is about, which may be large: inputs, results, answers.

    Attributes:
        data: the rest of what it tells; ``startedAt`` as a datetime.
    """

    number: int
    type: str
    at: datetime
    status: RunStatus | None
    key: str | None
    name: str | None
    data: dict[str, Any]


class Update(ABC):
    """Where a run stands now, and what happened since the update before. Its parts are made when somebody reads them.

    Attributes:
        event: number of the last event that this includes.
        result: JSON of the result, when the run is completed and this update is about that; see `_values.large`.
        reply: what a command answered: the request, for those about one.
        may_rewind: it replaces an update with a higher `event`, which a failover may have lost.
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
        """The whole run."""

    @abstractmethod
    def requests(self) -> list[Request]:
        """Its open requests, oldest first."""

    @abstractmethod
    def events(self) -> Sequence[Event]:
        """What happened since the update before."""

    def attention_below(self) -> list[tuple[str, str, str]]:
        """Run, id and prompt of each attention request that it waits for in its child runs, at any depth."""
        below = [one for one in self.read().waiting_on if one.kind == "attention"]
        return [(one.run_id, one.request_id or "", one.prompt or "") for one in below if one.run_id is not None]


Listener = Callable[[Update | None], None]
"""Told what happened to a run; None says that no more will be heard of it: it was deleted, or the engine closed."""


class Engine(Protocol):
    """A system that keeps and executes runs: embedded on SQLite, or over HTTP on a server."""

    name: str
    capabilities: Mapping[str, bool]
    person: str
    """Who acts when nothing else is said: the operating-system user, or over HTTP the signed-in person."""
    notices: Alerts
    """Writes what whoever runs workers, or awaits a run, has to know at once."""

    def workflows(self) -> list[WorkflowInfo]:
        """The workflows that can be started here, by name."""

    def _catalog(self) -> Catalog:
        """The same workflows, for whoever needs only one of them, or only their names."""

    async def start(
        self,
        workflow: Workflow[..., Any] | str,
        data: bytes,
        options: RunOptions | None,
        listener: Listener | None = None,
    ) -> Update:
        """Accept a run; it is durable when this returns."""

    async def start_many(
        self, workflow: Workflow[..., Any], inputs: Sequence[bytes], options: RunOptions | None, first: int = 0
    ) -> list[str]:
        """Accept many runs; gives their ids. Item n, counted from `first`, has the options' key and ``/n``."""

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
        """A new run from another's journal: ``retry``, for a second time only if `again`, or ``fork``.

        It asks people again for what `by` could not have decided alone, where something might be done twice.
        """

    async def execute(self, run_id: str, command: Command) -> Update:
        """Do a command; durable when this returns."""

    def steer(self, run_ids: Sequence[str], command: ControlCommand) -> AsyncIterator[BulkResult]:
        """Do a command to many runs, and yield each result once it is durable. A retry or resume goes oldest first."""

    async def send(self, message: Message, run_id: str | None = None) -> int:
        """Send a message to the runs that wait for it, now or later, or to one run; gives how many had waited."""

    async def call(self, run_id: str, call: Message, timeout_s: float | None) -> bytes:
        """Send a call to a run, and return JSON of the reply. If this is cancelled, the call stays."""
        raise NotSupportedError("call", self.name)

    async def state(self, run_id: str) -> bytes:
        """JSON of what a run has published."""
        raise NotSupportedError("state", self.name)

    async def schedules(self) -> list[ScheduleInfo]:
        """Every schedule, by name."""

    async def set_schedule(self, schedule: NewSchedule, by: str | None) -> ScheduleInfo:
        """Make a schedule, or replace the one of that name."""

    async def change_schedule(self, name: str, action: ScheduleAction, by: str | None) -> ScheduleInfo:
        """Pause, resume or delete a schedule; gives it as it is, or was."""

    async def backfill(self, name: str, start: datetime, end: datetime, by: str | None) -> list[str]:
        """Start the runs of a schedule's ticks between two moments; gives their ids, also of those that there were."""

    async def trigger(self, name: str, by: str | None) -> str:
        """Start one run of a schedule as if it were due now, and return the run's id."""

    async def get(self, run_id: str, listener: Listener | None = None) -> Update:
        """Where a run stands; with a listener, watched from exactly there on."""

    async def list_runs(self, filter: Filter, limit: int, cursor: str | None) -> Page[RunSnapshot]:
        """Runs, newest first."""

    async def requests(self, filter: RequestFilter, limit: int, cursor: str | None) -> Page[Request]:
        """Requests, oldest first."""

    async def find_request(self, request_id: str) -> Request:
        """A request by its id, which may be shortened while it is unambiguous."""

    def recent_logs(self, run_id: str) -> list[str]:
        """The newest lines of a run's log, as known in this process."""

    async def logs(self, run_id: str, after: int, limit: int) -> list[LogLine]:
        """Lines of a run's log with a number above `after`; a negative `limit` gives the newest ones."""

    async def steps(self, run_id: str) -> list[StepRecord]:
        """What the journal holds of a run's operations."""

    def events(self, run_id: str | None, after: int) -> AsyncIterator[Event]:
        """Events above a number of one run, or above a cursor of all; goes on live."""

    def parts(self, run_id: str) -> AsyncIterator[Part]:
        """What the running steps of a run have sent, and send until it ends."""

    def stream_items(self, run_id: str, after: str | None) -> AsyncGenerator[list[StreamItem]]:
        """The items of a run's stream after a cursor, until it ends. An empty batch means: no more for now."""
        raise NotSupportedError("execution.stream", self.name)

    async def read_events(self, run_id: str | None, after: int, limit: int) -> list[Event]:
        """What there is now of `events`, at most `limit`; a negative `limit` gives the newest ones."""

    async def read_heads(self, run_id: str, after: int, limit: int) -> list[EventHead]:
        """As `read_events`, for those who want to know what happened and not what came of it."""

    async def whole(self, holder: Holder) -> Holder:
        """An event, step or request that this engine returned, with its value of up to 1 MiB in place of a preview."""

    def read_value(self, run_id: str, digest: str) -> AsyncIterator[bytes]:
        """JSON of a large value that a run has, part by part."""

    async def read_file(self, request_id: str, digest: str) -> bytes:
        """The content of a file in the payload of a request, by its SHA-256."""

    async def settled(self, run_id: str) -> None:
        """Wait until the callbacks of a final run that live in this process have been called."""

    async def delete(self, run_id: str) -> None:
        """Remove a final run, its children and everything of them."""

    async def prune(self, older_than: datetime | timedelta, only: Filter | None = None) -> int:
        """Remove the final runs that ended before an instant, or longer ago, and return their number.

        With `only`, remove just the runs with its workflow and labels.
        """

    async def prune_and_report(self, older_than: datetime | timedelta, only: Filter, started: bool) -> Removed:
        """As `prune`, with what remains. With `started`, also remove the runs that these have started."""
        if started:
            raise NotSupportedError("pruning started runs", self.name, "delete them by their ids")
        return Removed(runs=await (self.prune(older_than) if only == Filter() else self.prune(older_than, only)))

    async def backup(self, target: Path) -> None:
        """Copy everything while work goes on."""

    async def queues(self) -> list[QueueHealth]:
        """How the runs of each workflow and queue are doing."""
        raise NotSupportedError("queues", self.name, "use one of the built-in engines")

    async def statistics(self) -> Statistics:
        """Counts over all runs and requests."""

    async def failures(self, filter: Filter, columns: int) -> Failures:
        """Why runs failed that nobody has retried, in the last day unless the filter says when they ended."""

    async def histogram(self, filter: Filter, columns: int) -> Histogram:
        """How many runs ended when, in the last day unless the filter says when they ended."""

    async def problems(self) -> list[str]:
        """Why nothing can be accepted at the moment; empty when all is well."""

    async def workers(self) -> list[WorkerInfo]:
        """Processes that work or worked here, newest first."""

    async def set_paused(self, kind: PauseKind, name: str, paused: bool, reason: str | None, by: str) -> PauseInfo:
        """Pause or resume a whole queue or workflow."""
        raise NotSupportedError(f"pausing a {kind}", self.name, "stop its workers instead")

    async def evict(self, worker_id: str) -> int:
        """Take all runs away from a worker that hangs; gives how many."""

    async def close(self) -> None:
        """Stop working, park what runs, let go of everything."""


async def whole_events(engine: Engine, after: int) -> AsyncIterator[Event]:
    """The events of all runs above a cursor, each with its whole value, which is read only when its turn comes."""
    async with aclosing(cast("AsyncGenerator[Event]", engine.events(None, after))) as events:
        async for event in events:
            yield await engine.whole(event)
